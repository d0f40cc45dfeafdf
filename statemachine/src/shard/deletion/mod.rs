//! Deletes ended runs, their files, and incomplete uploads.

pub mod chunks;
pub mod file_retention;
pub mod retention;
