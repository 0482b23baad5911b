//! Tests `ring run --from` in containers: input, requests, memory and data.

use ring_testkit::network::NetworkLab;
use ring_testkit::work::{IN_TIME, Runtime, new_key, worker};
use ring_testkit::{Lab, postgres, wait};
use serde_json::json;

use crate::cluster::one_off::{a_dead_agent_ends_no_input, check_attached_jobs, run_from};

#[test]
fn a_job_from_a_service_takes_neither_its_requests_nor_its_data() {
    let Some(mut net) = NetworkLab::start(Lab::builder("one-off").docker_hosts(["a1"])).unwrap() else { return };
    net.join(&["a1"]).unwrap();
    net.enable_ingress(&["a1"]).unwrap();
    let mut web = worker("web", Runtime::Docker, "exec httpd -f -p 8080 -h /www");
    web["routes"] = json!([{ "host": "shop.example.test", "port": 8080, "tls": false }]);
    web["resources"] = json!({ "limits": { "memory": "64Mi" } });
    web["stop_grace"] = "1s".into();
    let id = net.cluster.apply_one(web).unwrap();
    net.cluster.wait_deployment(&id, "a ready instance", |one| one["ready_replicas"] == 1).unwrap();
    // This client never attaches, and the other steps use the time in which the job waits for it.
    let body = json!({ "command": ["true"], "stdin": true, "name": "forgotten" });
    let forgotten = net.cluster.post(0, &format!("/deployments/{id}/run"), &body, &new_key()).unwrap().json().unwrap();

    the_service_keeps_all_requests(&net);
    check_attached_jobs(net.cluster.cli(), net.lab.dir(), 43_102);
    if postgres::is_installed() {
        data_has_one_writer(&net);
    }
    let forgotten = net.cluster.wait_final(forgotten["id"].as_str().unwrap()).unwrap();
    assert!(forgotten["status"] == "failed" && forgotten.to_string().contains("client"), "{forgotten}");
    let is_clean = || {
        net.lab.docker("a1").ok(["ps", "--quiet", "--filter", "name=forgotten", "--filter", "name=orphan"]).unwrap().is_empty()
    };
    wait::until(IN_TIME, "the end of all containers without a client", is_clean).unwrap();
    let shared = net.lab.dir().join("shared");
    a_dead_agent_ends_no_input(
        net.cluster.cli(),
        net.agent("a1"),
        &shared.join("proof"),
        &["-v", &format!("{0}:{0}", shared.display())],
    );
}

fn the_service_keeps_all_requests(net: &NetworkLab) {
    let cli = net.cluster.cli();
    let server = "echo job >/www/index.html; httpd -p 8080 -h /www; echo listening; sleep 600";
    run_from(cli, &["-d", "--name", "second"], server).ok().unwrap();
    wait::until(IN_TIME, "the second server", || cli.line("logs test/second").unwrap().stdout.contains("listening")).unwrap();
    let ingress = net.lab.host("a1").ip();
    let by_route = format!("wget -qO- --header 'Host: shop.example.test' http://{ingress}/");
    let load =
        format!("for n in $(seq 500); do wget -qO- http://web:8080/ || echo lost; {by_route} || echo lost; done | uniq -c");
    ring_testkit::ingress::wait_status(&net.request("a1", "http://shop.example.test/"), 200).unwrap();
    std::thread::scope(|scope| {
        let answers = scope.spawn(|| run_from(cli, &[], &load).ok().unwrap());
        let hungry = run_from(cli, &["--memory", "16Mi"], "sleep 2; exec tail /dev/zero");
        assert!(hungry.code == Some(137) && hungry.stderr.contains("memory"), "{hungry:?}");
        assert_eq!(answers.join().unwrap(), "1000 1");
    });
    cli.line("rm test/second").unwrap().ok().unwrap();
}

fn data_has_one_writer(net: &NetworkLab) {
    let cli = net.cluster.cli();
    postgres::load_image(&net.lab).unwrap();
    let id = net.cluster.apply_one(postgres::worker_with_volume("db", "rows")).unwrap();
    net.cluster.wait_deployment(&id, "a ready database", |one| one["ready_replicas"] == 1).unwrap();
    let job = |options: &str, script: &str| {
        cli.run(["run", "--from", "test/db"].into_iter().chain(options.split_whitespace()).chain(["--", "sh", "-c", script]))
            .unwrap()
    };
    let without = job("", "ls -A $PGDATA; touch $PGDATA/lost");
    assert!(!without.success() && without.stdout.is_empty() && without.stderr.contains("--with-data"), "{without:?}");
    assert!(job("--with-data", "true").error().unwrap().contains("ring stop"));
    cli.line("stop test/db").unwrap().ok().unwrap();
    assert_eq!(job("--with-data", "cd $PGDATA; ls PG_VERSION").ok().unwrap(), "PG_VERSION");
    job("--with-data -d --name repair", "trap exit TERM; sleep 600 & wait").ok().unwrap();
    assert!(cli.line("start test/db").unwrap().error().unwrap().contains("repair"));
    cli.line("stop test/repair").unwrap().ok().unwrap();
    cli.line("start test/db --wait").unwrap().ok().unwrap();
}
