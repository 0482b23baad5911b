//! The name, files and profiles of a project.

use std::path::Path;

use ring_api::manifest::Variables;
use ring_api::manifest::compose::{Project, Source, is_compose, load, read_env_file};
use ring_types::EnvValue;

use super::support::{file, files, in_memory, options};

const WEB: &str = "services: {web: {image: x}}\n";

#[test]
fn the_variable_has_priority_over_the_key_and_the_folder() {
    for (key, env, name) in
        [("", "", "shop"), ("name: ${N}-1", "N=Blog", "blog-1"), ("name: blog", "COMPOSE_PROJECT_NAME=wiki", "wiki")]
    {
        let applied = files(&[("compose.yaml", &format!("{WEB}{key}")), (".env", env)]);
        assert_eq!(
            (
                applied.spec("web").namespace.as_str(),
                applied.loaded.name_origin == ring_api::manifest::compose::NameOrigin::Folder
            ),
            (name, key.is_empty())
        );
    }
}

#[test]
fn a_chosen_namespace_keeps_the_name_of_the_release() {
    let mut options = options();
    options.namespace = Some("staging".parse().unwrap());
    let loaded = in_memory(&[("compose.yaml", WEB)], |project| load(&project, &options)).unwrap();
    let manifest = loaded.manifest.to_json();
    assert!(manifest["release"]["name"] == "shop" && manifest["deployments"]["web"]["namespace"] == "staging", "{manifest}");
}

#[test]
fn an_uncertain_name_selects_no_namespace() {
    for (folder, key, env, cause) in [
        ("/", "", "", "gives no project name"),
        ("/shop", "name: ${N:?choose}", "", "variable 'N' is required"),
        ("/shop", "", "A=1\nCOMPOSE_PROJECT_NAME='wiki", ".env: line 2"),
    ] {
        let all = [("compose.yaml", &*format!("{WEB}{key}")), (".env", env)];
        let error = in_memory(&all, |project| load(&Project { folder: Path::new(folder), ..project }, &options())).unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
    }
}

#[test]
fn compose_file_adds_the_variables_of_its_folder_with_the_lowest_priority() {
    let all = [
        (".env", "COMPOSE_FILE=app/compose.yaml\nA=here"),
        ("app/.env", "A=app\nB=${A}2\nCOMPOSE_PROJECT_NAME=other"),
        ("app/compose.yaml", "services: {web: {image: '${A}-${B}'}}"),
    ];
    let loaded = in_memory(&all, |project| load(&project, &options())).unwrap();
    assert_eq!(loaded.manifest.to_json()["deployments"]["web"]["image"], "here-here2");
    assert_eq!(loaded.namespace.as_str(), "app");
}

#[test]
fn only_a_single_standard_file_gets_further_files() {
    let listed = "COMPOSE_FILE=compose.yaml:prod.yaml";
    for (given, env, read) in [
        ("", "", "compose.yaml compose.override.yaml"),
        ("compose.yaml", "", "compose.yaml compose.override.yaml"),
        ("compose.yaml", listed, "compose.yaml prod.yaml"),
        ("prod.yaml", listed, "prod.yaml"),
        ("compose.yaml prod.yaml", "", "compose.yaml prod.yaml"),
    ] {
        let mut options = options();
        options.files = given.split_whitespace().map(|name| Source::new(name, WEB)).collect();
        let all = [("compose.yaml", WEB), ("compose.override.yaml", "# nothing yet\n"), ("prod.yaml", WEB), (".env", env)];
        assert_eq!(in_memory(&all, |project| load(&project, &options)).unwrap().files.join(" "), read);
    }
}

#[test]
fn an_inactive_service_has_no_findings() {
    let text = "services: {web: {image: x}, vpn: {image: $I, profiles: [tools], use_api_socket: true, volumes: ['none:/x']}}";
    let applied = file(text);
    assert_eq!((applied.warnings().len(), applied.loaded.inactive), (0, vec!["vpn".to_owned()]));
    let active = files(&[("compose.yaml", text), (".env", "COMPOSE_PROFILES=a, tools")]).loaded;
    assert_eq!((active.services.len(), active.errors.len()), (2, 3));
}

#[test]
fn errors_name_the_file_that_contains_them() {
    for (name, text, error) in [
        ("compose.override.yml", "services:\n  web:\n    enviroment: {}", "write environment (compose.override.yml, line 3)"),
        ("compose.override.yml", "services:\n  web:\n    working_dir: app", "such as /app (compose.override.yml, line 3)"),
        ("db/more.yaml", "include: [more.yaml]", "includes itself: remove one include (db/more.yaml, line 1)"),
        ("db/more.yaml", "services:\n  db: {image: x, env_file: db.env}", "./db/db.env does not exist"),
    ] {
        let all = [(name, text), ("compose.yaml", &format!("{WEB}include: [db/more.yaml]")), ("db/more.yaml", "")];
        let errors = files(&all).loaded.errors;
        assert!(errors.len() == 1 && errors[0].to_string().contains(error), "{errors:?}");
    }
}

#[test]
fn files_from_other_systems_have_the_same_meaning() {
    for (start, end) in [("\u{feff}", "\r\n"), ("", "\r")] {
        let [text, env] = ["services:\n  a:\n    image: $I\n    env_file: .env\n", "I=x\nA=\"1\"\n"]
            .map(|text| format!("{start}{}", text.replace('\n', end)));
        let applied = files(&[("compose.yaml", &text), (".env", &env)]);
        assert_eq!((&*applied.spec("a").image, &applied.spec("a").environment["A"]), ("x", &EnvValue::Plain("1".into())));
        assert!(is_compose(&text));
    }
}

#[test]
fn compose_files_are_told_from_manifests() {
    for (text, expected) in
        [("include: [a]", true), ("services:\n\tbroken: [", true), ("services: {}\ndeployments: {}", false), ("image: x", false)]
    {
        assert_eq!(is_compose(text), expected, "{text}");
    }
}

#[test]
fn an_error_of_an_env_file_contains_no_value() {
    for line in ["hunter2 x", "B=\"hunter2", "B=${hunter2", "B='a'hunter2!"] {
        let error = read_env_file(&format!("A='1\n2'\n{line}\n"), &Variables::default()).unwrap_err();
        assert!(error.line == 3 && !error.message.contains("hunter2"), "{error}");
    }
}
