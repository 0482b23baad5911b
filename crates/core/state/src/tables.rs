//! The list of all stored kinds. One row gives a kind its [`Table`], [`RowKey`], [`Row`] and storage, and its place in snapshots
//! and in the state digest.
//!
//! ```text
//! NUMBER Name(KEY) => ROW, FIELD: STORAGE, indexes(ON_PUT, ON_DELETE);
//! ```
//!
//! | part | meaning |
//! |---|---|
//! | `NUMBER` | Part of the stored format: never change or reuse one. |
//! | `(KEY)` | Fields of the object, or `part: Type = function`. A table with one row has no key. |
//! | `STORAGE` | `Single`, `Map`, `Named` for a unique name in each namespace, or `[Type]` for another [`Storage`]. |
//! | `indexes` | Optional methods of [`State`] in `index.rs`. They run after the row has changed. |
//!
//! A plain kind is a `Named` table whose objects are stored as a user sends them. Its entry in `plain!` declares the object, and
//! lets [`crate::PlainCommand`] put and delete it. Each object also has an id, a namespace, a name, two times and a version.
//!
//! ```text
//! Name(ID), in_use(CHECK) { FIELD: TYPE; }
//! ```
//!
//! | part | meaning |
//! |---|---|
//! | `in_use` | Optional method of [`State`] that rejects a deletion without `force`. |

mod declare;
pub(crate) mod difference;
pub(crate) mod index;
mod plain;
pub(crate) mod row;
mod storage;

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use ring_types::{
    ConfigId, DeploymentId, InstanceId, InstanceState, JoinTokenId, KeyId, MemberId, Name, NodeId, RequestId, Revision, SecretId,
    Timestamp, TokenId, TransferId, UserId, VolumeId, WebhookId,
};

use self::declare::{key_part, named_object, storage_type, tables};
use self::plain::plain;
pub use self::storage::NamedObject;
use self::storage::{Named, Storage};
use crate::ingress::RouteIndex;
use crate::network::NetworkIndex;
use crate::scheduling::concurrency::QueueKey;
use crate::tables::row::{RowReader, RowWriter};
use crate::{
    Account, ApiToken, AuditEntry, Backlog, BackupTarget, CaRotation, Certificate, Clock, ClusterMeta, ConfigVersion, DataKey,
    Delivery, Deployment, Event, FormatRow, HistoryKey, ImageKey, IndexProgress, Instance, JoinToken, Leader, Member, Namespace,
    Node, PastRequest, Precedent, Problem, RefusalReason, Release, Secret, Silence, SlotHome, SlotKey, State, StoredImage,
    TimelineEntry, Transfer, TrustRule, Usage, Volume, Webhook,
};

