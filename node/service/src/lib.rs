//! A node without listeners: the tools, the operations, the background work of leaders, and [`node::Node`], which starts all of it.

// Files that the tests of the pages share name this crate.
#[cfg(test)]
extern crate self as quorate_service;

pub mod api;
pub mod backup;
pub mod evaluator;
pub mod intents;
pub mod jobs;
pub mod node;
pub mod operations;
pub mod organization;
pub mod rehearsal;
pub mod runner;
pub mod standing;
