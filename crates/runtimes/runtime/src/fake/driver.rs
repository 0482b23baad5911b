//! The runtime operations of the fake runtime.

use std::path::PathBuf;

use async_trait::async_trait;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use ring_types::{ExitOutcome, InstanceId, Kind, RuntimeKind, RuntimeReport, Span, Timestamp};
use tokio::sync::broadcast::error::RecvError;

use super::script::{FakeCall, FakeScript, FakeStart};
use super::{FakeRuntime, World, exec};
use crate::{
    AnonymousVolumes, ExecRequest, ExecSession, FoundInstance, Hint, ImageCheck, InstanceStats, LogLine, LogRequest,
    NativeHealth, Observed, Prepared, Runtime, RuntimeError, RuntimeErrorKind, StoredVolume, VolumeFolder, Workload,
};

fn not_found(instance: InstanceId) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::NotFound, format!("instance {instance} does not exist"))
}

#[async_trait]
impl Runtime for FakeRuntime {
    fn kind(&self) -> RuntimeKind {
        self.kind
    }

    async fn probe(&self) -> RuntimeReport {
        self.wait(|world| !world.hangs).await;
        let mut world = self.world();
        let problem = world.record_call(FakeCall::Probe).err().map(|error| error.message);
        RuntimeReport { kind: self.kind, version: "fake".to_owned(), problem }
    }

    fn is_present(&self) -> bool {
        !self.world().absent
    }

    async fn prepare(&self, workload: &Workload) -> Result<Prepared, RuntimeError> {
        let instance = workload.instance;
        self.enter(FakeCall::Prepare(instance))?;
        self.wait(|world| !world.script(instance).hold_prepare || world.released.contains(&instance)).await;
        let mut world = self.world();
        if let Some(error) = world.next_prepare_error(instance) {
            return Err(error);
        }
        let prepared = world.create(workload)?;
        drop(world);
        self.wake(Some(Hint::Instance(instance)));
        Ok(prepared)
    }

    async fn start(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        self.enter(FakeCall::Start(instance))?;
        self.wait(|world| !world.script(instance).hold_start || world.released.contains(&instance)).await;
        let result = start(&mut self.world(), instance);
        self.wake(Some(Hint::Instance(instance)));
        result
    }

    async fn inspect(&self, instance: InstanceId) -> Result<Observed, RuntimeError> {
        self.enter(FakeCall::Inspect(instance))?;
        self.wait(|world| !world.hangs).await;
        self.wait(|world| !world.script(instance).hold_inspect || world.released.contains(&instance)).await;
        Ok(self.world().observed(instance))
    }

    async fn list(&self) -> Result<Vec<FoundInstance>, RuntimeError> {
        self.wait(|world| !world.hangs).await;
        let mut world = self.world();
        world.record_call(FakeCall::List)?;
        let found = world.instances.iter().map(|(instance, found)| FoundInstance {
            instance: *instance,
            deployment: found.deployment,
            runtime: self.kind,
            observed: found.observed.clone(),
        });
        Ok(found.collect())
    }

    async fn stop(&self, instance: InstanceId, grace: Span) -> Result<(), RuntimeError> {
        self.enter(FakeCall::Stop(instance, grace))?;
        self.wait(|world| !world.hangs).await;
        self.world().frozen.remove(&instance);
        let ignores_term = self.world().script(instance).ignores_term;
        let running = |world: &World| matches!(world.observed(instance), Observed::Running { .. });
        if ignores_term && running(&self.world()) {
            // The wait is shorter when the test ends the instance.
            let _ = tokio::time::timeout(grace.duration(), self.wait(|world| !running(world))).await;
        }
        let signal = if ignores_term { 9 } else { 15 };
        if self.world().end(instance, ExitOutcome::Signal { signal, oom_killed: false }) {
            self.wake(Some(Hint::Instance(instance)));
        }
        Ok(())
    }

    async fn remove(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        let volumes = self.world().volumes(instance);
        self.remove_keeping_volumes(instance).await?;
        self.world().storage.retain(|name| !volumes.values().any(|own| own == name));
        Ok(())
    }

