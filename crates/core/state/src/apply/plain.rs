//! Commands for the objects of all plain kinds.

use std::sync::Arc;

use super::{CommandResult, Tx};
use crate::commands::refusal::{full_name, reason};
use crate::{Config, PlainCommand, PlainId, PlainObject, RefusalReason, Reply, Row, Table};

impl Tx<'_> {
    pub(super) fn apply_plain_command(&mut self, command: &PlainCommand) -> CommandResult {
        match command {
            PlainCommand::Put { object, create } => {
                // `PutConfig` shares `put_plain`, and must give the same result as in releases without this check.
                let id = object.id();
                if !object.is_name_taken(self.state) && id.find(self.state).is_some() {
                    return Err(reason!(IdTaken, kind = id.key().table().object_name(), id));
                }
                self.put_plain(object.clone(), *create)
            }
            PlainCommand::Delete { id, force } => self.delete_plain(*id, *force),
        }
    }

    pub(super) fn put_plain(&mut self, object: PlainObject, create: bool) -> CommandResult {
        if create && object.is_name_taken(self.state) {
            let (namespace, name) = object.names();
            return Err(RefusalReason::exists(object.id().key().table(), full_name(namespace, name)));
        }
        self.store_plain(object);
        Ok(Reply::Done)
    }

    /// Stores an object of a request that is no release.
    pub(super) fn store_plain(&mut self, object: PlainObject) {
        let (namespace, name) = object.names();
        let (namespace, name, table) = (namespace.clone(), name.clone(), object.id().key().table());
        self.write_plain(object);
        if table == Table::Config {
            self.unpin_config(&namespace, &name);
        }
    }

    /// An object with the same contents stays unchanged, and keeps its version. Returns whether the object has changed.
    pub(super) fn write_plain(&mut self, object: PlainObject) -> bool {
        let namespace = object.names().0.clone();
        self.take_origins(&object);
        let Some(row) = object.into_changed_row(self.state, self.at, self.revision) else { return false };
        self.ensure_namespace(&namespace);
        self.put(row);
        true
    }

    /// Other private keys are no change of a config, because its instances get the same files.
    fn take_origins(&mut self, PlainObject::Config(new): &PlainObject) {
        let current = self.state.config_named(&new.namespace, &new.name);
        if let Some(current) = current.filter(|current| current.private != new.private && current.has_same_contents(new)) {
            self.put(Row::Config(Arc::new(Config { private: new.private.clone(), ..Config::clone(current) })));
        }
    }

    pub(super) fn delete_plain(&mut self, id: PlainId, force: bool) -> CommandResult {
        let object = id.find(self.state).ok_or_else(|| RefusalReason::not_found(id.key().table(), id))?;
        if !force {
            object.check_unused(self.state)?;
        }
        self.delete(id.key());
        Ok(Reply::Done)
    }
}
