//! A shard group: runs, work, files, request ids, timers and the outbox.
//!
//! Runs are event-sourced: the journal of a run's [`event::Event`]s determines its state. A [`command`] works on a copy
//! of the run, and returns new events or a refusal. Only [`fold::fold`] changes a run. [`index::rows`] computes its
//! index rows.

pub mod accept;
pub mod advance;
pub mod apply;
pub mod audit;
pub mod backlog;
pub mod change;
pub mod chunks;
pub mod claimable;
pub mod closed_item;
mod command;
pub mod data;
pub mod definitions;
pub mod due_timers;
pub mod event;
pub mod figures;
pub mod file_retention;
pub mod fold;
pub mod head;
pub mod held;
pub mod homes;
pub mod inbox;
pub mod index;
pub mod item;
pub mod journal;
pub mod keys;
pub mod list;
pub mod material;
pub mod query;
pub mod ranges;
pub mod read;
mod reassign;
pub mod refuse;
mod refused_work;
pub mod reindex;
pub mod reminders;
pub mod repeated_leases;
pub mod request;
mod requester;
pub mod restore;
pub mod retention;
pub mod rework;
pub mod rows;
mod run_lists;
pub mod search;
pub mod search_index;
pub mod search_terms;
pub mod settle;
pub mod stuck;
pub mod subject;
pub mod submit_checks;
pub mod tick;
pub mod timer;
pub mod topics;
pub mod usage;
pub mod verdict;
pub mod verify;
pub mod view;
pub mod work;
mod workflows;

pub use apply::{apply, raise_feature_level};
pub use definitions::Definitions;
pub use reassign::has_items;
