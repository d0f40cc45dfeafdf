//! The implementation of each tool.

mod actions_profile;
mod claim;
mod claims_profile;
mod describe;
mod gateway_profile;
mod get_run;
mod get_work;
mod list_processes;
mod list_runs;
mod receipt;
mod run_writes;
mod start_run;
mod take;
mod tools_profile;
mod upload;

pub(super) use claim::{RunningClaims, shorten_history, with_history};
pub(crate) use take::without_no_work;
pub(super) use upload::too_large_issue;
