//! The Quorate node.

#[cfg(feature = "http")]
pub mod admin;
pub mod api;
#[cfg(feature = "http")]
pub mod audit;
#[cfg(feature = "http")]
pub mod auth;
#[cfg(feature = "http")]
pub mod backup;
#[cfg(all(feature = "http", feature = "rocks"))]
pub mod cli;
pub mod clock;
#[cfg(feature = "http")]
pub mod cluster;
#[cfg(feature = "http")]
pub mod config;
#[cfg(feature = "http")]
pub mod diagnostics;
pub mod engine;
#[cfg(feature = "http")]
pub mod evaluator;
pub(crate) mod fair_semaphore;
#[cfg(all(feature = "http", feature = "rocks"))]
mod format1;
pub mod groups;
#[cfg(feature = "http")]
pub mod http;
#[cfg(feature = "http")]
pub mod live;
pub mod memory;
#[cfg(feature = "http")]
pub mod notices;
#[cfg(feature = "http")]
pub mod object_storage;
#[cfg(feature = "http")]
pub mod outbox;
#[cfg(feature = "peers")]
pub mod peers;
pub mod raft;
#[cfg(feature = "peers")]
mod repeated_messages;
#[cfg(feature = "http")]
pub mod retention;
#[cfg(all(test, not(madsim)))]
mod samples;
#[cfg(all(feature = "http", feature = "rocks"))]
pub mod server;
#[cfg(feature = "http")]
pub mod telemetry;
pub mod timers;
#[cfg(feature = "http")]
pub mod web;
