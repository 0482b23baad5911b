//! The steps that the task of an instance can take.

use ring_state::InstanceReport;
use ring_types::Span;

use crate::instance::record::Record;

/// One step. Afterwards the facts have changed or are read again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Wait until a fact changes.
    Wait,
    /// Wait for this time, or until a fact changes.
    WaitFor(Span),
    /// Inspect the instance in the runtime.
    Inspect,
    /// Request the claim from the cluster.
    AskClaim,
    /// Write this record to the ledger.
    Write(Box<Record>, Durability),
    /// Pull the image and create the instance.
    Prepare,
    /// Start the instance.
    Start,
    /// Stop the instance with this grace period.
    Stop(Span),
    /// Remove the instance from the runtime.
    Remove,
    /// Queue this report until it is committed. A later report of the same instance replaces it.
    Report(Box<InstanceReport>),
    /// Delete the record, because neither this host nor the cluster has the instance.
    Forget,
}

/// When a record counts as written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// After an fsync.
    Fsync,
    /// Immediately. If a crash of the host loses the record, the agent repeats a request but loses no exit status.
    Lazy,
}
