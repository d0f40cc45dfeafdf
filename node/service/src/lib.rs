//! A node without listeners: the tools, the background work of leaders, and [`node::Node`], which starts all of it.

// Files that the tests of the pages share name this crate.
#[cfg(test)]
extern crate self as quorate_service;

pub mod api;
pub mod audit;
pub mod backup;
pub mod deputies;
pub mod evaluator;
pub mod figures;
pub mod homes;
pub mod node;
pub mod notices;
pub mod organization;
pub mod outbox;
pub mod rehearsal;
pub mod retention;
pub mod timers;
