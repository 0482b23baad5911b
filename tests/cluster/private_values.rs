//! Puts a marked value into each place that can be private, and searches all routes, commands and files for it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use ring_testkit::Cluster;
use ring_testkit::RingCli;
use ring_testkit::cluster::Options;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::secret_leaks::{SearchText, files, find_texts, node_dir, post, save_replies, snapshots};

const MANIFEST: &str = r#"
release: {name: shop}
configs:
  settings:
    data: {app.conf: "dsn ${IN_CONFIG}", open.conf: "PUBLIC"}
    files: {licence: licence.txt}
deployments:
  web:
    runtime: process
    command: [sh, -c, "exec sleep 1000", "${IN_COMMAND}", --password, LITERAL_OPTION]
    env_file: web.env
    environment: {DSN: "x-${IN_ENVIRONMENT}", DB_PASSWORD: LITERAL_VARIABLE, MODE: PUBLIC}
    health_checks: [{type: command, interval: 1s, command: "echo ${IN_CHECK} $$DSN"}]
  words:
    runtime: process
    kind: job
    command: true --with "${IN_WORDS} b"
"#;

const COMPOSE: &str = r#"
name: store
services:
  cache:
    image: cache
    deploy: {replicas: 0}
    command: serve --with ${IN_WORDS}
    entrypoint: [run, "${IN_COMMAND}"]
    env_file: web.env
    environment: [IN_ENVIRONMENT, MODE=PUBLIC]
    healthcheck: {test: "ping ${IN_CHECK}"}
    configs: [inline]
    volumes: ["./tls.key:/etc/tls.key:ro", "./keys:/etc/keys"]
configs:
  inline: {content: "dsn ${IN_CONFIG}"}
"#;

const VARIABLES: [&str; 5] = ["IN_CONFIG", "IN_COMMAND", "IN_ENVIRONMENT", "IN_CHECK", "IN_WORDS"];
const OTHER_PLACES: [&str; 6] =
    ["IN_ENV_FILE", "IN_PRIVATE_FILE", "IN_MOUNTED_FILE", "IN_MOUNTED_FOLDER", "LITERAL_OPTION", "LITERAL_VARIABLE"];
const PUBLIC: &str = "visible-to-all";

/// The files of a project, with new values in all places.
struct Project {
    dir: TempDir,
    values: BTreeMap<&'static str, String>,
}

impl Project {
    fn new() -> Self {
        let places = VARIABLES.into_iter().chain(OTHER_PLACES);
        let values: BTreeMap<_, _> = places.map(|place| (place, format!("v{:032x}", rand::random::<u128>()))).collect();
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(dir.path().join(name), text.replace("PUBLIC", PUBLIC)).unwrap();
        let literals = ["LITERAL_OPTION", "LITERAL_VARIABLE"].iter();
        write("shop.yaml", &literals.fold(MANIFEST.to_owned(), |text, place| text.replace(place, &values[place])));
        write("compose.yaml", COMPOSE);
        write(".env", &VARIABLES.map(|name| format!("{name}={}\n", values[name])).concat());
        write("web.env", &format!("REGION={}\n", values["IN_ENV_FILE"]));
        fs::create_dir(dir.path().join("keys")).unwrap();
        for (file, place) in [("licence.txt", "IN_PRIVATE_FILE"), ("tls.key", "IN_MOUNTED_FILE"), ("keys/a", "IN_MOUNTED_FOLDER")]
        {
            write(file, &values[place]);
            fs::set_permissions(dir.path().join(file), fs::Permissions::from_mode(0o600)).unwrap();
        }
        Self { dir, values }
    }

    fn cli(&self, cluster: &Cluster) -> RingCli {
        cluster.cli().clone().in_dir(self.dir.path())
    }

    /// Plans and applies both files, and returns all output.
    fn apply(&self, cluster: &Cluster) -> String {
        let mut printed = String::new();
        for file in ["-f shop.yaml -e .env -n test", "-f compose.yaml -n store"] {
            for command in ["diff", "diff -o json", "apply --wait --verbose"] {
                let outcome = self.cli(cluster).line(&format!("{command} {file}")).unwrap();
                assert!(outcome.code == Some(0) || (command.starts_with("diff") && !outcome.stdout.is_empty()), "{outcome:?}");
                printed += &(outcome.stdout + &outcome.stderr);
            }
        }
        printed
    }

