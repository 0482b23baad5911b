//! Tests the recipe in `cluster/postgres` on whole servers.

mod faults;
mod guide;
mod record;

use std::fs;
use std::path::{Path, PathBuf};

use ring_testkit::Lab;
use ring_testkit::authority::Authority;
use ring_testkit::command::{Outcome, command, run_within};
use ring_testkit::lab::{DockerOptions, SERVER_TIME, Server, ServerKind, has_programs, server_image};
use ring_testkit::operator::Operator;
use ring_testkit::s3::S3Server;
use ring_testkit::workstation::{self, Workstation};

/// Four servers without ring, a bucket, and a workstation with the official images and the folder `shop/postgres`.
struct Site {
    laptop: Workstation,
    operator: Operator,
    s3: S3Server,
    servers: Vec<Server>,
    lab: Lab,
}

fn checkout(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

impl Site {
    fn start(name: &str) -> Option<Self> {
        let image = server_image(ServerKind::Container).filter(|_| has_programs(&["openssl", "unshare"]))?;
        let script = checkout("scripts/lib/install-postgres").display().to_string();
        let files = run_within(command(&script, [""; 0]), SERVER_TIME).and_then(Outcome::ok);
        let files = files.map_err(|error| ring_guard::skip(format!("no image of PostgreSQL: {error:#}"))).ok()?;
        // The containerd store does not record that an image was loaded here, so it would need an answer of Docker Hub.
        let options = DockerOptions { classic_store: true, ..DockerOptions::default() };
        let lab = Lab::builder(name).docker_hosts([workstation::HOST]).docker_options(options).start_or_skip()?;
        let authority = Authority::new(lab.dir()).unwrap();
        let certificate = authority.issue(&lab.own_ip().to_string()).unwrap();
        let s3 = S3Server::start_with_tls(lab.own_ip(), Some(certificate)).unwrap()?;
        let servers = lab.start_servers(1..=4, (ServerKind::Container, &image), &[], &[]).unwrap();
        let operator = Operator::new(&lab, "operator", &servers).unwrap();
        let laptop = Workstation::with(&lab, &operator.ring).unwrap();

        let folder = laptop.folder("official").unwrap();
        fs::copy(authority.root(), folder.join("root.pem")).unwrap();
        fs::write(folder.join("Dockerfile"), "FROM official\nCOPY root.pem /etc/ssl/certs/ca-certificates.crt\n").unwrap();
        let build = format!("docker import '{files}' official && docker build --quiet --tag postgres:15 --tag postgres:17 .");
        laptop.shell(&folder, &build).and_then(Outcome::ok).unwrap();
        let site = Self { laptop, operator, s3, servers, lab };
        site.run(&format!("cp -r '{}' .", checkout("cluster/postgres").display()));
        Some(site)
    }

    /// Runs a script in the folder of the project.
    fn run(&self, script: &str) -> String {
        self.laptop.shell(&self.project(), script).and_then(Outcome::ok).unwrap()
    }

    fn project(&self) -> PathBuf {
        self.laptop.folder("shop").unwrap()
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let show = "ring status; ring ps -n shop -o wide; ring exec shop/db -- df -h /data; ring logs shop/db-etcd --tail 20; \
                        ring logs shop/db --tail 200";
            drop(self.laptop.shell(&self.project(), &format!("set +e; {show}")));
        }
    }
}
