//! Tests the routes of releases. The cluster has no nodes, so the tests record the success of a release instead of the leader.

mod rights;
mod rollback;

use reqwest::Method;
use ring_api::client::ApplyOptions;
use ring_api::model::{ReleaseChange, ReleaseEffect};
use ring_state::{EndRelease, ReleaseCommand};
use ring_types::{Name, ReleaseStatus, RequestId};
use serde_json::{Value, json};

use crate::support::{Answer, Api, TestControlNode, job};

const SHOP: &str = "/releases/ns/shop";

/// A job, a worker, and a config that the worker mounts.
fn shop(version: &str) -> Value {
    let image = format!("registry.test/shop:{version}");
    let mount = json!({ "type": "config", "source": "settings", "key": "conf", "destination": "/conf" });
    json!({
        "release": "shop",
        "configs": { "settings": { "namespace": "ns", "data": { "conf": format!("content-{version}") } } },
        "deployments": {
            "migrate": { "namespace": "ns", "kind": "job", "image": image },
            "web": { "namespace": "ns", "image": image, "volumes": [mount] },
        },
    })
}

/// Applies a manifest, and lets its release succeed.
async fn deploy(control: &TestControlNode, api: &Api, manifest: &Value) {
    api.post("/deployments", manifest).await.expect(200);
    let state = control.store.read().await.unwrap();
    let release = state.newest_release(&Name::new("ns").unwrap(), &Name::new("shop").unwrap()).unwrap();
    let finished = release.members.iter().filter_map(|member| member.deployment).collect();
    control.store.propose(RequestId::NONE, ReleaseCommand::Advance { release: release.key(), finished }.into()).await.unwrap();
    assert_eq!(history(api).await[0], (release.number, ReleaseStatus::Succeeded));
}

async fn history(api: &Api) -> Vec<(u64, ReleaseStatus)> {
    let releases = api.client().releases(Some("ns"), Some("shop")).await.unwrap();
    releases.into_iter().map(|release| (release.number, release.status)).collect()
}

/// Each change as `NAME EFFECT PATH,PATH`.
fn summary(changes: &[ReleaseChange]) -> Vec<String> {
    let line = |change: &ReleaseChange| {
        let paths: Vec<_> = change.fields.iter().map(|field| field.path.as_str()).collect();
        format!("{} {} {}", change.name, change.effect, paths.join(",")).trim_end().to_owned()
    };
    changes.iter().map(line).collect()
}

async fn post_once(api: &Api, path: &str, body: &Value, key: &str) -> Answer {
    api.send(Method::POST, path, Some(body), &[("idempotency-key", key)]).await
}

