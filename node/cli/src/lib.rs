//! The commands of `quorate` that are clients of a server, or that only read files. Each subject has a folder.
//!
//! To add a command, put its file into the folder of its subject, and add a variant to that folder's `mod.rs`. A new top-level command
//! also needs a variant of [`ClientCommand`], and a group in `node/src/commands/help.rs`.

// First, because its macros replace those of std in the other modules.
#[macro_use]
pub mod output;

mod audit;
pub mod client;
pub mod cluster;
mod organization;
pub mod process;
mod runs;
mod work;

use clap::Subcommand;
use futures_util::future::LocalBoxFuture;
use quorate_service::operations::{Operations, who};

#[derive(Subcommand)]
pub enum ClientCommand {
    Process(process::Process),
    Schedules(process::schedules::Schedules),
    Writes(process::writes::Writes),
    Webhooks(process::webhooks::Webhooks),
    Workflow(process::workflow::Workflow),
    Runs(runs::Runs),
    Calls(runs::calls::Calls),
    Work(work::Work),
    Audit(audit::Audit),
    #[command(after_help = who(Operations::limits))]
    Limits(organization::limits::Limits),
    AgentKeys(organization::agent_keys::AgentKeys),
    Retention(organization::retention::Retention),
    Ready(cluster::ready::Ready),
    Keys(cluster::keys::Keys),
    Login(client::login::Login),
    Logout(client::login::Logout),
}

impl ClientCommand {
    /// The future is boxed, so that its code is compiled in this crate, and not in the caller's.
    pub fn run(self) -> LocalBoxFuture<'static, anyhow::Result<()>> {
        Box::pin(self.dispatch())
    }

    async fn dispatch(self) -> anyhow::Result<()> {
        match self {
            Self::Process(process) => process.run().await,
            Self::Schedules(schedules) => schedules.run().await,
            Self::Writes(writes) => writes.run().await,
            Self::Webhooks(webhooks) => webhooks.run().await,
            Self::Workflow(workflow) => workflow.run(),
            Self::Runs(runs) => Box::pin(runs.run()).await,
            Self::Calls(calls) => calls.run().await,
            Self::Work(work) => Box::pin(work.run()).await,
            Self::Audit(audit) => audit.run().await,
            Self::Limits(limits) => limits.run().await,
            Self::AgentKeys(keys) => keys.run().await,
            Self::Retention(retention) => retention.run().await,
            Self::Ready(ready) => ready.run().await,
            Self::Keys(keys) => keys.run().await,
            Self::Login(login) => login.run().await,
            Self::Logout(logout) => logout.run().await,
        }
    }
}
