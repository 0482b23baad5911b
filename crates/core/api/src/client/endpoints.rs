//! One function for each endpoint of the REST API.

use reqwest::Method;
use ring_types::{ConfigId, DeploymentId, JoinTokenId, MemberId, NodeId, SecretId, TokenId, UserId, VolumeId};
use serde::Serialize;
use serde::de::DeserializeOwned;
use url::form_urlencoded::byte_serialize;

use super::ordered::OrderedManifest;
use super::send::Request;
use super::sse::Follow;
use super::{Client, ClientError};
use crate::LOGS_INCOMPLETE;
use crate::model::{
    ApplyReply, AuditEntry, ClusterStatus, Config, CreateJoinToken, CreateNamespace, CreateToken, CreateUser, CreateVolume,
    DeletedUser, Deployment, DeploymentEvent, DeploymentMetrics, Health, HealthCheckResult, JoinToken, KeyRotation, LogGaps,
    LogItem, LogLine, LoginReply, LoginRequest, Member, Move, Namespace, Node, NodePatch, NodeUsage, ObjectReply, PlanReply,
    Prune, PruneReply, PutSecret, Rebalance, RebalanceRequest, RevisionReply, ScaleDeployment, Secret, Token, TransferLeader,
    User, Volume,
};
use crate::query::{AuditQuery, DeploymentQuery, EventQuery, HealthCheckQuery, LogQuery};

type Reply<T> = Result<T, ClientError>;

pub(super) fn encode_segment(text: &str) -> String {
    byte_serialize(text.as_bytes()).collect::<String>().replace('+', "%20")
}

pub(super) fn with_query(path: &str, query: &str) -> String {
    if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") }
}

pub(super) fn with_namespace(path: &str, namespace: Option<&str>) -> String {
    namespace.map_or_else(|| path.to_owned(), |name| format!("{path}?namespace={}", encode_segment(name)))
}

impl Client {
    async fn get_at<T: DeserializeOwned>(&self, path: &str) -> Reply<T> {
        self.call(Request::new(Method::GET, path)).await
    }

    async fn post_to<T: DeserializeOwned>(&self, path: &str, body: &impl Serialize) -> Reply<T> {
        self.call(Request::new(Method::POST, path).json(body)?).await
    }

    async fn delete_at<T: DeserializeOwned>(&self, path: &str) -> Reply<T> {
        self.call(Request::new(Method::DELETE, path)).await
    }

    /// The health of a control node.
    pub async fn health(&self) -> Reply<Health> {
        self.get_at("/healthz").await
    }

    /// Logs in and returns an access token.
    pub async fn login(&self, login: &LoginRequest) -> Reply<LoginReply> {
        self.post_to("/login", login).await
    }

    /// Ends the current login session.
    pub async fn logout(&self) -> Reply<serde_json::Value> {
        self.call(Request::new(Method::POST, "/logout")).await
    }

    /// Applies a manifest in its JSON form. With `force`, deployments are replaced immediately instead of by a rolling update.
    pub async fn apply(&self, manifest: &serde_json::Value, force: bool) -> Reply<ApplyReply> {
        self.apply_in_order(manifest, &[], force).await
    }

    /// As [`Client::apply`]. The deployments with these labels enter their concurrency groups in this order.
    pub async fn apply_in_order(&self, manifest: &serde_json::Value, labels: &[&str], force: bool) -> Reply<ApplyReply> {
        self.post_to(if force { "/deployments?force=true" } else { "/deployments" }, &OrderedManifest { manifest, labels }).await
    }

    /// The changes that a manifest would cause. Nothing is changed.
    pub async fn plan(&self, manifest: &serde_json::Value, force: bool) -> Reply<PlanReply> {
        self.plan_in_order(manifest, &[], force).await
    }

    /// The changes that [`Client::apply_in_order`] would cause.
    pub async fn plan_in_order(&self, manifest: &serde_json::Value, labels: &[&str], force: bool) -> Reply<PlanReply> {
        let force = if force { "&force=true" } else { "" };
        self.post_to(&format!("/deployments?dry_run=true{force}"), &OrderedManifest { manifest, labels }).await
    }

    /// Lists deployments.
    pub async fn deployments(&self, query: &DeploymentQuery) -> Reply<Vec<Deployment>> {
        self.get_at(&with_query("/deployments", &query.encode())).await
    }

    /// Returns a deployment with its `manifest`.
    pub async fn deployment(&self, id: DeploymentId) -> Reply<Deployment> {
        self.get_at(&format!("/deployments/{id}")).await
    }

