//! The shared data types: ids, names, resources, statuses and durations, and the validation of specifications.
//!
//! The crate is pure: it has no clock, no randomness, no I/O and no hash-ordered iteration. The crates `proto` and `api` define
//! how the types are encoded.

mod backup;
mod calendar;
mod canary;
mod check;
mod cluster_version;
mod container;
mod data;
mod error_text;
mod exit;
mod feature;
mod health;
mod id;
pub mod image;
mod incarnation;
pub mod ingress;
mod interruption;
mod job;
mod lifecycle;
mod log_policy;
pub mod metrics;
mod mount;
mod name;
pub mod network;
mod node;
mod one_off;
pub mod output;
mod plural;
mod problem;
mod process;
mod quantity;
mod release;
mod released;
mod schemas;
mod security;
mod spec;
pub mod spec_limits;
mod spec_parts;
mod start;
mod status;
mod time;
pub mod traffic;
mod transfer;
mod update;
mod upload;
mod validate;
mod violation;
mod webhook;

pub use backup::{BackupLocation, BackupMode, BackupPolicy, BucketOptions, Retention, StoredBackup};
pub use calendar::{Calendar, CalendarError};
pub use canary::{CanaryPolicy, ErrorRate};
pub use check::{CheckSpec, Probe};
pub use cluster_version::ClusterVersion;
pub use container::{ContainerOptions, Device, Ulimit};
pub use error_text::without_error_number;
pub use exit::{ExitOutcome, ExitStatus, StartFailure, UnknownExit};
pub use feature::Feature;
pub use health::{FailingCheck, Health};
pub use id::*;
pub use incarnation::{ClusterIncarnation, ClusterIncarnationError};
pub use interruption::Interruption;
pub use job::{Concurrency, IndexStatus, Overlap, Parallel, Schedule};
pub use lifecycle::{DependencySpec, Prerequisite, RestartOn};
pub use log_policy::LogPolicy;
pub use mount::{MountSpec, Permission, VolumeDriver, VolumeKind, is_export};
pub use name::{Name, NameError, invisible};
pub use node::{NodeCapacity, NodeInfo, NodeStatus, RuntimeReport};
pub use one_off::{OneOff, OneOffOptions};
#[doc(hidden)]
pub use plural::counted;
pub use problem::{ProblemKind, ProblemSource, SubjectKind, TimelineKind};
pub use process::{ProcessOptions, signal};
pub use quantity::{Cpu, Memory, QuantityError};
pub use release::{OnReleaseFailure, ReleasePolicy, ReleaseStatus};
pub use released::{DeploymentSpec, Volume};
pub use security::{HostPaths, SecurityLevel, export_violation, security_violations};
pub use spec::{Kind, NetworkMode, OnNodeLoss, RuntimeKind, Specification};
pub use spec_parts::{
    Autoscale, CheckAction, CheckKind, Constraint, Dependency, DependencyCondition, EnvValue, HealthCheck, ImageConfig,
    Placement, Port, Protocol, PullPolicy, ResourceAmounts, Resources, RestartPolicy, Spread, UserConfig,
};
pub use start::{Obstacle, PullProgress};
pub use status::{Condition, DeploymentStatus, Goal, InstanceState, StopCause};
pub use time::{Span, SpanError, Timestamp};
pub use transfer::{CopyMark, FINAL_PASS, LIVE_PASS, REPLACED_VOLUME_MARK, TransferKind, TransferPhase, VolumeNote};
pub use update::{UpdateOrder, UpdateParallelism, UpdatePolicy};
pub use upload::{Upload, UploadChanges};
pub use validate::{check, validate};
pub use violation::{Rule, Violation};
pub use webhook::{EventFilter, HookKind, WebhookFormat};
