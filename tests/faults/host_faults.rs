//! Faults of a host: its clock jumps, or its Docker daemon is paused, restarted or killed.

use anyhow::{Context, Result, ensure};
use rand::RngExt;
use ring_testkit::cleanup;
use ring_testkit::lab::Docker;
use ring_testkit::wait;
use ring_testkit::work::{IN_TIME, Runtime, job, new_key, on};

use crate::faults::clock::{JUMP, parse_time, read_cluster_time, set_clock};
use crate::faults::fault_runner::JOB_HOSTS;
use crate::faults::inject::FaultInjector;
use crate::faults::load::Workload;

/// The smallest time difference that proves a clock jump, in seconds.
const MIN_CLOCK_JUMP: i64 = JUMP / 2;

impl<'a> FaultInjector<'a> {
    /// Sets the clock of the leader ahead, back and right again. The cluster time must never go back.
    pub(crate) fn leader_clock(&mut self) -> Result<bool> {
        let node = self.cluster.control(self.cluster.leader()?).name();
        let mut told = vec![self.cluster_time()?];
        for off in [JUMP, -JUMP, 0] {
            set_clock(self.lab, node, off)?;
            let dated = self.cluster_time();
            self.wait_during_fault();
            told.push(dated.inspect_err(|_| drop(set_clock(self.lab, node, 0)))?);
        }
        ensure!(told.is_sorted_by_key(|(at, _)| *at), "the cluster time went back: {told:?}");
        Ok(told[1].1 > MIN_CLOCK_JUMP)
    }

    fn cluster_time(&self) -> Result<(i64, i64)> {
        read_cluster_time(self.cluster, &format!("clock-{}", &new_key()[..13]))
    }

    /// Runs a job while the clock of an agent is wrong. The log of the agent must have times of this clock.
    pub(crate) fn agent_clock(&mut self) -> Result<bool> {
        let by = if self.rng.random_range(0..2) == 0 { JUMP } else { -JUMP };
        let agent = self.rng.random_range(0..JOB_HOSTS.len());
        let node = self.cluster.agent(agent).name();
        set_clock(self.lab, node, by)?;
        let one = on(job(&format!("clock-{}", &new_key()[..13]), Runtime::Process, "exit 5"), node);
        let ended = self.cluster.apply_one(one).and_then(|id| self.cluster.wait_final(&id));
        self.wait_during_fault();
        let said = self.cluster.agent(agent).tail();
        set_clock(self.lab, node, 0)?;
        let exit = &ended?["exit_status"];
        ensure!(exit["code"] == 5, "the job must exit with code 5: {exit}");
        let latest = said.lines().rev().find_map(|line| parse_time(&line.split(' ').next()?.into()).ok());
        let (_, off) = latest.context("the agent has logged nothing")?;
        Ok(off.abs() > MIN_CLOCK_JUMP && off.signum() == by.signum())
    }

    fn some_docker(&mut self) -> &'a Docker {
        let agent = self.random_agent();
        self.lab.docker(self.cluster.agent(agent).name())
    }

    pub(crate) fn freeze_docker(&mut self) -> Result<bool> {
        let docker = self.some_docker();
        let pid = docker.pid().context("the Docker daemon is not running")?;
        docker.pause()?;
        let frozen = wait::until(IN_TIME, "the Docker daemon to pause", || cleanup::state(pid) == Some('T'));
        self.wait_during_fault();
        docker.resume()?;
        frozen.map(|()| true)
    }

    pub(crate) fn restart_docker(&mut self, load: &Workload<'_>) -> Result<bool> {
        let docker = self.some_docker();
        let before = docker.pid();
        let quiet = self.pause_docker_starts(load)?;
        docker.stop()?;
        drop(quiet);
        self.wait_during_fault();
        docker.up()?;
        Ok(docker.pid() != before)
    }

    pub(crate) fn kill_docker(&mut self, load: &Workload<'_>) -> Result<bool> {
        let docker = self.some_docker();
        let pid = docker.pid().context("the Docker daemon is not running")?;
        let quiet = self.pause_docker_starts(load)?;
        docker.kill9()?;
        drop(quiet);
        let dead = matches!(cleanup::state(pid), None | Some('Z' | 'X'));
        self.wait_during_fault();
        docker.up()?;
        Ok(dead)
    }

    /// Pauses all clients and waits until no Docker job is about to start. A daemon that is killed during a start can lose the
    /// container.
    fn pause_docker_starts<'l>(&self, load: &'l Workload<'_>) -> Result<impl Drop + use<'l>> {
        let quiet = load.pause_clients();
        wait::eventually(IN_TIME, "all containers to start", || {
            let all = self.cluster.get_any("/deployments")?;
            let all = all.as_array().context("no list of deployments")?;
            let open = all.iter().filter(|one| one["runtime"] == "docker");
            let starting = open.filter(|one| !matches!(one["status"].as_str(), Some("running" | "completed" | "failed")));
            Ok((starting.count() == 0).then_some(()))
        })?;
        Ok(quiet)
    }
}
