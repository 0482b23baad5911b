//! Commands that apply, delete and prune deployments.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ring_types::{Condition, DeploymentId, DeploymentStatus, Kind, Name, Span, Specification, Timestamp};

use super::amend::differs_only_in_place;
use super::update::order::apply_order;
use super::update::previous::{History, history};
use super::update::strategy::Pace;
use super::{CommandResult, EventSubject, Tx};
use crate::commands::refusal::{name_of, reason};
use crate::{
    ApplyConfig, ApplyDeployment, ApplySecret, Deployment, DeploymentChange, DeploymentOutcome, EventKind, EventLevel,
    RefusalReason, Reply, Rollout, RolloutPhase, Row, Strategy, Table, Verdict, dependency_cycle, limits,
};

/// Options of an apply request.
#[derive(Clone, Copy)]
pub(super) struct ApplyOptions {
    /// Replaces all instances together, including those of unchanged deployments.
    pub(super) force: bool,
    /// Longest time of a rolling update between two ready instances.
    pub(super) deadline: Span,
}

impl ApplyOptions {
    pub(super) fn new(force: bool, deadline: Option<Span>) -> Self {
        Self { force, deadline: deadline.unwrap_or(limits::ROLLOUT_DEADLINE) }
    }
}

/// Whether an existing version may stay if its specification is the requested one. A release also compares files and digests.
type MayStay<'a> = &'a dyn Fn(&Deployment) -> bool;

