//! The built files of the dashboard. Their sources are in `web/`.
//!
//! Only the program depends on this crate, so that new files rebuild no other crate.

/// A file of the dashboard.
#[derive(Clone, Copy)]
pub struct File {
    /// The path below `dist/`.
    pub path: &'static str,
    /// The media type.
    pub content_type: &'static str,
    /// The bytes of the file.
    pub content: &'static [u8],
    /// The compressed bytes, if they are shorter.
    pub gzip: Option<&'static [u8]>,
}

/// All files, sorted by path.
pub static FILES: &[File] = include!(concat!(env!("OUT_DIR"), "/files.rs"));
