//! Runs `iptables` and `iptables-restore`.

use std::io;
use std::path::PathBuf;

use crate::program;

const IPTABLES: &str = "iptables";
const RESTORE: &str = "iptables-restore";

/// Waits five seconds for the lock, which container engines take too.
const WAIT: [&str; 2] = ["-w", "5"];

/// The path of `iptables`. None unless both programs are installed.
pub fn path() -> Option<PathBuf> {
    program::find_program(RESTORE).and(program::find_program(IPTABLES))
}

/// Returns the chains and rules of a table, in the format of `iptables -S`.
pub async fn list(table: &str) -> io::Result<String> {
    program::run(IPTABLES, &arguments(table, &["-S"]), "").await
}

/// Applies a script, atomically for each table. Chains that the script does not declare keep their rules.
pub async fn restore(script: &str) -> io::Result<()> {
    program::run(RESTORE, &[WAIT[0], WAIT[1], "--noflush"], script).await.map(drop)
}

/// `rule` starts with the name of the chain.
pub async fn has_rule(table: &str, rule: &[&str]) -> io::Result<bool> {
    program::succeeds(IPTABLES, &arguments(table, &[&["-C"], rule].concat())).await
}

/// Deletes all copies of a rule, because a lost reply can have created a duplicate. Succeeds if there is none.
pub async fn delete_rule(table: &str, rule: &[&str]) -> io::Result<()> {
    while has_rule(table, rule).await? {
        program::run(IPTABLES, &arguments(table, &[&["-D"], rule].concat()), "").await?;
    }
    Ok(())
}

/// Deletes a chain to which no rule jumps. Succeeds if it does not exist.
pub async fn delete_chain(table: &str, chain: &str) -> io::Result<()> {
    if program::succeeds(IPTABLES, &arguments(table, &["-n", "-L", chain])).await? {
        for verb in ["-F", "-X"] {
            program::run(IPTABLES, &arguments(table, &[verb, chain]), "").await?;
        }
    }
    Ok(())
}

fn arguments<'a>(table: &'a str, rest: &[&'a str]) -> Vec<&'a str> {
    [&[WAIT[0], WAIT[1], "-t", table], rest].concat()
}
