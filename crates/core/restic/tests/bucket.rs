//! The settings of S3 targets, with real servers and with prepared replies.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::{fs, thread};

use ring_guard::Need;
use ring_restic::{Keep, Progress, Repository, Target};

use crate::common::{Fixture, PASSWORD, PATH, assert_fails, noise, wait_until};
use crate::server::{ACCESS_KEY, Kind, REGION, SECRET_KEY, Server, target, with_each_server};

/// A copy of a target with other values in some fields.
macro_rules! changed {
    ($target:expr, $($field:ident = $value:expr),+) => {{
        let mut target = $target.clone();
        if let Target::Bucket { $($field,)+ .. } = &mut target {
            $(*$field = $value.into();)+
        }
        target
    }};
}

fn listen() -> (Target, TcpListener) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    (target(format!("http://{}", listener.local_addr().unwrap()), None), listener)
}

#[test]
fn a_bucket_holds_a_repository() {
    with_each_server(|server| {
        let good = server.target(server.port);
        for (bad, cause) in [
            (changed!(good, secret_key = "wrong"), "credentials"),
            (changed!(good, bucket = "missing"), "does not exist"),
            (changed!(good, authority = None), "--ca-file"),
            (changed!(good, authority = "text".to_owned()), "no valid certificate"),
            (changed!(good, endpoint = format!("https://127.0.0.1:{}/backups", server.port)), "remove the name of the bucket"),
            (changed!(good, virtual_hosts = true), "no address with --virtual-hosts"),
        ] {
            assert_fails(bad.verify(), cause);
        }
        assert_fails(
            Repository::open_or_create(&changed!(good, bucket = "missing"), PATH, PASSWORD, Arc::default()),
            "not exist",
        );
        assert!(!format!("{good:?}").contains("hidden"));
        good.verify().unwrap();
        assert!(good.folders("volumes").unwrap().is_empty());
        Fixture::in_target(good.clone()).run_all_operations();
        assert_eq!(good.folders("volumes").unwrap(), ["shop"]);
        server.assert_restic("check --read-data");
    });
}

#[test]
fn a_list_has_several_pages() {
    let Some(server) = Server::start(Kind::Rclone) else { return };
    // A page has at most 1,000 entries. The server caches lists, but has not made one yet.
    (0..1010).for_each(|number| fs::create_dir_all(server.bucket.join(format!("my site/many/{number}"))).unwrap());
    assert_eq!(server.target(server.port).folders("many").unwrap().len(), 1010);
}

/// Asks MinIO for temporary keys that have the policy of the documentation, with these actions for objects.
fn temporary_keys(server: &Server, actions: &[&str]) -> Target {
    let policy = serde_json::json!({"Version": "2012-10-17", "Statement": [
        {"Effect": "Allow", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::backups"},
        {"Effect": "Allow", "Action": actions, "Resource": "arn:aws:s3:::backups/my site/*"},
    ]});
    let mut curl = Command::new("curl");
    curl.args(["-sS", "--noproxy", "*", "--aws-sigv4", &format!("aws:amz:{REGION}:sts"), "--cacert"]).arg(&server.certificate);
    curl.args(["--user", &format!("{ACCESS_KEY}:{SECRET_KEY}"), "-d", "Action=AssumeRole&Version=2011-06-15"]);
    curl.args(["--data-urlencode", &format!("Policy={policy}"), &format!("https://127.0.0.1:{}/", server.port)]);
    let mut reply = String::new();
    // MinIO serves buckets before it has loaded its users.
    wait_until("the token service of MinIO", || {
        reply = String::from_utf8(curl.output().unwrap().stdout).unwrap();
        !reply.contains("Server not initialized")
    });
    let field = |name| reply.split_once(&format!("<{name}>")).expect(&reply).1.split('<').next().unwrap().to_owned();
    let target = server.target(server.port);
    changed!(
        target,
        access_key = field("AccessKeyId"),
        secret_key = field("SecretAccessKey"),
        session_token = field("SessionToken")
    )
}

#[test]
fn temporary_keys_with_few_permissions_work() {
    let Some(server) = ring_guard::has(&[Need::Program("curl")]).then(|| Server::start(Kind::Minio)).flatten() else { return };
    let writer = temporary_keys(&server, &["s3:GetObject", "s3:PutObject", "s3:DeleteObject"]);
    writer.verify().unwrap();
    assert_fails(changed!(writer, session_token = None).verify(), "AWS_SESSION_TOKEN");
    assert_fails(changed!(writer, access_key = "forgotten").verify(), "temporary keys may have expired");
    assert_fails(changed!(writer, region = "eu-west-1").verify(), "--region us-east-1");
    let mut test = Fixture::in_target(writer);
    test.write("file", noise(1000));
    let backup = test.back_up();
    assert_eq!(test.repository.forget(|all| Keep::default().expired(all, |_| Some(()))).unwrap(), 0);

    let reader = temporary_keys(&server, &["s3:GetObject"]);
    test.repository = Repository::open(&reader, PATH, PASSWORD, Arc::default()).unwrap().unwrap();
    assert_eq!(test.repository.list().unwrap().len(), 1);
    test.assert_restores(&backup);
    test.repository.check(1, 1).unwrap();
    assert_fails(test.repository.store_folder(&test.volume, None), "permissions");
}

#[test]
fn a_request_is_repeated_but_not_redirected() {
    let (target, listener) = listen();
    thread::spawn(move || {
        for status in ["503 Busy", "invalid", "520 Unknown", "307 Moved\r\nlocation: /other"] {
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
    assert_fails(target.verify(), "no reply");
}

#[test]
fn a_cancellation_ends_the_retries() {
    let ((target, listener), progress) = (listen(), Arc::<Progress>::default());
    thread::spawn(move || listener.incoming().count());
    thread::scope(|scope| {
        scope.spawn(|| assert_fails(Repository::open(&target, PATH, PASSWORD, progress.clone()), "cancelled"));
        wait_until("a retry", || progress.waiting().is_some_and(|line| line.starts_with("cannot reach the target")));
        progress.cancelled.store(true, Relaxed);
    });
    assert_eq!(progress.waiting(), None);
}
