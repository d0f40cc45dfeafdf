//! The engine on `RocksDB`.

mod blob_files;
#[cfg(test)]
mod blob_tests;
mod column_families;
mod fronts;
mod gaps;
pub mod leftovers;
pub mod rocks;
mod rocks_options;
#[cfg(test)]
mod rocks_tests;
mod scan;
#[cfg(test)]
mod scan_tests;
mod scrub;
#[cfg(test)]
mod scrub_tests;
mod store_health;
#[cfg(test)]
mod tests;
mod wal_recovery;
#[cfg(test)]
mod wal_recovery_tests;

pub use quorate_env::engine::*;