    fn texts(&self) -> impl Iterator<Item = SearchText> {
        self.values.iter().map(|(place, value)| SearchText::new(place, value))
    }
}

/// The commands below `path` that have output formats.
fn commands(cli: &RingCli, path: &str) -> Vec<String> {
    let help = cli.run(path.split_whitespace().chain(["--help"])).unwrap().stdout;
    let Some((_, listed)) = help.split_once("Commands:\n").or_else(|| path.is_empty().then_some(("", &help))) else {
        return Vec::from_iter(help.contains("--output <FORMAT>").then(|| path.to_owned()));
    };
    let names = listed.lines().filter_map(|line| line.strip_prefix("  ")?.split(' ').next());
    // `host` and `dev` change this machine.
    let is_command = |name: &&str| name.starts_with(char::is_lowercase) && !["help", "host", "dev", "ring"].contains(name);
    names.filter(is_command).flat_map(|name| commands(cli, &format!("{path} {name}"))).collect()
}

/// Runs each command in each format, with the first object that it accepts. A viewer can change nothing.
fn save_output(viewer: &RingCli, dir: &Path) {
    let mut succeeded = 0;
    for command in commands(viewer, "") {
        for object in ["", "test/web", "test/settings", "test/shop"] {
            let line = |format: &str| viewer.run(format!("{command} {object} -o {format}").split_whitespace()).unwrap();
            let json = line("json");
            let works = json.code == Some(0);
            let others = ["yaml", "table"].into_iter().filter(|_| works).map(line);
            let printed: String = others.chain([json]).map(|outcome| outcome.stdout + &outcome.stderr).collect();
            fs::write(dir.join(format!("{command} {object}").replace('/', "_")), printed).unwrap();
            if works {
                succeeded += 1;
                break;
            }
        }
    }
    assert!(succeeded > 20, "only {succeeded} commands have worked");
}

fn login(cluster: &Cluster, role: &str) -> RingCli {
    post(cluster, "/users", &json!({ "username": role, "password": "a long password", "role": role }), 200);
    let session = post(cluster, "/login", &json!({ "username": role, "password": "a long password" }), 200);
    cluster.cli().clone().env("RING_TOKEN", session["token"].as_str().unwrap())
}

#[test]
fn no_route_command_or_file_shows_a_private_value() {
    let cluster =
        Cluster::loopback_with(1, 1, &Options::default().env("RUST_LOG", "trace").env("RING_SNAPSHOT_EVERY", "10")).unwrap();
    let (projects, seen) = ([Project::new(), Project::new()], tempfile::tempdir().unwrap());
    let texts: Vec<_> = projects.iter().flat_map(Project::texts).collect();
    let plans = projects.each_ref().map(|project| project.apply(&cluster));
    for change in ["environment.DSN", "environment.REGION", "command", "data.app.conf", "data.licence"] {
        assert!(plans[1].contains(&format!("~ {change}: changed (not shown)")), "{change}: {}", plans[1]);
    }
    fs::write(seen.path().join("plans"), plans.concat()).unwrap();

    // A list with one word is a common mistake, and the error of the start quotes that word.
    let joined = "deployments: {joined: {kind: job, runtime: process, command: ['serve ${IN_COMMAND}']}}";
    fs::write(projects[1].dir.path().join("joined.yaml"), joined).unwrap();
    let failed = projects[1].cli(&cluster).line("apply --wait -f joined.yaml -e .env -n test").unwrap();
    assert!(failed.stderr.contains("cannot execute '(not shown)'"), "{failed:?}");
    fs::write(seen.path().join("failed"), failed.stdout + &failed.stderr).unwrap();

    // An administrator gets all that another role gets.
    save_replies(&cluster, seen.path());
    save_output(&login(&cluster, "viewer"), seen.path());
    cluster.cli().ok(["cluster", "snapshot", "save", seen.path().join("snapshot").to_str().unwrap()]).unwrap();
    assert!(find_texts(seen.path(), &[SearchText::new("public", PUBLIC)]).len() > 10, "literal values must stay visible");
    assert_eq!(find_texts(seen.path(), &texts), BTreeSet::new());

    assert!(!snapshots(cluster.control(0)).is_empty());
    // The search cannot see compressed text, and without encryption a blob file is a stream of zstd.
    let blobs = files(&cluster.control(0).data_dir().join("blobs"));
    assert!(blobs.len() >= 8, "{blobs:?}");
    for blob in blobs {
        let bytes = fs::read(&blob).unwrap();
        assert_ne!(bytes[48..52], [0x28, 0xB5, 0x2F, 0xFD], "{}", blob.display());
    }
    for node in [cluster.agent(0), cluster.control(0)] {
        node.stop().unwrap();
        assert_eq!(find_texts(node_dir(node), &texts), BTreeSet::new(), "{}", node.name());
    }
}

