//! Migrates the record of the forwarding that the micro-VM runtime has stored by itself.

use std::collections::BTreeSet;
use std::io;

use super::{Forwarding, Record, is_enabled, of_host};

impl Forwarding {
    /// Takes over the forwarding that an earlier release has enabled with its own record. `existing` lists the interfaces of
    /// that time.
    pub async fn adopt(&self, mut existing: BTreeSet<String>) -> io::Result<()> {
        let _lock = self.file.lock().await?;
        if !is_enabled()? {
            return Ok(());
        }
        existing.insert("lo".to_owned());
        let record = self.file.read()?.map_or_else(|| Record::new(of_host(existing), BTreeSet::new()), Ok)?;
        self.join(record).await
    }
}
