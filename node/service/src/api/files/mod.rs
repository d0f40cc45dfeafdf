//! Uploaded files: where they are stored, how calls cite them, and how clients download them.

pub(crate) mod cited_files;
pub(crate) mod file;
pub(crate) mod input_files;
pub(crate) mod upload_store;
pub(crate) mod url;
