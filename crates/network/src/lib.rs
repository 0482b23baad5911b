//! The cluster network of one host.
