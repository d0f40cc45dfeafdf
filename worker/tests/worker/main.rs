//! Runs `quorate worker` against real servers. Both are the `quorate` of this build, or the one in `QUORATE_BINARY`.
//! `tests/system/worker/run` runs the ignored tests.
#![allow(clippy::unwrap_used, reason = "tests")]

mod action_cost;
mod actions;
mod agentd;
mod agentd_tools;
mod amendments;
mod backtest;
mod bank;
mod breaker;
mod chat;
mod connection;
mod cuts;
mod definitions;
mod fixture;
mod gateway;
mod gateway_content;
mod gateway_corrections;
mod gateway_desk;
mod gateway_destination;
mod gateway_exact;
mod gateway_fixture;
mod gateway_held;
mod gateway_init;
mod gateway_labels;
mod gateway_login;
mod gateway_order;
mod gateway_progress;
mod gateway_queue;
mod gateway_schemas;
mod gateway_sessions;
mod gateway_tools;
mod gateway_withdrawal;
mod issuer;
mod last_release;
mod lifecycle;
mod load;
mod model;
mod next_step;
mod outage;
mod outcomes;
mod pauses;
mod providers;
#[path = "../../../node/testing/src/reference_data.rs"]
mod reference_data;
mod refunds;
mod relay;
mod results;
mod retail;
mod sample;
mod script;
mod script_actions;
mod script_calls;
mod stderr;
mod tools;
