//! Takes a cluster to a new data format. See docs/design/upgrades.md.
//!
//! A restarted control node waits, and the others keep serving until the next restart completes a majority. Up to then, each host
//! can return to its previous program.

use std::time::Duration;

use ring_api::model::MemberRole;
use ring_types::DataFormat;

use super::Step;
use crate::commands::host::fleet::{Fleet, Roles};
use crate::commands::host::health::Baseline;
use crate::commands::host::remote::{AT_ONCE, Job, all_or_none, for_each};
use crate::commands::poll::poll;
use crate::context::single_attempt;
use crate::error::CliError;
use crate::output::print_note;

const CONTINUE: &str = "it keeps its instances; remove the cause, and run the same command again";

impl Step<'_> {
    /// `due` has the hosts with the previous program, the control nodes first.
    pub(super) async fn change_format(&self, fleet: &Fleet, due: &[&Roles]) -> Result<(), CliError> {
        let is_voter = |roles: &&Roles| roles.member.as_ref().is_some_and(|member| member.role == MemberRole::Voter);
        let voters = fleet.all.iter().filter(is_voter).count();
        let due_voters: Vec<_> = due.iter().copied().filter(is_voter).collect();
        // An interrupted run has left control nodes that already wait.
        let waiting = voters - due_voters.len();
        let (first, later) = due_voters.split_at((voters / 2 + 1).saturating_sub(waiting));
        self.switch_majority(first).await?;
        print_note(&format!("the cluster has data format {}", DataFormat::CURRENT));

        // Clients can still reach a control node with the previous program, and would wait there for a quorum.
        let others: Vec<_> = due.iter().copied().filter(|roles| !is_voter(roles)).collect();
        self.restart_together(later).await?;
        for roles in &due_voters {
            self.prove(roles, &Baseline::default(), false).await?;
        }
        // The program has proven itself, and each agent can start no instance until its restart.
        for group in others.chunks(AT_ONCE) {
            self.restart_together(group).await?;
        }
        for roles in &others {
            self.prove(roles, &Baseline::default(), false).await?;
        }
        due.iter().try_for_each(|roles| self.connected.get(roles).map(|host| host.say("upgraded")))
    }

    async fn switch_majority(&self, first: &[&Roles]) -> Result<(), CliError> {
        let mut restarted = Vec::new();
        let switch = async {
            for (index, roles) in first.iter().enumerate() {
                self.restart(roles).await?;
                restarted.push(*roles);
                if index + 1 < first.len() {
                    self.observe(roles, async { Ok(()) }, true).await?;
                }
            }
            self.wait_for_format().await
        };
        let failure = match switch.await {
            Err(failure) if !matches!(failure, CliError::Interrupted) => failure.report(),
            result => return result,
        };
        let mut details = [vec![failure.message], failure.details].concat();
        let mut message = "the upgrade has stopped, and the cluster keeps its data format";
        for roles in restarted.iter().rev() {
            let host = self.connected.get(roles)?;
            host.say("returning to the previous program");
            // A control node that has voted keeps the new program, because the previous one refuses its data.
            if let Err(error) = host.install("cannot return to the previous program", Job::default().word("--undo")).await {
                details.push(error.report().message);
                message = "the upgrade has stopped, and can only continue: remove the cause, and run the same command again";
                break;
            }
        }
        Err(CliError::Failed { message: message.to_owned(), details, hint: failure.hint })
    }

    async fn wait_for_format(&self) -> Result<(), CliError> {
        // This client accepts only control nodes with the new format.
        let client = self.client.clone().with_patience(single_attempt(Duration::from_secs(2)));
        let has_quorum = async || Ok(client.cluster().await.is_ok_and(|status| status.quorum));
        let switched = poll(Some(self.limit), has_quorum, |has_quorum, _| Ok(has_quorum.then_some(()))).await?;
        let hint = "see on the control nodes: journalctl -u ring-server";
        switched.ok_or_else(|| CliError::failed("the control nodes have not agreed on the migrated data", hint))
    }

    async fn restart_together(&self, hosts: &[&Roles]) -> Result<(), CliError> {
        let results = for_each(hosts, async |roles| self.restart(roles).await).await;
        all_or_none(results, &format!("the cluster has the new data format, but a host has not: {CONTINUE}")).map(drop)
    }
}