    /// Like [`Client::deployment`], with the private values. The caller must be allowed to change the deployment.
    pub async fn reveal_deployment(&self, id: DeploymentId) -> Reply<Deployment> {
        self.get_at(&format!("/deployments/{id}?reveal=true")).await
    }

    /// Returns a config with its private contents. It needs the scope `configs:write`.
    pub async fn reveal_config(&self, id: ring_types::ConfigId) -> Reply<crate::model::Config> {
        self.get_at(&format!("/configs/{id}?reveal=true")).await
    }

    /// The same as [`Client::deployment`].
    pub async fn deployment_details(&self, id: DeploymentId) -> Reply<Deployment> {
        self.deployment(id).await
    }

    /// The usage of the host of a node in the last hour.
    pub async fn node_usage(&self, id: NodeId) -> Reply<NodeUsage> {
        self.get_at(&format!("/nodes/{id}/usage")).await
    }

    /// The current resource usage of a deployment.
    pub async fn deployment_metrics(&self, id: DeploymentId) -> Reply<DeploymentMetrics> {
        self.get_at(&format!("/deployments/{id}/metrics")).await
    }

    /// Deletes a deployment.
    pub async fn delete_deployment(&self, id: DeploymentId) -> Reply<RevisionReply> {
        self.delete_at(&format!("/deployments/{id}")).await
    }

    /// Replaces the instances of a deployment with the same specification.
    pub async fn restart_deployment(&self, id: DeploymentId) -> Reply<ApplyReply> {
        self.call(Request::new(Method::POST, &format!("/deployments/{id}/restart"))).await
    }

    /// The same for a worker, after another run of the jobs whose build it keeps.
    pub async fn restart_after_jobs(&self, id: DeploymentId) -> Reply<ApplyReply> {
        self.call(Request::new(Method::POST, &format!("/deployments/{id}/restart?rerun=true"))).await
    }

    /// Changes the number of instances of a worker. `id` must be its current version.
    pub async fn scale_deployment(&self, id: DeploymentId, replicas: u32) -> Reply<ObjectReply<Deployment>> {
        self.post_to(&format!("/deployments/{id}/scale"), &ScaleDeployment { replicas }).await
    }

    /// Restores the previous specification of a deployment.
    pub async fn rollback_deployment(&self, id: DeploymentId) -> Reply<ApplyReply> {
        self.call(Request::new(Method::POST, &format!("/deployments/{id}/rollback"))).await
    }

    /// The existing output of a deployment, and the instances whose output is missing.
    pub async fn logs(&self, id: DeploymentId, query: &LogQuery) -> Reply<(Vec<LogLine>, LogGaps)> {
        let query = LogQuery { follow: false, ..query.clone() };
        let path = with_query(&format!("/deployments/{id}/logs"), &query.encode());
        let (lines, headers) = self.call_with_headers(Request::new(Method::GET, &path)).await?;
        let gaps = headers.get(LOGS_INCOMPLETE).and_then(|value| serde_json::from_slice(value.as_bytes()).ok());
        Ok((lines, gaps.unwrap_or_default()))
    }

    /// Follows the output of a deployment: first the existing lines, then new ones.
    pub fn follow_logs(&self, id: DeploymentId, query: &LogQuery) -> Follow<LogItem> {
        let query = LogQuery { follow: true, ..query.clone() };
        Follow::new(self.clone(), with_query(&format!("/deployments/{id}/logs"), &query.encode()))
    }

    /// Continues a log stream with another deployment of the same name, after the last received line.
    pub fn follow_logs_on(&self, lines: &mut Follow<LogItem>, id: DeploymentId, query: &LogQuery) {
        let query = LogQuery { follow: true, ..query.clone() };
        lines.continue_at(with_query(&format!("/deployments/{id}/logs"), &query.encode()));
    }

    /// The events of a deployment, oldest first.
    pub async fn events(&self, id: DeploymentId, query: &EventQuery) -> Reply<Vec<DeploymentEvent>> {
        let query = EventQuery { follow: false, ..query.clone() };
        self.get_at(&with_query(&format!("/deployments/{id}/events"), &query.encode())).await
    }

    /// Follows the events of a deployment: first the existing ones, then new ones.
    pub fn follow_events(&self, id: DeploymentId, query: &EventQuery) -> Follow<DeploymentEvent> {
        let query = EventQuery { follow: true, ..query.clone() };
        Follow::new(self.clone(), with_query(&format!("/deployments/{id}/events"), &query.encode()))
    }

