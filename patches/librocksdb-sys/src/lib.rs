//! The C interface of RocksDB. See docs/design/code.md#rocksdb.

#![allow(nonstandard_style)]

// Only the C++ code calls this library.
use lz4_sys as _;

include!(concat!(env!("OUT_DIR"), "/bindings.rs"));

/// Makes glibc return each large block to the system when RocksDB frees it. See docs/design/code.md#memory.
pub fn return_large_blocks() {
    #[cfg(target_env = "gnu")]
    {
        use std::ffi::c_int;
        unsafe extern "C" {
            safe fn mallopt(parameter: c_int, value: c_int) -> c_int;
        }
        const M_MMAP_THRESHOLD: c_int = -3;
        // This is the default, but glibc raises a threshold that nobody has set.
        mallopt(M_MMAP_THRESHOLD, 128 << 10);
    }
}
