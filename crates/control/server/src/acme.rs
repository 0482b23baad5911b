//! Orders and renews the certificates of routes with ACME (RFC 8555). Only the leader acts.
//!
//! Orders, keys and the delays after failed orders are in the state, so a new leader continues them. Ingress nodes answer
//! HTTP-01 challenges with the thumbprint of the account, so these are not stored. For DNS-01, a job of the user creates
//! the TXT record, and the state contains the record and its runs.
//!
//! | part | content |
//! |---|---|
//! | `leader`, `schedule` | the loop that starts attempts, and its pure decisions |
//! | `attempt`, `cluster` | one step for one host, and its access to the state |
//! | `name_check`, `probe` | the test that a name leads to an ingress node |
//! | `hook`, `dns` | the progress of a TXT record: the runs of its hook, and its name servers |
//! | `service`, `order`, `registration`, `account_key`, `transport` | the protocol |

mod account_key;
mod attempt;
mod cluster;
mod dns;
mod failure;
mod hook;
mod leader;
mod name_check;
mod order;
mod probe;
mod registration;
mod schedule;
mod service;
#[cfg(test)]
mod tests;
mod transport;

pub(crate) use leader::run;
