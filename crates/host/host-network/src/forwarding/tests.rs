//! Each test has its own network namespace.

use std::process::Command;

use ring_guard::Need;

use super::*;

const GUARD: &str = r#"iifname { "lo", "eth0" } oifname { "lo", "eth0" } drop"#;

#[expect(deprecated, reason = "the replacement is unsafe because of other flags")]
fn unshare_network() -> io::Result<()> {
    Ok(rustix::thread::unshare(rustix::thread::UnshareFlags::NEWNET)?)
}

/// Runs a test on a host that has the interface `eth0`, and does not forward packets.
fn on_host(test: impl AsyncFnOnce(&Path, Forwarding, Forwarding) + Send + 'static) {
    if !ring_guard::has(&[Need::Taps, Need::Nftables, Need::Iptables]) {
        return;
    }
    let thread = std::thread::spawn(|| {
        unshare_network().unwrap();
        set("0").unwrap();
        shell("ip tuntap add eth0 mode tap");
        let dir = tempfile::tempdir().unwrap();
        let [network, vms] = [User::ClusterNetwork, User::MicroVms].map(|user| Forwarding::new(dir.path(), user));
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(test(dir.path(), network, vms));
    });
    thread.join().unwrap();
}

fn shell(line: &str) -> String {
    let done = Command::new("sh").args(["-c", line]).output().unwrap();
    assert!(done.status.success(), "{line}: {}", String::from_utf8_lossy(&done.stderr));
    String::from_utf8(done.stdout).unwrap()
}

#[track_caller]
fn assert_guarded() {
    // The order of the elements depends on the version of nft.
    let rules = shell("nft list table ip ring_forwarding").replace(r#""eth0", "lo""#, r#""lo", "eth0""#);
    assert!(rules.contains(GUARD), "{rules}");
    assert!(is_enabled().unwrap());
}

#[track_caller]
fn assert_restored(dir: &Path) {
    assert!(!is_enabled().unwrap());
    assert_eq!(shell("nft list ruleset"), "");
    assert_eq!(fs::read_dir(dir).unwrap().count(), 0);
}

#[test]
fn only_the_last_user_disables_forwarding() {
    on_host(async |dir, network, vms| {
        for (first, second) in [(&network, &vms), (&vms, &network)] {
            for (leaves, stays) in [(first, second), (second, first)] {
                first.enable().await.unwrap();
                second.enable().await.unwrap();
                leaves.release().await.unwrap();
                leaves.release().await.unwrap();
                assert_guarded();
                stays.release().await.unwrap();
                assert_restored(dir);
            }
        }
    });
}

#[test]
fn a_user_that_comes_while_the_other_leaves_has_forwarding() {
    on_host(async |_, network, vms| {
        network.enable().await.unwrap();
        let (released, enabled) = tokio::join!(network.release(), vms.enable());
        released.and(enabled).unwrap();
        assert_guarded();
    });
}

#[test]
fn the_setting_of_the_administrator_stays_even_with_a_record_of_an_earlier_boot() {
    on_host(async |dir, network, _| {
        set("1").unwrap();
        fs::write(dir.join("forwarding.json"), r#"{"boot":"other","interfaces":["eth0","lo"]}"#).unwrap();
        network.enable().await.unwrap();
        assert_eq!(shell("nft list ruleset"), "");
        network.release().await.unwrap();
        assert!(is_enabled().unwrap());
        assert_eq!(fs::read_dir(dir).unwrap().count(), 0);
    });
}

#[test]
fn interfaces_of_others_keep_forwarding_and_are_not_blocked() {
    on_host(async |dir, _, vms| {
        for name in ["docker0", "ring0", "x-0001-0001"] {
            shell(&format!("ip tuntap add {name} mode tap"));
            vms.enable().await.unwrap();
            vms.release().await.unwrap();
            assert_guarded();
            shell(&format!("ip link del {name}"));
            vms.release().await.unwrap();
            assert_restored(dir);
        }
    });
}

#[test]
fn each_user_repairs_the_setting_and_the_rules() {
    on_host(async |_, network, vms| {
        network.enable().await.unwrap();
        shell("nft flush ruleset");
        vms.enable().await.unwrap();
        assert_guarded();
        set("0").unwrap();
        vms.enable().await.unwrap();
        vms.release().await.unwrap();
        assert_guarded();
    });
}

#[test]
fn the_record_of_an_earlier_network_process_is_reverted() {
    on_host(async |dir, network, vms| {
        let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap();
        let record = serde_json::json!({ "boot": boot, "interfaces": ["eth0", "lo"] });
        fs::write(dir.join("forwarding.json"), record.to_string()).unwrap();
        shell("nft add table ip ring_forwarding; ip tuntap add ring0 mode tun");
        set("1").unwrap();
        vms.enable().await.unwrap();
        vms.release().await.unwrap();
        assert_guarded();
        network.release().await.unwrap();
        assert_restored(dir);
    });
}

#[test]
fn iptables_blocks_the_same_interfaces_and_skips_special_names() {
    on_host(async |_, _, _| {
        let before = shell("iptables -S");
        let interfaces = ["eth0", "we\"ird"].map(str::to_owned).into();
        for _ in 0..2 {
            guard::apply_iptables(&interfaces).await.unwrap();
        }
        let rules = "-A FORWARD -j RING-FORWARDING\n-A RING-FORWARDING -i eth0 -j RING-FORWARDING-TO\n\
                     -A RING-FORWARDING-TO -o eth0 -j DROP\n";
        assert_eq!(shell("iptables -S | grep '^-A'"), rules);
        guard::remove().await.unwrap();
        assert_eq!(shell("iptables -S"), before);
    });
}
