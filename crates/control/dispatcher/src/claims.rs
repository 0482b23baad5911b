//! Commits the claims and reports of agents, one log entry for each batch.

use std::time::Instant;

use ring_proto::Wire;
use ring_proto::agent::v1::{ClaimReply, ClaimRequest, ClaimResult, ReportReply, ReportRequest};
use ring_state::{ClaimOutcome, Command, InstanceReport, Reply, State};
use ring_types::{Epoch, InstanceId, NodeId, RequestId};

use super::provision;
use super::session_context::SessionContext;
use crate::applied::wait_applied;

/// Highest size of a reply in bytes. Agents accept messages of up to 64 MiB.
const MAX_REPLY_BYTES: usize = 32 << 20;
/// Error code for agents that report about instances of other nodes.
const FOREIGN_REPORT: &str = "report.not_yours";

/// Commits a claim. The reply contains the data that the granted instances need.
pub(super) async fn claim(context: &SessionContext, node: NodeId, request: &ClaimRequest) -> ClaimReply {
    let answer = commit_claim(context, node, request).await;
    let (results, error) = match answer {
        Ok(results) => (results, String::new()),
        Err(why) => (Vec::new(), why),
    };
    ClaimReply { sequence: request.sequence, results, error }
}

async fn commit_claim(context: &SessionContext, node: NodeId, request: &ClaimRequest) -> Result<Vec<ClaimResult>, String> {
    let instances: Result<Vec<InstanceId>, _> = request.instance_ids.iter().map(|id| id.parse()).collect();
    let instances = instances.map_err(|_| "the claim contains an invalid instance id".to_owned())?;
    let command = Command::Claim { node, epoch: Epoch(request.epoch), instances };
    let done = context.store.propose(RequestId::NONE, command).await.map_err(|e| e.to_string())?;
    let outcomes = match done.reply {
        Reply::Claims(outcomes) => outcomes,
        Reply::Refused(refusal) => return Err(refusal.to_string()),
        other => return Err(format!("unexpected reply {other:?}")),
    };
    let state = wait_applied(&context.store, done.revision).await.ok_or("this control node is stopping")?;
    Ok(build_results(context, &state, outcomes))
}

/// Builds the reply up to the size limit. The agent claims missing instances again and gets the same result.
fn build_results(context: &SessionContext, state: &State, outcomes: Vec<ClaimOutcome>) -> Vec<ClaimResult> {
    let (mut results, mut bytes) = (Vec::with_capacity(outcomes.len()), 0);
    for ClaimOutcome { instance, granted } in outcomes {
        let result = ClaimResult { instance_id: instance.to_string(), granted, ..ClaimResult::default() };
        let result = if granted {
            provision::complete_claim((&context.secret, &context.security), state, instance, result)
        } else {
            result
        };
        bytes += provision::estimate_size(&result);
        if bytes > MAX_REPLY_BYTES && !results.is_empty() {
            break;
        }
        results.push(result);
    }
    results
}

/// Commits the reports of a node. Reports about instances of other nodes are ignored, and the reply says so.
pub(super) async fn report(context: &SessionContext, (node, epoch): (NodeId, Epoch), request: ReportRequest) -> ReportReply {
    let (sequence, mut refused) = (request.sequence, String::new());
    let error = match parse_reports(request) {
        Ok(mut reports) => {
            if drop_foreign_reports(context, node, &mut reports) {
                FOREIGN_REPORT.clone_into(&mut refused);
            }
            commit(context, node, epoch, reports).await.err().unwrap_or_default()
        }
        Err(why) => why,
    };
    ReportReply { sequence, error, refused }
}

fn parse_reports(request: ReportRequest) -> Result<Vec<InstanceReport>, String> {
    let reports = request.reports.into_iter().map(InstanceReport::from_wire);
    reports.collect::<Result<_, _>>().map_err(|error| error.to_string())
}

/// Removes reports about instances of other nodes. An instance never changes its node, so a correct agent sends no such
/// reports. Reports about deleted instances are allowed.
fn drop_foreign_reports(context: &SessionContext, node: NodeId, reports: &mut Vec<InstanceReport>) -> bool {
    let (state, before) = (context.store.local_state(), reports.len());
    reports.retain(|report| state.instance(report.instance).is_none_or(|instance| instance.node == node));
    let foreign = before - reports.len();
    if foreign == 0 {
        return false;
    }
    if let Some(count) = context.foreign_reports.count(node, foreign as u64, Instant::now()) {
        tracing::warn!(%node, count, "ignored reports about instances of other nodes; check the agent of this node");
    }
    true
}

async fn commit(context: &SessionContext, node: NodeId, epoch: Epoch, reports: Vec<InstanceReport>) -> Result<(), String> {
    if reports.is_empty() {
        return Ok(());
    }
    let command = Command::Report { node, epoch: Some(epoch), reports };
    let done = context.store.propose(RequestId::NONE, command).await.map_err(|e| e.to_string())?;
    match done.reply {
        Reply::Refused(refusal) => Err(refusal.to_string()),
        _ => Ok(()),
    }
}
