//! `ring host add` and `ring host install` on empty servers.

use std::fs;
use std::net::Ipv4Addr;

use ring_testkit::eventually;
use ring_testkit::lab::Server;
use ring_testkit::operator::Operator;

use super::{SOON, Servers, ask, fails, on_each, service_pids, sign_release, succeeds};

const SUDO_PASSWORD: &str = "it's $a `sudo` password";
/// Each shell, and systemd, would change this text.
const LABEL: &str = "$(touch${IFS}/ran);'%h\"`id`\\";

/// s2 is behind the jump host s1, at an address that s3 cannot reach. s3 needs a password for sudo, and greets each login. All have
/// a second interface with the same address.
fn make_difficult(operator: &Operator, all: &[Server]) {
    let [a, b, c, _] = all[1].ip().octets();
    let hidden = Ipv4Addr::new(a, b, c, 202);
    on_each(all, "ip link add spare type bridge && ip address add 192.168.77.1/24 dev spare && ip link set spare up");
    all[1].ok(&format!("ip address add {hidden}/24 dev host0")).unwrap();
    all[2].write("password", SUDO_PASSWORD).unwrap();
    let user = "useradd -m -s /bin/bash -G sudo ops && sed s/^/ops:/ password | chpasswd && cp -r .ssh /home/ops && \
                echo 'printf Welcome' >/home/ops/.bashrc && chown -R ops /home/ops";
    all[2].ok(&format!("ip route add unreachable {hidden} && {user}")).unwrap();
    fs::write(operator.dir().join("password"), SUDO_PASSWORD).unwrap();
    operator.configure_ssh(all, &format!("Host s2\nHostName {hidden}\nProxyJump s1")).unwrap();
}

fn assert_untouched(all: &[Server]) {
    let files = "ls -d /usr/local/bin/ring /usr/local/lib/ring /usr/local/lib/systemd /var/lib/ring /etc/ring 2>/dev/null; true";
    eventually(SOON, "hosts without files of ring", || Ok(on_each(all, files).concat().is_empty().then_some(()))).unwrap();
}

fn failed_checks_change_no_host(operator: &Operator, all: &[Server], add: &str) {
    let known = operator.dir().join("known_hosts");
    let keys = fs::read_to_string(&known).unwrap();
    let other = fs::read_to_string(all[0].key_file().with_extension("pub")).unwrap();
    fs::write(&known, format!("{}s3 {other}", &keys[..keys.find("s3 ").unwrap()])).unwrap();
    fails(operator, add, "Host key verification failed");
    fs::write(&known, keys).unwrap();

    fails(operator, "host add s1 ops@s3 --new production --yes", "ops@s3: sudo needs a password");
    fs::write(operator.dir().join("wrong"), "wrong").unwrap();
    fails(operator, "host add s1 ops@s3 --new production --yes --sudo-password-file wrong", "sudo has refused");
    fails(operator, "host add s1 root@s1 --new production --yes", "another destination leads to the same host");
    fails(operator, "host add s1 --yes", "create one with --new NAME");

    sign_release(operator, "false", "/usr/bin/false".as_ref());
    fails(operator, &format!("{add} --from false"), "s2: the program does not run there");
    fs::write(operator.dir().join("false/SHA256SUMS"), "changed").unwrap();
    fails(operator, &format!("{add} --from false"), "the signature of false/SHA256SUMS is wrong");

    fails(operator, &format!("{add} --subnet 192.168.77.0/24"), "192.168.77.1: not from s2, ops@s3");
    assert_untouched(all);
}

