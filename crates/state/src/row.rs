//! Rows: the form in which objects are written to disk and to snapshots.

use std::sync::Arc;

use ring_types::{
    ConfigId, DeploymentId, InstanceId, JoinTokenId, KeyId, MemberId, Name, NodeId, Revision, SecretId, TokenId, UserId,
    VolumeId, WebhookId,
};

use crate::{
    Account, ApiToken, AuditEntry, CaRotation, Certificate, Clock, ClusterMeta, ClusterVersionRow, Config, DataKey, Delivery,
    Deployment, Event, Instance, JoinToken, Leader, Member, Namespace, Node, PastRequest, Secret, SlotHome, SlotKey, Volume,
    Webhook,
};

/// A table. The numbers are part of the stored format, so never change or reuse one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
#[allow(missing_docs)] // Each variant is the table of the objects with this name.
pub enum Table {
    Meta = 1,
    Namespace = 2,
    Deployment = 3,
    Instance = 4,
    Node = 5,
    Secret = 6,
    Config = 7,
    User = 8,
    Token = 9,
    JoinToken = 10,
    Member = 11,
    Event = 12,
    Request = 13,
    Clock = 14,
    Volume = 15,
    Audit = 16,
    Webhook = 17,
    Delivery = 18,
    Leader = 19,
    DataKey = 20,
    CaRotation = 21,
    Level = 22,
    Certificate = 23,
    SlotHome = 24,
}

impl Table {
    /// All tables by number.
    pub const ALL: [Self; 24] = [
        Self::Meta,
        Self::Namespace,
        Self::Deployment,
        Self::Instance,
        Self::Node,
        Self::Secret,
        Self::Config,
        Self::User,
        Self::Token,
        Self::JoinToken,
        Self::Member,
        Self::Event,
        Self::Request,
        Self::Clock,
        Self::Volume,
        Self::Audit,
        Self::Webhook,
        Self::Delivery,
        Self::Leader,
        Self::DataKey,
        Self::CaRotation,
        Self::Level,
        Self::Certificate,
        Self::SlotHome,
    ];

    /// The name of the objects in this table, such as `join_token`.
    pub fn object_name(self) -> String {
        let mut word = String::new();
        for c in format!("{self:?}").chars() {
            if c.is_uppercase() && !word.is_empty() {
                word.push('_');
            }
            word.push(c.to_ascii_lowercase());
        }
        word
    }

    /// The table with this number.
    pub fn from_number(number: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|t| *t as u8 == number)
    }
}

/// Key of a row.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[allow(missing_docs)] // Each variant is the key of the objects with this name.
pub enum RowKey {
    Meta,
    Namespace(Name),
    Deployment(DeploymentId),
    Instance(InstanceId),
    Node(NodeId),
    Secret(SecretId),
    Config(ConfigId),
    User(UserId),
    Token(TokenId),
    JoinToken(JoinTokenId),
    Member(MemberId),
    /// Deployment and event number.
    Event(DeploymentId, u64),
    /// Index of the log entry that handled the request, so the oldest request comes first.
    Request(Revision),
    Clock,
    Volume(VolumeId),
    /// Index of the log entry that contained the line, and the number of the line.
    Audit(Revision, u32),
    Webhook(WebhookId),
    /// Webhook and event number.
    Delivery(WebhookId, u64),
    Leader,
    DataKey(KeyId),
    CaRotation,
    Level,
    /// The host.
    Certificate(String),
    SlotHome(Box<SlotKey>),
}

impl RowKey {
    /// The table of this key.
    pub const fn table(&self) -> Table {
        match self {
            Self::Meta => Table::Meta,
            Self::Namespace(_) => Table::Namespace,
            Self::Deployment(_) => Table::Deployment,
            Self::Instance(_) => Table::Instance,
            Self::Node(_) => Table::Node,
            Self::Secret(_) => Table::Secret,
            Self::Config(_) => Table::Config,
            Self::User(_) => Table::User,
            Self::Token(_) => Table::Token,
            Self::JoinToken(_) => Table::JoinToken,
            Self::Member(_) => Table::Member,
            Self::Event(..) => Table::Event,
            Self::Request(_) => Table::Request,
            Self::Clock => Table::Clock,
            Self::Volume(_) => Table::Volume,
            Self::Audit(..) => Table::Audit,
            Self::Webhook(_) => Table::Webhook,
            Self::Delivery(..) => Table::Delivery,
            Self::Leader => Table::Leader,
            Self::DataKey(_) => Table::DataKey,
            Self::CaRotation => Table::CaRotation,
            Self::Level => Table::Level,
            Self::Certificate(_) => Table::Certificate,
            Self::SlotHome(_) => Table::SlotHome,
        }
    }
}

/// A row.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)] // Each variant is the object with this name.
pub enum Row {
    Meta(Arc<ClusterMeta>),
    Namespace(Arc<Namespace>),
    Deployment(Arc<Deployment>),
    Instance(Arc<Instance>),
    Node(Arc<Node>),
    Secret(Arc<Secret>),
    Config(Arc<Config>),
    User(Arc<Account>),
    Token(Arc<ApiToken>),
    JoinToken(Arc<JoinToken>),
    Member(Arc<Member>),
    Event(Arc<Event>),
    Request(Arc<PastRequest>),
    Clock(Clock),
    Volume(Arc<Volume>),
    Audit(Arc<AuditEntry>),
    Webhook(Arc<Webhook>),
    Delivery(Arc<Delivery>),
    Leader(Arc<Leader>),
    DataKey(Arc<DataKey>),
    CaRotation(Arc<CaRotation>),
    Level(ClusterVersionRow),
    Certificate(Arc<Certificate>),
    SlotHome(Arc<SlotHome>),
}

impl Row {
    /// The key of this row.
    pub fn key(&self) -> RowKey {
        match self {
            Self::Meta(_) => RowKey::Meta,
            Self::Namespace(o) => RowKey::Namespace(o.name.clone()),
            Self::Deployment(o) => RowKey::Deployment(o.id),
            Self::Instance(o) => RowKey::Instance(o.id),
            Self::Node(o) => RowKey::Node(o.id),
            Self::Secret(o) => RowKey::Secret(o.id),
            Self::Config(o) => RowKey::Config(o.id),
            Self::User(o) => RowKey::User(o.id),
            Self::Token(o) => RowKey::Token(o.id),
            Self::JoinToken(o) => RowKey::JoinToken(o.id),
            Self::Member(o) => RowKey::Member(o.id),
            Self::Event(o) => RowKey::Event(o.deployment, o.id),
            Self::Request(o) => RowKey::Request(o.revision),
            Self::Clock(_) => RowKey::Clock,
            Self::Volume(o) => RowKey::Volume(o.id),
            Self::Audit(o) => RowKey::Audit(o.revision, o.part),
            Self::Webhook(o) => RowKey::Webhook(o.id),
            Self::Delivery(o) => RowKey::Delivery(o.webhook, o.number),
            Self::Leader(_) => RowKey::Leader,
            Self::DataKey(o) => RowKey::DataKey(o.id),
            Self::CaRotation(_) => RowKey::CaRotation,
            Self::Level(_) => RowKey::Level,
            Self::Certificate(o) => RowKey::Certificate(o.host.clone()),
            Self::SlotHome(o) => RowKey::SlotHome(Box::new(o.key())),
        }
    }
}

/// A written or deleted row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowChange {
    /// The key.
    pub key: RowKey,
    /// The new row. None if it was deleted.
    pub row: Option<Row>,
}