    async fn remove_keeping_volumes(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        self.enter(FakeCall::Remove(instance))?;
        let mut world = self.world();
        if matches!(world.observed(instance), Observed::Running { .. }) {
            return Err(RuntimeError::other(format!("instance {instance} is running")));
        }
        world.instances.remove(&instance);
        drop(world);
        self.wake(Some(Hint::Instance(instance)));
        Ok(())
    }

    async fn anonymous_volumes(&self, instance: InstanceId) -> Result<AnonymousVolumes, RuntimeError> {
        let world = self.world();
        world.check_available().map(|()| world.volumes(instance))
    }

    async fn image_settings(&self, instance: InstanceId) -> Result<ring_types::ImageSettings, RuntimeError> {
        let world = self.world();
        let volumes = world.script(instance).image_volumes.clone();
        world.check_available().map(|()| ring_types::ImageSettings { volumes, ..Default::default() })
    }

    async fn delete_storage(&self, name: &str) -> Result<(), RuntimeError> {
        let mut world = self.world();
        world.check_available()?;
        world.storage.remove(name);
        Ok(())
    }

    async fn process(&self, instance: InstanceId) -> Result<Option<String>, RuntimeError> {
        let world = self.world();
        world.check_available().map(|()| world.script(instance).visible_process.then(|| instance.to_string()))
    }

    async fn is_listening(&self, _: InstanceId) -> Result<Option<bool>, RuntimeError> {
        Ok(Some(false))
    }

    async fn wait_ended(&self, process: &str) {
        let runs =
            |world: &World| process.parse().is_ok_and(|instance| matches!(world.observed(instance), Observed::Running { .. }));
        self.wait(|world| !runs(world)).await;
    }

    async fn volume_folder(&self, volume: &StoredVolume) -> Result<Option<VolumeFolder>, RuntimeError> {
        self.volumes_dir()?.map_or(Ok(None), |dir| volume.find_dir(&dir)).map_err(|error| RuntimeError::other(error.to_string()))
    }

    async fn volume_folders(&self) -> Result<Vec<PathBuf>, RuntimeError> {
        let found = self.volumes_dir()?.map_or(Ok(Vec::new()), |dir| crate::volume_dirs(&dir));
        found.map_err(|error| RuntimeError::other(error.to_string()))
    }

    async fn create_volume(&self, volume: &StoredVolume) -> Result<PathBuf, RuntimeError> {
        let dir = self.volumes_dir()?.ok_or_else(|| RuntimeError::other("the test has set no directory for volumes"))?;
        volume.create_dir(&dir).map_err(|error| RuntimeError::other(error.to_string()))
    }

    async fn fetch_image(&self, workload: &Workload) -> Result<Prepared, RuntimeError> {
        self.enter(FakeCall::FetchImage)?;
        self.world().next_prepare_error(workload.instance).map_or(Ok(Prepared::default()), Err)
    }

    async fn freeze(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        self.running(FakeCall::Freeze(instance), instance)?;
        self.world().frozen.insert(instance);
        self.wait(|world| !world.script(instance).hold_freeze || world.released.contains(&instance)).await;
        Ok(())
    }

    async fn thaw(&self, instance: InstanceId) -> Result<(), RuntimeError> {
        self.enter(FakeCall::Thaw(instance))?;
        self.world().frozen.remove(&instance);
        Ok(())
    }

    async fn delete_volume(&self, volume: &StoredVolume) -> Result<(), RuntimeError> {
        self.volumes_dir()?.map_or(Ok(()), |dir| volume.delete_dir(&dir)).map_err(|error| RuntimeError::other(error.to_string()))
    }

