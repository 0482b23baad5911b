//! Real S3 servers with HTTPS and a self-signed certificate.

use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::{env, fs, thread};

use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};
use ring_restic::Target;

use crate::common::{PASSWORD, PATH, wait_until};

pub(crate) const ACCESS_KEY: &str = "access";
pub(crate) const SECRET_KEY: &str = "hidden+secret/key";
pub(crate) const REGION: &str = "us-east-1";
const PREFIX: &str = "my site";

#[derive(Clone, Copy, Debug)]
pub(crate) enum Kind {
    Minio,
    Rclone,
}

pub(crate) struct Server {
    process: Child,
    pub(crate) port: u16,
    pub(crate) certificate: PathBuf,
    pub(crate) key: PathBuf,
    /// rclone stores each object of the bucket as a file in it.
    pub(crate) bucket: PathBuf,
    _dir: tempfile::TempDir,
}

/// Runs a test with each server, at the same time.
pub(crate) fn with_each_server(test: impl Fn(&Server) + Sync) {
    thread::scope(|scope| {
        for kind in [Kind::Minio, Kind::Rclone] {
            let (thread, test) = (thread::Builder::new().name(format!("{kind:?}")), &test);
            thread.spawn_scoped(scope, move || Server::start(kind).iter().for_each(test)).unwrap();
        }
    });
}

impl Server {
    /// Reports a missing program as a skipped test.
    pub(crate) fn start(kind: Kind) -> Option<Self> {
        let dir = tempfile::tempdir().unwrap();
        let [certificate, key, data, log] = ["public.crt", "private.key", "data", "log"].map(|name| dir.path().join(name));
        let mut command = match kind {
            Kind::Minio => find("minio", &["server"], "--certs-dir")?,
            Kind::Rclone => find("rclone", &["serve", "s3"], "--auth-key")?,
        };
        match kind {
            Kind::Minio => {
                command.envs([
                    ("MINIO_ROOT_USER", ACCESS_KEY),
                    ("MINIO_ROOT_PASSWORD", SECRET_KEY),
                    ("MINIO_SITE_REGION", REGION),
                ]);
                command.envs([("MINIO_UPDATE", "off"), ("MINIO_BROWSER", "off"), ("MINIO_CI_CD", "on")]);
                command.arg("--certs-dir").arg(dir.path()).arg("--address")
            }
            Kind::Rclone => {
                command.args(["--config", "", "--auth-key", &format!("{ACCESS_KEY},{SECRET_KEY}")]);
                command.arg("--cert").arg(&certificate).arg("--key").arg(&key).arg("--addr")
            }
        };
        write_certificate(&certificate, &key);
        let bucket = data.join("backups");
        fs::create_dir_all(&bucket).unwrap();
        let port = ring_testkit::ports::free_one().unwrap();
        command.arg(format!("127.0.0.1:{port}")).arg(data).stdout(Stdio::null()).stderr(fs::File::create(&log).unwrap());
        let mut server = Self { process: command.spawn().unwrap(), port, certificate, key, bucket, _dir: dir };
        wait_until("the S3 server", || {
            assert!(server.process.try_wait().unwrap().is_none(), "{}", fs::read_to_string(&log).unwrap());
            TcpStream::connect(("127.0.0.1", port)).is_ok()
        });
        // MinIO answers 503 at first.
        if matches!(kind, Kind::Minio) {
            server.target(port).folders("").unwrap();
        }
        Some(server)
    }

    /// `port` is that of the server or of a relay.
    pub(crate) fn target(&self, port: u16) -> Target {
        target(format!("https://127.0.0.1:{port}"), Some(fs::read_to_string(&self.certificate).unwrap()))
    }

    pub(crate) fn restic(&self, port: u16, arguments: &str) -> Command {
        let mut command = Command::new("restic");
        command.envs([("RESTIC_PASSWORD", PASSWORD), ("AWS_DEFAULT_REGION", REGION)]);
        command.envs([("AWS_ACCESS_KEY_ID", ACCESS_KEY), ("AWS_SECRET_ACCESS_KEY", SECRET_KEY)]);
        command.args(["--no-cache", "-r", &format!("s3:https://127.0.0.1:{port}/backups/{PREFIX}/{PATH}")]);
        command.arg("--cacert").arg(&self.certificate).args(arguments.split(' '));
        command
    }

    #[track_caller]
    pub(crate) fn assert_restic(&self, arguments: &str) {
        if ring_guard::has(&[ring_guard::Need::Program("restic")]) {
            let output = self.restic(self.port, arguments).output().unwrap();
            assert!(output.status.success(), "{output:?}");
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.process.kill().and_then(|()| self.process.wait());
    }
}

pub(crate) fn target(endpoint: String, authority: Option<String>) -> Target {
    let [bucket, prefix, region, access_key, secret_key] = ["backups", PREFIX, REGION, ACCESS_KEY, SECRET_KEY].map(String::from);
    Target::Bucket {
        endpoint,
        bucket,
        prefix,
        region,
        access_key,
        secret_key,
        session_token: None,
        authority,
        virtual_hosts: false,
    }
}

fn find(name: &str, subcommand: &[&str], option: &str) -> Option<Command> {
    let cache = env::var_os("XDG_CACHE_HOME").map_or_else(|| env::home_dir().unwrap_or_default().join(".cache"), PathBuf::from);
    let program = [cache.join(format!("ring-tests/{name}/bin/{name}")), name.into()].into_iter().find(|program| {
        let help = Command::new(program).args(subcommand).arg("--help").output();
        help.is_ok_and(|help| String::from_utf8_lossy(&help.stdout).contains(option))
    });
    if program.is_none() {
        ring_guard::skip(format!("`{name} {}` is missing (scripts/setup --tests installs it)", subcommand.join(" ")));
    }
    let mut command = Command::new(program?);
    command.args(subcommand);
    Some(command)
}

/// Marks the certificate as an authority, as `openssl req -x509` does.
fn write_certificate(certificate: &Path, key: &Path) {
    let (mut parameters, pair) = (CertificateParams::new(["127.0.0.1".to_owned()]).unwrap(), KeyPair::generate().unwrap());
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    fs::write(certificate, parameters.self_signed(&pair).unwrap().pem()).unwrap();
    fs::write(key, pair.serialize_pem()).unwrap();
}
