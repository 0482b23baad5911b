//! The DNS zones for certificates, the access of namespaces to them, and the runs of their hooks.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use ring_types::ingress::{DnsHook, DnsZone, RouteDefinition, RouteTls};
use ring_types::{DeploymentId, DeploymentStatus, Name};

use crate::{Deployment, State};

/// The TXT record of an order, and the runs that create and delete it. It outlives its order until the next one starts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnsChallenge {
    /// The name of the record, after all CNAME records.
    pub name: String,
    /// The zone of the name servers that have `name`.
    pub zone: String,
    pub value: String,
    pub hook: DnsHook,
    /// The run that creates the record.
    pub present: DeploymentId,
    /// The run that deletes the record. None while the order needs the record.
    pub cleanup: Option<DeploymentId>,
}

/// Why a host cannot use a DNS zone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneProblem {
    pub message: String,
    pub next_step: String,
}

impl fmt::Display for ZoneProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.message, self.next_step)
    }
}

/// Only the challenge DNS-01 can validate the host of this route.
pub(crate) fn needs_zone(route: &RouteDefinition) -> bool {
    route.tls == RouteTls::Auto && route.host.starts_with("*.")
}

impl State {
    /// All DNS zones by name.
    pub fn dns_zones(&self) -> &[DnsZone] {
        self.meta().map_or(&[], |meta| &meta.dns_zones)
    }

    /// The zone of a host. The longest name wins, so a subzone can have other namespaces and another hook.
    pub fn dns_zone_of(&self, host: &str) -> Option<&DnsZone> {
        self.dns_zones().iter().filter(|zone| zone.contains(host)).max_by_key(|zone| zone.name.len())
    }

    /// The zone of a host, if the namespace may use it.
    ///
    /// # Errors
    /// The host has no zone, or its zone is for other namespaces.
    pub fn allowed_zone(&self, host: &str, namespace: &Name) -> Result<&DnsZone, ZoneProblem> {
        let Some(zone) = self.dns_zone_of(host) else {
            let name = host.trim_start_matches("*.");
            return Err(ZoneProblem {
                message: format!("no DNS zone contains {host}"),
                next_step: format!(
                    "ask an administrator to run `ring ingress dns-zone add {name} --hook NAMESPACE/JOB -n {namespace}`, or set \
                     `certificate` or `tls: false` in the route"
                ),
            });
        };
        if zone.namespaces.contains(namespace) {
            return Ok(zone);
        }
        Err(ZoneProblem {
            message: format!("namespace '{namespace}' may not use DNS zone '{}'", zone.name),
            next_step: format!(
                "ask an administrator to add the namespace with `ring ingress dns-zone add {} --replace`, or set `certificate` \
                 or `tls: false` in the route",
                zone.name
            ),
        })
    }

    /// The zone for the orders of a host. None selects the challenge HTTP-01.
    ///
    /// # Errors
    /// A wildcard has no zone, or the hook of the zone is unusable.
    pub fn certificate_zone(&self, host: &str, namespace: &Name) -> Result<Option<&DnsZone>, ZoneProblem> {
        match self.allowed_zone(host, namespace) {
            Ok(zone) => self.dns_hook(&zone.hook).map(|_| Some(zone)),
            Err(problem) if host.starts_with("*.") => Err(problem),
            // A new zone must not take the certificates from the public hosts of other namespaces.
            Err(_) => Ok(None),
        }
    }

    /// The current version of a hook.
    ///
    /// # Errors
    /// The job does not exist, or is no template.
    pub fn dns_hook(&self, hook: &DnsHook) -> Result<&Arc<Deployment>, ZoneProblem> {
        let (problem, next_step) = match self.deployment_named(&hook.namespace, &hook.name) {
            Some(job) if job.schedule.is_some() => return Ok(job),
            Some(_) => {
                ("is not a job with a schedule", "set `kind: job` and `schedule: \"@yearly\"` in its manifest, and apply it")
            }
            None => ("does not exist", "apply its manifest, or name another job with `ring ingress dns-zone add --hook`"),
        };
        Err(ZoneProblem { message: format!("the DNS hook '{hook}' {problem}"), next_step: next_step.to_owned() })
    }

    /// The runs that `keep` must not delete: the leader still reads their results, or a certificate shows their failure.
    pub fn needed_hook_runs(&self) -> BTreeSet<DeploymentId> {
        let challenges = self.certificates().filter_map(|row| row.challenge.as_ref());
        let needed = challenges.flat_map(|challenge| {
            let runs = std::iter::once(challenge.present).chain(challenge.cleanup);
            let has_completed = |id: &DeploymentId| self.deployment(*id).is_some_and(|d| d.status == DeploymentStatus::Completed);
            runs.filter(move |id| challenge.cleanup.is_none() || !has_completed(id))
        });
        needed.collect()
    }
}
