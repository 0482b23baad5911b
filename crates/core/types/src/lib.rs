//! The shared data types: ids, names, resources, statuses and durations, and the validation of specifications.
//!
//! The crate is pure: it has no clock, no randomness, no I/O and no hash-ordered iteration. The crates `proto` and `api` define
//! how the types are encoded.

mod cluster;
pub mod image;
pub mod ingress;
pub mod network;
mod observation;
mod outcome;
mod schemas;
mod specification;
mod validate;
mod values;

pub use cluster::data_format::DataFormat;
pub use cluster::incarnation::{ClusterIncarnation, ClusterIncarnationError};
pub use cluster::node::{NodeCapacity, NodeInfo, NodeStatus, RuntimeReport};
pub use cluster::transfer::{CopyMark, FINAL_PASS, LIVE_PASS, REPLACED_VOLUME_MARK, TransferKind, TransferPhase, VolumeNote};
pub use observation::metrics;
pub use observation::output;
pub use observation::problem::{ProblemKind, ProblemSource, SubjectKind, TimelineKind};
pub use observation::traffic;
pub use observation::webhook::{EventFilter, HookKind, WebhookFormat};
pub use outcome::consequence::{Accepted, Consequence, ConsequenceKind, LossName};
pub use outcome::exit::{ExitOutcome, ExitStatus, StartFailure, UnknownExit};
pub use outcome::health::{FailingCheck, Health, Listener};
pub use outcome::interruption::Interruption;
pub use outcome::reason::Reason;
pub use outcome::start::{Obstacle, PullProgress};
pub use outcome::status::{Condition, DeploymentStatus, Goal, InstanceState, StopCause};
pub use specification::artifacts::Artifacts;
pub use specification::backup::{BackupLocation, BackupMode, BackupOrigin, BackupPolicy, BucketOptions, Retention, StoredBackup};
pub use specification::canary::{CanaryPolicy, ErrorRate};
pub use specification::check::{CheckSpec, Probe};
pub use specification::container::{ContainerOptions, Device, Ulimit};
pub use specification::data_paths::{DataPaths, ImageSettings};
pub use specification::job::{Concurrency, IndexStatus, Overlap, Parallel, Schedule};
pub use specification::lifecycle::{DependencySpec, Prerequisite, RestartOn};
pub use specification::literal_passwords::hide_passwords;
pub use specification::log_policy::LogPolicy;
pub use specification::mount::{MountSpec, Permission, VolumeDriver, VolumeKind, is_export};
pub use specification::networks::{Network, Networks};
pub use specification::one_off::{OneOff, OneOffOptions};
pub use specification::parts::{
    Autoscale, CheckAction, CheckKind, Constraint, Dependency, DependencyCondition, EnvValue, HealthCheck, ImageConfig,
    Placement, Port, Protocol, PullPolicy, ResourceAmounts, Resources, RestartPolicy, Spread, UserConfig,
};
pub use specification::passwords::is_password_name;
pub use specification::private::{NOT_SHOWN, ValuePlace, file_without_private, placeholder_message};
pub use specification::process::{ProcessOptions, signal};
pub use specification::release::{OnReleaseFailure, ReleasePolicy, ReleaseStatus};
pub use specification::security::{HostPaths, SecurityLevel, export_violation, security_violations};
pub use specification::spec::{Kind, NetworkMode, OnNodeLoss, RuntimeKind, Specification};
pub use specification::spec_limits;
pub use specification::update::{UpdateOrder, UpdateParallelism, UpdatePolicy};
pub use specification::upload::{Upload, UploadChanges};
pub use validate::violation::{Rule, Violation};
pub use validate::{check, check as validate};
pub use values::backoff::Backoff;
pub use values::calendar::{Calendar, CalendarError};
pub use values::error_text::without_error_number;
pub use values::error_text::{causes, root_cause, with_causes};
pub use values::id::*;
pub use values::name::{Name, NameError, invisible};
pub use values::plural::counted;
pub use values::quantity::{Cpu, Memory, QuantityError};
pub use values::shell::shell_quote;
pub use values::time::{Span, SpanError, Timestamp};
