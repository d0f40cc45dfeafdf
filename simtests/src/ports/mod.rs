//! The ports of `quorate-env`, simulated.

pub mod disk;
pub mod metrics;
pub mod network;
mod rows;
pub mod services;
pub mod store;
