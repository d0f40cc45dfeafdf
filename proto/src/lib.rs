//! The data types of log entries, replies and messages between nodes, and their encoding.

pub mod assignment;
pub mod bindings;
pub mod caller;
pub mod catalog;
pub mod check;
pub mod claims;
pub mod codec;
pub mod entry;
mod event_name;
pub mod feature_level;
pub mod figures;
pub mod homes;
pub mod id;
pub mod inbox;
#[cfg(feature = "peers")]
pub mod peers;
pub mod query;
pub mod refusal;
pub mod reply;
pub mod request;
pub mod retention;
mod runs_key;
pub mod settings;
pub mod shard;
pub mod stored_process;
pub mod usage;

pub use assignment::*;
pub use caller::*;
pub use check::*;
pub use claims::*;
pub use entry::*;
pub use event_name::EventName;
pub use feature_level::*;
pub use id::*;
pub use inbox::*;
pub use query::*;
pub use refusal::*;
pub use reply::*;
pub use request::*;
pub use usage::*;
