//! Tests forwarded connections. A process shares the ports of its host, so a listener of the test stands for its program.

use std::io::ErrorKind;

use futures::future::join_all;
use ring_api::client::ClientError;
use ring_api::query::ForwardQuery;
use ring_server::JoinRole;
use ring_types::DeploymentId;
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::host::{Host, deployment};
use crate::support::{Api, TestControlNode, eventually};

struct Scene {
    control: TestControlNode,
    admin: Api,
    id: DeploymentId,
    _host: Host,
}

async fn listen() -> (TcpListener, ForwardQuery) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let query = ForwardQuery::new(listener.local_addr().unwrap().port(), None);
    (listener, query)
}

impl Scene {
    async fn new() -> Self {
        let control = TestControlNode::first().await;
        let (admin, host) = (control.admin().await, Host::join("a1", &control).await);
        admin
            .post("/deployments", &json!({ "name": "w", "namespace": "ns", "runtime": "process", "command": ["serve"] }))
            .await
            .expect(200);
        eventually("running", async || deployment(&admin, "w").await["status"] == "running").await;
        let id = deployment(&admin, "w").await["id"].as_str().unwrap().parse().unwrap();
        Self { control, admin, id, _host: host }
    }

    /// The end of the user, and the end of the program.
    async fn connect(&self, api: &Api) -> (TcpStream, TcpStream) {
        let (listener, query) = listen().await;
        let forward = api.client().forward(self.id, &query).await.unwrap();
        let program = listener.accept().await.unwrap().0;
        let user = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        tokio::spawn(forward.carry(listener.accept().await.unwrap().0));
        (user, program)
    }
}

/// Sends bytes and their end in one direction.
async fn pass(from: &mut TcpStream, to: &mut TcpStream, count: u32) {
    let (sent, mut received): (Vec<u8>, _) = ((0..count).map(|n| (n % 251) as u8).collect(), Vec::new());
    let send = async {
        from.write_all(&sent).await?;
        from.shutdown().await
    };
    tokio::try_join!(send, to.read_to_end(&mut received)).unwrap();
    assert!(sent == received, "{} of {count} bytes", received.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn each_direction_continues_after_the_end_of_the_other() {
    let scene = Scene::new().await;
    let second = TestControlNode::joined("c2", &scene.control.token(JoinRole::Control).await, &[scene.control.cluster]).await;
    for api in [&scene.admin, &second.admin().await] {
        let ((user, program), (other_user, other_program)) = (scene.connect(api).await, scene.connect(api).await);
        for (mut first, mut last) in [(user, program), (other_program, other_user)] {
            pass(&mut first, &mut last, 3 << 20).await;
            pass(&mut last, &mut first, 3 << 20).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pool_of_connections_works_beside_a_reader_that_has_stopped() {
    let scene = Scene::new().await;
    let (mut slow, mut program) = scene.connect(&scene.admin).await;
    let writer = tokio::spawn(async move { program.write_all(&vec![7; 32 << 20]).await });
    let mut pool = Vec::new();
    // More than the limits for commands of a node and for streams of a token.
    for _ in 0..70 {
        pool.push(scene.connect(&scene.admin).await);
    }
    join_all(pool.iter_mut().map(|(user, program)| pass(user, program, 100_000))).await;
    assert!(!writer.is_finished(), "the window must stop the program");
    assert_eq!(tokio::io::copy(&mut slow, &mut tokio::io::sink()).await.unwrap(), 32 << 20);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_token_resets_both_ends() {
    let scene = Scene::new().await;
    scene.admin.set_level("ns", Some("privileged")).await.expect(200);
    let token = scene.admin.post("/tokens", &json!({ "name": "laptop", "scopes": ["deployments:write"] })).await.expect(200);
    let (user, program) = scene.connect(&scene.admin.with_token(token["token"].as_str().unwrap())).await;
    assert!(scene.admin.get("/namespaces/ns/audit").await.expect(200).to_string().contains("asked to connect to port"));
    scene.admin.delete(&format!("/tokens/{}", token["id"].as_str().unwrap())).await.expect(200);
    for mut end in [user, program] {
        assert_eq!(end.read_u8().await.unwrap_err().kind(), ErrorKind::ConnectionReset);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_closed_port_and_a_stricter_level_are_explained() {
    let scene = Scene::new().await;
    // A bound socket that does not listen keeps its port closed.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let query = ForwardQuery::new(closed.local_addr().unwrap().port(), None);
    let pipeline = scene.admin.new_token("pipeline", &["deployments:write"]).await;
    scene.admin.set_level("ns", Some("privileged")).await.expect(200);
    let refusal = async || match pipeline.client().forward(scene.id, &query).await.err().unwrap() {
        ClientError::Problem(problem) => problem.detail,
        other => panic!("{other}"),
    };
    assert!(refusal().await.contains("listens on 0.0.0.0"));
    scene.admin.set_level("ns", Some("baseline")).await.expect(200);
    assert!(refusal().await.contains("reaches its host through runtime"));
}
