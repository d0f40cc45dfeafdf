//! Reads the actions of a run, and prints them (ACTIONS).

use anyhow::Context;
use quorate_model::view::allowed::Allowed;
use quorate_model::view::instruction::in_utc;
use quorate_model::view::shown::{FormatWithNames, FormatWithTitles};
use quorate_model::view::{self, ACTIONS_SCHEME, Actions, Journal, RunContext, RunView};
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use super::get_run;
use super::story::journal;
use super::view::context;
use crate::client::mcp::{Mcp, read};

/// Runs `quorate runs actions`.
pub(crate) async fn show(mcp: &Mcp, run: &str) -> anyhow::Result<()> {
    let view: RunView = read(&get_run(mcp, run).await?)?;
    let json = stored(mcp, &view.run.id).await?;
    let json = json.context("the server shows actions only to people")?;
    let context = if mcp.json { RunContext::default() } else { context(mcp, &view.run.id).await };
    let actions = view::actions::read(&json)?;
    let names = names(mcp, &actions).await;
    mcp.print(&json, |_: &IgnoredAny| {
        let text =
            Allowed::of_run(&actions, &FormatWithNames(&FormatWithTitles(&in_utc, &context.titles), &names)).to_text();
        println!("{}", if text.is_empty() { "the run has no action" } else { &text });
    })
}

/// Returns a look-up of people's names. Only the journal knows a person who has corrected an action and done nothing else.
pub(crate) async fn names(mcp: &Mcp, actions: &Actions) -> impl Fn(&str) -> String + Sync + use<> {
    let journal = if actions.amendments.is_empty() { Journal::default() } else { journal(mcp, &actions.run).await };
    move |id: &str| journal.people.get(id).map_or(id, String::as_str).to_owned()
}

/// `id` is that of a run or of a work item. `None` for agents, and from a server without actions.
pub(crate) async fn stored(mcp: &Mcp, id: &str) -> anyhow::Result<Option<Box<RawValue>>> {
    let text = mcp.resource(&format!("{ACTIONS_SCHEME}{id}")).await?;
    Ok(text.map(RawValue::from_string).transpose()?)
}
