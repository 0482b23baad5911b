//! Table rows of namespaces. The rows of resources are in the files of their commands.

use ring_api::model::Namespace;

use crate::output::{Cell, Row};

impl Row for Namespace {
    const COLUMNS: &'static [(&'static str, bool)] =
        &[("Name", false), ("Created", false), ("Deployments", false), ("Secrets", true), ("Configs", true), ("Volumes", true)];

    fn cells(&self) -> Vec<Cell> {
        vec![
            self.name.as_str().into(),
            Cell::time(self.created_at),
            self.deployments.to_string().into(),
            self.secrets.to_string().into(),
            self.configs.to_string().into(),
            self.volumes.to_string().into(),
        ]
    }
}