    /// The audit log of a namespace, oldest entries first.
    pub async fn namespace_audit(&self, name: &str, query: &AuditQuery) -> Reply<Vec<AuditEntry>> {
        self.get_at(&with_query(&format!("/namespaces/{}/audit", encode_segment(name)), &query.encode())).await
    }

    /// The audit log of the cluster and of all namespaces that the user can access, oldest entries first.
    pub async fn cluster_audit(&self, query: &AuditQuery) -> Reply<Vec<AuditEntry>> {
        self.get_at(&with_query("/cluster/audit", &query.encode())).await
    }

    /// The health check results of a deployment, newest first.
    pub async fn health_checks(&self, id: DeploymentId, query: HealthCheckQuery) -> Reply<Vec<HealthCheckResult>> {
        self.get_at(&with_query(&format!("/deployments/{id}/health-checks"), &query.encode())).await
    }

    /// Lists nodes.
    pub async fn nodes(&self) -> Reply<Vec<Node>> {
        self.get_at("/nodes").await
    }

    /// Returns a node.
    pub async fn node(&self, id: NodeId) -> Reply<Node> {
        self.get_at(&format!("/nodes/{id}")).await
    }

    /// The node on the host of the control node that answers.
    pub async fn own_node(&self) -> Reply<Node> {
        self.get_at("/node/get").await
    }

    /// Changes a node.
    pub async fn patch_node(&self, id: NodeId, patch: &NodePatch) -> Reply<ObjectReply<Node>> {
        self.call(Request::new(Method::PATCH, &format!("/nodes/{id}")).json(patch)?).await
    }

    /// The migrations that would spread the instances evenly, and the migrations in progress.
    pub async fn planned_rebalance(&self) -> Reply<Rebalance> {
        self.get_at("/nodes/rebalance").await
    }

    /// Only the migrations in progress. This request is cheaper than [`Client::planned_rebalance`].
    pub async fn moves_under_way(&self) -> Reply<Vec<Move>> {
        self.get_at::<Rebalance>("/nodes/rebalance?under_way=true").await.map(|found| found.under_way)
    }

    /// Moves instances until they are spread evenly over the nodes.
    pub async fn rebalance(&self, request: &RebalanceRequest) -> Reply<Rebalance> {
        self.call(Request::new(Method::POST, "/nodes/rebalance").json(request)?).await
    }

    /// Removes a node from the cluster.
    pub async fn remove_node(&self, id: NodeId) -> Reply<RevisionReply> {
        self.delete_at(&format!("/nodes/{id}")).await
    }

    /// The status of the cluster.
    pub async fn cluster(&self) -> Reply<ClusterStatus> {
        self.get_at("/cluster").await
    }

    /// Starts a rotation of the certificate authority. With `force`, ends the current phase without the missing hosts.
    pub async fn rotate_authority(&self, force: bool) -> Reply<RevisionReply> {
        let path = if force { "/cluster/ca/rotate?force=true" } else { "/cluster/ca/rotate" };
        self.call(Request::new(Method::POST, path)).await
    }

    /// Lists control nodes.
    pub async fn members(&self) -> Reply<Vec<Member>> {
        self.get_at("/cluster/members").await
    }

    /// Promotes a learner to a voter.
    pub async fn promote(&self, id: MemberId) -> Reply<RevisionReply> {
        self.call(Request::new(Method::POST, &format!("/cluster/members/{id}/promote"))).await
    }

    /// Removes a control node from the cluster.
    pub async fn remove_member(&self, id: MemberId) -> Reply<RevisionReply> {
        self.delete_at(&format!("/cluster/members/{id}")).await
    }

    /// Transfers the leadership to another control node.
    pub async fn transfer_leader(&self, to: Option<MemberId>) -> Reply<serde_json::Value> {
        self.post_to("/cluster/transfer-leader", &TransferLeader { to }).await
    }

    /// Lists join tokens.
    pub async fn join_tokens(&self) -> Reply<Vec<JoinToken>> {
        self.get_at("/cluster/tokens").await
    }

    /// Creates a join token.
    pub async fn create_join_token(&self, token: &CreateJoinToken) -> Reply<ObjectReply<JoinToken>> {
        self.post_to("/cluster/tokens", token).await
    }

    /// Revokes a join token.
    pub async fn revoke_join_token(&self, id: JoinTokenId) -> Reply<RevisionReply> {
        self.delete_at(&format!("/cluster/tokens/{id}")).await
    }

    /// Lists namespaces.
    pub async fn namespaces(&self) -> Reply<Vec<Namespace>> {
        self.get_at("/namespaces").await
    }

