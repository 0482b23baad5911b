//! Lets hosts join a running cluster, each with a token for one use.

use ring_api::client::Client;
use ring_api::model::JoinRole;

use super::super::facts::Facts;
use super::super::fleet::Fleet;
use super::super::health::Baseline;
use super::super::records::TokenRequest;
use super::super::remote::{Host, Job, all_or_none, for_each};
use super::checks::missing_programs;
use super::request::{Newcomer, Setup};
use super::tokens::Tokens;
use crate::error::CliError;

pub(super) async fn run(setup: &Setup<'_>, client: &Client, newcomers: &[Newcomer<'_>]) -> Result<(), CliError> {
    Tokens { records: &setup.records, client }.revoke_leftovers().await?;
    let is_new = |host: &Host| newcomers.iter().any(|new| new.host.destination() == host.destination());
    for host in setup.hosts.iter().filter(|host| !is_new(host)) {
        if setup.args.install_docker && !missing_programs(host).is_empty() {
            host.say("installing Docker");
            host.run_job("the installation has failed", "ring host install --quiet --install-docker", &Job::default()).await?;
        }
        if !host.facts.runs_ring() {
            host.start_service().await?;
        }
    }
    let others =
        for_each(setup.hosts.iter().filter(|host| !is_new(host)), async |host| wait_ready(setup, client, host).await).await;
    all_or_none(others, "not all hosts work")?;
    let places = places(setup, &Fleet::read(client).await?, newcomers);
    let (controls, agents): (Vec<_>, Vec<_>) = newcomers.iter().zip(places).partition(|(new, _)| new.is_control);
    // Raft changes its voters one at a time.
    for (new, place) in controls {
        join(setup, client, new, place.as_deref()).await?;
    }
    let joined = for_each(agents, async |(new, place)| join(setup, client, new, place.as_deref()).await).await;
    all_or_none(joined, "not all hosts have joined").map(drop)
}

/// The node that each host continues. After a restore, a host takes the lost node with its name, or else the next one.
fn places(setup: &Setup<'_>, fleet: &Fleet, newcomers: &[Newcomer<'_>]) -> Vec<Option<String>> {
    if setup.args.restore.is_none() {
        return newcomers.iter().map(|_| setup.args.replace.clone()).collect();
    }
    let mut lost: Vec<_> =
        fleet.all.iter().filter(|one| one.member.is_none() && one.is_down()).filter_map(|one| one.node.as_ref()).collect();
    // With fewer hosts, the routes must still have their nodes.
    lost.sort_by_key(|node| !node.ingress);
    let mut take = |name: Option<&str>| {
        lost.iter().position(|node| name.is_none_or(|name| node.name == name)).map(|at| lost.remove(at).name.clone())
    };
    let named: Vec<_> = newcomers.iter().map(|new| take(Some(&new.host.facts.hostname))).collect();
    named.into_iter().map(|place| place.or_else(|| take(None))).collect()
}

async fn join(setup: &Setup<'_>, client: &Client, new: &Newcomer<'_>, place: Option<&str>) -> Result<(), CliError> {
    let (host, mut members) = (new.host, client.members().await?);
    host.say("installing and joining");
    if let Some(at) = members.iter().position(|one| Some(one.name.as_str()) == place && one.reachable == Some(false)) {
        client.remove_member(members.remove(at).id).await?;
    }
    let role = if new.is_control { JoinRole::Control } else { JoinRole::Agent };
    let tokens = Tokens { records: &setup.records, client };
    let token = tokens.create(&TokenRequest { role, replace: place.map(str::to_owned) }).await?;
    members.sort_by_key(|one| one.reachable == Some(false));
    let mut job = setup.args.job(new, "join");
    job.word(members.iter().map(|one| one.address.as_str()).collect::<Vec<_>>().join(","));
    job.option("role", role).secret("token-file", token.token.as_deref().unwrap_or_default());
    if let Some(node) = place {
        job.option("replace", node);
    }
    let installed = host.install("the installation has failed", &job).await;
    let revoked = tokens.revoke(token.id).await;
    installed?;
    wait_ready(setup, client, host).await?;
    // A second control node takes the quorum away for a moment.
    if revoked.is_err() {
        tokens.revoke(token.id).await?;
    }
    Ok(())
}

/// Also remembers the destination, so that the other commands find a host that does not become ready.
async fn wait_ready(setup: &Setup<'_>, client: &Client, host: &Host) -> Result<(), CliError> {
    // A node that is ready in the fleet has already written its generation.
    let (fleet, facts) = (Fleet::read(client).await?, Facts::read(&host.ssh).await?);
    let hint = "see there: journalctl -u ring-server -u ring-agent";
    let roles = fleet.of(&facts).ok_or_else(|| host.error("the cluster does not accept it", hint))?;
    setup.records.remember(&roles.name, host.destination())?;
    Baseline::default().wait(client, roles, setup.args.timeout).await?;
    if !Facts::read(&host.ssh).await?.runs_ring() {
        return Err(host.error(format!("its service has ended, and another host runs as '{}'", roles.name), hint));
    }
    host.say(&format!("ready as {} '{}'", roles.kind(), roles.name));
    Ok(())
}
