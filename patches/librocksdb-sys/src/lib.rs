//! The C interface of RocksDB. See docs/design/code.md#rocksdb.

#![allow(nonstandard_style)]

// Only the C++ code calls this library.
use lz4_sys as _;

include!(concat!(env!("OUT_DIR"), "/bindings.rs"));
