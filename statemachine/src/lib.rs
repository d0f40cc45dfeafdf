//! The replicated state machine: applies log entries to a group's state, reads it, and coordinates request ids between
//! shards. Pure and synchronous.
//!
//! **A text that a command stores in a row never changes**, such as the note of an escalation or an issue in a hand-off. Otherwise,
//! replicas of two releases would compute different rows, and stop. Other words need a new [rule](replay).

pub mod catalog;
pub mod coordinator;
pub mod digest;
pub mod gates;
mod key_bytes;
pub mod layout;
pub mod machine;
pub mod replay;
pub mod rights;
pub mod shard;
pub mod store;
pub mod transfer;
pub mod undone;

pub use coordinator::Coordinator;
pub use digest::digest;
pub use machine::Machine;
pub use shard::query;
