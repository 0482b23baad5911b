//! The shared state of all request handlers.

use std::sync::Arc;

use ring_ca::pki::{CertificateIssuer, SecretKey};
use ring_dispatcher::{
    AgentClient, ChangeNotifier, ExecClient, ForeignReports, HeartbeatForwarder, LogClient, SecurityPolicy, SessionRegistry,
};
use ring_store::Store;
use ring_types::{ClusterId, MemberId, NodeId, Span};
use ring_webhooks::WebhookOptions;
use tokio_util::sync::CancellationToken;

use super::audit::AuditRecorder;
use super::auth::{LastUsedRecorder, LoginLimiter, Passwords};
use super::limit::{Backlog, CallerLimiter, CallerLimits};
use crate::metrics::Collector;
use crate::oidc::Issuers;
use crate::rejection_metrics::RejectionMetrics;

/// The components that request handlers use.
pub struct AppParts {
    pub cluster: ClusterId,
    /// The id of this control node.
    pub member: MemberId,
    /// The name of this control node.
    pub name: String,
    /// The node on the same host, if it runs instances.
    pub node: Option<NodeId>,
    /// Reads the state and commits commands.
    pub store: Store,
    /// The blobs of stored images.
    pub blobs: ring_image_store::Blobs,
    /// Notifies streams about changes.
    pub notifier: ChangeNotifier,
    /// Encrypts the data keys, and derives API tokens.
    pub secret: SecretKey,
    /// The rules for the access of instances to their hosts.
    pub security: SecurityPolicy,
    /// Longest time of a rolling update between two ready instances.
    pub rollout_deadline: Span,
    /// The unit of the delays of alerts.
    pub alerts: ring_planner::problems::Pace,
    /// The allowed receivers of webhooks.
    pub webhooks: WebhookOptions,
    /// Creates join tokens.
    pub certificate_issuer: CertificateIssuer,
    /// Measures the time since the last leader contact.
    pub heartbeats: HeartbeatForwarder,
    /// The agent sessions of this control node.
    pub sessions: SessionRegistry,
    /// Reads the output of instances.
    pub logs: LogClient,
    /// Delays the stop of instances while other programs read their addresses.
    pub removals: Arc<ring_dispatcher::Removals>,
    /// Writes audit records of requests that commit no command.
    pub audit: Arc<AuditRecorder>,
    /// Records the last use of API tokens.
    pub last_used: Arc<LastUsedRecorder>,
    /// Sends requests to agents, for example for resource usage.
    pub agents: AgentClient,
    /// Runs commands in instances.
    pub execs: ExecClient,
    /// Cancelled when the control node stops. All streams end then.
    pub stop: CancellationToken,
    /// Rate and stream limits for one caller.
    pub limits: CallerLimits,
    /// The reports of agents about instances of other nodes.
    pub foreign_reports: Arc<ForeignReports>,
}

pub(super) struct AppData {
    pub(super) parts: AppParts,
    pub(super) metrics: Collector,
    pub(super) passwords: Passwords,
    pub(super) login_limiter: LoginLimiter,
    pub(super) issuers: Issuers,
    pub(super) caller_limiter: CallerLimiter,
    pub(super) rejections: Arc<RejectionMetrics>,
    reads: Backlog,
    writes: Backlog,
}

/// The REST API state of one control node. Clones share the same data.
#[derive(Clone)]
pub struct App {
    inner: Arc<AppData>,
}

impl App {
    /// Creates the state from its components.
    pub fn new(parts: AppParts) -> Self {
        let callers = CallerLimiter::new(parts.limits);
        let inner = AppData {
            parts,
            metrics: Collector::default(),
            passwords: Passwords::default(),
            login_limiter: LoginLimiter::default(),
            issuers: Issuers::default(),
            caller_limiter: callers,
            rejections: Arc::default(),
            reads: Backlog::default(),
            writes: Backlog::default(),
        };
        Self { inner: Arc::new(inner) }
    }
}

impl std::ops::Deref for App {
    type Target = AppParts;

    fn deref(&self) -> &AppParts {
        &self.inner.parts
    }
}

impl App {
    pub(super) fn passwords(&self) -> &Passwords {
        &self.inner.passwords
    }

    pub(super) fn reads(&self) -> &Backlog {
        &self.inner.reads
    }

    pub(super) fn writes(&self) -> &Backlog {
        &self.inner.writes
    }

    pub(super) fn metrics(&self) -> &Collector {
        &self.inner.metrics
    }

    pub(super) fn login_limiter(&self) -> &LoginLimiter {
        &self.inner.login_limiter
    }

    pub(super) fn issuers(&self) -> &Issuers {
        &self.inner.issuers
    }

    pub(super) fn caller_limiter(&self) -> &CallerLimiter {
        &self.inner.caller_limiter
    }

    /// Counts rejected requests and connections.
    pub(super) fn rejections(&self) -> &Arc<RejectionMetrics> {
        &self.inner.rejections
    }
}
