//! The manifests of the guide "Run a job", in which only the line with the runtime differs.

use ring_testkit::guide::{GUIDE, VARIABLES};
use ring_testkit::lab::{IMAGE, SERVER_TIME};
use ring_testkit::{eventually, report};

use super::super::ring;
use super::{RUNTIME, Site};

const WAIT: &str = "--wait --timeout 8m";

/// The manifests name images of Docker Hub, so the engine of the host has to get them.
fn load_images(site: &Site) {
    site.client().write("image/npm", include_str!("../../../seed/npm.sh")).unwrap();
    site.client().write("image/python", "#!/bin/sh\necho \"$* $DATABASE_URL $(nproc)\"; grep MemTotal /proc/meminfo").unwrap();
    let recipe = format!("FROM {IMAGE}\nCOPY npm python /bin/\nRUN echo abc123 >/etc/commit\nCMD [\"npm\", \"start\"]");
    site.client().write("image/Dockerfile", &recipe).unwrap();
    let names = ["myapp:v1.2.3", "myapp:abc123", "data-tools:v0.4.1"];
    let build = format!(
        "chmod 755 image/*; docker build -q -t {} image && docker save -o image/all {}",
        names.join(" -t "),
        names.join(" ")
    );
    site.ok(&format!("{build} && busybox httpd -p 8000 -h image"));
    site.host(0).ok(&format!("curl -sS http://{}:8000/all | docker load", site.client().ip())).unwrap();
}

#[test]
fn each_manifest_of_the_seed_page_runs_without_a_setting() {
    let Some(site) = &Site::start("vm-seed", 1) else { return };
    let doctor = site.host(0).run("ring doctor").unwrap().stdout;
    report::line(&doctor);
    assert!(doctor.contains("a guest has started its program after"), "{doctor}");
    // The state after an upgrade that has removed the kernel, and has not yet installed another one.
    site.host(0).ok("rm /boot/vmlinuz-* && systemctl restart ring-agent").unwrap();
    load_images(site);
    for manifest in GUIDE {
        site.client().write(manifest.file, &manifest.text.replace("runtime: docker", RUNTIME)).unwrap();
    }
    let variables = VARIABLES.map(|(name, value)| format!("{name}={value}")).join(" ");
    let apply = |file: &str| format!("{variables} ring apply -f {file} {WAIT}");
    site.ok("ring secret create database-url -n production -v postgres://good");
    site.ok("ring secret create warehouse-url -n data-jobs -v postgres://warehouse");
    for manifest in GUIDE {
        site.ok(&apply(manifest.file));
    }
    site.expect("ring logs production/migrate-v123", 0, "migrating postgres://good");
    site.expect("ring logs ci/test-42", 0, "tested abc123");
    site.expect(
        "ring logs data-jobs/backfill-orders-2026-04-15",
        0,
        "--to 2026-04-01 postgres://warehouse 2\nMemTotal:        4",
    );
    assert_eq!(ring(site.client(), "deployment inspect production/api").unwrap()["ready_replicas"], 3);
    site.expect("ring exec production/api -- wget -qO- http://localhost:8080/health", 0, "ok");
    site.ok("ring rm production/api");
    let leaks =
        site.host(0).run("grep -rlaF postgres://good /var/lib/ring --exclude-dir=logs --exclude-dir=log-archive").unwrap();
    assert_eq!(leaks.stdout, "", "a secret is on the disk of the host");

    site.ok("ring secret create database-url -n production -v postgres://broken");
    site.expect(&format!("{} --rerun", apply("migrate-v123.yaml")), 1, "code 3");
    site.expect("ring logs production/migrate-v123", 0, "migrating postgres://broken");
    exits_are_exact(site);
    // Only a real boot has the flags with which Debian mounts /run.
    let mount = "{type: config, source: c, key: x, destination: /x, mode: '0755'}";
    let job = format!("{{kind: job, image: 'myapp:v1.2.3', command: [/x], volumes: [{mount}], placement: {{nodes: [s2]}}}}");
    let config = r##"{name: c, data: {x: "#!/bin/sh\nexit 0"}}"##;
    site.client().write("script.yaml", &format!("configs:\n  c: {config}\ndeployments:\n  script: {job}")).unwrap();
    site.ok(&format!("ring apply -n ci script.yaml {WAIT}"));
    let nested =
        format!("{{kind: job, image: 'myapp:v1.2.3', {RUNTIME}, volumes: ['data:/data', '/etc/hostname:/data/in/host:ro']");
    site.client().write("nested.yaml", &format!("deployments:\n  nested: {nested}, command: ['true']}}")).unwrap();
    site.expect(
        &format!("ring apply -n ci nested.yaml {WAIT} && timeout 8m ring run --from ci/nested -- cat /data/in/host"),
        0,
        "\ns2\n",
    );
    site.ok("for name in production ci data-jobs; do ring namespace prune $name; done");
    let is_clean = || site.host(0).ok("! pgrep -f '[c]loud-hypervisor|[v]irtiofsd|_[_]vm-'").map(Some);
    eventually(SERVER_TIME, "the end of all processes of guests", is_clean).unwrap();
}

/// The limit is below the need of the kernel, as a limit for a container can be.
fn exits_are_exact(site: &Site) {
    let job = |name: &str, script: &str| {
        let limit = "resources: {limits: {memory: 32Mi}}";
        let entry = format!("{{kind: job, image: 'myapp:v1.2.3', command: [sh, -c, '{script}'], {limit}, {RUNTIME}}}");
        site.client().write("job.yaml", &format!("deployments:\n  {name}: {entry}")).unwrap();
        format!("ring apply -n ci job.yaml {WAIT}")
    };
    site.expect(&format!("{} --dry-run", job("code", "exit 42").replace(WAIT, "")), 0, "gets 160Mi instead of the limit 32Mi");
    site.expect(&job("code", "exit 42"), 1, "code 42");
    site.expect("ring run --rm -n ci --runtime cloud-hypervisor myapp:v1.2.3 missing", 127, "");
    site.expect(&job("memory", "exec tail /dev/zero"), 1, "memory");
    assert_eq!(ring(site.client(), "deployment inspect ci/memory").unwrap()["reason"], "oom_killed");
}
