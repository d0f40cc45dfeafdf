//! `quorate process limits`.

use clap::Args;
use quorate_model::admin::ActionLimits;
use quorate_model::routes;

use crate::client::{Client, point_to_checklist};
use crate::output::suggestion::suggest;
use crate::output::terminal::line;

/// Show how much of each limit across runs is used
#[derive(Args)]
pub(crate) struct Limits {
    /// Name of the process
    pub(crate) name: String,
    /// After a restore: accept the counters, although they may lack the calls of the lost time
    #[arg(long)]
    pub(crate) confirm: bool,
}

impl Limits {
    pub(crate) async fn run(self, client: &Client) -> anyhow::Result<()> {
        self.send(client).await?;
        if self.confirm {
            point_to_checklist(client);
        }
        Ok(())
    }

    pub(crate) async fn send(&self, client: &Client) -> anyhow::Result<()> {
        let process = self.name.clone();
        let print = |limits: &ActionLimits| self.print(limits);
        if self.confirm {
            client.run(routes::ConfirmLimits { process }, print).await
        } else {
            client.run(routes::ShowActionLimits { process }, print).await
        }
    }

    fn print(&self, limits: &ActionLimits) {
        if limits.items.is_empty() {
            println!("The actions of this process have no limits across runs.");
        }
        for item in &limits.items {
            println!("{}: {}\n  {}", item.name, line(&item.text), line(&item.rule));
        }
        if !limits.complete {
            println!("More may be used: a shard did not answer, or a changed limit still takes in earlier calls.");
        }
        if let Some(at) = &limits.restored_at {
            let confirm = suggest(format!("process limits {} --confirm", self.name));
            println!("The cluster was restored at {at}, so a person decides about each action. To end that: {confirm}");
        }
    }
}
