//! Enables IP forwarding without turning the host into a router.
//!
//! If forwarding is off, the first user records the interfaces of the host, blocks forwarding between them, and enables it. The
//! last user reverts this, unless a new interface may need forwarding. If the administrator has enabled it, ring changes nothing.

mod adopt;
mod guard;
mod record;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::Path;
use std::{fs, io};

use ring_types::network::INTERFACE;

use crate::interfaces::{self, InterfaceKind};
pub use record::User;
use record::{Record, RecordFile};

const SETTING: &str = "/proc/sys/net/ipv4/ip_forward";

/// Whether the host forwards packets, for any reason.
pub fn is_enabled() -> io::Result<bool> {
    Ok(fs::read_to_string(SETTING)?.trim() != "0")
}

/// Checks that this process could enable forwarding. Changes nothing.
pub fn check_writable() -> io::Result<()> {
    fs::File::options().write(true).open(SETTING).map(drop)
}

/// The need of one user for forwarding. It outlives the process, because instances do.
#[derive(Debug)]
pub struct Forwarding {
    file: RecordFile,
    user: User,
}

impl Forwarding {
    /// Changes nothing. All users of an agent pass the same `dir` for the record.
    pub fn new(dir: &Path, user: User) -> Self {
        Self { file: RecordFile::new(dir), user }
    }

    /// Can be repeated, and then restores the setting and the rules that other programs have removed.
    pub async fn enable(&self) -> io::Result<()> {
        let _lock = self.file.lock().await?;
        if is_enabled()? {
            let Some(record) = self.file.read()? else { return Ok(()) };
            return self.join(record).await;
        }
        let users = self.file.read()?.map_or_default(|record| record.users);
        let mut record = Record::new(of_host(interfaces::names()?), users)?;
        record.users.insert(self.user);
        // The record and the rules come first, so that a crash leaves no router and no change without its record.
        self.file.write(&record)?;
        guard::apply(&record.interfaces).await?;
        set("1")
    }

    /// Disables forwarding if ring has enabled it, and neither another user nor a new interface may need it.
    pub async fn release(&self) -> io::Result<()> {
        if !self.file.exists() {
            return Ok(());
        }
        let _lock = self.file.lock().await?;
        let Some(mut record) = self.file.read()? else { return self.file.delete() };
        if record.users.remove(&self.user) {
            self.file.write(&record)?;
        }
        if !record.users.is_empty() {
            return Ok(());
        }
        // The interfaces reveal the users that are not in the record: engines, other agents and earlier releases.
        let is_own = |name: &str| self.user == User::ClusterNetwork && name == INTERFACE;
        if let Some(name) = interfaces::names()?.difference(&record.interfaces).find(|name| !is_own(name)) {
            tracing::warn!("IP forwarding stays enabled, because the interface {name} may need it");
            return Ok(());
        }
        set("0")?;
        guard::remove().await?;
        self.file.delete()
    }

    async fn join(&self, mut record: Record) -> io::Result<()> {
        if record.users.insert(self.user) {
            self.file.write(&record)?;
        }
        if guard::is_applied().await { Ok(()) } else { guard::apply(&record.interfaces).await }
    }
}

fn of_host(mut names: BTreeSet<String>) -> BTreeSet<String> {
    names.retain(|name| InterfaceKind::of(name) == InterfaceKind::Host);
    names
}

fn set(value: &str) -> io::Result<()> {
    fs::write(SETTING, value)
        .map_err(|error| io::Error::new(error.kind(), format!("cannot write {SETTING}: {error}; set it to {value}")))
}
