//! Tar archives. The `tar` crate only encodes single headers here, because its reader accepts a missing end marker and
//! does not know the sparse files of the pax format.

pub(crate) mod export;
pub(crate) mod import;
mod input;
pub(crate) mod layers;
mod pax;
mod sparse;
