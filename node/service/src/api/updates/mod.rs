//! Resources that clients read, and the updates that they wait for.

pub(crate) mod changes;
pub mod resources;
pub mod subscriptions;
pub(crate) mod wait;
pub(crate) mod waves;