    /// Creates a namespace.
    pub async fn create_namespace(&self, name: &str) -> Reply<ObjectReply<Namespace>> {
        self.post_to("/namespaces", &CreateNamespace { name: name.to_owned() }).await
    }

    /// Deletes a namespace.
    pub async fn delete_namespace(&self, name: &str) -> Reply<RevisionReply> {
        self.delete_at(&format!("/namespaces/{}", encode_segment(name))).await
    }

    /// Deletes finished deployments of a namespace. With `all`, deletes every deployment.
    pub async fn prune(&self, name: &str, all: bool) -> Reply<PruneReply> {
        self.post_to(&format!("/namespaces/{}/prune", encode_segment(name)), &Prune { all }).await
    }

    /// Lists secrets without their values.
    pub async fn secrets(&self, namespace: Option<&str>) -> Reply<Vec<Secret>> {
        self.list(namespace).await
    }

    /// Creates or replaces a secret with a text or a binary value.
    pub async fn put_secret(&self, secret: &PutSecret) -> Reply<ObjectReply<Secret>> {
        self.create(secret).await
    }

    /// Creates a data key. The leader then encrypts all values with it.
    pub async fn rotate_key(&self) -> Reply<ObjectReply<KeyRotation>> {
        self.call(Request::new(Method::POST, "/secrets/rotate-key")).await
    }

    /// The progress of the data key rotation.
    pub async fn key_rotation(&self) -> Reply<KeyRotation> {
        self.get_at("/secrets/rotate-key").await
    }

    /// Deletes a secret. With `force`, also if it is in use.
    pub async fn delete_secret(&self, id: SecretId, force: bool) -> Reply<RevisionReply> {
        self.delete::<Secret>(id, force).await
    }

    /// Lists configs.
    pub async fn configs(&self, namespace: Option<&str>) -> Reply<Vec<Config>> {
        self.list(namespace).await
    }

    /// Returns a config.
    pub async fn config(&self, id: ConfigId) -> Reply<Config> {
        self.get(id).await
    }

    /// Deletes a config. With `force`, also if it is in use.
    pub async fn delete_config(&self, id: ConfigId, force: bool) -> Reply<RevisionReply> {
        self.delete::<Config>(id, force).await
    }

    /// Lists volumes.
    pub async fn volumes(&self, namespace: Option<&str>) -> Reply<Vec<Volume>> {
        self.list(namespace).await
    }

    /// Returns a volume.
    pub async fn volume(&self, id: VolumeId) -> Reply<Volume> {
        self.get(id).await
    }

    /// Creates a volume.
    pub async fn create_volume(&self, volume: &CreateVolume) -> Reply<ObjectReply<Volume>> {
        self.create(volume).await
    }

    /// Deletes a volume, but not its data. With `force`, also if it is in use.
    pub async fn delete_volume(&self, id: VolumeId, force: bool) -> Reply<RevisionReply> {
        self.delete::<Volume>(id, force).await
    }

    /// Lists users.
    pub async fn users(&self) -> Reply<Vec<User>> {
        self.get_at("/users").await
    }

    /// The current user.
    pub async fn me(&self) -> Reply<User> {
        self.get_at("/users/me").await
    }

    /// Creates a user.
    pub async fn create_user(&self, user: &CreateUser) -> Reply<ObjectReply<User>> {
        self.post_to("/users", user).await
    }

    /// Deletes a user.
    pub async fn delete_user(&self, id: UserId) -> Reply<DeletedUser> {
        self.delete_at(&format!("/users/{id}")).await
    }

    /// Lists API tokens without their secret values.
    pub async fn tokens(&self) -> Reply<Vec<Token>> {
        self.get_at("/tokens").await
    }

    /// Creates an API token.
    pub async fn create_token(&self, token: &CreateToken) -> Reply<ObjectReply<Token>> {
        self.post_to("/tokens", token).await
    }

    /// Returns an API token without its secret value.
    pub async fn token(&self, id: TokenId) -> Reply<Token> {
        self.get_at(&format!("/tokens/{id}")).await
    }

    /// Replaces the secret value of an API token. The reply contains the new value.
    pub async fn rotate_token(&self, id: TokenId) -> Reply<ObjectReply<Token>> {
        self.call(Request::new(Method::POST, &format!("/tokens/{id}/rotate"))).await
    }

    /// Revokes an API token.
    pub async fn revoke_token(&self, id: TokenId) -> Reply<RevisionReply> {
        self.delete_at(&format!("/tokens/{id}")).await
    }
}
