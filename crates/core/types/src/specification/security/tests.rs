//! Tests of the security levels.

use super::*;
use crate::{CheckAction, CheckSpec, Kind, MountSpec, Name, Permission, Span, VolumeDriver};

fn spec(runtime: RuntimeKind) -> Specification {
    Specification::new(Name::new("ci").unwrap(), Name::new("web").unwrap(), Kind::Worker, runtime, "web:1")
}

fn paths(entries: &[&str]) -> HostPaths {
    HostPaths::new(entries.iter().map(|&entry| entry.to_owned()).collect()).unwrap()
}

fn mount(kind: VolumeKind, driver: VolumeDriver, source: &str) -> MountSpec {
    let (source, destination) = (source.to_owned(), "/data".to_owned());
    MountSpec {
        kind,
        source,
        destination,
        key: None,
        driver,
        permission: Permission::ReadWrite,
        rollout_on_change: false,
        shared: false,
        per_replica: false,
        no_backup: false,
        mode: None,
        upload: None,
        create: false,
        backup: None,
    }
}

fn http(url: &str) -> CheckSpec {
    CheckSpec {
        kind: Probe::Http { url: url.to_owned() },
        interval: Span::seconds(1),
        timeout: Span::seconds(1),
        threshold: 1,
        on_failure: CheckAction::Restart,
        readiness: false,
        min_healthy_time: Span::ZERO,
        start_period: Span::ZERO,
        start_interval: None,
        implicit_readiness: false,
    }
}

fn fields(spec: &Specification, level: SecurityLevel, allowed: &HostPaths) -> Vec<String> {
    let violations = security_violations(spec, level, allowed);
    for violation in &violations {
        assert!(violation.message.contains(level.as_str()) && violation.message.contains("'ci'"), "{}", violation.message);
        assert!(violation.message.contains("ring namespace security ci"), "{}", violation.message);
    }
    violations.into_iter().map(|violation| violation.property_path).collect()
}

#[test]
fn the_security_level_applies_to_every_runtime() {
    use RuntimeKind::{CloudHypervisor, Docker, Podman, Process};
    use SecurityLevel::{Baseline, Privileged, Restricted};
    let none = HostPaths::default();
    for runtime in [Docker, Podman, CloudHypervisor, Process] {
        let mut spec = spec(runtime);
        let host: &[&str] = if runtime == Process { &["runtime"] } else { &[] };
        assert_eq!(fields(&spec, Privileged, &none), [""; 0], "{runtime}");
        assert_eq!(fields(&spec, Baseline, &none), host, "{runtime}");
        assert_eq!(fields(&spec, Restricted, &none), [host, &["config.user.id"]].concat(), "{runtime}");
        spec.config.user.id = Some(0);
        assert_eq!(fields(&spec, Restricted, &none), [host, &["config.user.id"]].concat(), "{runtime}");
        spec.config.user.id = Some(1000);
        assert_eq!(fields(&spec, Restricted, &none), host, "{runtime}");
        spec.config.user.privileged = true;
        spec.config.use_host_auth = true;
        spec.network = NetworkMode::Host;
        let all = [host, &["network.mode", "config.user.privileged", "config.use_host_auth"]].concat();
        assert_eq!(fields(&spec, Baseline, &none), all, "{runtime}");
        assert_eq!(fields(&spec, Privileged, &none), [""; 0], "{runtime}");
    }
}

#[test]
fn mounts_of_the_host_are_allowed_below_some_paths_only() {
    let allowed = paths(&["/srv/data", "nas:/exports/ci"]);
    let mut spec = spec(RuntimeKind::Docker);
    let cases = [
        (VolumeKind::Bind, VolumeDriver::Local, "/srv/data", true),
        (VolumeKind::Bind, VolumeDriver::Local, "/srv//data/./a", true),
        (VolumeKind::Bind, VolumeDriver::Local, "/srv/data2", false),
        (VolumeKind::Bind, VolumeDriver::Local, "/srv/data/../../etc", false),
        (VolumeKind::Bind, VolumeDriver::Local, "/", false),
        (VolumeKind::Bind, VolumeDriver::Local, "/var/run/docker.sock", false),
        (VolumeKind::Volume, VolumeDriver::Local, "data", true),
        (VolumeKind::Volume, VolumeDriver::Local, "", true),
        (VolumeKind::Volume, VolumeDriver::Nfs, "nas:/exports/ci/a", true),
        (VolumeKind::Volume, VolumeDriver::Nfs, "nas:/exports/ci/../all", false),
        (VolumeKind::Volume, VolumeDriver::Nfs, "nas:/exports", false),
        (VolumeKind::Volume, VolumeDriver::Nfs, "127.0.0.1:/exports/ci", false),
        (VolumeKind::Volume, VolumeDriver::Nfs, "127.0.0.1:/srv/data", false),
        (VolumeKind::Config, VolumeDriver::Local, "settings", true),
        (VolumeKind::Secret, VolumeDriver::Local, "password", true),
    ];
    for (kind, driver, source, fits) in cases {
        spec.volumes = vec![mount(kind, driver, source)];
        let expected: &[&str] = if fits { &[] } else { &["volumes[0].source"] };
        assert_eq!(fields(&spec, SecurityLevel::Baseline, &allowed), expected, "{source}");
        assert_eq!(fields(&spec, SecurityLevel::Privileged, &allowed), [""; 0], "{source}");
    }
}

