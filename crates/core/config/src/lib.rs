//! The configuration of a host: the keys of `config.toml`, the directories of ring, and the secret key.
//!
//! A file in `sections/` declares each key once. Its field, its row in the reference, the search for unknown keys and the
//! messages about invalid values follow from this declaration.

mod check;
mod engine_sockets;
mod error;
mod file;
mod key;
mod key_location;
mod known_node;
mod local_api;
mod paths;
mod private;
mod reference;
mod secret_key;
mod section;
mod sections;
mod service;
mod values;

pub use check::InvalidValue;
pub use engine_sockets::{docker_host_from_env, engine_sockets, find_engine_socket};
pub use error::ConfigError;
pub use file::ConfigFile;
pub use key_location::KeyLocation;
pub use known_node::KnownNode;
pub use paths::Paths;
pub use private::write_private;
pub use reference::configuration_reference;
pub use secret_key::{SecretKeyError, create_secret_key, read_secret_key};
pub use sections::agent::AgentSection;
pub use sections::context::{ApiSection, ContextSection};
pub use sections::control::{MembersSection, SchedulerSection, UpgradeSection, WebhooksSection};
pub use sections::dashboard::DashboardSection;
pub use sections::image_store::ImageStoreSection;
pub use sections::images::ImagesSection;
pub use sections::ingress::{DEV_NODE_VARIABLE, IngressSection};
pub use sections::logs::LogsSection;
pub use sections::micro_vms::{CloudHypervisorSection, GuestImagesSection, GuestNetworkSection};
pub use sections::network::NetworkSection;
pub use sections::rest::{LimitsSection, TlsMode, TlsSection};
pub use sections::runtime::{DockerSection, ProcessSection, RuntimeSection};
pub use sections::security::SecuritySection;
pub use sections::server::ServerSection;
pub use sections::telemetry::TelemetrySection;
pub use service::{API_NAMES_FILE, PLANNED_REBOOT_FILE, SERVICE_CONFIG_FILE, has_service, node_variable, service_variable};
