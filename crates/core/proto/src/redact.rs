//! `Debug` for messages with secrets. The output contains the fields, but not the secret values.

use std::fmt;

use crate::agent::v1::{BackupRepository, ClaimResult, MountedFile, RegistryLogin};
use crate::cluster::v1::{JoinReply, JoinRequest};
use crate::state::v1::{Logins, ServedCertificate};

/// Placeholder for a secret value.
struct Redacted;

impl fmt::Debug for Redacted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<hidden>")
    }
}

impl fmt::Debug for ClaimResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClaimResult")
            .field("instance_id", &self.instance_id)
            .field("granted", &self.granted)
            .field("secret_environment", &self.secret_environment.keys().map(|name| (name, Redacted)).collect::<Vec<_>>())
            .field("config_error", &self.config_error)
            .field("files", &self.files)
            .field("registry", &self.registry)
            .field("exports", &self.exports)
            .field("volume_ids", &self.volume_ids)
            .field("slot_volumes", &self.slot_volumes)
            .field("used_data", &self.used_data)
            .field("data_paths", &self.data_paths)
            .field("images", &self.images)
            .field("other_uploads", &self.other_uploads)
            .field("known_successors", &self.known_successors)
            .finish()
    }
}

impl fmt::Debug for BackupRepository {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BackupRepository").field("location", &self.location).field("path", &self.path).finish_non_exhaustive()
    }
}

impl fmt::Debug for Logins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Logins").field("namespace", &self.namespace).field("secret", &self.secret).finish_non_exhaustive()
    }
}

impl fmt::Debug for MountedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MountedFile")
            .field("destination", &self.destination)
            .field("content", &Redacted)
            .field("secret", &self.secret)
            .finish()
    }
}

impl fmt::Debug for RegistryLogin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RegistryLogin")
            .field("server", &self.server)
            .field("username", &self.username)
            .field("password", &Redacted)
            .finish()
    }
}

impl fmt::Debug for JoinRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JoinRequest")
            .field("token_id", &self.token_id)
            .field("token_secret", &Redacted)
            .field("role", &self.role)
            .field("name", &self.name)
            .field("node_id", &self.node_id)
            .field("address", &self.address)
            .field("api_address", &self.api_address)
            .field("request_id", &self.request_id)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for JoinReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JoinReply")
            .field("cluster_id", &self.cluster_id)
            .field("node_id", &self.node_id)
            .field("node_name", &self.node_name)
            .field("member_id", &self.member_id)
            .field("secret_key", &Redacted)
            .field("control_addresses", &self.control_addresses)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for ServedCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServedCertificate").field("host", &self.host).field("pem", &Redacted).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_not_shown() {
        let claim = ClaimResult { secret_environment: [("KEY".to_owned(), "hunter2".to_owned())].into(), ..Default::default() };
        let claim = ClaimResult {
            files: vec![MountedFile { content: b"hunter2".to_vec(), secret: true, ..Default::default() }],
            registry: Some(RegistryLogin { password: "hunter2".to_owned(), ..Default::default() }),
            ..claim
        };
        let request = JoinRequest { token_secret: "hunter2".to_owned(), ..Default::default() };
        let reply = JoinReply { secret_key: b"hunter2".to_vec(), ..Default::default() };
        let certificate = ServedCertificate { pem: "hunter2".to_owned(), ..Default::default() };
        assert!(format!("{claim:?}").contains("KEY"));
        for shown in [format!("{claim:?}"), format!("{request:?}"), format!("{reply:?}"), format!("{certificate:?}")] {
            assert!(shown.contains("<hidden>"), "{shown}");
            assert!(!shown.contains("hunter2") && !shown.contains("104, 117, 110"), "{shown}");
        }
    }
}
