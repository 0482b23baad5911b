//! Decides whether the host has caused an exit. Many programs exit with 0 on SIGTERM, so the code alone is no result.

use std::sync::atomic::Ordering;
use std::time::Duration;

use ring_runtime::{Observed, Runtime, now};
use ring_types::{ExitOutcome, Interruption, Span, Timestamp, UnknownExit};

use super::InstanceTask;
use crate::host::stop_marks::Watched;
use crate::instance::record::Phase;
use crate::instance::step::Shutdown;
use crate::session::last_heartbeat::since_boot;

const KILL: i32 = 9;

/// What is known about the time of an exit.
#[derive(Clone, Copy, Debug, Default)]
struct Evidence {
    /// The host shuts down now.
    is_shutting_down: bool,
    /// The instance was started in an earlier boot.
    has_rebooted: bool,
    /// See [`Runtime::was_signalled`].
    signalled: Option<bool>,
    /// See [`Runtime::has_stopped_since`].
    engine_has_stopped: bool,
    /// Whether the host, and the engine, had not begun to stop at the exit. None without a stop mark.
    host_ran: Option<bool>,
    engine_ran: Option<bool>,
}

impl Evidence {
    /// An exit without proof that it came before a stop counts as interrupted, because a false success is the worse error.
    fn cause(self) -> Option<Interruption> {
        let was_before_shutdown = self.host_ran.unwrap_or(self.signalled == Some(false));
        let by_engine = self.engine_has_stopped && self.engine_ran != Some(true);
        let by_signal = self.signalled == Some(true);
        if (self.has_rebooted && (by_signal || !was_before_shutdown)) || (self.is_shutting_down && (by_engine || by_signal)) {
            return Some(Interruption::HostShutdown);
        }
        by_engine.then_some(Interruption::EngineRestart).or(by_signal.then_some(Interruption::Signal))
    }
}

impl InstanceTask {
    /// Sets the interruption of an exit that the ledger does not have yet.
    pub(super) async fn detect_interruption(&mut self, runtime: &dyn Runtime, observed: &mut Observed) {
        let Observed::Exited { outcome: outcome @ (ExitOutcome::Code(_) | ExitOutcome::Signal { .. }), started_at, finished_at } =
            observed
        else {
            return;
        };
        if self.record.as_ref().is_some_and(|record| record.phase >= Phase::Exited || record.interruption.is_some()) {
            return;
        }
        if self.run_state.shutdown == Shutdown::Due {
            self.run_state.interruption = Some(Interruption::HostShutdown);
            return;
        }
        // A job can have been interrupted long before ring requested its stop.
        let is_requested =
            self.run_state.stop_requested_at.is_some() || self.record.as_ref().is_some_and(|record| record.cut_off);
        if is_requested && !self.is_job() {
            return;
        }
        let instance = self.instance;
        if let ExitOutcome::Signal { signal: KILL, oom_killed } = outcome {
            let by_agent = self.mailbox.killed_for_memory.load(Ordering::SeqCst);
            if by_agent || self.while_reporting(runtime.lacked_host_memory(instance)).await {
                (*oom_killed, self.run_state.interruption) = (true, Some(Interruption::HostMemory));
            }
            if *oom_killed {
                return;
            }
        }
        let has_rebooted = self.has_rebooted(*started_at);
        // After a power cut, the engine invents an exit. In a system container, the boot time of the kernel does not show this.
        if has_rebooted && init_started_at().is_some_and(|boot| started_at.is_some_and(|at| at < boot) && *finished_at >= boot) {
            *outcome = ExitOutcome::Unknown(UnknownExit::HostRestarted);
            return;
        }
        // Other workers restart after each exit, and only a stop of the host or the engine does not count as their crash.
        if has_rebooted || self.is_job() || self.record.as_ref().is_none_or(|record| record.may_end) {
            let evidence = self.collect_evidence(runtime, *finished_at).await;
            let signalled = evidence.signalled.filter(|signalled| !(*signalled && is_requested));
            self.run_state.interruption = Evidence { has_rebooted, signalled, ..evidence }.cause();
        } else {
            let has_stopped = self.while_reporting(runtime.has_stopped_since(*finished_at)).await;
            self.run_state.interruption = has_stopped.then_some(Interruption::EngineRestart);
        }
    }

