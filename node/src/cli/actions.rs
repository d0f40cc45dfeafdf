//! Actions in commands: those of a run, and what approving a work item does (ACTIONS).

use anyhow::{Context, ensure};
use quorate_model::view::allowed::Allowed;
use quorate_model::view::instruction::in_utc;
use quorate_model::view::shown::{Named, Titled};
use quorate_model::view::{ACTIONS_SCHEME, Actions, Journal, RunContext, RunView, WorkItem};
use quorate_proto::question::Offer;
use quorate_service::api::ACTIONS_PROFILE;
use serde_json::value::RawValue;

use super::amend::hints;
use super::mcp::{Mcp, read};
use super::run_view::context;
use super::runs::get_run;
use super::story::journal;
use super::suggestion::suggest;

/// What a work item allows.
pub(super) struct Proposal {
    pub(super) actions: Actions,
    pub(super) allowed: Allowed,
}

impl Proposal {
    /// All calls, and the commands that go further.
    pub(super) fn text(&self, item: &str, offer: &Offer) -> String {
        let exact = format!("Exact values: {}", suggest(format!("work show {item} --json")));
        [vec![self.allowed.to_text(), String::new(), exact], hints(self, offer)].concat().join("\n")
    }
}

/// Only the journal knows a person who has corrected an action, and done nothing else.
async fn names(mcp: &Mcp, actions: &Actions) -> impl Fn(&str) -> String + Sync + use<> {
    let journal = if actions.amendments.is_empty() { Journal::default() } else { journal(mcp, &actions.run).await };
    move |id: &str| journal.people.get(id).map_or(id, String::as_str).to_owned()
}

/// `id` is that of a run or of a work item. `None` for agents, and from a server without actions.
async fn stored(mcp: &Mcp, id: &str) -> anyhow::Result<Option<Box<RawValue>>> {
    let text = mcp.resource(&format!("{ACTIONS_SCHEME}{id}")).await?;
    Ok(text.map(RawValue::from_string).transpose()?)
}

/// `None` also if the item is neither an approval nor an escalation.
pub(super) async fn stored_of_item(mcp: &Mcp, item: &WorkItem) -> anyhow::Result<Option<Box<RawValue>>> {
    if item.kind != "approve" && !item.is_escalated() {
        return Ok(None);
    }
    stored(mcp, &item.id).await.context("cannot read what approving does")
}

/// `None` if the item allows no call.
pub(super) async fn proposal(mcp: &Mcp, item: &WorkItem, context: &RunContext) -> anyhow::Result<Option<Proposal>> {
    let Some(stored) = stored_of_item(mcp, item).await? else { return Ok(None) };
    let actions = read(&stored)?;
    let names = names(mcp, &actions).await;
    let allowed = Allowed::of(&actions, &Named(&Titled(&in_utc, &context.titles), &names));
    Ok((!allowed.is_empty()).then_some(Proposal { actions, allowed }))
}

/// Lets later requests tell the server that all of this was printed. `is_asked`: whether a person reads it before she confirms.
pub(super) fn confirm_shown(mcp: &mut Mcp, allowed: &Allowed, is_asked: bool) -> anyhow::Result<()> {
    ensure!(allowed.too_large.is_none(), "the calls are too large to show, so you cannot allow them");
    mcp.profile = format!("{}, {ACTIONS_PROFILE}", mcp.profile);
    let seen = allowed.limits.seen();
    if is_asked {
        mcp.seen = seen;
    } else if seen.is_some() {
        eprintln!("With --yes, an approval overrides no limit. A person is asked before the call.\n");
    }
    Ok(())
}

/// `quorate runs actions`.
pub(super) async fn show(mcp: &Mcp, run: &str) -> anyhow::Result<()> {
    let view: RunView = read(&get_run(mcp, run).await?)?;
    let actions = stored(mcp, &view.run.id).await?;
    let actions = actions.context("the server shows actions only to people, and only from feature level 5 on")?;
    let context = if mcp.json { RunContext::default() } else { context(mcp, &view.run.id).await };
    let names = names(mcp, &read(&actions)?).await;
    mcp.print(&actions, |actions| {
        let text = Allowed::of_run(actions, &Named(&Titled(&in_utc, &context.titles), &names)).to_text();
        println!("{}", if text.is_empty() { "the run has no action" } else { &text });
    })
}
