//! Sends the same messages through nginx and the ingress, and compares what both ends receive.

mod cases;
mod peers;

use std::collections::BTreeSet;

use ring_proxy::Limits;

use crate::support::{Lab, root, route};
use cases::{Case, Expect};
use peers::{Front, Nginx, Recorder};

const REFERENCE: &str = include_str!("../../../../../docs/reference/ingress-http.md");

async fn compare(cases: Vec<Case>) {
    let recorder = Recorder::default();
    let (default, api) = (recorder.listen("/"), recorder.listen("/api"));
    let Some(nginx) = Nginx::proxy(default, api).await else { return };
    let lab = Lab::start(Limits::default(), 1, None);
    lab.serve(root(), &[default]);
    lab.serve(route("a.test", "/api"), &[api]);
    let mut wrong = Vec::new();
    for case in cases {
        let theirs = recorder.run(&Front::Nginx(&nginx), &case).await;
        let ours = recorder.run(&Front::Ring(lab.http), &case).await;
        let is_right = match case.expect {
            Expect::Forwarded => ours == theirs && ours.request.is_some(),
            Expect::Rejected => ours == theirs && ours.request.is_none(),
            Expect::Differs(_, part) => ours != theirs && format!("{ours:?}").contains(part),
        };
        if !is_right {
            wrong.push(format!(
                "{:.300}\n  nginx: {:.400}\n  ring:  {:.400}",
                case.name(),
                format!("{theirs:?}"),
                format!("{ours:?}")
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[tokio::test]
async fn targets_in_http1_0() {
    compare(cases::targets(Some("1.0"))).await;
}

#[tokio::test]
async fn targets_in_http1_1() {
    compare(cases::targets(Some("1.1"))).await;
}

#[tokio::test]
async fn targets_in_http2() {
    compare(cases::targets(None)).await;
}

#[tokio::test]
async fn request_lines_fields_and_bodies() {
    compare(cases::requests()).await;
}

#[tokio::test]
async fn early_late_and_unusual_responses() {
    compare(cases::responses()).await;
}

#[test]
fn the_reference_lists_exactly_the_tested_differences_with_their_reasons() {
    let all = [cases::targets(Some("1.1")), cases::requests(), cases::responses()].into_iter().flatten();
    let tested: BTreeSet<_> =
        all.filter_map(|case| if let Expect::Differs(subject, _) = case.expect { Some(subject) } else { None }).collect();
    let section = REFERENCE.split("\n## ").find(|section| section.starts_with("Differences from nginx")).unwrap();
    let rows: Vec<Vec<_>> =
        section.lines().filter(|line| line.starts_with("| ")).map(|line| line.split(" | ").collect()).collect();
    assert!(rows.iter().all(|row| row.len() == 4 && row[3].len() > 5), "{rows:?}");
    assert_eq!(rows[1..].iter().map(|row| &row[0][2..]).collect::<BTreeSet<_>>(), tested);
}

/// nginx answers 413 before it reads the body. Each round is a race between this answer and the upload.
#[tokio::test]
async fn an_instance_that_refuses_an_upload_is_heard_with_each_protocol() {
    let Some(instance) = Nginx::refusing().await else { return };
    let lab = Lab::start(Limits::default(), 1, None);
    lab.serve(root(), &[instance.address.unwrap()]);
    let upload = instance.file("upload", &vec![b'x'; 5 << 20]);
    for protocol in ["--http1.1", "--http2-prior-knowledge"] {
        for (host, status) in [("a.test", "413"), ("b.test", "404")] {
            for round in 0..10 {
                let mut command = Front::Ring(lab.http).curl(protocol, host);
                command.args(["-H", "Expect:", "-T"]).arg(&upload);
                let output = peers::output(command).await;
                let text = String::from_utf8_lossy(&output.stdout);
                let is_complete = text.ends_with("</html>\r\n") || text.ends_with("path\n");
                let is_right = output.status.success() && text.split(' ').nth(1) == Some(status) && is_complete;
                assert!(is_right, "{protocol} {host} round {round}: {output:?}");
            }
        }
    }
}
