//! Allowed dependencies between crates, and the crates that may use large libraries.

use std::collections::BTreeSet;

use crate::architecture::sources::crates;

/// Each crate, and the project crates that it may depend on. All other dependencies are forbidden.
const PROJECT_DEPENDENCIES: &[(&str, &[&str])] = &[
    ("types", &[]),
    ("support", &["types"]),
    ("state", &["types"]),
    ("planner", &["state", "types"]),
    ("proto", &["state", "types"]),
    ("api", &["types"]),
    ("store", &["state", "proto", "types"]),
    ("controller", &["planner", "store", "state", "types"]),
    ("runtime", &["types"]),
    ("runtime-docker", &["runtime", "runtime-host", "types"]),
    ("runtime-host", &["runtime", "types"]),
    ("runtime-process", &["runtime", "runtime-host", "types"]),
    ("guest", &[]),
    ("runtime-vm", &["runtime", "runtime-host", "guest", "host-network", "folder-copy", "types"]),
    ("host-network", &["types"]),
    ("tunnel", &[]),
    ("daemon", &["types"]),
    ("network", &["daemon", "host-network", "runtime", "tunnel", "types"]),
    ("proxy", &["types"]),
    ("ingress", &["daemon", "proxy", "runtime", "types"]),
    ("folder-copy", &[]),
    ("restic", &["api", "types"]),
    ("volume-coordinator", &["types", "state", "planner", "proto", "restic", "image-store", "ca", "dispatcher", "store"]),
    ("agent", &["restic", "folder-copy", "runtime", "proto", "state", "types"]),
    ("ca", &["types", "state", "proto", "api"]),
    ("dispatcher", &["types", "state", "proto", "ca", "store"]),
    ("webhooks", &["types", "state", "api", "ca", "controller"]),
    ("telemetry", &["types", "state", "api"]),
    (
        "rest",
        &[
            "types",
            "state",
            "planner",
            "proto",
            "api",
            "ca",
            "store",
            "dispatcher",
            "webhooks",
            "telemetry",
            "volume-coordinator",
            "image-store",
        ],
    ),
    (
        "server",
        &[
            "types",
            "state",
            "planner",
            "proto",
            "api",
            "store",
            "controller",
            "agent",
            "ca",
            "webhooks",
            "volume-coordinator",
            "image-store",
            "dispatcher",
            "rest",
        ],
    ),
    ("config", &["api", "types"]),
    ("image-store", &["types", "state", "proto", "dispatcher", "store"]),
    ("cli", &["config", "api", "types"]),
    (
        "ring",
        &[
            "types",
            "cli",
            "config",
            "server",
            "restic",
            "agent",
            "network",
            "ingress",
            "runtime",
            "runtime-docker",
            "runtime-process",
            "runtime-vm",
            "telemetry",
        ],
    ),
];

/// All other crates may also use `support`.
const PURE: [&str; 5] = ["types", "state", "planner", "proto", "api"];

/// Each large library, and the crates that may depend on it.
const LIBRARY_OWNERS: &[(&str, &[&str])] = &[
    ("openraft", &["store"]),
    ("rocksdb", &["store"]),
    ("bollard", &["runtime-docker", "runtime-vm"]),
    ("gotatun", &["tunnel"]),
    ("rustic_core", &["restic"]),
    ("instant-acme", &["server"]),
    ("opentelemetry-proto", &["telemetry"]),
    ("axum", &["rest"]),
    ("clap", &["cli", "ring"]),
    ("comfy-table", &["cli"]),
    ("indicatif", &["cli"]),
];

/// Crates that must build without the Raft store, to keep the client and the agent small.
const WITHOUT_STORE: &[&str] = &[
    "types",
    "state",
    "planner",
    "proto",
    "api",
    "runtime",
    "runtime-docker",
    "runtime-host",
    "runtime-process",
    "guest",
    "runtime-vm",
    "host-network",
    "tunnel",
    "daemon",
    "network",
    "proxy",
    "ingress",
    "folder-copy",
    "restic",
    "agent",
    "ca",
    "config",
    "cli",
];

/// Crates that only tests may use.
const FOR_TESTS: [&str; 3] = ["testkit", "guard", "features"];

fn dependencies(name: &str) -> BTreeSet<String> {
    let text = std::fs::read_to_string(crates()[name].join("Cargo.toml")).unwrap();
    let manifest: toml::Table = text.parse().unwrap();
    manifest.get("dependencies").and_then(toml::Value::as_table).map_or_default(|t| t.keys().cloned().collect())
}

#[test]
fn crates_have_only_allowed_dependencies() {
    for name in crates().keys().filter(|name| !FOR_TESTS.contains(&name.as_str())) {
        let (_, allowed) =
            PROJECT_DEPENDENCIES.iter().find(|(n, _)| n == name).unwrap_or_else(|| panic!("add crate {name} to edges.rs"));
        let ours: BTreeSet<_> = dependencies(name).iter().filter_map(|d| d.strip_prefix("ring-").map(str::to_owned)).collect();
        let shared = ["support"].iter().filter(|_| !PURE.contains(&name.as_str()));
        let allowed: BTreeSet<_> = allowed.iter().chain(shared).map(|&n| n.to_owned()).collect();
        let surplus: Vec<_> = ours.difference(&allowed).collect();
        assert!(surplus.is_empty(), "{name} must not depend on {surplus:?}: see docs/architecture.md");
    }
}

#[test]
fn test_support_is_for_tests() {
    for name in crates().into_keys().filter(|name| name != "testkit") {
        for support in FOR_TESTS.map(|support| format!("ring-{support}")) {
            assert!(!dependencies(&name).contains(&support), "{name} may use {support} only as a dev-dependency");
        }
    }
}

#[test]
fn big_libraries_have_one_owner() {
    for (library, owners) in LIBRARY_OWNERS {
        for name in crates().keys().filter(|n| !owners.contains(&n.as_str()) && !FOR_TESTS.contains(&n.as_str())) {
            assert!(!dependencies(name).contains(*library), "{name} depends on {library}, but only {owners:?} may");
        }
    }
}

#[test]
fn client_and_agent_build_without_the_store() {
    for name in WITHOUT_STORE {
        let direct = dependencies(name);
        for heavy in [
            "ring-store",
            "ring-controller",
            "ring-dispatcher",
            "ring-webhooks",
            "ring-rest",
            "ring-server",
            "rocksdb",
            "openraft",
        ] {
            assert!(!direct.contains(heavy), "{name} must not depend on {heavy}");
        }
    }
}
