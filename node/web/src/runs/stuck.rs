//! Runs that do not go on without help.

use std::sync::Arc;

use agentprocess::time::Timestamp;
use askama::Template;
use axum::Router;
use axum::extract::{Query, State};
use axum::response::Response;
use axum::routing::get;
use quorate_model::admin::{HeldEvent, StuckCause, StuckStep};
use quorate_raft::blocker::BlockReason;
use quorate_service::api::Names;
use serde::Deserialize;

use super::super::Web;
use super::super::error::PageError;
use super::super::frame::{Frame, Section, html};
use super::super::time::{Clock, Moment};
use super::super::visitor::Visitor;
use super::moves::ActorBadge;
use super::work::address_of;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new().route("/stuck", get(show))
}

#[derive(Template)]
#[template(path = "stuck.html")]
struct StuckPage {
    frame: Frame,
    blocked: Option<BlockReason>,
    causes: Vec<Cause>,
    count: usize,
    has_more: bool,
    /// What was done just now.
    done: Option<String>,
}

struct Cause {
    title: &'static str,
    /// The advice on how to repair it.
    advice: String,
    is_escalated: bool,
    rows: Vec<Row>,
    has_more: bool,
}

struct Row {
    run: String,
    name: String,
    step: String,
    reason: String,
    since: Moment,
    /// Where an operator can decide about the step.
    link: String,
    /// Who is to act.
    who: Option<ActorBadge>,
    /// The address of all work of this person or group.
    work: Option<String>,
    /// Id of the work item.
    item: Option<String>,
}

impl Cause {
    fn new(found: StuckCause, clock: &Clock, names: &Names) -> Self {
        let group = found.group.unwrap_or_default();
        let (title, advice) = match &*found.cause {
            "no_members" => (
                "Nobody can do it",
                format!("The group “{group}” has no members. Add people to it at your identity provider, or reassign its work."),
            ),
            "no_agent" => (
                "No agent may do it",
                "The bindings of these processes lack agents for some steps. Name them in access.agents, and the runs go on.".to_owned(),
            ),
            "no_approver" => (
                "Nobody may approve",
                "Each known assignee, or the delegate of an absent one, is an auditor or is excluded by a rule. Reassign the work."
                    .to_owned(),
            ),
            "unsettled_call" => (
                "Did these calls happen?",
                "Look for each call in the other system, and answer on its page. Cancelling a run reconciles no call.".to_owned(),
            ),
            "blocked" => (
                "Blocked by a gate",
                "These runs lack an approval that the bindings demand. Cancel them and start them again, or change the gate.".to_owned(),
            ),
            "stop_requested" => {
                ("Asked to stop", "Those who started these runs ask you to cancel them. To decline, open the run.".to_owned())
            }
            "overdue" => ("Overdue", "People and operators were told. Remind those who are late, or reassign the work.".to_owned()),
            "undecided" => (
                "Open for long",
                "These have no due time, and have waited for a week or more. Remind people, or reassign the work.".to_owned(),
            ),
            "escalated" => {
                ("Agents need help", "Open a run to return the step with a note, or to do it yourself.".to_owned())
            }
            "given_back" => (
                "Agents wait",
                "Agents release their claims on these steps and retry later. They need no decision: read the note, and fix what they wait for."
                    .to_owned(),
            ),
            "unawaited_event" => (
                "Events that no step awaits",
                "Open a run to send the event with the right name, and correct the sender.".to_owned(),
            ),
            "failing" => (
                "Agents fail",
                "Their time runs out, or their work is refused again and again. Read the issues, and correct the agent or the process."
                    .to_owned(),
            ),
            _ => ("No agent claims it", "These steps have been ready for more than an hour. Check that your agents run.".to_owned()),
        };
        let row = match found.cause.as_str() {
            "stop_requested" => Row::of_request,
            "unsettled_call" => Row::of_calls,
            _ => Row::new,
        };
        let rows = found.steps.into_iter().map(|step| row(step, clock, names)).collect();
        Self { title, advice, is_escalated: found.cause == "escalated", rows, has_more: found.has_more }
    }
}

