//! Tests that at most one call takes effect with a request id: each step of the protocol, and all interleavings of a
//! few calls.
#![allow(clippy::unwrap_used, clippy::wildcard_enum_match_arm, reason = "tests")]

mod broken_rules;
mod calls;
mod explore;
mod invariants;
mod mover;
mod moving;
mod restored;
mod shards;
mod steps;

use quorate_testing::shard as support;
