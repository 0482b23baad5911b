//! Follows the guide "PostgreSQL on three hosts", from a single server with data to a new major version.

use std::fs;

use ring_testkit::s3::{ACCESS_KEY, SECRET_KEY};
use ring_testkit::work::IN_TIME;
use ring_testkit::{Outcome, postgres, wait, workstation};

use super::Site;
use crate::e2e::guide_reader::Reader;

const PAGE: &str = "postgres";
/// The exit code of a refusal.
const CONFLICT: i32 = 5;

#[test]
fn the_guide_leads_through_a_lost_host_a_deletion_and_an_upgrade() {
    let Some(site) = postgres::is_installed().then(|| Site::start("postgres-guide")).flatten() else { return };
    site.run("ring host add s1 s2 s3 --new production --yes");
    start_single_server(&site);

    let mut reader = Reader::new(&site.laptop);
    reader.replace("https://s3.example.com", site.s3.endpoint());
    reader.replace("your-access-key", ACCESS_KEY);
    reader.replace("your-secret-key", SECRET_KEY);
    reader.follow_section("shop", PAGE, "Set it up");
    check_application(&site);
    assert!(!site.run("ring logs shop/db --all").contains("a-long-password"), "the adopted server logs its statements");
    a_password_that_opens_nothing_fails_its_update(&site);

    site.servers[1].cut_power().unwrap();
    let is_missing =
        || site.operator.ring.json(["node", "inspect", "s2", "-o", "json"]).is_ok_and(|node| node["status"] != "ready");
    wait::until(IN_TIME, "the missing node", is_missing).unwrap();
    reader.follow_section("shop", PAGE, "When a host fails");
    check_copies(&site);

    reader.follow_section("shop", PAGE, "Undo a deletion");
    a_rescue_restores_sequences_and_refuses_what_it_cannot_return(&site);
    leave_an_outdated_primary(&site);
    reader.follow_section("shop", PAGE, "Upgrade");
    assert_eq!(site.run("ring exec shop/db -- psql -U postgres -tAc 'table late'"), "1");
    check_copies(&site);
    check_application(&site);
    wait::until(IN_TIME, "a backup of the new version", || {
        site.run("ring exec shop/db -- pgbackrest info").contains("full backup")
    })
    .unwrap();
    check_archive(&site).ok().unwrap();
    reader.follow_section("shop", PAGE, "Start from the archive");
    drop(reader);
    an_old_member_does_not_win_after_a_reset_of_etcd(&site);
    a_copy_cannot_take_the_archive(&site);
    a_gap_in_the_archive_fails_its_check(&site);
    a_failing_archive_is_a_problem(site);
}

fn a_password_that_opens_nothing_fails_its_update(site: &Site) {
    for (variable, cause) in [("POSTGRES_PASSWORD", "has another password"), ("ARCHIVE_PASSWORD", "does not open the archive")] {
        let apply = format!("{variable}=another ring apply compose.yaml db --wait");
        let applied = site.laptop.shell(&site.project(), &apply).unwrap();
        assert!(!applied.success() && format!("{applied:?}").contains(cause), "{applied:?}");
        site.run("ring apply compose.yaml --wait");
        check_application(site);
    }
}

fn a_rescue_restores_sequences_and_refuses_what_it_cannot_return(site: &Site) {
    let ask = |sql: &str| site.run(&format!("ring exec shop/db -- psql -U postgres -qtAc '{sql}'"));
    let rescue = |table: &str| format!("ring run --from shop/db-archive --rm -- rescue \"$(cat before)\" {table}");
    ask("create table users (id serial primary key); insert into users default values");
    ask("create unlogged table visits (id int primary key)");
    site.run("date -u '+%F %T.%N UTC' >before");
    ask("truncate users restart identity");
    site.run(&rescue("users"));
    assert_eq!(ask("insert into users default values returning id"), "2");
    let refused = site.laptop.shell(&site.project(), &rescue("visits")).unwrap();
    assert!(!refused.success() && format!("{refused:?}").contains("is unlogged"), "{refused:?}");
}

/// Its data is shut down in order, like that of the last primary.
fn leave_an_outdated_primary(site: &Site) {
    site.run("ring stop shop/db --slot $(ring exec shop/db -- printenv RING_SLOT)");
    let write = ["exec", "shop/db", "--", "psql", "-U", "postgres", "-c", "create table if not exists late as select 1"];
    wait::eventually(IN_TIME, "a write on the next primary", || site.operator.ring.ok(write).map(Some)).unwrap();
}

