//! Tests reads that wait for a change.

use std::time::Duration;

use ring_api::client::{Client, ClientTimeouts, Seen};
use ring_api::query::DeploymentQuery;
use ring_types::DeploymentId;

use crate::support::{TestControlNode, job};

/// Reads until the deployment no longer changes. By then the planner has reported that it cannot be placed.
async fn settled(client: &Client, id: DeploymentId) -> Seen {
    let mut seen = Seen::default();
    while client.changed_deployment(id, &mut seen).await.unwrap().is_some() {}
    seen
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_waits_for_a_change() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let applied = admin.post("/deployments", &job("ns", "one")).await.expect(200);
    let id: DeploymentId = applied["deployments"][0]["id"].as_str().unwrap().parse().unwrap();
    // A read waits for half of the attempt timeout.
    let client = admin.client().with_patience(ClientTimeouts { attempt: Duration::from_secs(2), ..ClientTimeouts::default() });
    let mut seen = settled(&client, id).await;
    let mut all = Seen::default();
    let in_namespace = DeploymentQuery { namespaces: vec!["ns".to_owned()], ..DeploymentQuery::default() };
    assert_eq!(client.changed_deployments(&in_namespace, &mut all).await.unwrap().unwrap().len(), 1);
    // A new deployment changes only the list.
    let (one, list, applied) =
        tokio::join!(client.changed_deployment(id, &mut seen), client.changed_deployments(&in_namespace, &mut all), async {
            admin.post("/deployments", &job("ns", "two")).await.expect(200)
        },);
    assert_eq!((one.unwrap(), list.unwrap().map(|list| list.len())), (None, Some(2)));
    assert_eq!(applied["deployments"][0]["name"], "two");
    let waiting = async {
        loop {
            match client.changed_deployment(id, &mut seen).await {
                Ok(_) => {}
                Err(error) => return error.status(),
            }
        }
    };
    let (gone, _) = tokio::join!(waiting, async { admin.delete(&format!("/deployments/{id}")).await.expect(200) });
    assert_eq!(gone, Some(404));
    control.stop().await;
}
