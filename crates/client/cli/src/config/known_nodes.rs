//! The stored list of control nodes, which commands use when the configured ones do not answer.

use ring_api::API_PORT;
use ring_api::client::{BY_HOST, Hosts, Trust};
use ring_types::Timestamp;
use serde::{Deserialize, Serialize};
use url::Url;

use crate::error::CliError;

/// The control nodes of a cluster, as the cluster reported them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ControlNodes {
    /// URLs of the configured hosts. The list is valid only for them.
    pub(crate) named: String,
    /// URLs of all control nodes.
    pub(crate) urls: Vec<String>,
    /// Fingerprint of the authority of these control nodes, if the configured hosts use plain HTTP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) authority: Option<String>,
    /// Time of the request.
    pub(crate) asked_at: Timestamp,
}

impl ControlNodes {
    /// Returns whether the list belongs to these hosts.
    pub(crate) fn is_valid_for(&self, named: &Hosts) -> bool {
        self.named == named.to_string()
    }

    /// Appends the control nodes to the configured hosts, which keep their priority.
    pub(crate) fn extend(&self, named: Hosts) -> Result<Hosts, CliError> {
        if !self.is_valid_for(&named) {
            return Ok(named);
        }
        let own: Vec<_> = named.urls().iter().map(Url::to_string).collect();
        let further = self.urls.iter().filter(|url| !own.contains(url));
        let all: Vec<_> = own.iter().chain(further).map(String::as_str).collect();
        Ok(Hosts::parse(&all.join(","), BY_HOST, API_PORT)?)
    }

    /// The trusted authority for these control nodes. `None`: the same as for the configured hosts.
    pub(crate) fn trust(&self, named: &Hosts) -> Option<Trust> {
        let pinned = self.authority.as_deref().filter(|_| self.is_valid_for(named));
        pinned.and_then(|fingerprint| Trust::pinned(fingerprint).ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_of_other_hosts_is_not_used() {
        let nodes = |named: &str| ControlNodes {
            named: named.into(),
            urls: vec!["https://c1:3030/".into(), "https://c2:3030/".into()],
            authority: None,
            asked_at: Timestamp(0),
        };
        let hosts = || Hosts::parse("c1", BY_HOST, API_PORT).unwrap();
        assert_eq!(nodes("https://c1:3030").extend(hosts()).unwrap().to_string(), "https://c1:3030, https://c2:3030");
        assert_eq!(nodes("https://other:3030").extend(hosts()).unwrap().to_string(), "https://c1:3030");
    }
}
