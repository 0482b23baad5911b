//! Which image runs if a Compose file names a tag that the workstation has, and which layers a node fetches.

use ring_guard::Need;
use ring_testkit::lab::{DockerOptions, IMAGE};
use ring_testkit::work::IN_TIME;
use ring_testkit::workstation::{HOST, Workstation};
use ring_testkit::{Cluster, Lab, wait};

use super::MIB;

#[test]
fn the_local_build_runs_with_the_classic_store() {
    check("tags", true);
}

#[test]
fn the_local_build_runs_with_the_containerd_store() {
    check("tags-ctd", false);
}

fn check(name: &str, classic_store: bool) {
    if !ring_guard::has(&[Need::Program("docker-registry")]) {
        return;
    }
    let arguments = vec!["--insecure-registry=0.0.0.0/0".to_owned()];
    let builder = Lab::builder(name).hosts(["c1"]).docker_hosts(["a1", HOST]);
    let Some(lab) =
        builder.docker_options(DockerOptions { classic_store, arguments, ..DockerOptions::default() }).start_or_skip()
    else {
        return;
    };
    let (cluster, server) = (Cluster::in_lab(&lab, &["c1"], &["a1"]).unwrap(), lab.host("c1"));
    let (laptop, address) = (Workstation::new(&lab, &cluster).unwrap(), format!("{}:5000", server.ip()));
    let (folder, config) = (laptop.folder("shop").unwrap(), server.dir().join("registry.yml"));
    let storage = format!("{{filesystem: {{rootdirectory: {}}}}}", server.dir().display());
    std::fs::write(&config, format!("version: 0.1\nstorage: {storage}\nhttp: {{addr: '{address}'}}\n")).unwrap();
    let registry = server.spawn("registry", server.command("docker-registry", ["serve", config.to_str().unwrap()])).unwrap();
    wait::eventually(IN_TIME, "the registry", || lab.http("c1", "GET", 5000, "/v2/").send().map(Some)).unwrap();

    let shell = |script: &str| laptop.shell(&folder, script).unwrap();
    let ok = |script: &str| shell(script).ok().unwrap();
    let build = |tag: &str, word: &str| ok(&format!("echo {word} >word; docker build -qt {address}/{tag} ."));
    let name_in_file = |tag: &str| {
        let service = format!("{{image: '{address}/{tag}', command: sleep 100000, stop_grace_period: 1s}}");
        std::fs::write(folder.join("compose.yaml"), format!("services: {{web: {service}}}\n")).unwrap();
    };
    let deploy = || ok("ring apply --wait >&2; ring exec shop/web -- cat /word");
    let is_stored = || ok("ring deployment inspect shop/web -o json").contains("ring.internal");
    let received = || {
        let table = lab.host("a1").exec("cat", ["/proc/net/dev"]).unwrap().stdout;
        let counters = table.lines().find_map(|line| line.trim().strip_prefix("eth0:")).unwrap();
        counters.split_whitespace().next().unwrap().parse::<usize>().unwrap()
    };
    std::fs::write(folder.join("Dockerfile"), format!("FROM {IMAGE}\nCOPY large /\nCOPY word /\n")).unwrap();
    ok(&format!("head -c {} /dev/urandom >large", 4 * MIB));
    build("web:1", "pushed");
    ok(&format!(
        "docker push {address}/web:1; docker tag {address}/web:1 {address}/renamed:1; docker tag {address}/web:1 {address}/third:1"
    ));
    name_in_file("web:1");
    assert_eq!((deploy().as_str(), is_stored()), ("pushed", false));

    for word in ["changed", "again"] {
        build("web:1", word);
        let before = received();
        assert_eq!((deploy().as_str(), is_stored()), (word, true));
        // containerd cannot reuse the compressed layers of the pulled image.
        let is_excused = lab.docker("a1").has_containerd_store() && word == "changed";
        assert!(received() - before < MIB || is_excused, "the node has fetched a layer that it has");
    }
    // The remaining image must not depend on the one whose layers it shares.
    lab.docker("a1").ok(["system", "prune", "--all", "--force"]).unwrap();
    assert_eq!(ok("ring deployment restart shop/web --wait >&2; ring exec shop/web -- md5sum large"), ok("md5sum large"));
    name_in_file("renamed:1");
    assert_eq!(deploy(), "pushed");

    drop(registry);
    assert!(shell("ring apply").stdout.contains("unchanged"), "an outage of the registry has changed the image");
    name_in_file("third:1");
    assert_eq!(deploy(), "pushed", "Compose runs the local image without its registry");
}
