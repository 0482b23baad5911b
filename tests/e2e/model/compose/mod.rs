//! A model test of a Compose project with a database, a migration, one-time services and a web server whose tag moves.
//!
//! To add a command, extend `Step`, and take it in `user.rs`. `history.rs` has the rules that hold for each command.

mod files;
mod history;
mod site;
mod steps;
mod user;

use self::site::Site;
use self::steps::Sequence;
use super::search::{self, number};

#[test]
fn each_step_of_a_project_runs_once_and_in_order() {
    let Some(site) = Site::start() else { return };
    let random = |seed| Sequence::random(seed, if number("RING_MODEL_SECONDS").is_some() { 6 } else { 1 });
    search::explore(random, &|sequence| user::run(&site, sequence));
}
