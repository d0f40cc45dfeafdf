//! The director answers the questions about stopped actions.

use quorate_proto::shard::{Action, Decide, Decision};
use quorate_proto::{Code, WorkItemId};
use serde_json::Value;

use super::books::BOOKS;
use super::case::{Case, insist};
use crate::clients::caller;
use crate::clients::owner::change_id;
use crate::dice::dice;
use crate::invariants::liveness;
use crate::questions::people::DIRECTOR;
use crate::report;
use crate::world::world;

impl Case {
    /// The director often tries to allow the stopped action, also past a hard limit. Returns the run if she has.
    pub async fn answer(&mut self, item: &'static Value) -> Option<&'static Value> {
        if dice().percent(50)
            && let Some(view) = insist(self.decision(DIRECTOR, item, "returned")).await
        {
            BOOKS.with(|books| books.entry(self.next_id()).waivers.append(&mut self.stopped_by));
            return Some(view);
        }
        skip(item).await?;
        report::note(format_args!("{DIRECTOR} skips action {} of {}", self.next_number(), self.run));
        self.ledger.push(None);
        None
    }
}

async fn skip(item: &Value) -> Option<()> {
    let work_item = item["id"].as_str()?.to_owned();
    let WorkItemId { run, .. } = work_item.parse().ok()?;
    let decision = Decision::Skipped { note: "not now".to_owned() };
    let decide = Decide { run, work_item, snapshot: item["snapshot"].as_str()?.to_owned(), decision };
    let id = change_id();
    liveness::watch(async || {
        let node = dice().any(&world().nodes()).ok_or("no node runs")?;
        let action = Action::Decide(Box::new(decide.clone()));
        match node.ask(|node| async move { node.api.repair_run(&caller(DIRECTOR), id, run, action).await }).await? {
            Err(refusal) if refusal.code == Code::Retry => Err(refusal.message),
            outcome => Ok(outcome.ok().map(drop)),
        }
    })
    .await
}
