//! Tests of the tools with groups in memory.
#![allow(clippy::unwrap_used, reason = "tests")]

mod arguments;
mod audit;
mod checks;
mod clock_jumps;
mod deletion;
mod deputies;
mod document_schema;
mod events;
mod figures;
mod figures_now;
mod files;
mod fleets;
mod formats;
mod forwarding;
mod give_back;
mod homes;
mod input_files;
mod limits;
mod lists;
mod logs;
mod pages;
mod repeated_leases;
mod requests;
mod requests_per_call;
mod retention;
mod retries;
mod run_keys;
mod schedules;
mod schemas;
pub(crate) mod server;
mod stored_formats;
mod supplier;
mod usage_limits;
mod workflows;
