//! A shard group: runs, work, files, request ids, timers and the outbox.
//!
//! Runs are event-sourced: the journal of a run's [`event::Event`]s determines its state. A [`command`] works on a copy
//! of the run, and returns new events or a refusal. Only [`fold::fold`] changes a run. [`index::rows`] computes its
//! index rows.
//!
//! # Layers
//!
//! A module imports only from its own layer and from lower ones. A module that the table does not name is in the layer of its folder.
//! `scripts/cycles` reads this table, and lists the few old imports that break it.
//!
//! | Layer | Purpose | Modules |
//! |---|---|---|
//! | 6 | Entries and queries | `apply`, `query`, `read`, `command`, `install`, `gate_review`, `timers`, `backtest` |
//! | 6 | The same for one subject | `access::query`, `pauses::install`, `people::reassign`, `people::review`, `restored::intent_records`, `restored::compare`, `submission::refused_work` |
//! | 5 | What follows each change of a run | `blocking`, `catch_up`, `finish` |
//! | 4 | Subjects with rows about runs | `access`, `call_index`, `deletion`, `figures`, `limits`, `lists`, `people`, `questions`, `request_ids`, `restored`, `steps`, `submission`, `webhooks` |
//! | 4 | Views of them | `audit`, `outbox`, `timeline`, `topics`, `view`, `storage::verify`, `tools::for_people` |
//! | 4 | Actions in front of people | `actions::amend`, `actions::voiding`, `actions::view` |
//! | 3 | Tool calls | `tools`, `actions` |
//! | 3 | The questions about them | `questions::ask` |
//! | 2 | A change of one run, and its gates | `run` |
//! | 2 | The ledger of its effects, whose actions the gates judge | `effects` |
//! | 2 | What one step shows | `steps::item`, `steps::reports` |
//! | 1 | Rows | `storage`, `rules`, `pauses`, `refuse` |
//! | 1 | The notes of questions | `questions::note` |
//! | 1 | The stored form of a run | `run::event`, `run::head`, `run::fold`, `run::journal`, `run::data`, `run::timer` |

pub mod access;
pub mod actions;
pub mod apply;
pub mod audit;
pub mod backtest;
mod blocking;
pub mod call_index;
mod catch_up;
mod command;
pub mod deletion;
pub mod effects;
pub mod figures;
mod finish;
mod gate_review;
mod install;
pub mod limits;
pub mod lists;
pub mod outbox;
pub mod pauses;
pub mod people;
pub mod query;
pub mod questions;
pub mod read;
pub mod refuse;
pub mod request_ids;
pub mod restored;
pub mod rules;
pub mod run;

pub mod steps;
pub mod storage;
pub mod submission;
mod timeline;
pub mod timers;
pub mod tools;
pub mod topics;
mod view;
pub mod webhooks;

pub use apply::apply;
pub use deletion::{chunks, file_retention, retention};
pub use finish::finish;
pub use install::install_rules;
pub use lists::{search, search_index, search_terms};
pub use people::reassign::has_items;
pub use people::{inbox, reminders, subject};
pub use request_ids::{homes, request, restore, run_keys};
pub use run::{change, data, event, fold, head, journal, timer};
pub use steps::{backlog, claimable, give_backs, oldest, repeated_leases, stuck, work};
pub use storage::definitions::Definitions;
pub use storage::{index, keys, ranges, rows, usage, verify};
pub use submission::verdict;
pub use timers::{due_timers, tick};
