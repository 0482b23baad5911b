//! Tests of the files, variables and namespace of a project.

use ring_api::model::DeletedWorker;
use serde_json::json;

use super::workstation::Workstation;
use crate::support::finish;

const DATABASE: &str = "services: {db: {image: postgres, volumes: ['data:/data']}}\nvolumes: {data: {}}";

#[test]
fn files_profiles_and_env_files_select_the_variant() {
    let station = Workstation::with(&[
        ("compose.yaml", "name: shop\nservices: {web: {image: 'web:${TAG}'}, debug: {image: debug, profiles: [tools]}}"),
        ("compose.override.yaml", "services: {web: {image: 'override:${TAG}'}}"),
        ("live.yaml", "services: {web: {image: 'live:${TAG}'}}"),
        (".env", "TAG=1"),
        ("a.env", "TAG=2"),
        ("b.env", "TAG=3"),
        ("native.yaml", "deployments: {}"),
    ]);
    for (arguments, image) in [
        ("", "override:1"),
        ("compose.yaml", "override:1"),
        ("-f compose.yaml -f live.yaml", "live:1"),
        (". -e a.env -e b.env", "override:3"),
    ] {
        let sent = station.apply(arguments).0;
        assert!(sent["web"]["image"] == image && sent["debug"].is_null(), "{arguments}: {sent}");
    }
    assert_eq!(station.apply("--profile tools").0["debug"]["namespace"], "shop");
    station.apply("--prune");
    assert!(station.changes().last().unwrap().contains("spare=debug"), "a prune must keep other profiles");
    station.fails("apply compose.yaml native.yaml", "native.yaml is a manifest");
    station.fails("apply --profile tools native.yaml", "needs a Compose file");
    station.write("empty.env", "");
    station.write("labels.yaml", "name: shop\nservices: {web: {image: web, labels: {a: '${TAG}'}}}");
    station.fails("apply --strict-env -e empty.env labels.yaml", "TAG");
    for (ci, code) in [("false", 0), ("true", 1)] {
        let arguments = ["apply", "--dry-run", "--offline", "-e", "empty.env", "labels.yaml"];
        let mut command = station.home.command(&station.server.address, &arguments);
        command.current_dir(station.path(".")).env("CI", ci);
        let ran = finish(command);
        assert!(ran.code == code && ran.err.contains("set TAG"), "{}", ran.err);
    }
    let mut command = station.home.command(&station.server.address, &["apply", "--dry-run", "--offline", "-"]);
    command.stdin(std::fs::File::open(station.path("compose.yaml")).unwrap());
    assert_eq!(finish(command).out, "deployment shop/web valid (not sent)\n");
}

#[test]
fn a_converted_project_has_the_same_environment_and_contains_no_secret() {
    let station = Workstation::with(&[
        ("shop/compose.yaml", "services: {a: {image: i, env_file: a.env, environment: [OPTIONAL, 'PW=${PW}']}}"),
        ("shop/.env", "DOMAIN=example.test\nPW=hush1"),
        ("shop/a.env", "PASSWORD=hush2\nURL=http://${DOMAIN}/a"),
    ]);
    let expected = json!({ "PASSWORD": "hush2", "PW": "hush1", "URL": "http://example.test/a" });
    assert_eq!(station.apply("shop").0["a"]["environment"], expected);
    let manifest = station.succeeds("convert shop").out;
    assert!(!manifest.contains("hush"), "{manifest}");
    station.write("shop/ring.yaml", &manifest);
    assert_eq!(station.apply("shop/ring.yaml").0["a"]["environment"], expected);
    station.fails("apply shop", "has a Compose file and ring.yaml");
}

#[test]
fn a_conversion_warns_if_it_fixes_the_choice_of_an_env_file() {
    let compose = "services: {a: {image: i, env_file: ['${FILE:-a.env}', b.env]}}";
    let station = Workstation::with(&[("shop/compose.yaml", compose), ("shop/a.env", "A=1"), ("shop/b.env", "B=1")]);
    let messages = station.succeeds("convert shop").err;
    assert!(messages.contains("always reads the env file ./a.env:") && !messages.contains("b.env"), "{messages}");
}