#[test]
fn hosts_are_checked_first_and_an_interrupted_setup_continues() {
    let Some(Servers { all, lab }) = &Servers::empty("host-setup", 3, &[]) else { return };
    let operator = Operator::new(lab, "operator", all).unwrap();
    make_difficult(&operator, all);
    let add =
        &format!("host add s1 s2 ops@s3 --new production --ingress --label note={LABEL} --sudo-password-file password --yes");
    failed_checks_change_no_host(&operator, all, add);

    // The host has to finish a started installation without its client.
    let first = operator.start_until(add, "s1: creating the cluster").unwrap();
    eventually(SOON, "the installation", || all[0].ok("test -e /run/ring-install/output").map(Some)).unwrap();
    first.kill9().unwrap();
    eventually(SOON, "the service", || all[0].ok("systemctl is-active ring-server").map(Some)).unwrap();
    fails(&operator, "host add s2 --new production --yes", "has begun to create 'production' on s1");
    let second = operator.start_until(add, "s2: installing and joining").unwrap();
    eventually(SOON, "the installation", || all[1].ok("test -e /run/ring-install/output").map(Some)).unwrap();
    second.kill9().unwrap();
    for step in ["ops@s3: installing and joining", "ingress enabled on node s1"] {
        operator.start_until(add, step).unwrap().kill9().unwrap();
    }
    let output = succeeds(&operator, add);

    let (status, nodes) = (ask(&operator, "cluster status"), ask(&operator, "node list"));
    for (server, member) in all.iter().zip(status["members"].as_array().unwrap()) {
        assert_eq!([&member["address"], &member["role"]], [&format!("{}:3031", server.ip()), "voter"]);
        server.ok(&format!("grep -q {} /var/lib/ring/identity/host.json && test ! -e /ran", status["id"])).unwrap();
    }
    let is_complete =
        |node: &&serde_json::Value| node["schedulable"] == true && node["ingress"] == true && node["labels"]["note"] == LABEL;
    assert_eq!(
        (nodes.as_array().unwrap().iter().filter(is_complete).count(), status["members"].as_array().unwrap().len()),
        (3, 3),
        "{nodes}"
    );
    assert_eq!(ask(&operator, "cluster token list"), serde_json::json!([]));
    let local = |name: &str| fs::read_to_string(operator.dir().join("config/clusters/production").join(name)).unwrap();
    assert_eq!(local("secret-key").trim(), all[1].ok("cat /var/lib/ring/secret-key").unwrap());
    let logs = on_each(all, "journalctl --no-pager -o verbose").concat()
        + &output
        + &fs::read_to_string(operator.dir().join("started.log")).unwrap();
    for secret in ["ring_join_", SUDO_PASSWORD, local("admin-password").trim(), local("secret-key").trim()] {
        assert!(!logs.contains(secret), "a log has {secret}");
    }

    let pids = service_pids(all);
    assert!(succeeds(&operator, add.trim_end_matches(" --yes")).contains("0 hosts added"));
    all[0].ok(&format!("ring host install init --advertise {}", all[0].ip())).unwrap();
    let stranger = Operator::new(lab, "stranger", all).unwrap();
    fails(&stranger, "host add s1 s2 --new production --yes", "it is 's2' of another cluster");
    assert_eq!(service_pids(all), pids);
    the_local_command_joins_a_removed_host(&operator, all);
    a_replaced_host_never_counts_as_its_node(&operator, &stranger, all);
}

fn the_local_command_joins_a_removed_host(operator: &Operator, all: &[Server]) {
    succeeds(operator, "host remove s3 --sudo-password-file password --yes");
    fails(operator, "host add ops@s3 --sudo-password-file password --new production --yes", "already has a cluster");
    fails(operator, "host add root@s3 --replace s2 --yes", "the cluster loses its quorum without it");
    fails(operator, "host reboot --all --yes", "it loses its quorum when one restarts");
    let token = operator.ring.line("cluster token create --uses 1").unwrap().ok().unwrap();
    let join = format!("echo {token} | ring host install join {} --token-file - && systemctl is-active ring-agent", all[0].ip());
    all[2].ok(&join).unwrap();
    let pids = service_pids(all);
    all[2].ok(&join).unwrap();
    assert_eq!(service_pids(all), pids);
    assert!(
        all[2].run(&format!("ring host install init --advertise {}", all[2].ip())).unwrap().stderr.contains("already is 's3'")
    );
}

/// s2 leaves the control nodes, and takes the place of the agent s3.
fn a_replaced_host_never_counts_as_its_node(operator: &Operator, stranger: &Operator, all: &[Server]) {
    assert!(all[2].run("ring host install --undo").unwrap().stderr.contains("no previous program"));
    succeeds(operator, "host remove s2 --yes");
    all[2].ok("systemctl stop ring-agent").unwrap();
    eventually(SOON, "a silent s3", || Ok((ask(operator, "node inspect s3")["status"] != "ready").then_some(()))).unwrap();
    succeeds(operator, "ingress enable s3");
    let replaced = succeeds(operator, "host add s2 --replace s3 --yes");
    assert!(replaced.contains(&format!("point your DNS records to {}", all[1].ip())), "{replaced}");
    fails(operator, "host add root@s3 --yes", "it was 's3', but the cluster has removed or replaced it");
    fails(operator, "host remove root@s3 --yes", "the cluster has not rejected it");
    all[2].run("systemctl start ring-agent").unwrap();
    eventually(SOON, "the rejection", || all[2].ok("systemctl is-failed ring-agent").map(Some)).unwrap();
    succeeds(operator, "host remove root@s3 --yes");
    fails(operator, "host add s3 --name s1 --yes", "another host has the name 's1'");
    succeeds(stranger, "host add s3 --new staging --yes");
    succeeds(stranger, "host upgrade");
    assert_eq!(ask(operator, "node inspect s3")["hostname"], "s2");
    assert_eq!(ask(stranger, "node inspect s3")["status"], "ready");
}
