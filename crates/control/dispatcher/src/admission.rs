//! Registers the agent of a session, or rejects it because another host runs its node.

use std::net::IpAddr;
use std::time::Duration;

use ring_proto::Wire;
use ring_proto::agent::v1::Hello;
use ring_state::{AgentRun, Command, HostCommand, HostFingerprint, KeyDigest, Refusal, RefusalCode, Registration, Reply, limits};
use ring_store::Store;
use ring_types::{Epoch, NodeId, NodeInfo, NodeStatus, RequestId, Revision, Span};

use super::session_context::SessionContext;
use super::session_end::SessionEnd;

/// Longest wait for an answer of the registered agent. A connection from before a reboot never answers.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// A waiting copy connects every few seconds. It is recorded once in this time.
const NOTE_INTERVAL: Span = Span::seconds(60);

/// The verified origin of a connection.
#[derive(Clone, Copy)]
pub(super) struct Caller {
    pub(super) node: NodeId,
    pub(super) key: KeyDigest,
    pub(super) source: IpAddr,
}

/// An agent run that asks for the registration.
#[derive(Clone)]
pub(super) struct Applicant {
    caller: Caller,
    pub(super) run: RequestId,
    fingerprint: Option<HostFingerprint>,
    earlier_runs: Vec<AgentRun>,
}

impl Applicant {
    pub(super) fn read(caller: Caller, hello: &Hello) -> Result<Self, SessionEnd> {
        let run = hello.boot_id.parse().map_err(|_| SessionEnd::goodbye("the hello has no valid boot id"))?;
        let unreadable = |error: ring_proto::WireError| SessionEnd::goodbye(error.to_string());
        let fingerprint = hello.fingerprint.map(HostFingerprint::from_wire).transpose().map_err(unreadable)?;
        let newest = hello.earlier_runs.iter().rev().take(limits::EARLIER_RUNS).cloned();
        let earlier_runs = newest.map(AgentRun::from_wire).collect::<Result<_, _>>().map_err(unreadable)?;
        Ok(Self { caller, run, fingerprint, earlier_runs })
    }

    /// Returns the command for changed node information. A late one of an ended session must not register its run again.
    pub(super) fn update(&self, info: NodeInfo) -> Command {
        Command::RegisterNode { node: self.caller.node, boot: self.run, info }
    }

    /// Commits a registration. Returns the epoch and the index of the log entry.
    pub(super) async fn register(&self, context: &SessionContext, info: NodeInfo) -> Result<(Epoch, Revision), SessionEnd> {
        let Self { caller: Caller { node, key, .. }, run, fingerprint, earlier_runs } = self.clone();
        let registration = Registration { node, run, info, key, fingerprint, earlier_runs };
        let command = Command::Host(HostCommand::Register(Box::new(registration)));
        let done = context.store.propose(RequestId::NONE, command).await.map_err(|e| SessionEnd::goodbye(e.to_string()))?;
        match done.reply {
            Reply::Epoch(epoch) => Ok((epoch, done.revision)),
            Reply::Refused(refusal) => Err(match refusal.code {
                RefusalCode::NotFound => SessionEnd::removed(),
                RefusalCode::Forbidden => SessionEnd::Goodbye { reason: refusal.to_string(), fatal: true },
                RefusalCode::Conflict => self.reject(context, refusal).await,
                _ => SessionEnd::goodbye(refusal.to_string()),
            }),
            other => Err(SessionEnd::goodbye(format!("unexpected reply {other:?}"))),
        }
    }

    /// Rejects a host that is not the registered one.
    ///
    /// The status of the node proves nothing: it stays `ready` for a moment after a fast reboot, and after each election. An agent
    /// has one session at a time, so only an answer from another session proves that two hosts exist.
    async fn reject(&self, context: &SessionContext, refusal: Refusal) -> SessionEnd {
        let Caller { node, source, .. } = self.caller;
        let answer = tokio::time::timeout(ANSWER_TIMEOUT, context.agents.host_history(node)).await;
        let is_copy = matches!(answer, Ok(Ok(_)));
        let Some(known) = context.store.local_state().node(node).cloned() else { return SessionEnd::removed() };
        let machines = known.host.fingerprint.zip(self.fingerprint);
        let is_other_machine = machines.is_some_and(|(registered, own)| registered.machine != own.machine);
        if is_copy || (is_other_machine && known.status != NodeStatus::Ready) {
            note_copy(&context.store, node, source).await;
        }
        if !is_copy {
            return SessionEnd::goodbye(refusal.to_string());
        }
        SessionEnd::Copy(format!("this data directory is a copy: node '{}' runs on another host", known.name))
    }
}

/// Records on a node that the host at `source` has a copy of its data directory.
pub async fn note_copy(store: &Store, node: NodeId, source: IpAddr) {
    let (state, address) = (store.local_state(), source.to_canonical().to_string());
    let last = state.node(node).and_then(|node| node.host.copy.as_ref());
    if last.is_some_and(|copy| store.now() < copy.at + NOTE_INTERVAL) {
        return;
    }
    tracing::warn!(%node, "rejected the host at {address}: it has a copy of the data directory of this node");
    if let Err(error) = store.propose(RequestId::NONE, Command::Host(HostCommand::NoteCopy { node, address })).await {
        tracing::warn!(%node, "could not record the rejected copy: {error}");
    }
}
