//! The groups of a node: their interface, and its implementations on Raft and in memory. No other crate uses openraft.

pub mod blocker;
pub mod direct_calls;
pub mod format1;
pub mod groups;
pub mod memory;
pub mod raft;