#[test]
fn a_second_folder_with_the_same_name_needs_a_confirmation() {
    let station = Workstation::with(&[
        ("a/blog/compose.yaml", DATABASE),
        ("b/blog/compose.yaml", DATABASE),
        ("wiki/compose.yaml", DATABASE),
    ]);
    assert_eq!(station.apply("wiki").0["db"]["namespace"], "wiki");
    assert_eq!(station.apply("a/blog").0["db"]["namespace"], "blog");
    for line in ["apply b/blog", "delete b/blog"] {
        assert_eq!(station.fails(line, "a/blog").code, 5);
    }
    assert_eq!(station.apply("b/blog -n blog").0, station.apply("b/blog").0);
    // Another workstation can compare only the services.
    std::fs::remove_file(station.path("projects.toml")).unwrap();
    station.write("b/blog/compose.yaml", &DATABASE.replace("postgres", "mysql"));
    station.fails("apply b/blog", "other services or images: db");
    station.apply("a/blog");
}

#[test]
fn a_project_does_not_leave_its_data_in_the_default_namespace() {
    let station = Workstation::with(&[("shop/compose.yaml", DATABASE)]);
    station.apply("shop -n default");
    station.fails("apply shop", "'default/db' may have its data");
    assert_eq!(station.apply("shop -n shop").0["db"]["namespace"], "shop");
}

#[test]
fn a_renamed_project_does_not_start_an_empty_database() {
    let station = Workstation::with(&[("shop/compose.yaml", DATABASE), ("other/compose.yaml", "services: {web: {image: web}}")]);
    station.apply("shop");
    let hint = "write `name: shop` in the Compose file";
    station.write("shop/compose.yaml", &format!("name: store\n{DATABASE}"));
    assert_eq!(station.fails("apply shop", hint).code, 5);
    station.write("shop/compose.yaml", DATABASE);
    std::fs::rename(station.path("shop"), station.path("market")).unwrap();
    station.fails("apply market", "'shop/db' may have its data");

    // Another workstation can compare only the services.
    let memory = std::fs::read_to_string(station.path("projects.toml")).unwrap();
    station.write("projects.toml", "");
    station.fails("apply market", hint);
    station.write("review/compose.yaml", &format!("name: review-${{NUMBER:-1}}\n{DATABASE}"));
    assert_eq!(station.apply("review").0["db"]["namespace"], "review-1");

    // After a deletion, only the data is left.
    station.apply("other");
    let (namespace, name, image) = ("shop".to_owned(), "db".to_owned(), "postgres".to_owned());
    let deleted = DeletedWorker { release: Some(namespace.clone()), namespace, name, image, ..DeletedWorker::default() };
    station.cluster().deleted_workers.push(deleted);
    for memory in [memory.as_str(), ""] {
        station.write("projects.toml", memory);
        station.fails("apply market", hint);
    }
    station.write("again/shop/compose.yaml", DATABASE);
    station.succeeds("apply again/shop --dry-run");
    station.write("blog/compose.yaml", "services: {db: {image: postgres, environment: {POSTGRES_DB: blog}}}");
    assert_eq!(station.apply("blog").0["db"]["namespace"], "blog");
}

#[test]
fn a_missing_external_volume_is_not_created() {
    let station = Workstation::with(&[("shop/compose.yaml", &DATABASE.replace("{}", "{external: true}"))]);
    assert_eq!(station.fails("apply shop", "the external volume 'data' does not exist").code, 1);
}

#[test]
fn the_data_of_the_local_engine_is_named_before_the_first_start() {
    let station = Workstation::with(&[("shop/compose.yaml", &DATABASE.replace("data", "old"))]);
    let messages = station.apply("shop").1;
    assert!(messages.contains("-v shop_old:") && messages.contains("ring volume import shop/old -"), "{messages}");
    assert!(!station.apply("shop").1.contains("shop_old"));
}