tables! {
    rows {
        1 Meta => Arc<ClusterMeta>, meta: Single;
        2 Namespace(name: Name) => Arc<Namespace>, namespaces: Map;
        3 Deployment(id: DeploymentId) => Arc<Deployment>, deployments: Map, indexes(index_deployment, unindex_deployment);
        4 Instance(id: InstanceId) => Arc<Instance>, instances: Map, indexes(index_instance, unindex_instance);
        5 Node(id: NodeId) => Arc<Node>, nodes: Map, indexes(index_node, unindex_node);
        6 Secret(id: SecretId) => Arc<Secret>, secrets: Named;
        7 Config(id: ConfigId) => Arc<Config>, configs: Named;
        8 User(id: UserId) => Arc<Account>, users: Map, indexes(index_user, unindex_user);
        9 Token(id: TokenId) => Arc<ApiToken>, tokens: Map, indexes(index_token, unindex_token);
        10 JoinToken(id: JoinTokenId) => Arc<JoinToken>, join_tokens: Map;
        11 Member(id: MemberId) => Arc<Member>, members: Map;
        12 Event(deployment: DeploymentId, id: u64) => Arc<Event>, events: Map;
        // The key is the index of the log entry, so that the oldest request comes first.
        13 Request(revision: Revision) => Arc<PastRequest>, requests: Map, indexes(index_request, unindex_request);
        14 Clock => Clock, clock: [Clock];
        15 Volume(id: VolumeId) => Arc<Volume>, volumes: Named;
        16 Audit(revision: Revision, part: u32) => Arc<AuditEntry>, audit: Map;
        17 Webhook(id: WebhookId) => Arc<Webhook>, webhooks: Map;
        18 Delivery(webhook: WebhookId, number: u64) => Arc<Delivery>, deliveries: Map, indexes(index_delivery, unindex_delivery);
        19 Leader => Arc<Leader>, leader: Single;
        20 DataKey(id: KeyId) => Arc<DataKey>, data_keys: Map;
        21 CaRotation => Arc<CaRotation>, ca_rotation: Single;
        22 Level => FormatRow, format: Single;
        23 Certificate(host: String) => Arc<Certificate>, certificates: Map;
        // The box keeps all keys small.
        24 SlotHome(key: Box<SlotKey> = SlotHome::key) => Arc<SlotHome>, slot_homes: [OrdMap<SlotKey, Arc<SlotHome>>],
            indexes(index_slot_home, unindex_slot_home);
        25 Release(key: Box<HistoryKey> = Release::key) => Arc<Release>, releases: [OrdMap<HistoryKey, Arc<Release>>];
        26 ConfigVersion(key: Box<HistoryKey> = ConfigVersion::key) => Arc<ConfigVersion>,
            config_versions: [OrdMap<HistoryKey, Arc<ConfigVersion>>];
        27 Transfer(id: TransferId) => Arc<Transfer>, transfers: Map;
        28 BackupTarget(name: Name) => Arc<BackupTarget>, backup_targets: Map;
        29 Image(key: Box<ImageKey> = StoredImage::key) => Arc<StoredImage>, images: [OrdMap<ImageKey, Arc<StoredImage>>];
        30 TrustRule(name: Name) => Arc<TrustRule>, trust_rules: Map;
        31 Problem(key: String = Problem::key) => Arc<Problem>, problems: Map;
        32 Silence(target: String) => Arc<Silence>, silences: Map;
        33 Timeline(id: u64) => Arc<TimelineEntry>, timeline: Map, indexes(index_timeline, unindex_timeline);
        34 Precedent(key: String = Precedent::key) => Arc<Precedent>, precedents: Map;
    }

    // These fields are not stored. `State::from_rows` builds them again.
    derived {
        revision: Revision,
        request_ids: OrdMap<RequestId, Revision>,
        deployment_names: OrdSet<(Name, Name, DeploymentId)>,
        deployment_instances: OrdSet<(DeploymentId, InstanceId)>,
        slot_instances: OrdSet<(DeploymentId, u32, InstanceId)>,
        startable: OrdMap<DeploymentId, usize>,
        instance_counts: [usize; InstanceState::ALL.len()],
        node_instances: OrdSet<(NodeId, InstanceId)>,
        usage: OrdMap<NodeId, Usage>,
        capacity: crate::scheduling::capacity::CapacityIndex,
        migrating: OrdSet<InstanceId>,
        open_canaries: OrdSet<DeploymentId>,
        every_node: OrdSet<DeploymentId>,
        published: OrdSet<(NodeId, u16, InstanceId)>,
        user_names: OrdMap<Name, UserId>,
        token_hashes: OrdMap<[u8; 32], TokenId>,
        user_tokens: OrdSet<(UserId, TokenId)>,
        dependents: OrdSet<(Name, String, DeploymentId)>,
        rollback_dependents: OrdSet<(Name, String, DeploymentId)>,
        runs: OrdSet<(Name, Name, u64, DeploymentId)>,
        queues: OrdSet<QueueKey>,
        index_progress: OrdMap<DeploymentId, Arc<IndexProgress>>,
        gpu_users: OrdSet<(NodeId, InstanceId)>,
        node_homes: OrdSet<(NodeId, SlotKey)>,
        network: NetworkIndex,
        routes: RouteIndex,
        timeline_index: crate::observation::timeline::TimelineIndex,
        pending: OrdSet<(WebhookId, u64)>,
        due: OrdSet<(WebhookId, Timestamp, u64)>,
        dead: OrdSet<(WebhookId, u64)>,
        backlogs: OrdMap<WebhookId, Backlog>,
    }
}

plain! {
    Config(ConfigId), in_use(check_config_unused) {
        /// Contents by key.
        data: BTreeMap<String, String>;
        /// Contents that are not UTF-8, by key. No key is in both maps.
        binary: BTreeMap<String, Vec<u8>>;
        labels: BTreeMap<String, String>;
        /// The sorted keys with private contents.
        private: Vec<String>;
    }
}

const _: () = {
    let mut index = 1;
    while index < Table::ALL.len() {
        let (previous, table) = (Table::ALL[index - 1], Table::ALL[index]);
        // The disk returns rows by number, and `State::rows` in the order of the list. Both must give the same digest.
        assert!((previous as u8) < table as u8, "list the tables by number");
        index += 1;
    }
};