#[test]
fn a_disk_image_is_a_file_of_the_host() {
    let mut vm = spec(RuntimeKind::CloudHypervisor);
    for (image, fits) in [("/dev/sda", false), ("/srv/images/a.raw", true), ("/srv/images/../../etc/shadow", false)] {
        image.clone_into(&mut vm.image);
        let expected: &[&str] = if fits { &[] } else { &["image"] };
        assert_eq!(fields(&vm, SecurityLevel::Restricted, &paths(&["/srv/images"])), expected, "{image}");
    }
}

#[test]
fn a_volume_on_a_file_server_is_allowed_by_its_export() {
    let (spec, allowed) = (spec(RuntimeKind::Docker), paths(&["nas:/a"]));
    let path = |level, export| export_violation(&spec, (level, &allowed), 2, export).map(|one| one.property_path);
    assert_eq!(path(SecurityLevel::Baseline, "nas:/a/b"), None);
    assert_eq!(path(SecurityLevel::Baseline, "nas:/b").as_deref(), Some("volumes[2].source"));
    assert_eq!(path(SecurityLevel::Privileged, "nas:/b"), None);
}

#[test]
fn a_health_check_may_target_only_the_instance() {
    let mut spec = spec(RuntimeKind::Docker);
    let inside = ["http://localhost", "http://Localhost:80/a?b", "https://127.0.0.1:8443/", "http://[::1]:81/"];
    let outside = ["http://db:1/", "http://192.0.2.1/", "http://localhost@192.0.2.1/", "http://localhost:80@192.0.2.1/"];
    for (urls, expected) in [(inside, &[][..]), (outside, &["health_checks[0].url"][..])] {
        for url in urls {
            spec.health_checks = vec![http(url)];
            assert_eq!(fields(&spec, SecurityLevel::Baseline, &HostPaths::default()), expected, "{url}");
        }
    }
}

#[test]
fn allowed_paths_are_absolute() {
    for bad in ["srv", "", "/srv/../etc", "nas:exports", ":/a"] {
        assert!(HostPaths::new(vec![bad.to_owned()]).is_err(), "{bad}");
    }
    assert!(paths(&["/"]).allow("/anything") && !paths(&["/"]).allow("nas:/anything"));
}

#[test]
fn container_options_need_their_level() {
    use SecurityLevel::{Baseline, Privileged, Restricted};
    use serde_json::json;
    let allowed = paths(&["/dev/dri", "/dev/shm", "/srv"]);
    let device = |source: &str| json!({ "devices": [{ "source": source, "destination": "/dev/x", "permissions": "r" }] });
    let ulimit = |name: &str, hard: i64| json!({ "ulimits": { name: { "soft": 0, "hard": hard } } });
    for (options, strictest, path) in [
        (json!({ "gpus": 2, "cap_drop": ["ALL"], "cap_add": ["NET_BIND_SERVICE"], "read_only": true }), Restricted, ""),
        (json!({ "cap_add": ["CHOWN"] }), Baseline, "cap_add[0]"),
        (json!({ "cap_add": ["NET_RAW"] }), Privileged, "cap_add[0]"),
        (json!({ "cap_add": ["ALL"] }), Privileged, "cap_add[0]"),
        (device("/dev/dri/card0"), Restricted, ""),
        (device("/dev/sda"), Privileged, "devices[0].source"),
        (device("/dev/dri/../sda"), Privileged, "devices[0].source"),
        (device("/dev/shm/disk"), Privileged, "devices[0].source"),
        (device("/srv/disk"), Privileged, "devices[0].source"),
        (json!({ "sysctls": { "net.ipv4.tcp_syncookies": "1" } }), Restricted, ""),
        (json!({ "sysctls": { "kernel.shmmax": "1" } }), Privileged, "sysctls.kernel.shmmax"),
        (ulimit("nofile", 65_536), Restricted, ""),
        (ulimit("memlock", 65_536), Restricted, ""),
        (ulimit("memlock", -1), Privileged, "ulimits.memlock"),
        (ulimit("memlock", i64::MAX), Privileged, "ulimits.memlock"),
        (ulimit("nice", 40), Privileged, "ulimits.nice"),
        (ulimit("rtprio", 1), Privileged, "ulimits.rtprio"),
        (json!({ "tmpfs": { "/run": "exec,nodev,nosuid" } }), Restricted, ""),
        (json!({ "tmpfs": { "/run": "rw,dev" } }), Privileged, "tmpfs./run"),
        (json!({ "tmpfs": { "/run": "suid" } }), Privileged, "tmpfs./run"),
    ] {
        let mut spec = spec(RuntimeKind::Docker);
        spec.config.user.id = Some(1000);
        spec.container = serde_json::from_value(options.clone()).unwrap();
        for level in [Privileged, Baseline, Restricted] {
            assert_eq!(fields(&spec, level, &allowed).concat(), if level > strictest { path } else { "" }, "{level}: {options}");
        }
    }
}
