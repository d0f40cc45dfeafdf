//! Deletes ended runs, their files, and incomplete uploads.

pub(crate) mod attached_files;
pub mod chunks;
pub mod file_retention;
pub mod retention;