    fn has_rebooted(&self, started_at: Option<Timestamp>) -> bool {
        match self.record.as_ref().filter(|record| record.phase == Phase::Started && !record.host_boot.is_empty()) {
            Some(record) => record.host_boot != self.context.host_boot,
            None => started_at.is_some_and(|at| at < now() - Span::from(since_boot())),
        }
    }

    async fn collect_evidence(&mut self, runtime: &dyn Runtime, finished_at: Timestamp) -> Evidence {
        let instance = self.instance;
        let signalled = self.while_reporting(runtime.was_signalled(instance)).await;
        let mut engine_has_stopped = self.while_reporting(runtime.has_stopped_since(finished_at)).await;
        if engine_has_stopped && self.context.stop_marks.had_live_restore(finished_at).await {
            // A start without the option ends the containers that the stop has kept.
            engine_has_stopped = !self.while_reporting(runtime.has_live_restore()).await;
        }
        let marks = &self.context.stop_marks;
        let (by_host, by_engine) = (marks.names(Watched::Host, instance).await, marks.names(Watched::Engine, instance).await);
        Evidence {
            is_shutting_down: self.context.host_shutdown.is_cancelled(),
            has_rebooted: false,
            signalled,
            engine_has_stopped: engine_has_stopped || by_engine,
            host_ran: if by_host { Some(false) } else { marks.ran_at(Watched::Host, finished_at).await },
            engine_ran: if by_engine { Some(false) } else { marks.ran_at(Watched::Engine, finished_at).await },
        }
    }
}

/// The start of process 1.
fn init_started_at() -> Option<Timestamp> {
    let ticks = start_ticks(&std::fs::read_to_string("/proc/1/stat").ok()?)?;
    Some(now() - Span::from(since_boot().saturating_sub(Duration::from_millis(ticks.saturating_mul(10)))))
}

/// Field 22 of `/proc/PID/stat`, in hundredths of a second since the boot. The name in field 2 can contain any character.
fn start_ticks(stat: &str) -> Option<u64> {
    stat.rsplit_once(") ")?.1.split(' ').nth(19)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use Interruption::{EngineRestart, HostShutdown, Signal};

    use super::*;

    #[test]
    fn the_start_of_a_process_is_read_after_its_name() {
        assert_eq!(start_ticks("1 (a) b) S 0 1 1 0 -1 4194560 9 8 7 6 5 4 3 2 20 0 1 0 1234 99 88"), Some(1234));
    }

    #[test]
    fn only_a_proven_own_end_keeps_its_result() {
        let none = Evidence::default();
        let rebooted = Evidence { has_rebooted: true, ..none };
        let (container, restarted) =
            (Evidence { engine_has_stopped: true, ..rebooted }, Evidence { engine_has_stopped: true, ..none });
        for (evidence, expected) in [
            (none, None),
            (Evidence { is_shutting_down: true, ..none }, None),
            (Evidence { signalled: Some(true), ..none }, Some(Signal)),
            (restarted, Some(EngineRestart)),
            (Evidence { engine_ran: Some(true), ..restarted }, None),
            (Evidence { engine_ran: Some(false), ..restarted }, Some(EngineRestart)),
            (Evidence { is_shutting_down: true, ..restarted }, Some(HostShutdown)),
            (rebooted, Some(HostShutdown)),
            (Evidence { signalled: Some(false), ..rebooted }, None),
            (Evidence { signalled: Some(false), host_ran: Some(false), ..rebooted }, Some(HostShutdown)),
            (Evidence { signalled: Some(true), host_ran: Some(true), ..rebooted }, Some(HostShutdown)),
            (container, Some(HostShutdown)),
            (Evidence { host_ran: Some(true), engine_ran: Some(true), ..container }, None),
            (Evidence { host_ran: Some(true), engine_ran: Some(false), ..container }, Some(EngineRestart)),
        ] {
            assert_eq!(evidence.cause(), expected, "{evidence:?}");
        }
    }
}
