//! Makes the calls that `docs/reference/rust-api.md` shows.

use ring_api::client::ClientError;
use ring_api::manifest::{Manifest, Node};
use ring_api::model::{Config, PutSecret, Secret};
use ring_types::DataFormat;
use serde_json::{Value, json};

use crate::server::{Request, Server, client};

const ID: &str = "00000000-0000-0000-0000-000000000001";
const TIME: &str = "2026-04-12T13:20:00Z";
const MANIFEST: &str = "
deployments:
  web:
    namespace: shop
    image: web:1
    entrypoint: [/start]
    volumes: [{type: bind, source: /srv/web, destination: /data, shared: true}]
    routes: [{host: shop.test, port: 80, basic_auth: logins}]
";

/// A reply with only the required fields of a deployment.
pub(crate) fn deployment_json() -> Value {
    json!({
        "id": ID, "created_at": TIME, "updated_at": TIME, "status": "running", "namespace": "shop", "name": "web",
        "kind": "worker", "runtime": "docker", "image": "web:1", "replicas": 1, "desired_replicas": 1,
    })
}

fn manifest() -> Manifest {
    Manifest::from_tree(&Node::from_yaml(MANIFEST).unwrap()).unwrap()
}

fn answer(request: &Request) -> Value {
    let object = json!({ "id": ID, "namespace": "shop", "name": "key", "revision": 1 });
    match request.line.replace(ID, "ID").as_str() {
        "GET /configs?namespace=shop" => json!([object]),
        "POST /deployments" => json!({ "deployments": [], "revision": 1 }),
        "GET /deployments/ID" => {
            let mut reply = deployment_json();
            reply["manifest"] = manifest().deployments[0].to_json();
            reply
        }
        _ => object,
    }
}

#[tokio::test]
async fn resources_have_four_methods() -> Result<(), ClientError> {
    let server = Server::start(Some(DataFormat::CURRENT.0), answer);
    let client = client(&server.address);
    let value = b"hush".to_vec();

    let configs = client.list::<Config>(Some("shop")).await?;
    let config = client.get::<Config>(configs[0].id).await?;
    let secret = client.create::<Secret>(&PutSecret::new("shop", "key", value)).await?.object;
    client.delete::<Secret>(secret.id, false).await?;

    assert_eq!(config, configs[0]);
    let lines: Vec<_> = server.lines().iter().map(|line| line.replace(ID, "ID")).collect();
    assert_eq!(lines, ["GET /configs?namespace=shop", "GET /configs/ID", "POST /secrets", "DELETE /secrets/ID"]);
    Ok(())
}

#[tokio::test]
async fn a_manifest_keeps_all_fields_on_each_way() -> Result<(), ClientError> {
    let server = Server::start(Some(DataFormat::CURRENT.0), answer);
    let client = client(&server.address);
    let tree = Node::from_yaml(MANIFEST).unwrap();
    let id = ID.parse().unwrap();

    let manifest = Manifest::from_tree(&tree).unwrap();
    client.apply(&tree.to_json(), false).await?;
    client.apply(&manifest.to_json(), false).await?;
    let details = client.deployment_details(id).await?;
    client.apply(&details.manifest.unwrap().into(), false).await?;

    let spec = &manifest.deployments[0].spec;
    assert!(spec.volumes[0].shared && spec.routes[0].rules.basic_auth.is_some() && spec.process.entrypoint.is_some());
    let applies: Vec<_> = server.seen().into_iter().filter(|request| request.line == "POST /deployments").collect();
    assert_eq!(applies.len(), 3);
    for request in applies {
        assert_eq!(Manifest::from_json(request.body.to_string().as_bytes()).unwrap().deployments[0].spec, *spec);
    }
    Ok(())
}
