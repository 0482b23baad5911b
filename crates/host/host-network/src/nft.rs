//! Runs `nft`. All tables of ring are in the family `ip`.

use std::io;
use std::path::PathBuf;

use crate::program;

const NFT: &str = "nft";

/// None if `nft` is not installed.
pub fn path() -> Option<PathBuf> {
    program::find_program(NFT)
}

/// Runs a script as one transaction.
pub async fn apply(script: &str) -> io::Result<()> {
    program::run(NFT, &["-f", "-"], script).await.map(drop)
}

/// Whether the kernel would accept a script. Changes nothing.
pub async fn accepts(script: &str) -> bool {
    program::run(NFT, &["--check", "-f", "-"], script).await.is_ok()
}

/// Prints a `chain` or a `set` of a table.
pub async fn list(kind: &str, table: &str, name: &str) -> io::Result<String> {
    program::run(NFT, &["list", kind, "ip", table, name], "").await
}

/// Prints all tables with their chains and hooks, but without rules.
pub async fn list_chains() -> io::Result<String> {
    program::run(NFT, &["list", "chains"], "").await
}

/// False also if the kernel has no nftables.
async fn has_table(table: &str) -> io::Result<bool> {
    program::succeeds(NFT, &["list", "table", "ip", table]).await
}

/// Whether the chain `forward` of a table has a drop rule. A deleted or flushed table has none.
pub async fn forward_chain_drops(table: &str) -> bool {
    list("chain", table, "forward").await.is_ok_and(|rules| rules.contains(" drop"))
}

/// The script that deletes a table. It adds the table first, so that the deletion always succeeds.
pub fn deletion(table: &str) -> String {
    format!("add table ip {table}\ndelete table ip {table}\n")
}

/// Succeeds if the table, `nft` or the support of the kernel is missing.
pub async fn delete_table(table: &str) -> io::Result<()> {
    if path().is_some() && has_table(table).await? { apply(&deletion(table)).await } else { Ok(()) }
}
