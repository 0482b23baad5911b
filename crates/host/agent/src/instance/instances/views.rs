//! What tasks and searches may ask about all instances. They cannot name [`Instances`], because it starts them.

use std::collections::BTreeSet;
use std::sync::Arc;

use ring_runtime::{AnonymousVolumes, Runtime};
use ring_types::{InstanceId, Name, Specification};

use super::Instances;
use crate::instance::mailbox::Presence;
use crate::instance::task::Neighbours;
use crate::observation::search::LiveInstances;

impl Neighbours for Instances {
    fn current_uploads(&self, namespace: &Name) -> BTreeSet<String> {
        self.current_uploads(namespace)
    }

    fn has_other_writer(&self, instance: InstanceId, spec: &Specification, slot_volumes: &AnonymousVolumes) -> bool {
        self.has_other_writer(instance, spec, slot_volumes)
    }

    fn may_run(&self, instance: InstanceId) -> bool {
        self.state().entries.get(&instance).is_some_and(|known| known.mailbox.presence() == Presence::MayRun)
    }
}

impl LiveInstances for Instances {
    fn is_removed(&self, instance: InstanceId) -> bool {
        self.is_removed(instance)
    }

    fn runtime_of(&self, instance: InstanceId) -> Option<Arc<dyn Runtime>> {
        self.runtime_of(instance)
    }
}
