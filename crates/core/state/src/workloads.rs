//! The life of jobs and workers, from their images to their results.

pub(crate) mod artifacts;
pub(crate) mod attempt_outcome;
pub(crate) mod chain;
pub(crate) mod completion;
pub(crate) mod dependencies;
pub(crate) mod finished;
pub(crate) mod image;
mod image_copies;
pub(crate) mod job_data;
pub(crate) mod job_images;
pub(crate) mod listeners;
pub(crate) mod parallel;
mod primary;
pub(crate) mod retention;
pub(crate) mod scale;
pub(crate) mod schedule;
pub(crate) mod verdict;