/// The predecessor of a new deployment.
pub(super) enum Predecessor<'a> {
    /// No current deployment. An older one with this name may still be stopping.
    Deleting(Option<DeploymentId>),
    /// The new deployment replaces this one.
    Replaced(&'a Deployment),
    /// The new deployment replaces this one in a rolling update.
    RollingUpdate(&'a Deployment, RolloutOptions),
}

/// Options of a rolling update.
#[derive(Clone, Copy)]
pub(super) struct RolloutOptions {
    /// Longest time between two ready instances.
    deadline: Span,
    strategy: Strategy,
}

impl RolloutOptions {
    const fn begin(self, at: Timestamp) -> Rollout {
        let Self { deadline, strategy } = self;
        Rollout { phase: RolloutPhase::Progressing, deadline, progress_at: at, ready: 0, strategy, canary: None }
    }
}

impl Tx<'_> {
    /// Creates namespaces and configs before the deployments that need them. The caller has checked for duplicates.
    pub(super) fn apply_manifest(
        &mut self,
        namespaces: &[Name],
        (configs, secrets): (&[ApplyConfig], &[ApplySecret]),
        deployments: &[ApplyDeployment],
        options: ApplyOptions,
    ) -> CommandResult {
        for namespace in namespaces {
            self.ensure_namespace(namespace);
        }
        for config in configs {
            self.apply_config(config, deployments);
        }
        let (values, deployments) = self.store_values(secrets, deployments)?;
        let reply = self.apply_deployments(&deployments, options)?;
        for config in configs {
            self.update_for_config(&config.namespace, &config.name, None, options.deadline);
        }
        self.clear_reverted_updates(&deployments);
        for (namespace, values) in &values {
            let specs: Vec<_> = deployments.iter().map(|one| &*one.spec).filter(|spec| spec.namespace == *namespace).collect();
            let versions = specs.iter().filter_map(|spec| self.state.deployment_named(namespace, &spec.name));
            let ids: Vec<_> = versions.map(|version| version.id).collect();
            for id in &ids {
                self.pin_values(*id, values);
            }
            self.offer_values(namespace, values, &specs, None);
            for id in ids {
                self.confirm_values_of(id);
            }
            self.delete_unused_values(namespace);
        }
        Ok(reply)
    }

    fn apply_deployments(&mut self, requests: &[ApplyDeployment], options: ApplyOptions) -> CommandResult {
        self.check_deployments(requests)?;
        let mut outcomes = BTreeMap::new();
        for position in apply_order(requests) {
            let request = &requests[position];
            let restarts = self.follows_new_dependency(request, requests);
            let versions = self.state.deployments_named(&request.spec.namespace, &request.spec.name);
            let fitting: Vec<_> = versions.filter(|d| !self.state.has_other_files(d, &request.spec)).map(|d| d.id).collect();
            let mut outcome = self.apply_one(request, options, &|version| fitting.contains(&version.id));
            if restarts {
                outcome = self.restart_if_kept(outcome, request, options.deadline);
            }
            self.settle_files(outcome.id, request);
            // A release has these dependencies in its history, and sets them itself.
            self.edit_membership(outcome.id, |membership| {
                if membership.release.is_none() {
                    membership.skipped_dependencies.clear();
                }
            });
            outcomes.insert(position, outcome);
        }
        let outcomes: Vec<_> = outcomes.into_values().collect();
        self.finish_apply(requests, &outcomes)?;
        self.restart_dependents(&outcomes, options.deadline);
        if !options.force {
            self.start_canaries(&outcomes)?;
        }
        Ok(Reply::Deployments(outcomes))
    }

    /// Compares the deployments of a manifest with the builds and the data of their jobs. A rollback does neither.
    pub(super) fn finish_apply(
        &mut self,
        requests: &[ApplyDeployment],
        outcomes: &[DeploymentOutcome],
    ) -> Result<(), RefusalReason> {
        let applied = outcomes.iter().filter_map(|one| self.state.deployment(one.id));
        let workers: Vec<_> = applied.filter(|one| one.spec.kind == Kind::Worker).cloned().collect();
        for (request, outcome) in requests.iter().zip(outcomes) {
            self.record_data_of(outcome.id, &workers);
            self.edit_membership(outcome.id, |membership| membership.is_scaled = false);
            let is_applied = |job: &Deployment| outcomes.iter().any(|one| one.id == job.id);
            let jobs = self.state.deployment(request.id).map_or_default(|new| self.state.jobs_without_build_of(new));
            if let Some(job) = jobs.into_iter().find(|job| !is_applied(job)) {
                return Err(reason!(BuildWithoutJob, deployment = name_of(&request.spec), job = job.spec.name));
            }
        }
        Ok(())
    }

    pub(super) fn check_deployments(&self, requests: &[ApplyDeployment]) -> Result<(), RefusalReason> {
        if requests.len() > limits::DEPLOYMENTS_PER_APPLY {
            return Err(reason!(TooManyDeployments, count = requests.len(), limit = limits::DEPLOYMENTS_PER_APPLY));
        }
        let mut names = BTreeSet::new();
        for one in requests {
            one.registry_password.iter().try_for_each(|password| self.check_key(password.key))?;
            let (namespace, name) = (&one.spec.namespace, &one.spec.name);
            if !names.insert((namespace, name)) {
                return Err(reason!(DeploymentRepeated, deployment = name_of(&one.spec)));
            }
            if self.state.deployment(one.id).is_some() {
                return Err(reason!(IdTaken, kind = Table::Deployment.object_name(), id = one.id));
            }
            self.check_source(one)?;
            self.check_data_is_free(&one.spec)?;
        }
        let cycle = dependency_cycle(self.state, requests.iter().map(|one| &*one.spec));
        if !cycle.is_empty() {
            return Err(reason!(DependencyCycle, names = cycle.join(", ")));
        }
        self.check_mounts(requests)
    }

    pub(super) fn apply_one(
        &mut self,
        request: &ApplyDeployment,
        options: ApplyOptions,
        may_stay: MayStay<'_>,
    ) -> DeploymentOutcome {
        let spec = &request.spec;
        self.ensure_namespace(&spec.namespace);
        self.ensure_volumes(request);
        self.follow_retentions(request);
        if options.force {
            self.interrupt_jobs(&spec.namespace, &spec.name);
        }
        let Some(current) = self.state.deployment_named(&spec.namespace, &spec.name).cloned() else {
            let waits_for = self.deleting_predecessor(&spec.namespace, &spec.name);
            let failed = self.remaining_failed_update(spec);
            self.clear_failed_updates(spec);
            self.create(request, &Predecessor::Deleting(waits_for));
            if let Some((failed, new)) = failed.zip(self.state.deployment(request.id).cloned()) {
                let volumes = self.inherited_volumes(&failed, request);
                self.edit_deployment(&new, |d| (d.volume_origin, d.anonymous_volumes) = volumes);
            }
            if let Some(source) = request.source {
                self.copy_contents(source, request.id);
            }
            return DeploymentOutcome { id: request.id, outcome: DeploymentChange::Created };
        };
        let reruns = request.repeat || (request.rerun && current.is_finished_work()) || self.tests_older_version(&current);
        if !options.force
            && !reruns
            && let Some(outcome) = self.update_in_place(&current, request, may_stay)
        {
            return outcome;
        }
        let pace = if options.force { Pace::Together } else { Pace::Default };
        self.replace_deployment(&current, request, pace, options.deadline)
    }

    /// A failed update whose old version a user has deleted. Lists still show the worker, so its volumes must not vanish.
    fn remaining_failed_update(&self, spec: &Specification) -> Option<Arc<Deployment>> {
        let mut versions = self.state.deployments_named(&spec.namespace, &spec.name);
        versions.find(|d| !d.deleting && d.has_failed_rollout()).cloned()
    }

    /// Applies changes that need no new record: none, another number of replicas, or the cancellation of a running update.
    fn update_in_place(
        &mut self,
        current: &Arc<Deployment>,
        request: &ApplyDeployment,
        may_stay: MayStay<'_>,
    ) -> Option<DeploymentOutcome> {
        if may_stay(current)
            && let Some(outcome) = self.change_parallelism(current, request)
        {
            return Some(outcome);
        }
        let spec = &request.spec;
        if may_stay(current) && differs_only_in_place(current, request) {
            return Some(self.amend(current, spec));
        }
        let parent = self.state.parent_of(current).filter(|parent| may_stay(parent)).cloned()?;
        differs_only_in_place(&parent, request).then(|| {
            self.set_policies(&parent, spec);
            let parent = self.state.deployment(parent.id).unwrap_or(&parent).clone();
            self.cancel_rollout(current, &parent, Some(spec.replicas))
        })
    }

    /// Replaces the current deployment by a new record. If `pace` and both versions allow it, a rolling update follows.
    /// Otherwise all instances are replaced together.
    pub(super) fn replace_deployment(
        &mut self,
        current: &Arc<Deployment>,
        request: &ApplyDeployment,
        pace: Pace,
        deadline: Span,
    ) -> DeploymentOutcome {
        // The next steps remove old versions from the owners of routes.
        let routed_since = self.state.inherited_route_ages(&request.spec);
        let current = &self.finish_switchover(current);
        let rollout_parent = self.state.parent_of(current).cloned();
        // During a rolling update, the parent still receives the requests.
        let base = rollout_parent.as_ref().unwrap_or(current).clone();
        let strategy = self.select_strategy(current, &base, request, pace).filter(|_| !self.has_only_waited(&base));
        // A failed update returns by itself, and the writes since the exchange of a volume would then vanish.
        let strategy = strategy.filter(|_| !self.state.exchanges_volume(&base, &request.spec));
        self.clear_failed_updates(&request.spec);
        self.record_precedent(&base);
        let outcome = if let Some(strategy) = strategy {
            if rollout_parent.is_some() {
                self.mark_deleting(current, &format!("its rolling update is replaced by {}", request.id));
            }
            self.create(request, &Predecessor::RollingUpdate(&base, RolloutOptions { deadline, strategy }));
            self.begin_rollout(&base, request.id, strategy);
            DeploymentChange::Updated(base.id)
        } else {
            let volume_origin = Some(base.volume_owner());
            let source = Deployment { id: current.id, volume_origin, ..Deployment::clone(&base) };
            self.create(request, &Predecessor::Replaced(&source));
            let reason = format!("replaced by {}", request.id);
            self.mark_deleting(current, &reason);
            if pace != Pace::Together {
                self.let_job_finish(current);
            }
            if current.schedule.is_some() && request.spec.schedule.is_none() {
                self.delete_runs(current);
            }
            if let Some(parent) = rollout_parent.and_then(|parent| self.state.deployment(parent.id).cloned()) {
                self.mark_deleting(&parent, &reason);
            }
            DeploymentChange::Replaced(current.id)
        };
        if let Some(new) = self.state.deployment(request.id).filter(|_| !routed_since.is_empty()).cloned() {
            self.edit_deployment(&new, |d| d.routed_since = routed_since);
        }
        DeploymentOutcome { id: request.id, outcome }
    }

    /// A first version that still waits for its dependencies. As the parent of an update, it would start after the migration of
    /// its successor.
    fn has_only_waited(&self, version: &Deployment) -> bool {
        let waits = !version.released && !version.spec.depends_on.is_empty();
        waits && version.untested && self.state.instances_of(version.id).next().is_none()
    }

    /// Completes an update whose new version already serves, although its check period has not ended. The next version then
    /// replaces that one. Otherwise it replaces the parent, which keeps its volumes and returns after another failure.
    fn finish_switchover(&mut self, current: &Arc<Deployment>) -> Arc<Deployment> {
        let works = current.restart_count == 0 && self.state.serving_count(current) >= self.state.required_replicas(current);
        let switched =
            current.has_strategy(Strategy::AtOnce) && current.is_rolling_out() && self.state.has_switched(current) && works;
        // A promoted blue-green version has all requests, which must not return to its parent.
        let switched = switched || (current.has_standby_parent() && self.state.serving_count(current) > 0);
        if let Some(parent) = self.state.parent_of(current).filter(|_| switched).cloned() {
            self.mark_deleting(&parent, &format!("{} took its place", current.id));
        }
        self.state.deployment(current.id).unwrap_or(current).clone()
    }

    /// The newest deployment of this name that is being deleted. Its successor waits until it has stopped.
    fn deleting_predecessor(&self, namespace: &Name, name: &Name) -> Option<DeploymentId> {
        self.state.deployments_named(namespace, name).max_by_key(|d| (d.created_at, d.version)).map(|d| d.id)
    }

    pub(super) fn create(&mut self, request: &ApplyDeployment, follows: &Predecessor<'_>) {
        let (before, replaces, rollout) = match *follows {
            Predecessor::Deleting(deleting) => (None, deleting, None),
            Predecessor::Replaced(old) => (Some(old), Some(old.id), None),
            Predecessor::RollingUpdate(parent, options) => (Some(parent), None, Some(options.begin(self.at))),
        };
        let History { previous, restarted_digest, skipped, untested } = history(before, request);
        let (volume_origin, anonymous_volumes) = match before {
            Some(before) if before.spec.kind == Kind::Worker => self.inherited_volumes(before, request),
            _ => self.left_volumes(&request.spec),
        };
        let mut membership = before.map_or_default(|before| before.inherited_membership(request));
        if !request.folder_nodes.is_empty() {
            membership.folder_nodes.clone_from(&request.folder_nodes);
        }
        let deployment = Deployment {
            id: request.id,
            spec: request.spec.clone(),
            created_at: self.at,
            updated_at: self.at,
            status: DeploymentStatus::Pending,
            reason: None,
            message: String::new(),
            conditions: rollout.iter().map(|_| Condition::RollingOut).collect(),
            restart_count: 0,
            start_failures: 0,
            parent: before.filter(|_| rollout.is_some()).map(|parent| parent.id),
            replaces,
            deleting: false,
            exit: None,
            image_digest: None,
            placement_failure: None,
            rollout,
            previous,
            released: false,
            scale: before.and_then(|before| before.inherited_scale(&request.spec)),
            registry_password: request.registry_password.clone(),
            schedule: self.initial_progress(&request.spec, before),
            run: None,
            // Each creation records an event, so this number is unique.
            order: if request.spec.concurrency.is_some() { self.state.clock.next_event } else { 0 },
            completed_before: Vec::new(),
            virtual_ip: self.state.select_virtual_ip(&request.spec),
            routed_since: BTreeMap::new(),
            stopped: false,
            failed_starts: Vec::new(),
            anonymous_volumes,
            volume_origin,
            files_origin: None,
            follows_dependency: false,
            stopped_slots: Vec::new(),
            restarted_digest,
            exact_image: true,
            membership,
            verdict: Verdict::open(0),
            untested,
            skipped,
            host_suffixes: before.map_or_default(|before| before.host_suffixes.clone()),
            data_paths: BTreeMap::new(),
            version: self.revision,
        };
        self.supersede_precedent(&request.spec);
        self.emit_status(&deployment, None);
        self.put(Row::Deployment(Arc::new(deployment)));
        let message = format!("{} '{}/{}' created", request.spec.kind, request.spec.namespace, request.spec.name);
        self.event(request.id, EventLevel::Info, EventKind::Created, EventSubject::NONE, message);
        self.reset_dependents(&request.spec);
    }

    /// Changes the number of replicas. During a rolling update both versions get it, because either one may stay.
    pub(super) fn scale(&mut self, current: &Arc<Deployment>, replicas: u32) {
        let mut all = vec![current.clone()];
        all.extend(self.state.parent_of(current).cloned());
        for one in all.iter().filter(|one| one.spec.replicas != replicas && one.spec.every_node == current.spec.every_node) {
            let message = format!("replicas {} to {replicas}", one.spec.replicas);
            let spec = Arc::new(Specification { replicas, ..Specification::clone(&one.spec) });
            self.edit_deployment(one, |d| {
                d.scale = one.inherited_scale(&spec);
                d.spec = spec;
            });
            self.reopen_verdict(one.id);
            self.emit_scaled(one, (one.spec.replicas, replicas), "", &message);
            self.event(one.id, EventLevel::Info, EventKind::Scaled, EventSubject::NONE, message);
        }
    }

    /// Changes a deployment and updates its version.
    pub(super) fn edit_deployment(&mut self, current: &Arc<Deployment>, edit: impl FnOnce(&mut Deployment)) {
        let mut changed = Deployment::clone(current);
        edit(&mut changed);
        changed.updated_at = self.at;
        changed.version = self.revision;
        self.put(Row::Deployment(Arc::new(changed)));
    }

    pub(super) fn delete_deployments(&mut self, ids: &[DeploymentId]) -> CommandResult {
        let mut found = Vec::with_capacity(ids.len());
        for id in ids {
            let deployment = self.state.deployment(*id).ok_or_else(|| RefusalReason::not_found(Table::Deployment, id))?;
            found.push(deployment.clone());
        }
        for deployment in &found {
            self.interrupt_jobs(&deployment.spec.namespace, &deployment.spec.name);
            self.delete_deployment(deployment.id, "deletion requested");
        }
        Ok(Reply::Deleted(ids.to_vec()))
    }

    /// Reads the deployment again, because an earlier deletion may have changed it.
    pub(super) fn delete_deployment(&mut self, id: DeploymentId, reason: &str) {
        let Some(deployment) = self.state.deployment(id).filter(|d| !d.deleting).cloned() else { return };
        // For users, an update that replaces all instances together is one deployment. So the old version must not return.
        let is_one_step = deployment.is_rolling_out() && deployment.has_strategy(Strategy::AtOnce);
        let before = self.state.parent_of(&deployment).filter(|_| is_one_step).map(|parent| parent.id);
        let has_served = self.state.serving_count(&deployment) > 0;
        // Without one of its steps, a run would have another result.
        for step in self.jobs_of_run(&deployment).iter().filter(|step| step.id != id) {
            self.mark_deleting(step, reason);
        }
        self.note_last_volumes(&deployment);
        self.mark_deleting(&deployment, reason);
        if deployment.schedule.is_some() {
            self.delete_runs(&deployment);
        }
        if let Some(before) = before.and_then(|id| self.state.deployment(id)).filter(|d| !d.deleting).cloned() {
            self.mark_deleting(&before, reason);
        }
        // The deletion of one version of an update leaves the other.
        let spec = &deployment.spec;
        if !deployment.has_failed_rollout() && self.state.deployment_named(&spec.namespace, &spec.name).is_none() {
            self.record_deleted_worker(&Deployment {
                untested: deployment.untested && !has_served,
                ..Deployment::clone(&deployment)
            });
        }
    }

    pub(super) fn prune(&mut self, namespace: &Name, all: bool) -> CommandResult {
        if self.state.namespace(namespace).is_none() {
            return Err(RefusalReason::not_found(Table::Namespace, namespace));
        }
        let prunable: Vec<_> = self.state.prunable(namespace, all).map(|d| d.id).collect();
        for id in self.state.deployments_in(namespace).filter(|_| all).map(|d| d.id).collect::<Vec<_>>() {
            self.interrupt_job(id);
        }
        for id in &prunable {
            self.delete_deployment(*id, "pruned");
        }
        Ok(Reply::Deleted(prunable))
    }

    /// Marks a deployment for deletion and ends its rolling update. A child without its parent becomes the current version.
    /// Without the child, the parent stays.
    pub(super) fn mark_deleting(&mut self, deployment: &Arc<Deployment>, reason: &str) {
        self.edit_deployment(deployment, |d| {
            d.deleting = true;
            d.status = DeploymentStatus::Deleted;
            if let Some(rollout) = d.rollout.as_mut().filter(|rollout| rollout.phase == RolloutPhase::Progressing) {
                rollout.phase = RolloutPhase::Failed;
            }
        });
        self.event(deployment.id, EventLevel::Info, EventKind::Deleting, EventSubject::NONE, reason.to_owned());
        self.emit_status_change(deployment);
        if deployment.is_rolling_out() {
            self.emit_rollout(deployment, Some("started"), "called_off", reason);
        }
        if let Some(child) = self.state.child_of(deployment).cloned() {
            self.set_phase(&child, RolloutPhase::Completed);
            self.emit_rollout(&child, Some("started"), "completed", reason);
        }
    }
}
