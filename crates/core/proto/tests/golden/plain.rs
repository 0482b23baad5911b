//! Examples of the log entries that all plain kinds share.

use std::collections::BTreeMap;

use ring_state::{Config, PlainCommand, PlainId};

use crate::{CONFIG, map, name};

pub(crate) fn delete() -> PlainCommand {
    PlainCommand::Delete { id: PlainId::Config(CONFIG), force: true }
}

pub(crate) fn commands() -> Vec<PlainCommand> {
    let (data, labels) = (map(&[("app.toml", "a = 1\n")]), map(&[("tier", "front")]));
    let object = Config::draft(CONFIG, name("shop"), name("settings"), data, BTreeMap::new(), labels, Vec::new());
    vec![PlainCommand::Put { object, create: true }, delete()]
}
