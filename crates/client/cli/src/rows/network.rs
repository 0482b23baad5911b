//! Tables of the cluster network.

use ring_api::model::{NetworkNamespace, NetworkNode, NetworkStatus};

use crate::error::CliError;
use crate::format::Format;
use crate::output::{Cell, ListView, ObjectView, Row, TerminalInfo, View};

fn joined<T: ToString>(items: &[T]) -> Cell {
    items.iter().map(ToString::to_string).collect::<Vec<_>>().join(",").into()
}

impl Row for NetworkNode {
    const COLUMNS: &'static [(&'static str, bool)] =
        &[("Node", false), ("Block", false), ("Port", false), ("Runtimes", false), ("Mtu", true), ("Endpoints", true)];

    fn cells(&self) -> Vec<Cell> {
        vec![
            self.name.as_str().into(),
            joined(self.block.as_slice()),
            joined(self.port.as_slice()),
            joined(&self.runtimes),
            joined(self.mtu.as_slice()),
            joined(&self.endpoints),
        ]
    }
}

impl Row for NetworkNamespace {
    const COLUMNS: &'static [(&'static str, bool)] = &[("Namespace", false), ("Enabled", false), ("Instances outside", false)];

    fn cells(&self) -> Vec<Cell> {
        let outside: u32 = self.missing.iter().map(|missing| missing.instances).sum();
        vec![self.name.as_str().into(), Cell::status(if self.enabled { "yes" } else { "no" }), outside.to_string().into()]
    }
}

impl View for NetworkStatus {
    fn render(&self, format: Format, screen: TerminalInfo) -> Result<String, CliError> {
        if format.is_for_programs() {
            return ObjectView(self).render(format, screen);
        }
        let state = if self.enabled { "enabled" } else { "disabled" };
        let ranges = self.range.zip(self.service_range).map(|(all, services)| format!(", range {all}, virtual IPs {services}"));
        let nodes = ListView(self.nodes.clone()).render(format, screen)?;
        let namespaces = ListView(self.namespaces.clone()).render(format, screen)?;
        Ok(format!("Cluster network: {state}{}\n\n{nodes}\n\n{namespaces}", ranges.unwrap_or_default()))
    }
}
