//! A model test of the data: random backups, restores, moves and losses, after which the user does what ring's hints say.
//!
//! Each sequence has its own cluster, because it restores snapshots of it.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{fs, thread};

use anyhow::ensure;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use ring_testkit::work::IN_TIME;
use ring_testkit::{report, wait};
use serde_json::json;

use super::search::number;
use crate::cluster::recovery::shop::{Shop, hinted, wipe};

/// The number of sequences in CI, and of those that run at the same time.
const USERS: u64 = 3;
const STEPS: usize = 9;

#[derive(Clone, Copy, Debug)]
enum Step {
    Backup,
    Move,
    Restore {
        undo: bool,
    },
    /// The host returns after the recovery.
    LoseHost {
        keeps_disk: bool,
        starts_empty: bool,
    },
    LoseVolume,
    SaveSnapshot,
    RestoreSnapshot,
}

struct Backup {
    id: String,
    /// Counts the restores and empty starts before the backup.
    data: u32,
    rows: Vec<String>,
}

struct Model<'a> {
    shop: &'a Shop,
    /// What the database must return.
    rows: Vec<String>,
    data: u32,
    backups: Vec<Backup>,
    /// Each acknowledged row, unless a loss has destroyed its last copy.
    existing: BTreeSet<String>,
}

impl Model<'_> {
    fn take(&mut self, step: Step, number: u32) {
        let shop = self.shop;
        match step {
            Step::Backup => self.backups.push(Backup { id: shop.back_up(""), data: self.data, rows: self.rows.clone() }),
            Step::Move => drop(shop.ok("volume move test/db")),
            Step::Restore { undo } => {
                let Some(id) = self.backups.last().map(|backup| backup.id.clone()) else { return };
                let (output, before) =
                    (shop.ok(&format!("volume restore test/db --backup {id}")), (self.rows.clone(), self.data));
                self.return_to_backup(number);
                if undo {
                    shop.wait_rows(&self.rows.join(" "));
                    shop.ok(&hinted(&output, "volume restore").unwrap());
                    (self.rows, self.data) = before;
                }
            }
            Step::LoseHost { keeps_disk, starts_empty } => {
                let host = shop.lose_host();
                if !keeps_disk {
                    wipe(&host.volumes_dir());
                    self.existing = &self.existing & &self.stored_rows();
                }
                self.return_to_backup(number);
                if starts_empty {
                    shop.wait_output("deployment inspect test/db", "--empty");
                    assert!(shop.ok("start test/db --empty").contains("'test/db' starts empty"));
                    self.rows.clear();
                }
                self.follow_hints();
                host.start().unwrap();
                shop.cluster.wait_agents().unwrap();
            }
            Step::LoseVolume => {
                fs::remove_dir_all(shop.cluster.volume_dir("db").unwrap()).unwrap();
                shop.crash_database();
                self.existing = &self.existing & &self.stored_rows();
                self.return_to_backup(number);
                self.follow_hints();
            }
            Step::SaveSnapshot => shop.save_snapshot(),
            Step::RestoreSnapshot => {
                let starts = shop.starts().len();
                shop.restore_snapshot();
                self.follow_hints();
                let later = shop.starts().split_off(starts);
                assert!(later.iter().all(|rows| *rows == self.rows.join(" ")), "an old copy has started: {later:?}");
                // Agents follow only one restore of each snapshot.
                shop.save_snapshot();
            }
        }
    }

    fn return_to_backup(&mut self, data: u32) {
        (self.rows, self.data) = (self.backups.last().map_or_default(|backup| backup.rows.clone()), data);
    }

    /// Runs the commands that `ring status` and their errors recommend, until a new instance has found its data.
    fn follow_hints(&self) {
        let (shop, starts) = (self.shop, self.shop.starts().len());
        let recovered = wait::eventually(IN_TIME * 2, "a database without problems", || {
            let status = shop.ok("status");
            if let Some(line) = hinted(&status, "volume adopt").or_else(|| hinted(&status, "volume restore")) {
                let outcome = shop.run(&line.replace("--lost", "--lost --yes"));
                let next = hinted(&outcome.stderr, "start").filter(|_| outcome.stderr.contains("no backup"));
                let next = next.map(|line| shop.run(&line.replace("DEPLOYMENT", "test/db")));
                anyhow::bail!("ring {line}: {outcome:?}, then {next:?}");
            }
            // An instance from before the snapshot proves nothing until it has started again.
            if shop.starts().len() == starts && shop.ask("?").is_ok() {
                shop.crash_database();
            }
            ensure!(shop.starts().len() > starts, "{}", shop.ok("deployment inspect test/db"));
            shop.ask("?").map(Some)
        });
        recovered.unwrap();
    }

    /// The rows in all copies of `db` on all disks, and in the backups that the target still has.
    fn stored_rows(&self) -> BTreeSet<String> {
        let copies = self.shop.cluster.agents().iter().flat_map(ring_testkit::RingNode::stored_volumes);
        let texts: Vec<_> = copies.filter_map(|dir| fs::read_to_string(dir.join("rows")).ok()).collect();
        let on_disks =
            texts.iter().flat_map(|text| text.split_whitespace()).filter(|row| !row.starts_with('c')).map(str::to_owned);
        let files = self.shop.path("target/volumes/test/db/snapshots");
        on_disks.chain(self.backups.iter().filter(|one| files.join(&one.id).exists()).flat_map(|one| one.rows.clone())).collect()
    }

    fn check(&self) {
        self.shop.wait_rows(&self.rows.join(" "));
        let (listed, lost) = (self.shop.backups(), &self.existing - &self.stored_rows());
        assert!(lost.is_empty(), "a command has removed the last copy of {lost:?}");
        let is_last = |(at, backup): &(usize, &Backup)| self.backups[at + 1..].iter().all(|later| later.data != backup.data);
        for (_, backup) in self.backups.iter().enumerate().filter(is_last) {
            assert!(listed.contains(&backup.id), "the last backup with {:?} was deleted", backup.rows);
        }
    }
}

