//! Passes the views of a session to the network and the ingress of the host.

use ring_proto::Wire as _;
use ring_proto::agent::v1::IngressPart;
use ring_proto::state::v1 as wire;
use ring_types::ingress::{IngressEntry, IngressUpdate};
use ring_types::network::NetworkUpdate;

use super::SessionEnd;
use crate::context::Context;

#[derive(Default)]
pub(super) struct Views {
    /// The entries of an ingress update whose last part has not arrived.
    ingress_entries: Vec<IngressEntry>,
}

impl Views {
    pub(super) fn update_network(context: &Context, update: wire::NetworkUpdate) -> Result<(), SessionEnd> {
        let unreadable = |reason| SessionEnd::Disconnected(format!("unreadable network view: {reason}"));
        if let Some(network) = &context.network {
            network.update(NetworkUpdate::from_wire(update).map_err(unreadable)?);
        }
        Ok(())
    }

    /// Joins the parts of an update, so that the ingress never serves a partial view.
    pub(super) fn update_ingress(&mut self, context: &Context, part: IngressPart) -> Result<(), SessionEnd> {
        let unreadable = |reason: String| SessionEnd::Disconnected(format!("unreadable ingress view: {reason}"));
        let update = part.update.ok_or_else(|| unreadable("the update is missing".into()))?;
        let mut update = IngressUpdate::from_wire(update).map_err(|error| unreadable(error.to_string()))?;
        self.ingress_entries.append(&mut update.entries);
        if !part.more {
            update.entries = std::mem::take(&mut self.ingress_entries);
            context.ingress.update(update);
        }
        Ok(())
    }
}
