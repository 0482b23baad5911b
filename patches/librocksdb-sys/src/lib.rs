//! The C interface of RocksDB. See docs/design/0007-building-rocksdb.md.

#![allow(nonstandard_style)]

// Only the C++ code calls this library.
use lz4_sys as _;

include!(concat!(env!("OUT_DIR"), "/bindings.rs"));
