//! Messages between the agent and a shim, and the environment of an instance.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::record::Record;
use crate::secret_files::Content;

/// Default search path for programs.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// Start order for a shim, sent to its standard input. It may contain secrets, so it must not appear on disk or on a command
/// line.
#[derive(Serialize, Deserialize)]
pub(crate) struct StartOrder {
    pub(crate) record: Record,
    /// With its private words. Messages use the command of the record.
    pub(crate) command: Vec<String>,
    pub(crate) environment: BTreeMap<String, String>,
    /// Contents of the mounted files.
    #[serde(default)]
    pub(crate) files: Vec<Content>,
}

/// Answer of a shim on its standard output, as one line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ShimAnswer {
    /// The start was attempted. The records contain the result.
    Done,
    /// Another shim has already executed the instance.
    Already,
    /// The instance was certainly not executed, because the records could not be written.
    Refused(String),
}

/// The environment of an instance: its own variables, and defaults for `PATH` and `HOME`. It contains no variables of the agent.
pub(crate) fn with_defaults(own: &BTreeMap<String, String>, home: &str) -> BTreeMap<String, String> {
    let mut all = BTreeMap::from([("PATH".to_owned(), PATH.to_owned()), ("HOME".to_owned(), home.to_owned())]);
    all.extend(own.iter().map(|(name, value)| (name.clone(), value.clone())));
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn workload_variables_override_defaults() {
        let own = BTreeMap::from([("PATH".to_owned(), "/opt".to_owned()), ("A".to_owned(), "1".to_owned())]);
        let all = with_defaults(&own, "/home");
        assert_eq!(all.get("PATH").unwrap(), "/opt");
        assert_eq!(all.get("HOME").unwrap(), "/home");
        assert_eq!(all.len(), 3);
    }
}
