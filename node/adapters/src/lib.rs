//! Implements the ports of `quorate-env` for a real machine. Nothing here is simulated.

pub mod archive;
pub mod blocking;
pub mod clock;
mod cloud_stores;
pub mod connections;
pub mod data_folder;
mod dns;
pub mod engine;
pub mod evaluator;
mod folder_store;
mod free_space;
pub mod http_client;
pub mod listener_tls;
pub mod notices;
pub mod object_storage;
pub mod other_cluster;
pub mod outbox;
pub mod peers;
pub mod stateful_set;
pub mod tcp;
pub mod telemetry;