#[test]
fn errors_prevent_only_an_apply() {
    let station = Workstation::with(&[("shop/compose.yaml", DATABASE)]);
    station.apply("shop");
    station.write("shop/compose.yaml", &DATABASE.replace("image: postgres", "build: ./missing"));
    assert!(station.fails("apply shop", "services.db").err.contains("line 1"));
    station.write("shop/compose.yaml", &DATABASE.replace("image:", "imagee: a, image:"));
    station.fails("apply shop", "imagee");
    assert!(station.succeeds("convert shop").err.contains("imagee"));
    station.fails("delete", "needs a FILE");
    let ran = station.succeeds("delete shop");
    assert!(ran.out == "deployment shop/db deleted\n" && ran.err.contains("volumes keep their data"), "{ran:?}");
}

#[test]
fn a_failed_job_runs_again_until_it_completes() {
    let station = Workstation::with(&[("shop/compose.yaml", "services: {migrate: {image: i, x-ring: {kind: job}}}")]);
    let first = station.apply("shop").0;
    for (status, repeated) in [("failed", "migrate"), ("completed", "")] {
        station.cluster().status = Some(status);
        assert_eq!(station.repeated_by("shop").0, repeated, "{status}");
        assert_eq!(station.apply("shop").0, first);
    }
}

#[test]
fn a_service_that_has_exited_starts_again_only_by_its_name() {
    let station = Workstation::with(&[("shop/compose.yaml", "services: {db: {image: i}}")]);
    station.apply("shop");
    station.cluster().status = Some("completed");
    assert_eq!(station.repeated_by("shop").0, "");
    let (repeated, messages) = station.repeated_by("shop db");
    assert!(repeated == "db" && messages.contains("shop/db starts again"), "{messages}");
    station.cluster().status = None;
    assert_eq!(station.repeated_by("shop").0, "");
}

#[test]
fn pull_policy_always_updates_a_service_unless_its_tag_has_stayed() {
    for (service, deployed, is_updated) in [
        ("image: 'pulled:1', pull_policy: always", 7, false),
        ("image: 'pulled:1', pull_policy: always", 6, true),
        ("image: 'private:1', pull_policy: always", 7, true),
        ("image: 'pulled:1'", 6, false),
    ] {
        let station = Workstation::with(&[("shop/compose.yaml", &format!("services: {{web: {{{service}}}}}"))]);
        station.apply("shop");
        station.cluster().image_digest = Some(format!("sha256:{deployed:064}"));
        assert_eq!(station.repeated_by("shop").0 == "web", is_updated, "{service} {deployed}");
    }
}

#[test]
fn the_mistakes_of_a_replaced_mount_do_not_count() {
    let station = Workstation::with(&[
        ("shop/compose.yaml", "services: {db: {image: i, volumes: ['gone:/d']}}"),
        ("shop/compose.override.yaml", "services: {db: {volumes: ['./d:/d']}}"),
    ]);
    assert_eq!(station.apply("shop").0["db"]["volumes"][0]["source"], "local-d");
}

#[test]
fn a_renamed_service_does_not_share_the_data_or_port_of_its_former_name() {
    for (fields, shared) in [("volumes: ['./d:/d']", "the data of 'local-d'"), ("ports: ['80:80']", "port 80")] {
        let text = format!("name: shop\nservices: {{db: {{image: i, {fields}}}}}");
        let station = Workstation::with(&[("shop/compose.yaml", &text)]);
        station.apply("shop");
        station.write("shop/compose.yaml", &text.replace("db:", "postgres:"));
        assert!(station.fails("apply shop --prune", shared).err.contains("ring stop shop/db"));
    }
}

#[test]
fn the_exclusion_of_a_host_is_not_ignored() {
    let text = "services: {a: {image: i, deploy: {placement: {constraints: ['node.hostname != h3']}}}}";
    Workstation::with(&[("shop/compose.yaml", text)]).fails("apply shop", "cannot exclude a node");
}
