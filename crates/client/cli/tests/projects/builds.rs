//! Tests of builds, local images and `ring image`.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use ring_api::errors::ErrorCode;
use rustix::process::{Pid, Signal, kill_process};

use super::workstation::Workstation;

fn project(services: &str) -> Workstation {
    let text = format!("services: {{{services}}}\nsecrets: {{key: {{file: ./key}}}}");
    Workstation::with(&[("shop/compose.yaml", &text), ("shop/Dockerfile", "FROM scratch"), ("shop/key", "hush")])
}

fn stored(name: &str) -> String {
    format!("ring.internal/{name}@sha256:{:064}", 7)
}

#[test]
fn equal_builds_run_once_after_their_dependencies_for_the_platform_of_the_nodes() {
    let station =
        project("a: {build: ., depends_on: [c], secrets: [key]}, b: {build: ./, depends_on: [a]}, c: {build: {target: base}}");
    let (sent, messages) = station.apply("shop");
    let builds = station.builds();
    assert!(builds.len() == 2 && builds[0].contains("base"), "{builds:?}");
    assert!(["linux/arm64", "shop-a", "shop-b"].iter().all(|text| builds[1].contains(text)), "{builds:?}");
    assert!(sent["b"]["image"] == stored("b") && messages.contains("shop/c | step 1 done"), "{sent} {messages}");
    assert_eq!(station.changes()[2..], ["/namespaces/shop/images", "/deployments?file=compose.yaml"]);
    assert_eq!(station.apply("shop").0, sent);
}

#[test]
fn a_failed_build_changes_nothing() {
    let station = project("a: {build: ., secrets: [key]}, b: {build: {target: broken}}");
    assert!(station.fails("apply shop", "shop/b: the build failed").err.contains("step 2 failed"));
}

#[test]
fn a_rejection_of_the_server_precedes_all_builds() {
    let station = project("a: {build: .}");
    for text in ["dry_run", "/images"] {
        station.cluster().rejects = Some((text, ErrorCode::Forbidden));
        assert_eq!((station.fails("apply shop", "rejected").code, station.builds().len()), (2, 0));
    }
}

#[test]
fn plans_and_no_build_use_the_deployed_image() {
    let station = project("a: {build: ., secrets: [key], volumes: ['./key:/key:ro']}");
    station.fails("apply --no-build shop", "has no image yet");
    let (sent, changes) = (station.apply("shop").0, station.changes());
    for line in ["diff shop", "apply --dry-run --offline shop"] {
        assert!(station.succeeds(line).err.contains("nothing was built"), "{line}");
    }
    assert!(station.succeeds("apply --dry-run shop").out.contains("unchanged"));
    assert_eq!(station.changes(), changes);
    std::fs::remove_file(station.path("shop/Dockerfile")).unwrap();
    assert_eq!((station.apply("--no-build shop").0, station.builds().len()), (sent, 1));
}

#[test]
fn ctrl_c_ends_a_build() {
    let station = project("a: {build: {target: endless}}");
    let mut command = station.home.command(&station.server.address, &["apply", "shop"]);
    let mut child = command.env("RING_TOKEN", "token").stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.ends_with("working")));
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    assert!(lines.any(|line| line.contains("nothing was applied")));
    assert_eq!((child.wait().unwrap().code(), station.changes().len()), (Some(130), 0));
}

#[test]
fn only_an_image_without_a_registry_is_pushed() {
    let station = project("a: {image: 'mine:1'}, b: {image: 'pulled:1'}, c: {image: 'other:1'}");
    let sent = station.apply("shop").0;
    assert_eq!(
        ["a", "b", "c"].map(|name| sent[name]["image"].as_str().unwrap()),
        [&stored("local/mine-1"), "pulled:1", "other:1"]
    );
    std::fs::remove_file(station.path("engine")).unwrap();
    let (again, messages) = station.apply("shop");
    assert!(again == sent && messages.contains("no local engine has 'mine:1'"), "{messages}");
}

#[test]
fn images_are_pushed_listed_and_deleted() {
    let station = Workstation::with(&[]);
    assert_eq!(station.succeeds("image push registry.test/team/mine:1").out.trim(), stored("team/mine:1"));
    assert_eq!(station.succeeds("image push mine:1 --as app").out.trim(), stored("app:latest"));
    station.fails("image push other:1", "the local engine has no image other:1");
    station.fails("image push mine:1 --as App", "--as NAME:TAG");
    assert!(station.succeeds("image list").err.contains("image app:1 of namespace shop is missing"));
    station.succeeds("image delete ring.internal/app -n shop");
    assert_eq!(station.changes().last().unwrap(), "/namespaces/shop/images?image=app");
}

#[test]
fn the_request_has_the_current_digest_of_a_stored_tag() {
    let (sent, _) = project("a: {image: 'ring.internal/app:1'}, b: {image: 'ring.internal/app:2'}").apply("shop");
    assert_eq!([&sent["a"]["image"], &sent["b"]["image"]], [stored("app:1").as_str(), "ring.internal/app:2"]);
}
