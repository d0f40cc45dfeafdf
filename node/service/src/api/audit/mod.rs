//! The audit log and the records of runs.

pub(crate) mod audit_log;
pub(crate) mod audit_page;
mod notes;
mod restore_entries;
pub(crate) mod run_record;
mod stream;
