//! Tests that the stored format stays readable. The files contain the bytes of the format that introduced each value, and each
//! later release has to read them as the same values.
//!
//! `UPDATE_GOLDEN=1 cargo test -p ring-proto --test golden` writes the files again. Describe each change in `CHANGES.md`, and why
//! stored data stays readable.

#![allow(clippy::unwrap_used)] // Tests may panic.

mod access;
mod command;
mod data;
mod finished_work;
mod host;
mod image;
mod ingress;
mod jobs;
mod losses;
mod names;
mod network;
mod object;
mod old_entries;
mod pipelines;
mod plain;
mod problem;
mod refusal;
mod release;
mod reply;
mod servers;
mod spec;
mod transfer;
mod trust;
mod webhook;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::fs;
use std::path::PathBuf;

use ring_proto::rows::{decode_row, digest, encode_key, encode_row};
use ring_proto::{Wire, WireError};
use ring_state::{Row, State, Table};
use ring_types::{
    ClusterId, ConfigId, DeploymentId, InstanceId, JoinTokenId, Name, NodeId, RequestId, Revision, SecretId, Timestamp, TokenId,
    UserId, VolumeId, WebhookId,
};
use uuid::Uuid;

const CLUSTER: ClusterId = ClusterId(Uuid::from_bytes([1; 16]));
const DEPLOYMENT: DeploymentId = DeploymentId(Uuid::from_bytes([2; 16]));
const OLDER: DeploymentId = DeploymentId(Uuid::from_bytes([3; 16]));
const INSTANCE: InstanceId = InstanceId(Uuid::from_bytes([4; 16]));
const NODE: NodeId = NodeId(Uuid::from_bytes([5; 16]));
const SECRET: SecretId = SecretId(Uuid::from_bytes([6; 16]));
const CONFIG: ConfigId = ConfigId(Uuid::from_bytes([7; 16]));
const USER: UserId = UserId(Uuid::from_bytes([8; 16]));
const TOKEN: TokenId = TokenId(Uuid::from_bytes([9; 16]));
const JOIN_TOKEN: JoinTokenId = JoinTokenId(Uuid::from_bytes([10; 16]));
const REQUEST: RequestId = RequestId(Uuid::from_bytes([11; 16]));
const VOLUME: VolumeId = VolumeId(Uuid::from_bytes([12; 16]));
const WEBHOOK: WebhookId = WebhookId(Uuid::from_bytes([13; 16]));
const AT: Timestamp = Timestamp(1_776_000_000_123);
const LATER: Timestamp = Timestamp(1_776_000_001_456);

fn name(text: &str) -> Name {
    Name::new(text).unwrap()
}

