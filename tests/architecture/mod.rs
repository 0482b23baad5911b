//! Checks the rules of `docs/architecture.md` that a program can check.

mod mechanisms;
mod sources;

mod documentation;
mod edges;
mod features;
mod import_circles;
mod language;
mod lock_files;
mod purity;
mod size;
mod skips;
mod versions;
