//! Tests that the client works only with control nodes of its own data format.

use ring_api::client::ClientError;
use ring_api::errors::ErrorCode;
use ring_api::problem::Problem;
use ring_api::query::ExecQuery;
use ring_types::{DataFormat, DeploymentId};
use serde_json::{Value, json};

use crate::server::{Request, Server, client};

const CURRENT: u32 = DataFormat::CURRENT.0;
const ID: DeploymentId = DeploymentId(uuid::Uuid::from_u128(1));

fn answer(request: &Request) -> Value {
    if request.line == "GET /nodes" { json!([]) } else { json!({ "status": "ok", "revision": 1 }) }
}

fn mismatch(error: Option<ClientError>) -> Box<Problem> {
    let Some(ClientError::Problem(problem)) = error else { panic!("expected a problem, found {error:?}") };
    assert!(problem.is(ErrorCode::FormatMismatch) && !ClientError::Problem(problem.clone()).retryable(), "{problem:?}");
    problem
}

#[tokio::test]
async fn only_a_first_change_needs_a_request_for_the_format() {
    let server = Server::start(Some(CURRENT), answer);
    let writer = client(&server.address);
    writer.delete_namespace("a").await.unwrap();
    writer.clone().delete_namespace("b").await.unwrap();
    let reader = client(&server.address);
    reader.nodes().await.unwrap();
    reader.delete_namespace("c").await.unwrap();
    assert_eq!(
        server.lines(),
        ["GET /healthz", "DELETE /namespaces/a", "DELETE /namespaces/b", "GET /nodes", "DELETE /namespaces/c"]
    );
    assert!(server.seen().iter().all(|request| request.format == Some(CURRENT.to_string())));
}

#[tokio::test]
async fn no_change_and_no_command_reaches_another_format() {
    for (format, named, remedy) in [
        (None, "6 or older".to_owned(), "upgrade the cluster with: ring host upgrade"),
        (Some(CURRENT + 1), (CURRENT + 1).to_string(), "install the release of the cluster"),
    ] {
        let server = Server::start(format, answer);
        let client = client(&server.address);
        let problem = mismatch(client.delete_namespace("a").await.err());
        assert_eq!(
            problem.detail,
            format!("this client has data format {CURRENT}, but the control node has data format {named}")
        );
        assert!(problem.hint.unwrap().starts_with(remedy));
        mismatch(client.exec(ID, &ExecQuery::default()).await.err());
        mismatch(client.nodes().await.err());
        assert_eq!(server.lines(), ["GET /healthz", "GET /healthz", "GET /nodes"]);
    }
}

#[tokio::test]
async fn a_control_node_with_another_format_is_skipped() {
    let old = Server::start(None, answer);
    let current = Server::start(Some(CURRENT), answer);
    client(&format!("{},{}", old.address, current.address)).delete_namespace("a").await.unwrap();
    assert_eq!(old.lines(), ["GET /healthz"]);
    assert_eq!(current.lines(), ["GET /healthz", "DELETE /namespaces/a"]);
}

#[tokio::test]
async fn any_format_does_not_disable_the_check_of_its_origin() {
    let server = Server::start(None, answer);
    let client = client(&server.address);
    assert_eq!(client.any_format().nodes().await.unwrap(), []);
    mismatch(client.delete_namespace("a").await.err());
    assert_eq!(server.lines(), ["GET /nodes", "GET /healthz"]);
}

/// `ring host upgrade` reads these replies from the cluster before its upgrade.
#[tokio::test]
async fn the_replies_of_format_6_are_readable() {
    let replies: Value = serde_json::from_str(include_str!("../testdata/format-6-replies.json")).unwrap();
    let server = Server::start(None, move |request| replies[&request.line].clone());
    let client = client(&server.address).any_format();
    let status = client.cluster().await.unwrap();
    assert_eq!((status.level, status.level_of_release, status.members.len()), (6, 6, 1));
    assert_eq!(client.nodes_with_details().await.unwrap()[0].problems[0].kind, "disk_pressure");
    assert_eq!(client.problems(None).await.unwrap()[0].kind, "disk_pressure");
    let job = client.deployments(&ring_api::query::DeploymentQuery::default()).await.unwrap().remove(0);
    assert_eq!((job.health_checks.len(), job.volumes.len(), job.depends_on.len(), job.warnings.len()), (1, 1, 1, 1));
}
