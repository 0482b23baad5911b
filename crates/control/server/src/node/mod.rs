//! Creation, join and operation of the hosts of a cluster.
//!
//! [`init`] creates a cluster, and [`join`] joins one. Both write files into the data directory. [`ControlNode::start`] and
//! [`AgentHost::load`] need only these files.

mod address_file;
mod agent_host;
mod cluster_port;
mod control_node;
mod copy_check;
mod dashboard;
mod error;
mod heartbeat_sink;
mod host;
mod init;
mod join;
mod leadership;
mod password_reset;
mod peer_discovery;
mod ports;
mod promotion;
mod raft_connector;
mod recovery;
mod rekeyer;
mod removal_watch;
mod renewal;
mod replacement;
mod restart;
mod restore;
mod rotation;
mod running_node;
mod start;
mod threads;
mod upgrade;

pub use crate::services::EnrolError;
pub use agent_host::AgentHost;
pub use error::NodeError;
pub use host::Settings;
pub use init::{InitOptions, init, init_stopped};
pub use join::{FormerNode, JoinOptions, JoinResult, join};
pub use leadership::release_leadership;
pub use password_reset::reset_password;
pub use recovery::{Recovered, Recovery, RecoveryPlan};
pub use restore::{RestoreOptions, RestoreResult, restore, restore_images};
pub use ring_ca::pki::host_name;
pub use ring_controller::{ControllerOptions, DeliveryOptions};
pub use ring_dispatcher::SecurityPolicy;
pub use ring_image_store::{BACKUP_FILE as IMAGES_FILE, BlobOptions};
pub use ring_planner::LeaseOptions;
pub use ring_rest::{ApiNotice, ApiSettings, ApiTlsMode, CallerLimits, ConnectionLimits, DashboardFile, DashboardSettings};
pub use ring_store::{BackupError, BackupSummary, Timing, inspect_backup};
pub use ring_webhooks::WebhookOptions;
pub use running_node::ControlNode;
pub use start::{StartOptions, StartingNode, has_joined};
