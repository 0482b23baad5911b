//! A model test from the side of the user: random sequences of real commands against a real cluster.
//!
//! Each sequence has its own namespace. Several run at the same time, so they also meet the elections and drains of the others.
//! To add a command, extend `Step`, and check its promise in `user.rs`. CONTRIBUTING.md lists the variables for long runs.

mod chains;
mod compose;
mod data;
mod mistakes;
mod oracle;
mod pipeline;
mod project;
mod records;
mod search;
mod steps;
mod user;
mod visitor;
mod world;

use ring_testkit::work::Runtime;

use self::steps::Sequence;
use self::world::World;

const STEPS: usize = 7;

#[test]
fn exit_codes_are_true_in_random_sequences_of_commands() {
    let has_docker = std::env::var("RING_MODEL_RUNTIME").is_ok_and(|name| name == "docker");
    let Some(world) = World::start(if has_docker { Runtime::Docker } else { Runtime::Process }) else { return };
    search::explore(|seed| Sequence::random(seed, STEPS), &|sequence| user::run(&world, sequence));
}
