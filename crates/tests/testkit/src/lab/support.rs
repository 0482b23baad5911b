//! The requirements of a lab.

use ring_guard::{DOCKER, Need};

const HOSTS: &[Need<'static>] = &[Need::Mounts, Need::Networks, Need::Iptables, Need::Program("nsenter"), Need::Program("curl")];

/// Returns the reason why this machine cannot run a lab, or `None`.
pub fn unsupported(with_docker: bool) -> Option<String> {
    let docker = || ring_guard::missing(DOCKER).or_else(super::docker_programs::missing);
    ring_guard::missing(HOSTS).or_else(|| with_docker.then(docker).flatten())
}

/// Returns true if all programs are installed. Otherwise, reports the test as skipped.
pub fn has_programs(programs: &[&str]) -> bool {
    programs.iter().all(|program| ring_guard::has(&[Need::Program(program)]))
}