#[test]
fn only_a_caller_who_may_change_a_deployment_can_reveal_it() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let project = Project::new();
    project.apply(&cluster);
    let (viewer, operator) = (login(&cluster, "viewer"), login(&cluster, "operator"));
    for (cli, object, place) in [
        (&viewer, "deployment inspect store/cache", None),
        (&viewer, "config inspect test/settings", None),
        // Only an administrator may apply a process.
        (&operator, "deployment inspect test/web", None),
        (&operator, "deployment inspect store/cache", Some("IN_WORDS")),
        (&operator, "config inspect test/settings", Some("IN_PRIVATE_FILE")),
        (cluster.cli(), "deployment inspect test/web", Some("IN_ENV_FILE")),
    ] {
        let outcome = cli.line(&format!("{object} --reveal")).unwrap();
        match place {
            Some(place) => assert!(outcome.stdout.contains(&project.values[place]), "{object}: {outcome:?}"),
            None => assert!(outcome.code != Some(0) && outcome.stdout.is_empty(), "{object}: {outcome:?}"),
        }
    }

    // The instance has the real values, also after a command that applies what it has read.
    cluster.cli().ok(["scale", "test/web=2"]).unwrap();
    assert_eq!(cluster.cli().ok(["exec", "test/web", "--", "printenv", "REGION"]).unwrap(), project.values["IN_ENV_FILE"]);

    let shown = cluster.cli().json(["deployment", "inspect", "test/web", "-o", "json"]).unwrap();
    let refusal = post(&cluster, "/deployments", &shown["manifest"], 422);
    assert!(refusal.to_string().contains("--reveal"), "{refusal}");
}

#[test]
fn another_origin_of_the_same_value_changes_nothing_that_runs() {
    let cluster = Cluster::loopback(1, 1).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let cli = cluster.cli().clone().in_dir(dir.path()).env("ZONE", "north");
    let apply = |zone: &str| -> (Value, Value) {
        let job = format!("{{kind: job, runtime: process, command: ['true'], environment: {{ZONE: '{zone}'}}}}");
        let manifest =
            format!("release: {{name: shop}}\nconfigs: {{zone: {{data: {{a: '{zone}'}}}}}}\ndeployments: {{once: {job}}}");
        fs::write(dir.path().join("shop.yaml"), manifest).unwrap();
        cli.ok(["apply", "--wait", "-f", "shop.yaml", "-n", "test"]).unwrap();
        let inspect = |kind, name| cli.json([kind, "inspect", name, "-o", "json"]).unwrap();
        (inspect("deployment", "test/once"), inspect("config", "test/zone"))
    };
    let (first_job, first_config) = apply("north");
    for (zone, shown) in [("${ZONE}", "(not shown)"), ("north", "north")] {
        let (job, config) = apply(zone);
        assert_eq!((&job["environment"]["ZONE"], &config["data"]["a"]), (&json!(shown), &json!(shown)));
        assert_eq!((&job["id"], &config["version"]), (&first_job["id"], &first_config["version"]));
    }
    assert_eq!(cli.json(["release", "inspect", "test/shop", "-o", "json"]).unwrap()["number"], 1);
}
