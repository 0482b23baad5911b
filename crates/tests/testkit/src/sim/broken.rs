//! Simulates histories with user data, and with hosts that are only partly broken.

mod operator;

use std::sync::Arc;

use ring_runtime::Observed;
use ring_state::{ApplyDeployment, Command, State};
use ring_types::{DeploymentId, ExitOutcome, Kind, Name, RuntimeKind, Specification};

use super::agent::Defect;
use super::check::Checked;
use super::clients::readiness_check;
use super::data::Storage;
use super::run::{Event, NODES, Options, Sim, Summary, Violation, simulate};

const DEFECTS: [Defect; 4] = [Defect::EngineStopped, Defect::EngineHangs, Defect::DiskFull, Defect::StartsFail];
/// An agent without a writable ledger stops no instance, so an update waits for [`Defect::DiskFull`] to end.
const LASTING_DEFECTS: [Defect; 4] = [Defect::EngineStopped, Defect::EngineHangs, Defect::EngineDiskFull, Defect::StartsFail];
/// The time limit for an update beside a broken host, in milliseconds.
const UPDATE_TIME: i64 = 120_000;

/// The observations of a history with broken hosts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HostHistory {
    /// The numbers of other events.
    pub summary: Summary,
    /// Engines that stopped, hung or started late, full disks, and hosts on which each start failed.
    pub defects: u64,
    /// Engines whose grace period has ended.
    pub lost_runtimes: u64,
    /// Cloned data directories.
    pub clones: u64,
    /// Hosts that have replaced their node after a wipe.
    pub wipes: u64,
    /// Hosts that were restored from a backup.
    pub restores: u64,
    /// Starts of slots that already had data.
    pub starts_with_data: u64,
    /// Starts that were blocked because of missing data.
    pub blocked_starts: u64,
    /// Accepted requests to start a slot without its data.
    pub empty_starts: u64,
}

/// The settings and observations of such a history. The default does not change other histories.
#[derive(Default)]
pub(crate) struct Broken {
    pub(super) is_enabled: bool,
    pub(super) history: HostHistory,
}

/// Simulates one history with all faults of [`super::run`], with databases, and with broken hosts.
///
/// # Errors
/// [`Violation`] if an invariant is broken.
pub fn run_broken_hosts(options: Options) -> Result<HostHistory, Box<Violation>> {
    let history = |sim: &mut Sim| {
        sim.broken.is_enabled = true;
        sim.run_history()?;
        sim.update_beside_broken_host()
    };
    simulate(options, history).map(|sim| HostHistory { summary: sim.summary, ..sim.broken.history })
}

impl Sim {
    pub(super) fn host_fault(&mut self, node: usize) {
        match self.rng.range(0, 100) {
            0..45 => {
                let defect = DEFECTS[self.rng.range(0, DEFECTS.len() as u64) as usize];
                self.break_for_a_while(node, defect);
            }
            // The engine starts late after a restart of the host.
            45..55 if self.agents[node].up => {
                self.host_crashes(node);
                self.agent_back(node);
                self.break_for_a_while(node, Defect::EngineStopped);
            }
            55..63 if self.is_registered(node) => self.clone_host(node),
            63..70 if self.is_registered(node) => {
                self.wipe_host(node);
                self.agent_back(node);
            }
            70..82 if self.is_registered(node) => {
                self.back_up_host(node);
                let delay = self.rng.range(100, 10_000);
                self.after(delay, Event::Restore(node));
            }
            _ => self.prune(node),
        }
    }

    fn break_for_a_while(&mut self, node: usize, defect: Defect) {
        if self.agents[node].machine.defect.is_none() {
            self.break_host(node, defect);
            let longest = if self.rng.chance(50) { 40_000 } else { 6000 };
            let delay = self.rng.range(100, longest);
            self.after(delay, Event::Repair(node));
        }
    }

    fn break_host(&mut self, node: usize, defect: Defect) {
        self.agents[node].machine.defect = Some(defect);
        self.broken.history.defects += 1;
        self.record_event(|| format!("host {node}: {defect:?}"));
        // Without live restore, the containers end with their engine.
        if defect == Defect::EngineStopped && self.rng.chance(70) {
            for instance in self.agents[node].runtime.keys().copied().collect::<Vec<_>>() {
                self.end_process(node, instance, ExitOutcome::Signal { signal: 15, oom_killed: false });
            }
        }
    }

    pub(super) fn repair_host(&mut self, node: usize) {
        let machine = &mut self.agents[node].machine;
        if machine.defect.take().is_some() {
            machine.repaired_at = self.now;
            self.record_event(|| format!("host {node} is repaired"));
            self.wake_agent(node);
        }
    }

    /// Deletes the stopped containers and then the unused volumes, like `docker system prune --volumes`.
    fn prune(&mut self, node: usize) {
        if !self.agents[node].machine.engine_answers() {
            return;
        }
        let stopped = self.agents[node].runtime.iter().filter(|(_, c)| !matches!(c.observed, Observed::Running { .. }));
        for instance in stopped.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.remove_container(node, instance);
        }
        let agent = &mut self.agents[node];
        let is_used = |storage: &Storage| agent.runtime.values().filter_map(|c| c.mount.as_ref()).any(|m| m.storage == *storage);
        agent.machine.disk.retain(|storage, content| {
            let stays = matches!(storage, Storage::Folder(_)) || is_used(storage);
            self.data.pruned.extend((!stays).then_some(*content));
            stays
        });
        self.record_event(|| format!("host {node} is pruned"));
    }

    /// Checks that an update of a worker without data completes while one host stays broken.
    fn update_beside_broken_host(&mut self) -> Checked {
        let has_check = self.rng.chance(70);
        self.deploy_web("image:1", has_check)?;
        let node = self.rng.range(0, NODES as u64) as usize;
        let defect = LASTING_DEFECTS[self.rng.range(0, LASTING_DEFECTS.len() as u64) as usize];
        self.break_host(node, defect);
        let pause = self.rng.range(0, 10_000);
        self.advance(self.now + pause as i64)?;
        self.deploy_web("image:2", has_check).map_err(|what| format!("with {defect:?} on host {node}, {what}"))?;
        self.repair_host(node);
        self.wait_recovered()
    }

    /// Applies a worker with an instance for each node, and waits until all its instances are ready.
    fn deploy_web(&mut self, image: &str, has_check: bool) -> Checked {
        let name = |text| Name::new(text).map_err(|error| error.to_string());
        let mut spec = Specification::new(name("ns")?, name("web")?, Kind::Worker, RuntimeKind::Docker, image);
        spec.replicas = NODES as u32;
        spec.health_checks.extend(has_check.then(readiness_check));
        let id = DeploymentId(self.rng.uuid());
        let deployments = vec![ApplyDeployment::new(id, Arc::new(spec))];
        let (namespaces, configs) = (Vec::new(), Vec::new());
        self.submit(Command::Apply {
            namespaces,
            configs,
            deployments,
            force: false,
            rollout_deadline: None,
            secrets: Vec::new(),
        })?;
        let is_done =
            |state: &State| state.deployment(id).is_some_and(|d| !d.is_rolling_out() && state.serving_count(d) == NODES as u32);
        let deadline = self.now + UPDATE_TIME;
        while !is_done(self.control.tip()) {
            if self.now > deadline {
                let versions = self.control.tip().deployments().filter(|deployment| deployment.spec.name.as_str() == "web");
                let versions: Vec<_> = versions.map(|version| self.describe_deployment(version)).collect();
                return Err(format!("the update does not complete: {}", versions.join("\n")));
            }
            self.advance(self.now + 1000)?;
        }
        Ok(())
    }
}
