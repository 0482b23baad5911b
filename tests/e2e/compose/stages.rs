//! Tests the way of a project from staging to production: single services, promoted images, and the deletion of staging.

use std::fs;

use ring_testkit::lab::IMAGE;
use ring_testkit::network::NetworkLab;
use ring_testkit::workstation::{HOST, Workstation};
use ring_testkit::{Lab, Outcome};

const PROJECT: &str = "
x-service: &service {command: sleep 100000, stop_grace_period: 1s, restart: always, configs: [site], secrets: [key]}
configs: {site: {content: '${SITE:-one}'}}
secrets: {key: {environment: KEY}}
services:
  base: {build: {context: ., target: base}, command: 'true'}
  db: {<<: *service, build: {context: ., target: base}, volumes: ['rows:/rows'], ports: ['127.0.0.1:${PORT}1:80']}
  web:
    <<: *service
    build:
      context: .
      dockerfile_inline: \"FROM parent\\nCOPY word /\"
      additional_contexts: {parent: 'service:base'}
      pull: ${PULL:-false}
      cache_to: ['type=local,dest=../cache']
    depends_on: [db]
    ports: ['127.0.0.1:${PORT}2:80']
  migrate: {build: {context: ., dockerfile: Dockerfile}, command: cat /word}
  mail:
    <<: *service
    build: {context: ., dockerfile: Dockerfile}
    volumes: [/spool]
    depends_on: {migrate: {condition: service_completed_successfully}}
volumes: {rows: {}}
";

#[test]
fn single_services_are_tested_in_staging_and_promoted() {
    let Some(mut net) = NetworkLab::start(Lab::builder("stages").docker_hosts(["a1", "a2", HOST])).unwrap() else { return };
    net.join(&["a1", "a2"]).unwrap();
    let laptop = Workstation::new(&net.lab, &net.cluster).unwrap();
    let folder = laptop.folder("shop").unwrap();
    let shell = |script: &str| laptop.shell(&folder, script).unwrap();
    let ok = |script: &str| shell(script).ok().unwrap();
    fs::write(folder.join("compose.yaml"), PROJECT).unwrap();
    fs::write(folder.join("Dockerfile"), "FROM scratch AS base\nADD root.tar /\nENV PATH=/bin\nFROM base\nCOPY word /\n")
        .unwrap();
    ok(&format!("docker export $(docker create {IMAGE}) >root.tar; echo one >word; printf 'PORT=800\\nKEY=one\\n' >.env"));
    let words = |namespace: &str| ok(&format!("for name in web mail; do ring exec {namespace}/$name -- cat /word; done | xargs"));

    // No registry has the base, so a pull of it would fail.
    ok("PULL=true ring apply -n staging --wait web");
    let listed = ok("ring deployment list -n staging");
    assert!(listed.contains("db") && !listed.contains("mail"), "{listed}");
    ok("test -s ../cache/index.json");
    let node = |name: &str| ok(&format!("ring exec staging/{name} -- sh -c 'echo $RING_NODE_NAME'"));
    assert!(node("web") == node("db") && !node("db").is_empty(), "ports on 127.0.0.1 must have one node");
    ok("ring apply -n staging --wait; echo two >word; ring apply compose.yaml web -n staging --wait");
    assert_eq!(words("staging"), "two one");
    ok("ring release rollback shop -n staging --wait --prune");
    assert_eq!(words("staging"), "one one");
    for shared in ["SITE", "KEY"] {
        assert!(shell(&format!("{shared}=two ring apply -n staging web")).error().unwrap().contains("add mail to the command"));
    }
    assert_eq!(ok("ring exec staging/web -- cat /site /run/secrets/key"), "oneone");
    assert!(shell("ring apply -n staging wep").error().unwrap().contains("wep"));

    ok("ring apply -n staging --wait; ring release rollback shop -n staging --wait");
    let undone = shell("PORT=900 ring apply -n production --images-from staging").error().unwrap();
    assert!(undone.contains("staging/migrate is not tested: a rollback has undone its release"), "{undone}");
    ok("echo one >word; ring apply -n staging --wait");
    assert!(shell("ring run --from staging/mail --with-data -- true").error().unwrap().contains("-v /spool"));
    ok("ring run --from staging/mail --with-data -v /spool -- touch /spool/new");

    a_promotion_needs_both_namespaces_and_no_engine(&shell);
    assert_eq!(words("production"), "one one");

    ok("ring exec staging/db -- touch /rows/1");
    assert!(shell("ring namespace delete staging").error().unwrap().contains("--all"));
    let asked = shell("ring namespace delete staging --all");
    assert!(!asked.success() && asked.stderr.contains("volume rows"), "{asked:?}");
    assert!(asked.stderr.contains("anonymous volume at /spool of mail"), "{asked:?}");
    ok("ring exec staging/db -- ls /rows/1; ring namespace delete staging --all --yes");
    assert!(!ok("ring namespace list; ring volume list").contains("staging"));
    ok("ring node prune; ring deployment restart production/web --wait");
    assert_eq!(words("production"), "one one");
}

fn a_promotion_needs_both_namespaces_and_no_engine(shell: &impl Fn(&str) -> Outcome) {
    let promote = "PORT=900 DOCKER_HOST=unix:///missing ring apply -n production --images-from staging --wait";
    let scopes = "-s deployments:write -s deployments:read -s volumes:write";
    shell("ring namespace create production; echo untested >word").ok().unwrap();
    let foreign = shell(&format!("export RING_TOKEN=$(ring token create ci {scopes} -n production); {promote}"));
    assert!(foreign.error().unwrap().contains("staging"), "{foreign:?}");
    let promoted = shell(promote);
    assert!(promoted.success() && promoted.stderr.contains("taken from namespace staging"), "{promoted:?}");
}