#[track_caller]
fn assert_rejected(answer: Answer, status: u16, text: &str) {
    let body = answer.expect(status).to_string();
    assert!(body.contains(text), "{body}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_apply_that_changes_something_adds_a_release() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let path = "/deployments?note=commit+1&if_release=0";
    let first = post_once(&admin, path, &shop("1"), "k").await.expect(200);
    assert_eq!(first["release"], json!({ "namespace": "ns", "name": "shop", "number": 1, "created": true, "left": [] }));
    assert_eq!(post_once(&admin, path, &shop("1"), "k").await.expect(200), first);
    let same = admin.post("/deployments", &shop("1")).await.expect(200);
    assert_eq!((&same["release"]["number"], &same["release"]["created"]), (&json!(1), &json!(false)));
    for outdated in ["/deployments?if_release=0", "/deployments?if_release=0&dry_run=true"] {
        assert_rejected(admin.post(outdated, &shop("2")).await, 409, "the newest number is 1");
    }
    admin.post("/deployments?if_release=1", &shop("2")).await.expect(200);
    assert_eq!(history(&admin).await, [(2, ReleaseStatus::Progressing), (1, ReleaseStatus::Superseded)]);

    let details = admin.client().release("ns", "shop", 1).await.unwrap();
    assert_eq!((details.release.author.as_str(), details.release.note.as_str()), ("admin", "commit 1"));
    assert_eq!(details.release.configs, ["settings"]);
    assert_eq!(details.manifest["configs"]["settings"]["data"]["conf"], "content-1");
    let newest = admin.client().release("ns", "shop", 2).await.unwrap();
    let again = admin.post("/deployments", &newest.manifest.into()).await.expect(200);
    assert_eq!(again["release"]["created"], false, "the manifest of a release must describe it completely");
    let member = admin.client().deployment_details(newest.release.members[1].id.unwrap()).await.unwrap();
    assert_eq!(member.release.as_deref(), Some("shop"));
    assert_eq!(member.previous.unwrap().manifest["image"], "registry.test/shop:1");
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_options_and_unknown_releases_are_rejected() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    for option in ["note=a", "prune=true", "if_release=0"] {
        assert_rejected(admin.post(&format!("/deployments?{option}"), &job("ns", "j")).await, 400, "has no release");
    }
    let long = "n".repeat(4097);
    assert_rejected(admin.post(&format!("/deployments?note={long}"), &shop("1")).await, 400, "more than 4096 bytes");
    assert_rejected(admin.post("/deployments?if_release=last", &shop("1")).await, 400, "if_release");
    assert_eq!(admin.get("/deployments").await.expect(200), json!([]));
    for action in ["rollback", "abort", "promote"] {
        assert_rejected(admin.post(&format!("{SHOP}/{action}"), &json!({})).await, 404, "'ns/shop' not found");
    }
    assert!(admin.post("/deployments", &job("ns", "j")).await.expect(200).get("release").is_none());

    admin.post("/deployments", &shop("1")).await.expect(200);
    for path in ["ns/shop/2", "ns/shop/last", "ns/other/1", "ns/No!/1", "ns/shop/diff?from=7", "ns/shop/diff?to=0"] {
        assert_rejected(admin.get(&format!("/releases/{path}")).await, 404, "ring release list");
    }
    assert_rejected(admin.post(&format!("{SHOP}/rollback"), &json!({ "note": long })).await, 422, "more than 4096 bytes");
    assert_rejected(admin.post(&format!("{SHOP}/rollback"), &json!({ "dryrun": true })).await, 400, "dryrun");
    assert_eq!(admin.get("/releases?name=other").await.expect(200), json!([]));
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_and_a_diff_show_members_that_left() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    let client = admin.client();
    deploy(&control, &admin, &shop("1")).await;
    let mut next = shop("1");
    next["deployments"].as_object_mut().unwrap().remove("migrate");
    next["configs"]["settings"]["data"]["conf"] = "new".into();
    let mut options = ApplyOptions::default();
    for (prune, left) in [(false, "migrate kept"), (true, "migrate removed")] {
        options.prune = prune;
        let planned = client.plan_with(&next, &["web"], &options).await.unwrap();
        let release = planned.release.unwrap();
        assert_eq!((release.number, release.created, summary(&release.left)), (2, true, vec![left.to_owned()]));
        assert_eq!(planned.deployments[0].changes[0].path, "volumes[0].contents");
    }
    assert_eq!(history(&admin).await.len(), 1, "a plan must change nothing");
    let applied = client.apply_with(&next, &["web"], &options).await.unwrap();
    assert_eq!(summary(&applied.release.unwrap().left), ["migrate removed"]);

    let diff = client.release_diff("ns", "shop", None, None).await.unwrap();
    assert_eq!((diff.from, diff.to), (1, 2));
    assert_eq!(summary(&diff.changes), ["migrate removed", "settings changed data.conf"]);
    let first = client.release_diff("ns", "shop", None, Some(1)).await.unwrap();
    let effects: Vec<_> = first.changes.iter().map(|change| change.effect).collect();
    assert_eq!((first.from, effects), (0, vec![ReleaseEffect::Added; 3]));
    control.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_service_leaves_with_a_partial_apply_after_an_unsuccessful_first_release() {
    let control = TestControlNode::first().await;
    let admin = control.admin().await;
    admin.post("/deployments", &shop("1")).await.expect(200);
    let key =
        control.store.read().await.unwrap().newest_release(&Name::new("ns").unwrap(), &Name::new("shop").unwrap()).unwrap().key();
    let end = EndRelease {
        release: key,
        status: ReleaseStatus::Failed,
        message: String::new(),
        member: None,
        id_seed: None,
        accepts_losses: false,
    };
    control.store.propose(RequestId::NONE, ReleaseCommand::End(end).into()).await.unwrap();
    let mut next = shop("2");
    next["deployments"].as_object_mut().unwrap().remove("migrate");
    let mut options = ApplyOptions::default();
    let complete = admin.client().plan_with(&next, &["web"], &options).await.unwrap();
    assert_eq!(summary(&complete.release.unwrap().left), ["migrate kept"]);
    options.partial = true;
    assert_eq!(admin.client().plan_with(&next, &["web"], &options).await.unwrap().release.unwrap().left, []);
    assert_eq!(admin.client().apply_with(&next, &["web"], &options).await.unwrap().release.unwrap().left, []);
    control.stop().await;
}
