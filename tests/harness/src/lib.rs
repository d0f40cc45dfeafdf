//! Drives real servers from outside: starts `quorate serve` processes, loads them with agents, approvers and readers,
//! injects faults, and checks that every acknowledged write survived.
//!
//! This crate does not depend on the server's crates: an error in a shared type would hide on both sides.

pub mod actor;
pub mod agent;
pub mod approver;
pub mod attack;
pub mod broken_link;
pub mod calls;
pub mod check;
pub mod cli;
pub mod client;
pub mod cluster;
pub mod cluster_status;
pub mod command;
mod delay;
pub mod dev_server;
pub mod disks;
pub mod endpoints;
pub mod etcd;
pub mod etcd_client;
pub mod failover;
pub mod faketime;
pub mod faults;
pub mod history;
pub mod isolation;
pub mod known_runs;
pub mod listener;
pub mod load_balancer;
pub mod ports;
pub mod quorate_cluster;
pub mod reader;
pub mod readiness;
pub mod report;
pub mod server_process;
pub mod stats;
pub mod stop_signal;
pub mod test_folder;
pub mod test_network;
pub mod test_process;
pub mod testbed;
pub mod tool_server;
pub mod workload;

/// An error of the harness itself, not of the server under test.
pub type Error = Box<dyn std::error::Error + Send + Sync>;
