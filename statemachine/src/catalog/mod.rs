//! The catalog group: drafts, published versions, role maps, signing keys, the cluster's nodes, and the audit record.
//!
//! The server checks who may do what before it proposes a command (PUB-WHO). The rest is checked here.

pub mod agent_keys;
mod apply;
pub mod auditors;
pub mod bindings;
mod command;
pub mod deputies;
pub mod divergence;
pub mod held;
pub mod keys;
pub mod limits;
pub mod names;
pub mod pauses;
pub mod protections;
pub mod read;
pub mod restore;
pub mod restore_log;
pub mod roles;
pub mod rows;
pub mod schedules;
pub mod stores;
pub mod suggestions;

pub use apply::apply;
pub use command::once::{EXECUTED_MAX, executed};
pub use command::people::{FORGOTTEN_AFTER, FORGOTTEN_MAX, PEOPLE_MAX};
pub use command::process::refuse_changed_draft;
