//! Manifests that keep their variables.

use ring_api::manifest::compose::convert;

use super::support::{apply, files, in_memory, options};

const SHOP: &str = r#"
services:
  web:
    build: {args: [PASSWORD]}
    entrypoint: start $OPTIONS ${NOTHING:-}
    command: serve --password "$PASSWORD" --home $$HOME
    env_file: web.env
    environment: [PASSWORD, "URL=db://${PASSWORD}@$COMPOSE_PROJECT_NAME", "EMPTY=${A:-${B}}$C"]
    labels: {token: $PASSWORD}
    healthcheck: {test: "check $PASSWORD"}
    volumes: ["${PWD}/data:/data", "~/media:/media:ro"]
    configs: [inline, variable, file]
    secrets: [password]
configs:
  inline: {content: "$$host $PASSWORD"}
  variable: {environment: PASSWORD}
  file: {file: site.conf}
secrets:
  password: {environment: PASSWORD}
"#;

#[test]
fn a_converted_manifest_has_the_same_specifications_without_the_values() {
    let all = [
        ("compose.yaml", SHOP),
        (".env", "PASSWORD='hunter2 $$x'\nOPTIONS=-p hunter2"),
        ("web.env", "HOME=/hunter2\nCOPY=$PASSWORD"),
        ("site.conf", "$uri $$"),
    ];
    let mut options = options();
    options.keep_variables = true;
    let (direct, converted) = (files(&all), in_memory(&all, |project| apply(&project, &options)).unwrap());
    let yaml = converted.loaded.manifest.to_yaml().unwrap();
    assert!(!yaml.contains("hunter2") && !yaml.contains("/home/me"), "{yaml}");
    assert_eq!((converted.warnings(), &converted.manifest), (direct.warnings(), &direct.manifest));
    let contents: Vec<_> = direct.manifest.configs.iter().flat_map(|config| config.data.values()).collect();
    assert_eq!(contents, ["$uri $$", "$host hunter2 $$x", "hunter2 $$x"]);
}

#[test]
fn a_rejected_file_converts_with_its_errors_first() {
    let text = "services:\n  a:\n    image: $IMAGE\n    ports: ['$PORT:80']\n    volumes: ['$DATA:/d']\n    user: $U:$G\n";
    let conversion = in_memory(&[], |project| convert(text, &project)).unwrap();
    let yaml = conversion.manifest.to_yaml().unwrap();
    assert!(["${IMAGE-}", "${PORT-}:80", "${DATA-}:/d", "${U-0}:${G-0}"].iter().all(|kept| yaml.contains(kept)), "{yaml}");
    assert!(conversion.notes[0].reason.contains("no image"), "{:?}", conversion.notes);
}

#[test]
fn a_value_that_a_manifest_cannot_express_is_reported() {
    for keys in ["environment: [$PAIR]", "command: \"a\\n$PAIR\""] {
        let text = format!("services: {{a: {{image: x, {keys}}}}}");
        let conversion = in_memory(&[(".env", "PAIR=A=hunter2 b")], |project| convert(&text, &project)).unwrap();
        assert!(!conversion.manifest.to_yaml().unwrap().contains("hunter2"));
        assert_eq!(conversion.notes.len(), 1, "{:?}", conversion.notes);
    }
}

#[test]
fn a_file_without_services_is_an_error() {
    let error = in_memory(&[], |project| convert("deployments: {}", &project)).unwrap_err();
    assert_eq!(error.to_string(), "this file is not a Compose file: it has no services");
}