fn an_old_member_does_not_win_after_a_reset_of_etcd(site: &Site) {
    let primary: u32 = site.run("ring exec shop/db -- printenv RING_SLOT").parse().unwrap();
    let old = (primary + 1) % 3;
    site.run(&format!(
        "ring stop shop/db --slot {old} && ring exec shop/db -- psql -U postgres -c 'insert into late values (2)'"
    ));
    site.run(&format!("ring stop shop/db && ring start shop/db --slot {old} --detach"));
    let read = format!("exec shop/db --slot {old} -- pg_isready");
    wait::eventually(IN_TIME, "the lone standby", || site.operator.run(&read)?.ok().map(Some)).unwrap();
    // The same as new volumes of etcd, once they have reached the former term.
    site.run("ring exec shop/db-etcd -- etcdctl del --prefix /service");
    let wait_log = |text: &str| wait::until(IN_TIME, text, || site.run("ring logs shop/db --tail 5").contains(text)).unwrap();
    wait_log(&format!("slot {old} was a standby"));
    site.run("ring stop shop/db-etcd && ring rm shop/db-etcd");
    let delete = "volume delete shop/db-etcd-0 shop/db-etcd-1 shop/db-etcd-2";
    wait::eventually(IN_TIME, "the end of etcd", || site.operator.run(delete)?.ok().map(Some)).unwrap();
    site.run("ring apply compose.yaml db-etcd --wait");
    site.run("ring start shop/db --detach");
    wait_log(&format!("slot {primary} was a primary"));
    site.run(&format!("ring exec shop/db --slot {primary} -- touch /data/start-first-17 && ring deployment wait shop/db"));
    assert_eq!(site.run("ring exec shop/db -- psql -U postgres -tAc 'select count(*) from late'"), "2");
}

fn a_copy_cannot_take_the_archive(site: &Site) {
    let apply = "POSTGRES_FROM_ARCHIVE=shop ring apply compose.yaml db db-etcd -n staging --wait";
    site.run(apply);
    let applied = site.laptop.shell(&site.project(), &format!("ARCHIVE_NAME=shop {apply}")).unwrap();
    assert!(!applied.success() && format!("{applied:?}").contains("belongs to another database"), "{applied:?}");
    site.run("ring namespace delete staging --all --yes");
}

fn a_gap_in_the_archive_fails_its_check(site: &Site) {
    let change =
        |sql: &str| site.run(&format!("ring exec shop/db -- psql -U postgres -c \"{sql}\" -c 'select pg_reload_conf()'"));
    change("alter system set archive_command = '/bin/true'");
    let ran = check_archive(site);
    assert!(!ran.success() && format!("{ran:?}").contains("the archive lacks"), "{ran:?}");
    change("alter system reset archive_command");
}

/// Waits for a scheduled run, beside which ring refuses another one.
fn check_archive(site: &Site) -> Outcome {
    let run = || Ok(Some(site.operator.run("schedule run shop/db-archive --logs")?).filter(|ran| ran.code != Some(CONFLICT)));
    wait::eventually(3 * IN_TIME, "a check of the archive", run).unwrap()
}

fn a_failing_archive_is_a_problem(mut site: Site) {
    site.s3.kill9();
    let ran = check_archive(&site);
    assert!(!ran.success() && format!("{ran:?}").contains("does not archive"), "{ran:?}");
    wait::until(IN_TIME, "the problem", || site.run("ring status").contains("shop/db-archive has a run that")).unwrap();
    site.run("ring exec shop/db -- psql -U postgres -c \"insert into orders (item) values ('milk')\"");
}

fn start_single_server(site: &Site) {
    postgres::import_image([site.lab.docker(workstation::HOST)]).unwrap();
    let image = postgres::IMAGE;
    // The second stage has no VOLUME, which would keep the application on its host.
    let application = format!(
        "FROM {image} AS files\nRUN ln -s $(which psql) /bin\nFROM scratch\nCOPY --from=files / /\nCMD trap exit TERM; sleep 9999 & wait"
    );
    site.run(&format!("docker build --quiet --tag shop:1 - <<'END'\n{application}\nEND"));
    let project = format!(
        "name: shop\nvolumes: {{data: {{}}}}\nservices:\n  web: {{image: 'shop:1', restart: always}}\n  \
         db: {{image: '{image}', restart: always, stop_signal: SIGINT, volumes: ['data:/var/lib/postgresql/data']}}\n"
    );
    fs::write(site.project().join("compose.yaml"), project).unwrap();
    site.run("ring apply compose.yaml --wait");
    let fill = "create table orders (id serial primary key, item text); insert into orders (item) values ('tea')";
    site.run(&format!(
        "ring exec shop/db -- psql -h localhost -U postgres -c \"{fill}\" -c 'alter system set log_statement = ddl'"
    ));
}

/// The application needs no change, and cannot reach etcd.
fn check_application(site: &Site) {
    assert_eq!(site.run("ring exec shop/web -- psql -tAc 'table orders'"), "1|tea");
    let etcd = site.laptop.shell(&site.project(), "ring exec shop/web -- timeout 3 wget -qO- http://0.db-etcd:2379/version");
    assert!(!etcd.unwrap().success());
}

fn check_copies(site: &Site) {
    for slot in 0..3 {
        assert_eq!(site.run(&format!("ring exec shop/db --slot {slot} -- psql -U postgres -tAc 'table orders'")), "1|tea");
    }
}