fn map(entries: &[(&str, &str)]) -> BTreeMap<String, String> {
    entries.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

fn updating() -> bool {
    std::env::var_os("UPDATE_GOLDEN").is_some()
}

fn file(example: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/golden/v1").join(format!("{example}.hex"))
}

/// Compares a value with its stored bytes, in both directions.
fn check<T: PartialEq + Debug>(example: &str, value: &T, bytes: &[u8], decode: impl Fn(&[u8]) -> Result<T, WireError>) {
    let text = hex::encode(bytes).as_bytes().chunks(96).map(|line| [line, b"\n"].concat()).collect::<Vec<_>>().concat();
    if updating() {
        fs::write(file(example), &text).unwrap();
    }
    let kept = read(example);
    assert_eq!(decode(&kept).as_ref(), Ok(value), "{example}: the kept bytes are read as something else");
    assert_eq!(hex::encode(kept), hex::encode(bytes), "{example}: written differently than before");
}

fn read(example: &str) -> Vec<u8> {
    let text = fs::read_to_string(file(example)).unwrap_or_else(|e| panic!("{example}: {e}; write it with UPDATE_GOLDEN=1"));
    hex::decode(text.split_whitespace().collect::<String>()).unwrap()
}

fn check_wire<T: Wire + PartialEq + Debug>(example: &str, value: &T) {
    check(example, value, &value.encode(), T::decode);
}

fn check_text(name: &str, text: &str) {
    let path = file("x").with_file_name(name);
    if updating() {
        fs::write(&path, text).unwrap();
    }
    let kept = fs::read_to_string(path).unwrap();
    let first_change = kept.lines().zip(text.lines()).find(|(old, new)| old != new);
    assert!(
        text == kept,
        "{name} differs, first at {first_change:?}; if no released value changes, write it with UPDATE_GOLDEN=1"
    );
}

#[test]
fn commands_keep_their_bytes() {
    for command in command::examples() {
        check_wire(&names::command(&command), &command);
    }
    check_wire("entry", &command::entry());
}

#[test]
fn actions_keep_their_bytes() {
    for action in command::actions().into_iter().chain(command::newer_actions()) {
        let example = names::action(&action);
        check_wire(&example, &ring_state::Command::Plan { actions: vec![action] });
    }
}

#[test]
fn commands_about_webhooks_keep_their_bytes() {
    for command in webhook::commands() {
        check_wire(&names::hook(&command), &ring_state::Command::Hook(command));
    }
    for (example, row) in webhook::others() {
        check(example, &row, &encode_row(&row), |bytes| decode_row(row.key().table(), bytes));
    }
}

#[test]
fn ingress_data_keeps_its_bytes() {
    for command in ingress::commands() {
        check_wire(&names::ingress(&command), &ring_state::Command::Ingress(command));
    }
    check_wire("reseal_ingress", &ingress::resealed());
    for (example, row) in ingress::rows() {
        check(example, &row, &encode_row(&row), |bytes| decode_row(row.key().table(), bytes));
    }
}

#[test]
fn transfers_keep_their_bytes() {
    for command in transfer::commands() {
        check_wire(&names::transfer(&command), &command);
    }
    for work in transfer::works() {
        check_wire(&names::work(&work), &work);
    }
    for command in transfer::backup_commands() {
        check_wire(&names::backup(&command), &command);
    }
}

#[test]
fn stored_images_keep_their_bytes() {
    for command in image::commands() {
        check_wire(&names::image(&command), &command);
    }
    check_wire("spec_service", &image::service());
}

#[test]
fn trust_commands_keep_their_bytes() {
    for command in trust::commands() {
        check_wire(&names::trust(&command), &command);
    }
    check_wire("token_of_trust_rule", &trust::token());
}

#[test]
fn hosts_keep_their_bytes() {
    for command in host::commands() {
        check_wire(&names::host(&command), &ring_state::Command::Host(command));
    }
    for (example, row) in host::rows() {
        check(example, &row, &encode_row(&row), |bytes| decode_row(row.key().table(), bytes));
    }
}

#[test]
fn commands_for_plain_kinds_keep_their_bytes() {
    for command in plain::commands() {
        check_wire(&names::plain(&command), &ring_state::Command::Plain(command));
    }
}

#[test]
fn releases_keep_their_bytes() {
    for command in release::commands() {
        check_wire(&names::release(&command), &ring_state::Command::from(command));
    }
    check_wire("reseal_release", &release::resealed());
    let row = release::member();
    check("deployment_of_release", &row, &encode_row(&row), |bytes| decode_row(Table::Deployment, bytes));
}

#[test]
fn data_of_pipelines_and_servers_keeps_its_bytes() {
    for (example, command) in pipelines::commands().into_iter().chain(servers::commands()) {
        check_wire(example, &command);
    }
    for (example, row) in pipelines::rows().into_iter().chain(servers::rows()) {
        check(example, &row, &encode_row(&row), |bytes| decode_row(row.key().table(), bytes));
    }
}

#[test]
fn replies_keep_their_bytes() {
    for reply in reply::examples() {
        check_wire(&names::reply(&reply), &reply);
    }
}

#[test]
fn refusals_keep_their_bytes() {
    check_wire("refusal_reason", &refusal::reply());
    check_wire("refusal_audited", &refusal::audited());
    check_text("refusals.txt", &refusal::reasons());
}

#[test]
fn rows_keep_their_bytes() {
    for row in [object::examples(), object::rotations()].concat() {
        let table = row.key().table();
        check(&names::row(table), &row, &encode_row(&row), |bytes| decode_row(table, bytes));
    }
}

/// The file has the number and an example key of each table, in the order of snapshots, and then the digest of these rows. A
/// table without an example has only its number.
#[test]
fn keys_and_the_digest_keep_their_bytes() {
    let state = State::from_rows(Revision(1), sorted_rows()).unwrap();
    assert_eq!(state.rows().collect::<Vec<_>>(), sorted_rows());
    let line = |row: Row| {
        let key = row.key();
        assert_eq!(state.row(&key), Some(row));
        format!("{} {} key={}\n", key.table() as u8, key.table().object_name(), hex::encode(encode_key(&key)))
    };
    let has_no_example = |table: &Table| state.rows().all(|row| row.key().table() != *table);
    let others = Table::ALL.into_iter().filter(has_no_example).map(|table| format!("{} {}\n", table as u8, table.object_name()));
    let keys: String = state.rows().map(line).chain(others).collect();
    // Only the released tables count, so that a new table does not change the expected digest.
    let released = state.rows().filter(|row| row.key().table() <= Table::Certificate);
    let digest = digest(&State::from_rows(Revision(1), released).unwrap());
    check_text("keys.txt", &format!("{keys}digest {}\n", hex::encode(digest)));
}

fn sorted_rows() -> Vec<Row> {
    let mut rows = [object::examples(), object::rotations()].concat();
    rows.sort_by_key(Row::key);
    rows
}

#[test]
fn specifications_keep_their_bytes() {
    check_wire("spec_full", &spec::full());
    check_wire("spec_plain", &spec::plain());
}

#[test]
fn job_options_keep_their_bytes() {
    for (example, row) in jobs::rows().into_iter().chain(network::rows()) {
        check(example, &row, &encode_row(&row), |bytes| decode_row(row.key().table(), bytes));
    }
}

#[test]
fn exits_keep_their_bytes() {
    for (example, exit) in object::exits() {
        check_wire(example, &exit);
    }
}

#[test]
fn workload_data_keeps_its_bytes() {
    check_wire("apply_carrying", &command::carrying());
    for (example, row) in object::begun() {
        check(example, &row, &encode_row(&row), |bytes| decode_row(row.key().table(), bytes));
    }
    let row = object::carrying();
    check("deployment_carrying", &row, &encode_row(&row), |bytes| decode_row(row.key().table(), bytes));
    let [_, nfs] = data::volumes();
    check_wire("volume_nfs", &nfs);
    let row = object::used_token();
    check("token_used", &row, &encode_row(&row), |bytes| decode_row(row.key().table(), bytes));
}

#[test]
fn values_with_a_data_key_id_keep_their_bytes() {
    check_wire("secret_put_sealed", &command::sealed());
    check_wire("bootstrap_with_key", &command::bootstrap_with_key());
    check_wire("reseal_webhook", &command::webhook_resealed());
    let (create, row) = webhook::sealed();
    check_wire("webhook_create_sealed", &create);
    for (example, row) in object::sealed().into_iter().chain([("webhook_sealed", row)]) {
        check(example, &row, &encode_row(&row), |bytes| decode_row(row.key().table(), bytes));
    }
}

#[test]
fn drains_and_lost_connections_keep_their_bytes() {
    check_wire("node_drained_until_return", &command::drained_until_return());
    let row = object::drained_until_return();
    check("node_until_return", &row, &encode_row(&row), |bytes| decode_row(row.key().table(), bytes));
    for (example, command) in command::cut_off() {
        check_wire(example, &command);
    }
    for (example, row) in object::cut_off() {
        check(example, &row, &encode_row(&row), |bytes| decode_row(row.key().table(), bytes));
    }
}

#[test]
fn additions_of_format_4_keep_their_bytes() {
    for (example, command) in command::fourth_level() {
        check_wire(example, &command);
    }
    for (example, row) in object::fourth_level() {
        check(example, &row, &encode_row(&row), |bytes| decode_row(row.key().table(), bytes));
    }
}

#[test]
fn data_of_slots_keeps_its_bytes() {
    check_wire("report_volumes", &data::report());
    for (example, row) in data::rows() {
        check(example, &row, &encode_row(&row), |bytes| decode_row(row.key().table(), bytes));
    }
}

#[test]
fn rolling_updates_keep_their_bytes() {
    check_wire("apply_rolling", &command::rolling());
    check_wire("outcomes_rolling", &reply::rolling());
    let row = object::rolling();
    check("deployment_rolling", &row, &encode_row(&row), |bytes| decode_row(row.key().table(), bytes));
}

/// The other examples contain only one value of each enum. This test checks the numbers of all values.
#[test]
fn enums_keep_their_numbers() {
    check_text("enums.txt", &names::enums());
}

/// All messages encode a type in the same way. So these numbers and types determine the bytes of a kind without an example.
#[test]
fn fields_keep_their_numbers_and_types() {
    check_text("fields.txt", include_str!(concat!(env!("OUT_DIR"), "/fields.txt")));
}

fn names_of_variant_examples() -> Vec<String> {
    [
        command::examples().iter().map(names::command).collect::<Vec<_>>(),
        command::actions().iter().chain(&command::newer_actions()).map(names::action).collect(),
        webhook::commands().iter().map(names::hook).collect(),
        host::commands().iter().map(names::host).collect(),
        ingress::commands().iter().map(names::ingress).collect(),
        transfer::commands().iter().map(names::transfer).collect(),
        transfer::works().iter().map(names::work).collect(),
        transfer::backup_commands().iter().map(names::backup).collect(),
        trust::commands().iter().map(names::trust).collect(),
        image::commands().iter().map(names::image).collect(),
        plain::commands().iter().map(names::plain).collect(),
        release::commands().iter().map(names::release).collect(),
        reply::examples().iter().map(names::reply).collect(),
        [object::examples(), object::rotations()].concat().iter().map(|row| names::row(row.key().table())).collect(),
    ]
    .concat()
}

/// The examples that no list of variants or rows has.
const OTHER_EXAMPLES: &[&str] = &[
    "accepting_apply",
    "deployment_finished",
    "deployment_with_files",
    "deployment_repeated",
    "instance_awaited",
    "release_finished",
    "limited_account",
    "limited_user",
    "limited_user_update",
    "raised_namespace",
    "separated_spec",
    "private_spec",
    "private_config",
    "manual_backup",
    "entry",
    "spec_full",
    "spec_plain",
    "spec_service",
    "apply_carrying",
    "deployment_carrying",
    "volume_nfs",
    "token_used",
    "token_of_trust_rule",
    "deployment_begun",
    "instance_begun",
    "instance_moving",
    "apply_rolling",
    "outcomes_rolling",
    "deployment_rolling",
    "secret_put_sealed",
    "bootstrap_with_key",
    "bootstrap_at_level",
    "bootstrap_without_format",
    "command_RaiseLevel",
    "node_drained_until_return",
    "node_until_return",
    "apply_stop_on_disconnect",
    "node_silent",
    "node_register_level",
    "report_cut_off",
    "report_epoch",
    "report_volumes",
    "node_silent_since",
    "deployment_agent_too_old",
    "secret_sealed",
    "deployment_sealed",
    "reseal_webhook",
    "reseal_ingress",
    "reseal_release",
    "deployment_of_release",
    "refusal_reason",
    "refusal_audited",
    "webhook_create_sealed",
    "webhook_sealed",
];

#[test]
fn examples_cover_all_kinds_and_files() {
    let given = names_of_variant_examples();
    // `fields.txt` covers the rows of plain kinds.
    let rows = Table::ALL.into_iter().filter(|table| !Table::PLAIN.contains(table)).map(names::row);
    for wanted in names::ALL.iter().map(|n| (*n).to_owned()).chain(rows) {
        assert!(given.contains(&wanted), "add an example for {wanted} to crates/core/proto/tests/golden");
    }
    if updating() {
        return; // The other tests are writing the files at the same time.
    }
    let others = OTHER_EXAMPLES
        .iter()
        .copied()
        .chain(command::fourth_level().map(|(example, _)| example))
        .chain(object::fourth_level().map(|(example, _)| example))
        .chain(data::rows().map(|(example, _)| example))
        .chain(pipelines::commands().map(|(example, _)| example))
        .chain(pipelines::rows().map(|(example, _)| example))
        .chain(servers::commands().map(|(example, _)| example))
        .chain(servers::rows().map(|(example, _)| example))
        .chain(network::rows().map(|(example, _)| example))
        .chain(ingress::rows().map(|(example, _)| example))
        .chain(host::rows().map(|(example, _)| example))
        .chain(jobs::rows().map(|(example, _)| example))
        .chain(object::exits().map(|(example, _)| example))
        .chain(webhook::others().map(|(example, _)| example));
    let examples: BTreeSet<String> = given.into_iter().chain(others.map(str::to_owned)).collect();
    let files = fs::read_dir(file("x").parent().unwrap()).unwrap().map(|f| f.unwrap().path());
    let files = files.filter(|path| path.extension().is_some_and(|e| e == "hex"));
    let files = files.map(|path| path.file_stem().unwrap().to_str().unwrap().to_owned());
    assert_eq!(files.collect::<BTreeSet<_>>(), examples);
}
