//! The ports of `quorate-env`, simulated.

pub mod disk;
pub mod messages;
pub mod metrics;
pub mod network;
pub mod rows;
pub mod services;
pub mod sites;
pub mod store;
pub mod troubles;
