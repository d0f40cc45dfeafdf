//! Queries and changes of runs that no tool offers.

mod actions;
mod backtest;
mod blind;
pub(crate) mod by_key;
pub(crate) mod call_list;
mod calls;
mod cases;
pub(crate) mod counters;
pub mod counting;
pub(crate) mod deletion;
pub(crate) mod escalation;
pub(crate) mod figures;
mod forecast;
pub(crate) mod hold;
pub(crate) mod late_uses;
pub(crate) mod recount;
pub(crate) mod repair;
mod restored;
mod scheduled;
pub(crate) mod search;
pub(crate) mod secrets;
