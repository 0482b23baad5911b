//! Converts messages of the session to and from the types of the agent.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring_proto::Wire as _;
use ring_proto::agent::v1 as wire;
use ring_proto::state::v1::Goal as WireGoal;
use ring_runtime::{MountedFile, RegistryLogin, now};
use ring_types::image::ImageContents;
use ring_types::{DeploymentId, Generation, Goal, InstanceId, InstanceState, Name, Revision, Span, Specification};

use crate::data::blobs::StoredImages;
use crate::instance::desired::Assignment;
use crate::instance::instances::AssignmentUpdate;
use crate::instance::mailbox::{ClaimAnswer, Grant};
use crate::observation::archive::Origin;
use crate::short_id::short_id;

/// Reads an assignment message. An unreadable assignment is logged and skipped, but its instance still counts as listed.
///
/// # Errors
/// When an instance id is unreadable. The list is then incomplete, so missing instances must not be removed.
pub(super) fn read_assignments(message: wire::Assignments) -> Result<AssignmentUpdate, String> {
    let revision = Revision(message.revision);
    let (mut named, mut assignments) = (BTreeSet::new(), Vec::new());
    let (mut jobs, mut origins) = (BTreeMap::new(), Vec::new());
    for one in message.assignments {
        let instance = instance(&one.instance_id)?;
        named.insert(instance);
        let (namespace_key, schedule) = (one.namespace_key, Name::new(&one.schedule).ok());
        match assignment(instance, revision, one, &mut jobs) {
            Ok(assignment) => {
                origins.extend(namespace_key.map(|key| (instance, origin(&assignment, key, schedule))));
                assignments.push(assignment);
            }
            Err(reason) => tracing::error!(instance = short_id(instance), why = reason, "cannot read an assignment"),
        }
    }
    let removed = message.removed.iter().map(|id| instance(id)).collect::<Result<_, _>>()?;
    let kept_volumes = message.kept_volumes.map(|kept| kept.names.into_iter().collect());
    Ok(AssignmentUpdate { revision, complete: message.complete, listed: named, assignments, origins, removed, kept_volumes })
}

fn origin(assignment: &Assignment, namespace_key: u64, schedule: Option<Name>) -> Origin {
    Origin {
        namespace: assignment.spec.namespace.clone(),
        namespace_key,
        name: assignment.spec.name.clone(),
        deployment: assignment.deployment,
        schedule,
        slot: assignment.slot,
        revision: assignment.revision,
        assigned_at: now(),
        no_archive: !assignment.spec.logs.archive,
        no_export: !assignment.spec.logs.export,
    }
}

/// Parses an instance id.
pub(super) fn instance(text: &str) -> Result<InstanceId, String> {
    text.parse().map_err(|_| format!("'{text}' is not an instance id"))
}

/// A message contains the specification of a parallel job only once. `jobs` keeps it for the other indexes.
fn assignment(
    instance: InstanceId,
    revision: Revision,
    message: wire::Assignment,
    jobs: &mut BTreeMap<DeploymentId, Arc<Specification>>,
) -> Result<Assignment, String> {
    let goal = WireGoal::try_from(message.goal).map_err(|e| e.to_string())?;
    let state = u16::try_from(message.state).ok().and_then(InstanceState::from_number);
    let deployment: DeploymentId = message.deployment_id.parse().map_err(|_| "the assignment has no valid deployment id")?;
    let spec = match message.spec {
        Some(spec) => Arc::new(Specification::from_wire(spec).map_err(|e| e.to_string())?),
        None => Arc::clone(jobs.get(&deployment).ok_or("the assignment has no specification")?),
    };
    if spec.parallel.is_some() {
        jobs.insert(deployment, Arc::clone(&spec));
    }
    Ok(Assignment {
        instance,
        deployment,
        generation: Generation(message.generation),
        revision,
        spec,
        goal: Goal::try_from(goal).map_err(|e| e.to_string())?,
        state: state.ok_or_else(|| format!("state {} is not supported by this release", message.state))?,
        shutdown_delay: Span(message.linger_ms),
        image_digest: message.image_digest,
        exact_image: message.exact_image,
        hold: message.hold,
        slot: message.slot,
        gpus: message.gpus,
        network_address: message.network_address.map(Into::into),
        host_suffix: message.host_suffix.map(ring_types::network::HostSuffix),
        holds_files: message.holds_files,
        file_sources: message.file_sources.iter().filter_map(|id| id.parse().ok()).collect(),
    })
}

