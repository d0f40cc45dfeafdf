//! What stands above the button of an approval: what approving does, why it is needed, and objections. A question whose
//! return can release calls has the same.

use agentprocess::json::Object;
use quorate_model::admin::ErrorDetails;
use quorate_model::view::allowed::Allowed;
use quorate_model::view::shown::FormatWithNames;
use quorate_model::view::{Actions, Change, Event, EventKind};
use quorate_proto::actions::ActionsOf;
use quorate_proto::{Caller, WorkItemId};
use quorate_service::api::Names;

use crate::Web;
use crate::actions::{CallList, having_seen_actions};
use crate::backend::read_view;
use crate::error::PageError;
use crate::form::FormData;
use crate::item::objections::{Objection, objections};
use crate::item::run::{Item, Run};
use crate::item::take::DecisionEligibility;
use crate::visitor::Visitor;

/// The code of a decision that the page has stopped itself.
pub(super) const UNSEEN: &str = "unseen";
const TOLD_PROPOSALS_MAX: usize = 100;

/// The part of the decision page that only approvals have. It is empty for other work items.
#[derive(Default)]
pub(super) struct Approval {
    pub(super) actions: Actions,
    pub(super) allows: Option<CallList>,
    /// Whether the page cannot show all that approving does.
    pub(super) is_incomplete: bool,
    pub(super) reasons: Vec<String>,
    pub(super) objections: Vec<Objection>,
}

impl Approval {
    /// Call it after reading the run. If the data change in between, the snapshot of the form is the older one, and is refused.
    pub(super) async fn read(
        web: &Web,
        visitor: &Visitor,
        item: &Item,
        standing: &DecisionEligibility,
        changes: &[Change],
        names: &Names,
    ) -> Self {
        let id = item
            .view
            .id
            .parse::<WorkItemId>()
            .ok()
            .filter(|_| item.view.kind == "approve" || standing.offer.shows_calls);
        let Some(id) = id else { return Self::default() };
        let found = web.api.actions(&visitor.caller, ActionsOf { run: id.run, item: Some(id.number) }).await;
        let allowed = found
            .as_ref()
            .map_or_default(|actions| Allowed::of(actions, &FormatWithNames(&visitor.clock, &|id| names.of(id))));
        Self {
            is_incomplete: found.is_err() || allowed.too_large.is_some(),
            reasons: allowed.reasons(&standing.needed_because),
            actions: found.unwrap_or_default(),
            allows: CallList::new(allowed),
            objections: objections(standing, changes, &item.view.step_id, &visitor.caller.id, names),
        }
    }
}

/// Leaves the proposals of a long list out of an approval's story, since its sheet has them all.
pub(super) fn read_changes(changes: &[Object], item: &Item) -> Result<Vec<Change>, PageError> {
    let mut changes = changes.iter().map(read_view).collect::<Result<Vec<Change>, _>>()?;
    let is_proposal =
        |change: &Change| matches!(change.events[..], [Event { kind: EventKind::ActionProposed { .. }, .. }]);
    if item.view.kind == "approve" && changes.iter().filter(|change| is_proposal(change)).count() > TOLD_PROPOSALS_MAX {
        changes.retain(|change| !is_proposal(change));
    }
    Ok(changes)
}

/// The caller with what her page has shown. `None` unless that was all that approving does.
pub(super) fn informed_caller(caller: &Caller, posted: &FormData) -> Option<Caller> {
    let mut informed = (posted.one("allows") == Some("shown")).then(|| having_seen_actions(caller))?;
    informed.saw(posted.one("findings").unwrap_or_default());
    Some(informed)
}

/// Stops an approval whose page has not shown something that the person must know.
pub(super) async fn unseen(
    web: &Web,
    visitor: &Visitor,
    (run, item): (&Run, &Item),
    posted: &FormData,
) -> Result<Option<ErrorDetails>, PageError> {
    let Some(decision @ ("approved" | "returned")) = super::send::decision(posted) else {
        return Ok(None);
    };
    let stop =
        |message: &str| ErrorDetails { code: UNSEEN.to_owned(), message: message.to_owned(), issues: Vec::new() };
    if posted.one("allows") == Some("incomplete") {
        return Ok(Some(stop("Your page did not show what approving does. Nothing was decided.")));
    }
    let standing = DecisionEligibility::read(web, visitor, run.id()?, item).await?;
    let releases_calls = decision == "approved" || standing.offer.shows_calls;
    if !releases_calls || (standing.comments == 0 && standing.stop_request.is_none()) {
        return Ok(None);
    }
    let journal = web.api.last_changes(&visitor.caller, run.id()?, None).await?;
    let changes = read_changes(&journal.changes, item)?;
    let names = web.names(&visitor.caller.org).await;
    let present = objections(&standing, &changes, &item.view.step_id, &visitor.caller.id, &names);
    let is_new = present.iter().any(|objection| !posted.all("objection").contains(&objection.mark));
    Ok(is_new.then(|| stop("A message arrived while you were reading. Nothing was decided.")))
}
