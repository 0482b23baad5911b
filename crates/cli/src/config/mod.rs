//! Files of ring on this host: configuration, tokens and the secret key.

mod credentials;
mod dashboard;
pub(crate) mod edit;
mod engine_sockets;
mod file;
mod images;
mod ingress;
mod key_location;
mod known_nodes;
mod local_api;
mod network;
mod paths;
mod private;
mod reference;
mod secret_key;
mod telemetry;
mod unknown_keys;
mod values;

pub(crate) use credentials::{Credential, Credentials};
pub use dashboard::DashboardSection;
pub(crate) use engine_sockets::docker_host_from_env;
pub use engine_sockets::{engine_sockets, find_engine_socket};
pub use file::{
    AgentSection, ApiSection, CloudHypervisorSection, ConfigFile, ContextSection, DockerSection, GuestImagesSection,
    GuestNetworkSection, LimitsSection, MembersSection, ProcessSection, RuntimeSection, SchedulerSection, SecuritySection,
    ServerSection, TlsMode, TlsSection, UpgradeSection, WebhooksSection,
};
pub use images::ImagesSection;
pub use ingress::{DEV_NODE_VARIABLE, IngressSection};
pub(crate) use key_location::KeyLocation;
pub(crate) use known_nodes::ControlNodes;
pub use network::NetworkSection;
pub use paths::Paths;
pub use private::write_private;
pub use reference::configuration_reference;
pub use secret_key::{SecretKeyError, create_secret_key, read_secret_key};
pub use telemetry::TelemetrySection;
