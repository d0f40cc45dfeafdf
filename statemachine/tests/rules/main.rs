//! The rules of a shard and of the catalog, and their rows.
#![expect(clippy::unwrap_used, reason = "tests")]

mod access;
mod audit;
mod catalog;
mod checks;
mod feature_levels;
mod four_eyes;
mod gate_properties;
mod gate_search;
mod gates;
mod inbox;
mod keys;
mod layout;
mod leavers;
mod lists;
mod material;
mod notices;
mod people;
mod properties;
mod refused_calls;
mod repairs;
mod repeated_leases;
mod retention;
mod rework;
mod run_lists;
mod running;
mod search;
mod search_terms;
mod secrets;
mod time;
mod transfer;
mod usage;
mod verdict;
mod words;

use quorate_testing::shard as support;
