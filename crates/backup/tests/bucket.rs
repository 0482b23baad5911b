//! S3 targets, with a real server and with prepared replies.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::{env, fs, thread};

use ring_backup::{Keep, Progress, Repository, Target};

use crate::common::{Fixture, PASSWORD, PATH, assert_fails, noise};

struct Server(Child);

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn serve(dir: &Path) -> Option<(Server, String)> {
    let cache = env::var_os("XDG_CACHE_HOME").map_or_else(|| env::home_dir().unwrap_or_default().join(".cache"), PathBuf::from);
    [cache.join("ring-tests/rclone/bin/rclone"), "rclone".into()].iter().find_map(|program| {
        let mut command = Command::new(program);
        command.args(["serve", "s3", "--config", "", "--addr", "127.0.0.1:0", "--auth-key", "access,hidden"]).arg(dir);
        let mut server = Server(command.stderr(Stdio::piped()).spawn().ok()?);
        let mut lines = BufReader::new(server.0.stderr.take()?).lines().map_while(Result::ok);
        let port = lines.find_map(|line| Some(line.split_once("http://127.0.0.1:")?.1.split('/').next()?.to_owned()))?;
        thread::spawn(move || lines.count());
        Some((server, format!("127.0.0.1:{port}")))
    })
}

fn target(address: &str, bucket: &str, secret: &str) -> Target {
    let (endpoint, bucket, prefix) = (format!("http://{address}"), bucket.into(), "my site".into());
    Target::Bucket {
        endpoint,
        bucket,
        prefix,
        region: "us-east-1".into(),
        access_key: "access".into(),
        secret_key: secret.into(),
        session_token: None,
        authority: None,
        virtual_hosts: false,
    }
}

fn listen() -> (Target, TcpListener) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    (target(&listener.local_addr().unwrap().to_string(), "backups", "hidden"), listener)
}

#[test]
fn a_bucket_holds_a_repository() {
    let mut test = Fixture::new();
    let root = test.empty_folder();
    // A page has at most 1,000 entries.
    (0..1010).for_each(|number| fs::create_dir_all(root.join(format!("backups/my site/many/{number}"))).unwrap());
    let Some((_server, address)) = serve(&root) else { return ring_guard::skip("no rclone with `serve s3` is installed") };
    for (bucket, secret, cause) in [("backups", "wrong", "credentials"), ("missing", "hidden", "does not exist")] {
        let bad = target(&address, bucket, secret);
        assert_fails(bad.verify(), cause);
        assert_fails(Repository::open_or_create(&bad, PATH, PASSWORD, Arc::default()), cause);
    }
    let good = target(&address, "backups", "hidden");
    assert!(!format!("{good:?}").contains("hidden"));
    good.verify().unwrap();
    assert_eq!(good.folders("many").unwrap().len(), 1010);
    assert!(good.folders("volumes").unwrap().is_empty());
    test.repository = Repository::open_or_create(&good, PATH, PASSWORD, Arc::default()).unwrap();
    test.stored = root.join("backups/my site").join(PATH);
    test.back_up();
    test.write("file", noise(1_500_000));
    let backup = test.back_up();
    assert_eq!(test.repository.forget(Keep { last: 1, ..Keep::default() }).unwrap(), 1);
    test.assert_restores(&backup);
    test.repository.check(1, 1).unwrap();
    assert_eq!(good.folders("volumes").unwrap(), ["shop"]);
    test.restic(&["check", "--read-data"]);
}

#[test]
fn a_request_is_repeated_but_not_redirected() {
    let (target, listener) = listen();
    thread::spawn(move || {
        for status in ["503 Busy", "invalid", "307 Moved\r\nlocation: /other"] {
            let mut stream = listener.accept().unwrap().0;
            BufReader::new(&stream).lines().find(|line| line.as_ref().unwrap().is_empty());
            stream.write_all(format!("HTTP/1.1 {status}\r\nconnection: close\r\n\r\n").as_bytes()).unwrap();
        }
    });
    assert_fails(target.folders(""), "redirects");
}

#[test]
fn a_silent_server_blocks_no_call() {
    let ((target, listener), progress) = (listen(), Arc::<Progress>::default());
    let _connection = thread::scope(|scope| {
        scope.spawn(|| assert_fails(Repository::open(&target, PATH, PASSWORD, progress.clone()), "cancelled"));
        listener.accept().inspect(|_| progress.cancelled.store(true, Relaxed))
    });
    assert_fails(target.verify(), "cannot reach");
}
