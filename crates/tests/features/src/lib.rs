//! Enables the features that any crate of the workspace needs from a dependency. Each crate has this one as a dev-dependency, so
//! `cargo test -p CRATE` reuses the dependencies of every other test build.
