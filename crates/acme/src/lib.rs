//! Orders and renews the certificates of routes with ACME (RFC 8555). Only the leader acts.
//!
//! Orders, keys and the delays after failed orders are in the state, so a new leader continues them. Ingress nodes answer
//! HTTP-01 challenges with the thumbprint of the account, so no challenge is stored.
//!
//! | part | content |
//! |---|---|
//! | `leader`, `schedule` | the loop that starts attempts, and its pure decisions |
//! | `attempt`, `cluster` | one step for one host, and its access to the state |
//! | `name_check` | the test that a name leads to an ingress node |
//! | `service`, `order`, `registration`, `account_key`, `transport` | the protocol |

mod account_key;
mod attempt;
mod cluster;
mod failure;
mod leader;
mod name_check;
mod order;
mod registration;
mod schedule;
mod service;
#[cfg(test)]
mod tests;
mod transport;

pub use leader::run;
