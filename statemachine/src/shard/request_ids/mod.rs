//! Makes each request id take effect at most once, also when shards are added or restored.

pub mod homes;
pub mod request;
pub mod restore;
pub mod run_keys;
pub mod scheduled;
