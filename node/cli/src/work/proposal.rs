//! What approving a work item does (ACTIONS).

use anyhow::{Context, ensure};
use quorate_model::view::allowed::Allowed;
use quorate_model::view::instruction::in_utc;
use quorate_model::view::shown::{FormatWithNames, FormatWithTitles};
use quorate_model::view::{self, Actions, RunContext, WorkItem};
use quorate_proto::question::Offer;
use quorate_service::api::ACTIONS_PROFILE;
use serde_json::value::RawValue;

use super::amend::hints;
use crate::client::mcp::Mcp;
use crate::output::suggestion::suggest;
use crate::runs::actions::{names, stored};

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

/// Fetches what approving the item does. Also returns `None` if the item is neither an approval nor an escalation.
pub(super) async fn stored_of_item(mcp: &Mcp, item: &WorkItem) -> anyhow::Result<Option<Box<RawValue>>> {
    if item.kind != "approve" && !item.is_escalated() {
        return Ok(None);
    }
    stored(mcp, &item.id).await.context("cannot read what approving does")
}

/// Returns the calls that approving the item allows, or `None` if it allows none.
pub(super) async fn proposal(mcp: &Mcp, item: &WorkItem, context: &RunContext) -> anyhow::Result<Option<Proposal>> {
    let Some(stored) = stored_of_item(mcp, item).await? else { return Ok(None) };
    let actions = view::actions::read(&stored)?;
    let names = names(mcp, &actions).await;
    let allowed = Allowed::of(&actions, &FormatWithNames(&FormatWithTitles(&in_utc, &context.titles), &names));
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