impl Row {
    /// A request to stop is about the whole run.
    fn of_request(StuckStep { run, since, .. }: StuckStep, clock: &Clock, names: &Names) -> Self {
        let (request, requester) = (run.stop_request.as_ref(), names.of(&run.started_by));
        Self {
            name: run.name(&names.titles(&run.process)),
            step: names.titles(&run.process).process(&run.process),
            reason: request.map_or_default(|request| format!("{requester}: “{}”", request.reason)),
            since: clock.moment(
                Timestamp::parse(request.map_or(since.as_str(), |request| request.at.as_str())).unwrap_or_default(),
            ),
            link: format!("/runs/{}", run.id),
            who: None,
            work: None,
            item: None,
            run: run.id,
        }
    }

    fn of_calls(step: StuckStep, clock: &Clock, names: &Names) -> Self {
        let link = format!("/runs/{}/calls", step.run.id);
        Self { reason: step.calls_text(), link, who: None, work: None, item: None, ..Self::new(step, clock, names) }
    }

    fn new(step: StuckStep, clock: &Clock, names: &Names) -> Self {
        let titles = names.titles(&step.run.process);
        let issues = step.handoff.as_ref().map(|handoff| handoff.issues.join("; ")).filter(|issues| !issues.is_empty());
        let mut reason: Vec<_> =
            step.escalation.map(|escalation| format!("“{}”", escalation.note)).into_iter().collect();
        if step.leases_ended > 0 {
            reason.push(format!("{}× out of time", step.leases_ended));
        }
        if step.refused > 0 {
            reason.push(format!("{}× refused", step.refused));
        }
        if step.given_back > 0 {
            reason.push(format!("{}× released", step.given_back));
            reason.extend(step.handoff.and_then(|handoff| handoff.progress).map(|note| format!("“{note}”")));
        }
        reason.extend(issues);
        reason.extend(step.event.as_ref().map(HeldEvent::outlook));
        let open = step.run.open.iter().find(|open| open.id == step.step_id);
        let item = open.and_then(|open| open.work_item.as_ref()).filter(|_| step.event.is_none());
        Self {
            name: step.run.name(&titles),
            step: format!("{}, {}", titles.process(&step.run.process), titles.step(&step.step_id)),
            reason: reason.join(". "),
            since: clock.moment(Timestamp::parse(&step.since).unwrap_or(Timestamp(0))),
            link: item
                .map_or_else(|| format!("/runs/{}", step.run.id), |item| format!("/runs/{}/items/{item}", step.run.id)),
            who: open.map(|open| ActorBadge::of(open).named(names)),
            work: open.and_then(|open| open.assigned_to.clone()).map(address_of),
            item: item.cloned(),
            run: step.run.id,
        }
    }
}

/// How many runs were changed just now.
#[derive(Deserialize)]
struct Done {
    cancelled: Option<usize>,
    reminded: Option<usize>,
}

async fn show(State(web): State<Arc<Web>>, visitor: Visitor, Query(done): Query<Done>) -> Result<Response, PageError> {
    let found = web.operations.stuck_runs(&visitor.inspector().await?).await?;
    let names = web.names(&visitor.caller.org).await;
    let causes: Vec<_> = found.causes.into_iter().map(|cause| Cause::new(cause, &visitor.clock, &names)).collect();
    let runs: std::collections::BTreeSet<_> = causes.iter().flat_map(|cause| &cause.rows).map(|row| &row.run).collect();
    Ok(html(&StuckPage {
        frame: visitor.frame("Stuck runs", Section::Runs),
        blocked: web.api.block_reason(),
        count: runs.len(),
        has_more: causes.iter().any(|cause| cause.has_more),
        done: done
            .cancelled
            .map(|count| format!("Runs cancelled: {count}"))
            .or_else(|| done.reminded.map(|count| format!("People were reminded of {count} runs."))),
        causes,
    }))
}
