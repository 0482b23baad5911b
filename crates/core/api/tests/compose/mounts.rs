//! The places of data.

use std::collections::BTreeMap;

use ring_api::manifest::compose::local_volume_name;
use ring_types::{Name, UploadChanges};

use super::support::{Applied, file, files, service};

fn mounts(applied: &Applied, name: &str) -> Vec<String> {
    applied
        .spec(name)
        .volumes
        .iter()
        .map(|mount| format!("{}:{}:{}", mount.source, mount.destination, mount.permission))
        .collect()
}

#[test]
fn each_spelling_of_a_path_has_the_same_volume() {
    for (source, volume, upload) in [
        ("./data/pg/", "local-data-pg", "./data/pg"),
        ("../shop/data//pg", "local-data-pg", "./data/pg"),
        ("${PWD}/data/pg", "local-data-pg", "./data/pg"),
        ("${DATA:-./data}/pg", "local-data-pg", "./data/pg"),
        ("./data-pg", "local-data--pg", "./data-pg"),
        (".", "local", "."),
        ("~/pg", "home-pg", "/home/me/pg"),
        ("$HOME/pg", "home-pg", "/home/me/pg"),
        ("../pg", "local_pg-e5d13ef18774777f", "../pg"),
    ] {
        let applied = service(&format!("volumes: ['{source}:/d']"));
        assert_eq!((&*applied.spec("a").volumes[0].source, &*applied.client.uploads[0].path), (volume, upload));
    }
}

#[test]
fn an_absolute_path_is_local_only_if_it_comes_from_pwd() {
    for (env, source) in [("DATA=$PWD/pg", "local-pg"), ("DATA=/home/me/shop/pg", "/home/me/shop/pg")] {
        let applied = files(&[("compose.yaml", "services: {a: {image: x, volumes: ['$DATA:/d']}}"), (".env", env)]);
        assert_eq!(applied.spec("a").volumes[0].source, source);
    }
}

#[test]
fn different_paths_have_different_valid_names() {
    let parts = ["a", "A", "-", "a-", "-a", "a-a", "a--a", "a_a", "a.a", "a a", "ä", "..", &"a".repeat(120)];
    let pairs = parts.iter().flat_map(|first| parts.iter().map(move |second| format!("{first}/{second}")));
    let mut paths = BTreeMap::new();
    for path in pairs.chain(parts.map(str::to_owned)) {
        assert_eq!(paths.insert(Name::new(&local_volume_name(&path)).unwrap(), path), None);
    }
}

#[test]
fn a_writer_of_any_profile_makes_a_path_a_volume() {
    let applied = file(
        "services:
          web: {image: x, volumes: ['./site:/site:ro', './certs:/certs:ro']}
          renew: {image: x, profiles: [tools], volumes: ['./certs:/certs']}",
    );
    assert_eq!(mounts(&applied, "web"), [":/site:ro", "local-certs:/certs:ro"]);
}

#[test]
fn a_parent_shows_the_volumes_of_its_children() {
    let applied = file(
        "services:
          web: {image: x, scale: 2, volumes: ['.:/app']}
          test: {image: x, volumes: ['.:/app:ro', /app/data]}
          db: {image: x, volumes: ['./data/pg:/pg'], x-ring: {mounts: {/pg: {upload: {changes: ignore}}}}}",
    );
    assert_eq!(mounts(&applied, "web"), ["local:/app:rw", "local-data-pg:/app/data/pg:rw"]);
    assert_eq!(mounts(&applied, "test"), ["local:/app:ro", ":/app/data:rw"]);
    assert!(applied.spec("web").volumes.iter().all(|mount| mount.shared));
    assert_eq!(applied.client.uploads[0].exclude, ["data/pg"]);
    assert_eq!(applied.client.uploads[1].changes, Some(UploadChanges::Ignore));
    let nested: Vec<_> = applied.loaded.nested_volumes.iter().map(|one| [&*one.parent, &*one.child, &*one.path]).collect();
    assert_eq!(nested, [["local", "local-data-pg", "data/pg"]]);
}

#[test]
fn volumes_from_shares_an_anonymous_volume() {
    let applied = file("services: {web: {image: x, volumes_from: ['php:ro']}, php: {image: x, volumes: [/www]}}");
    assert_eq!([mounts(&applied, "web"), mounts(&applied, "php")], [["from-php-www:/www:ro"], ["from-php-www:/www:rw"]]);
}

#[test]
fn external_objects_are_required() {
    let loaded = file(
        "{services: {a: {image: x, volumes: ['v:/v'], secrets: [s], configs: [c]}}, secrets: {s: {external: {name: key}}},
          volumes: {v: {external: true, name: old}, unused: {external: true}}, configs: {c: {external: true}}}",
    )
    .loaded;
    assert_eq!([loaded.external_volumes, loaded.external_secrets, loaded.external_configs], [["old"], ["key"], ["c"]]);
}

#[test]
fn the_writer_of_a_volume_gets_its_backup() {
    let applied = file(
        "{services: {a: {image: x, volumes: ['v:/v:ro']}, b: {image: x, volumes: ['v:/v']}},
          volumes: {v: {x-ring: {backup: {target: nas, mode: pause}}}}}",
    );
    assert_eq!(["a", "b"].map(|name| applied.spec(name).volumes[0].backup.is_some()), [false, true]);
}

#[test]
fn files_stay_executable_and_readable() {
    let text = "{services: {a: {image: x, configs: [c], secrets: [{source: s, uid: '70', mode: 0400}]}},
                 configs: {c: {file: run.sh}}, secrets: {s: {environment: HOME}}}";
    let applied = files(&[("compose.yaml", text), ("run.sh", "#!/bin/sh")]);
    assert_eq!(applied.spec("a").volumes.iter().map(|mount| mount.mode).collect::<Vec<_>>(), [Some(0o555), Some(0o444)]);
    assert!(applied.warnings()[0].contains("cannot set the owner"));
}