    fn hints(&self) -> BoxStream<'static, Hint> {
        let hints = stream::unfold(self.hints.subscribe(), |mut hints| async move {
            match hints.recv().await {
                Ok(hint) => Some((hint, hints)),
                Err(RecvError::Lagged(_)) => Some((Hint::Everything, hints)),
                Err(RecvError::Closed) => None,
            }
        });
        stream::once(async { Hint::Everything }).chain(hints).boxed()
    }

    async fn logs(
        &self,
        instance: InstanceId,
        request: LogRequest,
    ) -> Result<BoxStream<'static, Result<LogLine, RuntimeError>>, RuntimeError> {
        self.enter(FakeCall::Logs(instance))?;
        let all = self.world().instances.get(&instance).ok_or_else(|| not_found(instance))?.lines.len();
        let first = request.tail.map_or(0, |tail| all.saturating_sub(usize::try_from(tail).unwrap_or(usize::MAX)));
        let end = if request.follow { usize::MAX } else { all };
        let lines = stream::unfold((self.clone(), first), move |(runtime, at)| async move {
            let line = if at < end { runtime.line(instance, at, request.follow).await } else { None };
            line.map(|line| (line, (runtime, at + 1)))
        });
        let is_selected = move |line: &LogLine| request.since.is_none_or(|since| line.at >= since);
        Ok(lines.filter(move |line| futures::future::ready(is_selected(line))).map(Ok).boxed())
    }

    async fn exec(&self, instance: InstanceId, _request: ExecRequest) -> Result<ExecSession, RuntimeError> {
        let script = self.running(FakeCall::Exec(instance), instance)?;
        exec::session(self.clone(), instance, script.exec).await
    }

    async fn health(&self, instance: InstanceId) -> Result<Option<NativeHealth>, RuntimeError> {
        Ok(self.running(FakeCall::Health(instance), instance)?.health)
    }

    async fn image_check(&self, instance: InstanceId) -> Result<Option<ImageCheck>, RuntimeError> {
        Ok(self.running(FakeCall::Health(instance), instance)?.image_check)
    }

    async fn has_stopped_since(&self, _: Timestamp) -> bool {
        self.world().default_script.engine_stopped
    }

    async fn stats(&self, instance: InstanceId) -> Result<InstanceStats, RuntimeError> {
        let script = self.running(FakeCall::Stats(instance), instance)?;
        let none = || RuntimeError::other("the script has no resource usage");
        script.stats.ok_or_else(none)
    }
}

impl FakeRuntime {
    fn volumes_dir(&self) -> Result<Option<PathBuf>, RuntimeError> {
        let world = self.world();
        world.check_available().map(|()| world.volumes_dir.clone())
    }

    /// The script of a running instance.
    fn running(&self, call: FakeCall, instance: InstanceId) -> Result<FakeScript, RuntimeError> {
        self.enter(call)?;
        let world = self.world();
        match world.observed(instance) {
            Observed::Running { .. } => Ok(world.script(instance).clone()),
            _ => Err(not_found(instance)),
        }
    }

    fn enter(&self, call: FakeCall) -> Result<(), RuntimeError> {
        let entered = self.world().record_call(call);
        self.wake(None);
        entered
    }

    /// The line with this index. With `follow`, waits for it until the instance has exited.
    async fn line(&self, instance: InstanceId, at: usize, follow: bool) -> Option<LogLine> {
        let has = |world: &World| world.instances.get(&instance).is_some_and(|found| found.lines.len() > at);
        let has_ended = |world: &World| matches!(world.observed(instance), Observed::Absent | Observed::Exited { .. });
        if follow {
            self.wait(|world| has(world) || has_ended(world)).await;
        }
        self.world().instances.get(&instance).and_then(|found| found.lines.get(at).cloned())
    }
}

fn start(world: &mut World, instance: InstanceId) -> Result<(), RuntimeError> {
    match world.observed(instance) {
        Observed::Absent => return Err(not_found(instance)),
        Observed::Running { .. } | Observed::Exited { .. } => return Ok(()),
        Observed::Created => {}
    }
    match world.script(instance).start.clone() {
        FakeStart::Runs => world.run(instance),
        FakeStart::Ends(outcome) => {
            world.run(instance);
            world.end(instance, outcome);
        }
        FakeStart::CompletesJobs => {
            world.run(instance);
            if world.workloads.get(&instance).is_some_and(|workload| workload.spec.kind == Kind::Job) {
                world.end(instance, ExitOutcome::Code(0));
            }
        }
        FakeStart::Fails(error) => return Err(error),
        FakeStart::RunsReplyLost(error) => {
            world.run(instance);
            return Err(error);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
