//! The settings of the node and the control node on this host.

use super::agent::AgentSection;
use super::control::{MembersSection, SchedulerSection, UpgradeSection, WebhooksSection};
use super::dashboard::DashboardSection;
use super::image_store::ImageStoreSection;
use super::images::ImagesSection;
use super::ingress::IngressSection;
use super::logs::LogsSection;
use super::network::NetworkSection;
use super::rest::{LimitsSection, TlsSection};
use super::runtime::RuntimeSection;
use super::security::SecuritySection;
use super::telemetry::TelemetrySection;
use crate::section::{Nested, section};

section! {
    /// `[server]`
    pub struct ServerSection {
        scheduler: SchedulerSection => Nested;
        members: MembersSection => Nested;
        upgrade: UpgradeSection => Nested;
        agent: AgentSection => Nested;
        images: ImagesSection => Nested;
        image_store: ImageStoreSection => Nested;
        logs: LogsSection => Nested;
        runtime: RuntimeSection => Nested;
        network: NetworkSection => Nested;
        ingress: IngressSection => Nested;
        webhooks: WebhooksSection => Nested;
        dashboard: DashboardSection => Nested;
        tls: TlsSection => Nested;
        limits: LimitsSection => Nested;
        security: SecuritySection => Nested;
        telemetry: TelemetrySection => Nested;
    }
}
