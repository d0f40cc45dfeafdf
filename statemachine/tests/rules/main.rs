//! The rules of a shard, and its rows.
#![expect(clippy::unwrap_used, reason = "tests")]

mod access;
mod audit;
mod checks;
mod feature_levels;
mod four_eyes;
mod gate_properties;
mod gate_search;
mod gates;
mod inbox;
mod keys;
mod leavers;
mod lists;
mod notices;
mod people;
mod properties;
mod refused_calls;
mod repairs;
mod retention;
mod rework;
mod running;
mod search;
mod search_terms;
mod time;
mod transfer;
mod usage;

use quorate_testing::shard as support;