/// Reads the answer to a claim.
pub(super) fn claim_answer(result: wire::ClaimResult) -> ClaimAnswer {
    if !result.granted {
        return ClaimAnswer::Rejected;
    }
    let volume_ids = result.volume_ids.into_iter().map(|(name, id)| {
        let unreadable = || format!("volume '{name}': '{id}' is not a volume id");
        Ok((name.clone(), id.parse().map_err(|_| unreadable())?))
    });
    let (volume_ids, images) = match (volume_ids.collect(), images(result.images)) {
        (Ok(ids), Ok(images)) => (ids, images),
        (Err(message), _) | (_, Err(message)) => return ClaimAnswer::Unusable(message),
    };
    if result.config_error.is_empty() {
        ClaimAnswer::Granted(Grant {
            environment: result.secret_environment,
            files: result.files.into_iter().map(mounted).collect(),
            registry: result.registry.map(login),
            exports: result.exports,
            volume_ids,
            known_successors: result.known_successors.iter().filter_map(|id| id.parse().ok()).collect(),
            images,
            other_uploads: result.other_uploads.into_iter().collect(),
            slot_volumes: result.slot_volumes,
            data_paths: result.data_paths,
            used_data: result.used_data.into_iter().collect(),
        })
    } else {
        ClaimAnswer::Unusable(result.config_error)
    }
}

pub(crate) fn images(images: BTreeMap<String, ring_proto::state::v1::ImageContents>) -> Result<StoredImages, String> {
    let read = |(reference, image)| match ImageContents::from_wire(image) {
        Ok(contents) => Ok((reference, contents)),
        Err(error) => Err(format!("image '{reference}': {error}")),
    };
    images.into_iter().map(read).collect()
}

fn mounted(file: wire::MountedFile) -> MountedFile {
    MountedFile { destination: file.destination, content: file.content.into(), secret: file.secret }
}

pub(crate) fn login(login: wire::RegistryLogin) -> RegistryLogin {
    let server = Some(login.server).filter(|server| !server.is_empty());
    RegistryLogin { server, username: login.username, password: login.password }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::instance::step::cases::assignment as sample;

    fn message() -> wire::Assignment {
        let sample = sample(InstanceState::Running, Goal::Run);
        wire::Assignment {
            instance_id: sample.instance.to_string(),
            generation: sample.generation.0,
            deployment_id: sample.deployment.to_string(),
            spec: Some(sample.spec.to_wire()),
            goal: WireGoal::Run as i32,
            state: u32::from(InstanceState::Running.number()),
            slot: 0,
            attempt: 1,
            linger_ms: 0,
            image_digest: None,
            exact_image: false,
            hold: false,
            gpus: Vec::new(),
            network_address: None,
            namespace_key: None,
            host_suffix: None,
            holds_files: false,
            file_sources: Vec::new(),
            schedule: String::new(),
        }
    }

    fn complete(assignments: Vec<wire::Assignment>) -> wire::Assignments {
        wire::Assignments { revision: 10, complete: true, assignments, ..wire::Assignments::default() }
    }

    #[test]
    fn an_assignment_is_decoded_correctly() {
        let read = read_assignments(complete(vec![message()])).unwrap();
        assert_eq!(read.assignments, [sample(InstanceState::Running, Goal::Run)]);
        assert!(read.complete);
    }

    #[test]
    fn an_unreadable_assignment_still_counts_as_assigned() {
        for broken in [
            wire::Assignment { spec: None, ..message() },
            wire::Assignment { goal: 99, ..message() },
            wire::Assignment { state: 450, ..message() },
            wire::Assignment { deployment_id: String::new(), ..message() },
        ] {
            let read = read_assignments(complete(vec![broken])).unwrap();
            assert_eq!((read.assignments.len(), read.listed.len()), (0, 1));
        }
    }

    #[test]
    fn assignments_with_unreadable_ids_are_rejected() {
        let nameless = wire::Assignment { instance_id: "?".into(), ..message() };
        assert!(read_assignments(complete(vec![nameless])).is_err());
        assert!(read_assignments(wire::Assignments { removed: vec!["?".into()], ..complete(Vec::new()) }).is_err());
    }

    #[test]
    fn the_indexes_of_a_job_share_one_specification() {
        let mut spec = Specification::clone(&sample(InstanceState::Running, Goal::Run).spec);
        spec.parallel = Some(ring_types::Parallel { completions: 2, parallelism: 2, max_failed: None });
        let first = wire::Assignment { spec: Some(spec.to_wire()), ..message() };
        let second = wire::Assignment { spec: None, slot: 1, ..message() };
        let read = read_assignments(complete(vec![first, second])).unwrap().assignments;
        assert_eq!((read[1].slot, &*read[1].spec), (1, &spec));
    }
}
