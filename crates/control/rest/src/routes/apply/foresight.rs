//! The consequences of an apply that the state cannot show: data on hosts and in targets, and values that a client has lacked.

use futures::future::join_all;
use ring_api::manifest::{DeploymentEntry, Manifest};
use ring_state::{ApplySecret, State};
use ring_types::{Consequence, ConsequenceKind, Kind, NodeId};

use crate::App;
use crate::auth::Caller;
use crate::routes::host_folders;
use crate::routes::volumes::new_volumes;
use crate::view::differences::changed_fields;

pub(super) struct Foresight {
    pub(super) consequences: Vec<Consequence>,
    /// For each deployment of the manifest, the nodes with its host folders.
    pub(super) folder_nodes: Vec<Vec<NodeId>>,
}

/// A job without mounts outside a release has no consequences. It is the most frequent request, so it gets no preview.
pub(super) fn is_needed(manifest: &Manifest, state: &State) -> bool {
    let can_lose = |DeploymentEntry { spec, .. }: &DeploymentEntry| {
        let current = state.deployment_named(&spec.namespace, &spec.name);
        !spec.volumes.is_empty() || current.is_some_and(|old| old.spec.kind == Kind::Worker || old.schedule.is_some())
    };
    manifest.release.is_some() || manifest.deployments.iter().any(can_lose)
}

impl Foresight {
    /// Adds the doubts that are no losses to the warnings of the manifest. `unset` has the values of that parameter.
    pub(super) async fn gather(
        app: &App,
        caller: &Caller,
        state: &State,
        manifest: &mut Manifest,
        (unset, secrets): (&[String], &[ApplySecret]),
    ) -> Self {
        let ask = async |DeploymentEntry { spec, .. }: &DeploymentEntry| {
            tokio::join!(new_volumes::check(app, caller, state, spec), host_folders::survey(app, state, spec))
        };
        let answers = join_all(manifest.deployments.iter().map(ask).collect::<Vec<_>>()).await;
        let mut all = Self { consequences: emptied_secrets(state, manifest, secrets), folder_nodes: Vec::new() };
        for ((volumes, (nodes, folders)), entry) in answers.into_iter().zip(&mut manifest.deployments) {
            all.consequences.extend(volumes.consequences.into_iter().chain(folders.consequences));
            all.consequences.extend(changed_by_unset_variables(state, entry, unset));
            entry.warnings.extend(volumes.warnings.into_iter().chain(folders.warnings));
            all.folder_nodes.push(nodes);
        }
        all
    }
}

fn changed_by_unset_variables(state: &State, entry: &DeploymentEntry, unset: &[String]) -> Vec<Consequence> {
    let (spec, prefix) = (&entry.spec, format!("{}:", entry.label));
    let fields: Vec<_> = unset.iter().filter_map(|one| one.strip_prefix(&prefix)).collect();
    let Some(current) = state.deployment_named(&spec.namespace, &spec.name).filter(|_| !fields.is_empty()) else {
        return Vec::new();
    };
    let changes = changed_fields(&current.spec, spec);
    let is_inside =
        |path: &str, field: &str| path.strip_prefix(field).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']));
    let loses_value = |field: &&str| changes.iter().any(|change| is_inside(&change.path, field) && !change.from.is_null());
    let describe = |field| {
        let loss = format!("{field} would change, and uses a variable that is not set");
        let safe_way = "set the variable or add its env file; write ${NAME:-} for an empty value";
        Consequence::new(ConsequenceKind::ValueEmptied, format!("{}/{}", spec.namespace, spec.name), loss, safe_way)
    };
    fields.into_iter().filter(loses_value).map(describe).collect()
}

/// The state has only encrypted values, so it cannot see that one is empty.
fn emptied_secrets(state: &State, manifest: &Manifest, sealed: &[ApplySecret]) -> Vec<Consequence> {
    let changed =
        manifest.secret_values.iter().zip(sealed).filter(|(_, sealed)| sealed.equal_to.is_none()).map(|(entry, _)| entry);
    let emptied =
        changed.filter(|one| one.value.trim_ascii().is_empty() && state.secret_named(&one.namespace, &one.name).is_some());
    let describe = |name| {
        Consequence::new(ConsequenceKind::ValueEmptied, name, "the secret would become empty", "fill its file or variable")
    };
    emptied.map(|one| describe(format!("{}/{}", one.namespace, one.name))).collect()
}
