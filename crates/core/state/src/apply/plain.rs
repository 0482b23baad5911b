//! Commands for the objects of all plain kinds.

use std::sync::Arc;

use super::{CommandResult, Tx};
use crate::commands::refusal::{full_name, reason};
use crate::{ApplyDeployment, Config, PlainCommand, PlainId, PlainObject, RefusalReason, Reply, Row, limits};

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
        let (namespace, name) = object.names();
        let (namespace, name) = (namespace.clone(), name.clone());
        self.store_plain(object, &[]);
        self.update_for_config(&namespace, &name, None, limits::ROLLOUT_DEADLINE);
        Ok(Reply::Done)
    }

    /// Stores an object of a request that is no release. `applied` has the deployments of the same request.
    pub(super) fn store_plain(&mut self, object: PlainObject, applied: &[ApplyDeployment]) {
        let PlainObject::Config(new) = &object;
        let (namespace, name) = (new.namespace.clone(), new.name.clone());
        let former = self.state.config_named(&namespace, &name).filter(|former| !former.has_same_contents(new)).cloned();
        self.write_plain(object);
        self.unpin_config(&namespace, &name);
        if let Some(former) = former {
            self.pin_members(former.clone(), applied.iter().filter(|one| one.spec.rolls_for(name.as_str())));
            self.pin_rolling_workers(former);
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
