//! The rows of a shard: their keys, their indexes, and what is computed from all of them.

pub(super) mod batch;
pub(super) mod decoded_rows;
pub mod definitions;
pub mod index;
mod key_parts;
pub mod keys;
pub mod ranges;
pub(crate) mod read;
pub mod rows;
pub mod usage;
pub mod verify;
