//! The consequences of an apply that the state cannot show: data on hosts and in targets, and values that a client has lacked.

use futures::future::join_all;
use ring_api::manifest::{DeploymentEntry, ENV_FILE, Manifest, SecretValueEntry};
use ring_state::{ApplySecret, State};
use ring_types::{Consequence, ConsequenceKind, Kind, NodeId, Specification, is_password_name};

use crate::App;
use crate::auth::Caller;
use crate::routes::host_folders;
use crate::routes::secrets::emptied;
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
        !spec.volumes.is_empty()
            || current
                .is_some_and(|old| old.spec.kind == Kind::Worker || old.spec.is_template() || !old.membership.data.is_empty())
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
        let mut all = Self { consequences: lost_secrets(state, manifest, secrets), folder_nodes: Vec::new() };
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
    let current = state.deployment_named(&spec.namespace, &spec.name).filter(|_| !fields.is_empty());
    let changes = current.map(|current| changed_fields(&current.spec, spec));
    let is_inside =
        |path: &str, field: &str| path.strip_prefix(field).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']));
    let describe = |field: &str| {
        if field == ENV_FILE {
            return lost_with_env_file(state, spec);
        }
        let own: Vec<_> = changes.iter().flatten().filter(|change| is_inside(&change.path, field)).collect();
        let loss = if own.iter().any(|change| !change.from.is_null()) {
            format!("{field} would change, and uses a variable that is not set")
        } else if (changes.is_none() || !own.is_empty()) && may_lack_password(spec, field) {
            format!("{field} uses a variable that is not set, so the program can start without its password")
        } else {
            return None;
        };
        let safe_way = "set the variable or add its env file; write ${NAME:-} for an empty value";
        Some(Consequence::new(ConsequenceKind::ValueEmptied, format!("{}/{}", spec.namespace, spec.name), loss, safe_way))
    };
    fields.into_iter().filter_map(describe).collect()
}

/// ring does not know what the missing file contains, so each variable that vanishes counts.
fn lost_with_env_file(state: &State, spec: &Specification) -> Option<Consequence> {
    let old = state.last_specification(&spec.namespace, &spec.name)?;
    let lost: Vec<_> = old.environment.keys().filter(|name| !spec.environment.contains_key(*name)).map(String::as_str).collect();
    (!lost.is_empty()).then(|| {
        let loss = format!("an optional env file does not exist, and it would lose {}", lost.join(", "));
        let safe_way = "add the file, or remove its entry from env_file";
        Consequence::new(ConsequenceKind::ValueEmptied, format!("{}/{}", spec.namespace, spec.name), loss, safe_way)
    })
}

/// Projects often leave optional settings unset, so a first value counts only if it can be a password.
fn may_lack_password(spec: &Specification, field: &str) -> bool {
    match field.strip_prefix("environment.") {
        Some(name) => is_password_name(name) && spec.environment.contains_key(name),
        None => field != "health_checks",
    }
}

/// The state has only encrypted values, so it cannot compare them.
fn lost_secrets(state: &State, manifest: &Manifest, sealed: &[ApplySecret]) -> Vec<Consequence> {
    let changed = manifest.secret_values.iter().zip(sealed).filter(|(_, sealed)| sealed.equal_to.is_none());
    let describe = |one: &SecretValueEntry| {
        let old = state.secret_named(&one.namespace, &one.name)?;
        emptied(old, &one.value).or_else(|| {
            let loss = format!(
                "the apply would replace the value that `ring secret create` has set at {}",
                old.updated_at.whole_seconds()
            );
            let (name, safe_way) =
                (format!("{}/{}", one.namespace, one.name), "give the manifest that value, or remove its entry");
            old.history.is_rotated.then(|| Consequence::new(ConsequenceKind::DataDeleted, name, loss, safe_way))
        })
    };
    changed.filter_map(|(one, _)| describe(one)).collect()
}
