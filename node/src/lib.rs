//! The `quorate` command: settings, commands, and a node on this machine. The other modules are those of the crates beside this one.

// Its `print!` and `println!` replace those of std.
#[macro_use]
extern crate quorate_cli;

pub mod commands;
pub mod config;
mod dev;
pub mod server;
pub mod version;

pub use quorate_adapters::{engine, object_storage, telemetry};
pub use quorate_env::{clock, live};
pub use quorate_http::{admin, auth, diagnostics, http};
pub use quorate_raft::{groups, memory, raft};
pub use quorate_service::jobs::timers;
pub use quorate_service::{api, backup, runner};
pub use quorate_web as web;

pub mod cluster {
    pub use quorate_adapters::stateful_set;
    pub use quorate_cluster::cluster::*;

    pub mod control {
        pub use quorate_adapters::data_folder::free_bytes;
        pub use quorate_cluster::cluster::control::*;
    }
}

pub mod evaluator {
    pub use quorate_adapters::evaluator::*;
    pub use quorate_service::evaluator::*;
}

pub mod notices {
    pub use quorate_adapters::notices::*;
    pub use quorate_service::jobs::notices::*;
}

pub mod outbox {
    pub use quorate_adapters::outbox::*;
    pub use quorate_service::jobs::outbox::*;
}

pub mod peers {
    pub use quorate_adapters::peers::*;
    pub use quorate_cluster::peers::*;
}

pub mod retention {
    pub use quorate_adapters::archive::Archive;
    pub use quorate_service::jobs::retention::*;
}
