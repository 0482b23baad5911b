//! The networks that separate the deployments of one namespace.

use serde::{Deserialize, Serialize};

use crate::{NetworkMode, Specification};

/// The networks that a deployment joins. Two instances of a namespace reach each other if they have one in common.
///
/// Without any name, the deployment is in the open network [`Network::DEFAULT`].
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Networks {
    /// Networks that also lead out of the namespace.
    pub open: Vec<String>,
    /// Networks that lead only to their members.
    pub internal: Vec<String>,
}

/// One network of a namespace. An open and an internal one with the same name are different networks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network<'a> {
    pub name: &'a str,
    pub is_internal: bool,
}

impl Network<'_> {
    /// The network of each deployment that names none.
    pub const DEFAULT: Network<'static> = Network { name: "default", is_internal: false };
}

impl Networks {
    /// Whether no network is named.
    pub fn is_default(&self) -> bool {
        self.open.is_empty() && self.internal.is_empty()
    }

    /// All networks, the open ones first. There is at least one.
    pub fn all(&self) -> impl Iterator<Item = Network<'_>> {
        let open = self.open.iter().map(|name| Network { name, is_internal: false });
        let internal = self.internal.iter().map(|name| Network { name, is_internal: true });
        open.chain(internal).chain(self.is_default().then_some(Network::DEFAULT))
    }

    /// Whether both have a network in common.
    pub fn meet(&self, other: &Self) -> bool {
        self.all().any(|own| other.all().any(|network| network == own))
    }

    /// Whether an instance can connect only to the members of its networks.
    pub fn are_internal(&self) -> bool {
        self.all().all(|network| network.is_internal)
    }
}

impl Specification {
    /// Whether the instances have no way out of their namespace.
    pub fn is_offline(&self) -> bool {
        self.network == NetworkMode::None || self.networks.are_internal()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn networks(open: &[&str], internal: &[&str]) -> Networks {
        let owned = |names: &[&str]| names.iter().map(ToString::to_string).collect();
        Networks { open: owned(open), internal: owned(internal) }
    }

    #[test]
    fn only_a_common_network_connects() {
        let both = networks(&["front"], &["back"]);
        assert!(both.meet(&networks(&["front"], &[])) && both.meet(&networks(&[], &["back"])));
        assert!(!both.meet(&Networks::default()) && !both.meet(&networks(&["back"], &["front"])));
        assert!(Networks::default().meet(&networks(&["front", "default"], &[])));
    }

    #[test]
    fn one_open_network_leads_out() {
        assert!(networks(&[], &["back", "data"]).are_internal());
        assert!(!networks(&["front"], &["back"]).are_internal() && !Networks::default().are_internal());
    }
}
