//! Volumes, the nodes that hold them, and their transfers and backups.

pub(crate) mod backup;
pub(crate) mod backup_retention;
mod container_files;
pub(crate) mod lineage;
pub(crate) mod node_data;
pub(crate) mod precedent;
pub(crate) mod slot_home;
pub(crate) mod transfer;
pub(crate) mod volume;
pub(crate) mod volume_users;
