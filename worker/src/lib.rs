//! `quorate worker`: does the agent steps of any Agent Process server with a script, a model or agentd.
//!
//! `dispatch` finds ready steps, and `step` takes each from its claim to its submission or escalation while `lease`
//! keeps the claim. `script`, `model` and `agentd` do the work: they turn a `Task` into an `Answer`, and know nothing of
//! the protocol. `tools` makes and records their calls. `verdict` says what follows a failed try, and `breaker` stops the claims of a broken worker.
//! `making` makes approved actions without them. `backtest` does the work of a past claim again, without a server.
//!
//! `gateway` is `quorate gateway`, which makes the calls of other agents with the same `tools`. `server` is the MCP client of both,
//! and of the commands.

mod agentd;
mod answer;
mod args;
mod backtest;
mod breaker;
mod child;
mod claim_token;
mod credentials;
mod delivery;
mod dispatch;
mod earlier;
mod exact;
mod executing;
mod executor;
mod folder;
mod gateway;
mod health;
mod lease;
mod log;
mod metrics;
mod model;
mod rate;
mod replies;
mod sample;
mod sandbox;
mod script;
mod server;
pub mod stderr;
mod step;
mod supervisor;
mod task;
mod tools;
mod transport;
mod verdict;
mod views;
mod worker;

use std::io;
use std::path::Path;
use std::pin::Pin;

pub use args::Args;
pub use backtest::{OldStep, Tester, TesterArgs, TrialResult};
pub use gateway::{Gateway, GatewayAcceptArgs, GatewayArgs, GatewayInitArgs, GatewayLoginArgs};
pub use script::{ActionsArgs, CallArgs, actions, call};
pub use server::{Attempt, CallError, Changes, Server, request_id, tool_data};
pub use task::EarlierFile;
pub use tools::schema::correction_mismatch;
pub use tools::{Replay, Replayed};

/// Reads a text file that a person has saved.
pub fn read_text(file: impl AsRef<Path>) -> io::Result<String> {
    quorate_views::encoding::decode(&std::fs::read(file)?, None).map_err(io::Error::other)
}

/// Works until a signal arrives or, with `--once`, until no step is ready.
///
/// The program must offer this function as its subcommand `worker`: it starts itself to supervise child processes.
/// Use a runtime with one thread, since each further thread costs memory and start-up time in every supervisor.
pub fn run(args: Args) -> Pin<Box<dyn Future<Output = anyhow::Result<()>>>> {
    Box::pin(work(args))
}

async fn work(args: Args) -> anyhow::Result<()> {
    if let Some(parent) = args.supervise {
        std::process::exit(supervisor::run(parent, &args.command, args.sandbox.as_deref()).await);
    }
    let mut signals = dispatch::StopSignals::new()?;
    if let Some(file) = &args.sample {
        return Box::pin(sample::run(file, &args, &mut signals)).await;
    }
    let worker = tokio::select! {
        worker = Box::pin(worker::Worker::start(args)) => worker?,
        () = signals.next() => return Ok(()),
    };
    Box::pin(dispatch::run(worker.into(), signals)).await
}