fn random_step(rng: &mut StdRng) -> Step {
    let steps = [
        (4, Step::Backup),
        (3, Step::Move),
        (2, Step::Restore { undo: rng.random() }),
        (2, Step::LoseHost { keeps_disk: rng.random(), starts_empty: rng.random_bool(0.3) }),
        (1, Step::LoseVolume),
        (1, Step::SaveSnapshot),
        (3, Step::RestoreSnapshot),
    ];
    steps.choose_weighted(rng, |(weight, _)| *weight).unwrap().1
}

fn run(seed: u64, transcript: &Mutex<Vec<Step>>) {
    let Some(shop) = Shop::start(3, json!({ "mode": "live", "keep": { "last": 1 } })) else { return };
    shop.save_snapshot();
    let mut model = Model { shop: &shop, rows: Vec::new(), data: 0, backups: Vec::new(), existing: BTreeSet::new() };
    let rng = &mut StdRng::seed_from_u64(seed);
    for (number, step) in (1..).zip(std::iter::repeat_with(|| random_step(rng)).take(STEPS)) {
        transcript.lock().unwrap().push(step);
        shop.write(&number.to_string());
        model.rows.push(number.to_string());
        model.existing.insert(number.to_string());
        model.take(step, number);
        model.check();
    }
}

fn has_passed(seed: u64) -> bool {
    let transcript = Mutex::default();
    let has_passed = thread::scope(|scope| scope.spawn(|| run(seed, &transcript)).join().is_ok());
    if !has_passed {
        report::line(&format!("=== seed {seed} has failed after {:?}", transcript.lock().unwrap()));
    }
    has_passed
}

#[test]
fn no_sequence_of_losses_and_recoveries_loses_a_row() {
    let (first, start) = (number("RING_MODEL_SEED").unwrap_or(0), Instant::now());
    let end = start + Duration::from_secs(number("RING_MODEL_SECONDS").unwrap_or(0));
    let user = move |index: u64| {
        let seeds = (first + index..).step_by(USERS as usize).take_while(|seed| *seed < first + USERS || Instant::now() < end);
        seeds.map(|seed| (seed, has_passed(seed))).collect::<Vec<_>>()
    };
    let users: Vec<_> = (0..USERS).map(|index| thread::spawn(move || user(index))).collect();
    let results: Vec<_> = users.into_iter().flat_map(|one| one.join().unwrap()).collect();
    let failed: Vec<_> = results.iter().filter(|(_, has_passed)| !has_passed).map(|(seed, _)| seed).collect();
    report::line(&format!(
        "{} sequences with data from seed {first} in {:.0?}, {} with a fault",
        results.len(),
        start.elapsed(),
        failed.len()
    ));
    assert!(failed.is_empty(), "these seeds have failed: {failed:?}");
}
