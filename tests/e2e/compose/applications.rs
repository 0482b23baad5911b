//! Takes Miniflux, PostgreSQL, RabbitMQ and a Django application through the life of a project. No confirmed data may be lost.

use anyhow::ensure;
use ring_testkit::command::tool_folder;
use ring_testkit::network::NetworkLab;
use ring_testkit::work::IN_TIME;
use ring_testkit::workstation::{HOST, Workstation};
use ring_testkit::{Lab, postgres, wait};

use super::checkout::Tool;
use super::life::{Life, STEPS, Step};

/// The header has the login `admin:lab-password`.
const MINIFLUX: &str = "wget -qO- --header 'Authorization: Basic YWRtaW46bGFiLXBhc3N3b3Jk' http://miniflux:8080/v1/categories";

/// `RING_LIFE_STEPS` limits the number of steps.
#[test]
fn real_applications_keep_their_rows_and_messages() {
    let files = tool_folder("applications");
    if !files.exists() {
        return ring_guard::skip("the applications are missing (scripts/setup --tests installs them)");
    }
    if !postgres::is_installed() {
        return;
    }
    let Some(mut net) = NetworkLab::start(Lab::builder("apps").docker_hosts(["a1", HOST])).unwrap() else { return };
    net.join(&["a1"]).unwrap();
    let laptop = Workstation::new(&net.lab, &net.cluster).unwrap();
    let life = Life::new(&laptop, net.lab.docker("a1"), Tool::Ring, "applications", &["db", "queue", "miniflux", "app"]);
    postgres::import_image([net.lab.docker(HOST)]).unwrap();
    for name in ["miniflux", "rabbitmq", "django"] {
        life.shell(&format!("docker import --change 'ENV PATH=/usr/bin' '{}/{name}.tar' ring-test/{name}:1", files.display()));
    }
    let count = std::env::var("RING_LIFE_STEPS").map_or(STEPS.len(), |count| count.parse().unwrap());
    let mut notes = Vec::new();
    for (step, _) in STEPS.iter().take(count).filter(|(step, _)| *step <= Step::DownAndUp) {
        life.take(*step, "web/version");
        expect_notes(&life, *step, &notes);
        let note = format!("note{}", notes.len());
        assert_eq!(life.inside("app", &format!("wget -qO- http://app:8000/write/{note}")).unwrap(), "confirmed");
        life.inside("app", &format!("{MINIFLUX} --post-data '{{\"title\": \"{note}\"}}'")).unwrap();
        notes.push(note);
        if *step == Step::Start {
            let crashed =
                net.lab.docker("a1").ok(["ps", "--all", "--filter", "label=life", "--filter", "status=exited", "--quiet"]);
            assert_eq!(crashed.unwrap(), "", "a dependent has met the temporary server of the database");
        }
    }
    let count = "from django.contrib.auth.models import Group; print(Group.objects.count())";
    let printed = life.shell(&format!("echo '{count}' | ring run --from applications/app -i -- python3 manage.py shell -v 0"));
    assert_eq!(printed, notes.len().to_string());
}

fn expect_notes(life: &Life<'_>, step: Step, notes: &[String]) {
    let (version, all) = (if step >= Step::Code { 2 } else { 1 }, notes.join(" "));
    let answers = wait::eventually(3 * IN_TIME, &format!("answers after {step:?}"), || {
        let django = life.inside("app", "wget -qO- http://app:8000/read")?;
        ensure!(django.starts_with(&format!("version {version}")), "{django}");
        Ok(Some((django, life.inside("app", MINIFLUX)?)))
    });
    let (django, categories) = answers.unwrap();
    assert_eq!(django, format!("version {version}; rows {all}; messages {all}").trim(), "after {step:?}");
    assert!(notes.iter().all(|note| categories.contains(note)), "after {step:?}: {categories}");
}
