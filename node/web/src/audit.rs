//! Who did what, when and from where, in the operator's organization.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use agentprocess::time::Timestamp;
use askama::Template;
use axum::Router;
use axum::extract::{Query, State};
use axum::http::header;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use percent_encoding::utf8_percent_encode;
use quorate_http::admin::json_lines;
use quorate_model::admin::{Absence, AuditItem, AuditPageQuery, AuditQuery};
use quorate_model::sentence::subject_name;
use quorate_proto::released_texts;
use quorate_proto::{Case, RunId};
use quorate_service::api::Names;
use serde::Deserialize;

use super::Web;
use super::error::PageError;
use super::frame::{Frame, Section, html};
use super::lists::{ENCODED, with_query};
use super::time::{Clock, Moment};
use super::visitor::Visitor;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new().route("/audit", get(show)).route("/audit/export", get(export))
}

/// The form. Empty fields do not matter.
#[derive(Deserialize)]
#[serde(default)]
#[derive(Default)]
struct Filter {
    q: String,
    about: String,
    /// Days at the person's place.
    from: String,
    to: String,
    /// `next` of the page before.
    after: String,
}

#[derive(Template)]
#[template(path = "audit.html")]
struct Page {
    frame: Frame,
    filter: Filter,
    rows: Vec<Row>,
    /// The address of older entries.
    older: Option<String>,
    searched_to: Option<Moment>,
    export: String,
    /// The time zone of the form's days.
    zone: String,
}

struct Row {
    at: Moment,
    by: String,
    /// What was done, such as `approved`.
    act: String,
    /// What it was about, with the address of its page.
    subject: Option<(String, String)>,
    details: String,
    from: String,
}

impl Filter {
    /// The times of the first and the last day.
    fn range(&self, clock: &Clock) -> AuditQuery {
        let since = clock.midnight(&self.from, false).map(|start| start.to_string());
        let until = clock.midnight(&self.to, true).map(|end| Timestamp(end.0 - 1).to_string());
        AuditQuery { since, until, after: None, prev: None }
    }

    fn address(&self, path: &str, after: &str) -> String {
        let fields =
            [("q", &*self.q), ("about", &self.about), ("from", &self.from), ("to", &self.to), ("after", after)];
        with_query(path, fields)
    }
}

async fn show(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Query(filter): Query<Filter>,
) -> Result<Response, PageError> {
    let AuditQuery { since, until, .. } = filter.range(&visitor.clock);
    let filled = |text: &str| (!text.is_empty()).then(|| text.to_owned());
    let query = AuditPageQuery {
        text: filled(filter.q.trim()),
        about: filled(&filter.about),
        since,
        until,
        after: filled(&filter.after),
        limit: None,
    };
    let page = web.operations.audit_entries(&visitor.auditor()?, query).await?;
    let (names, clock) = (web.names(&visitor.caller.org).await, &visitor.clock);
    let runs = page.items.iter().filter_map(|item| item.run.as_deref()?.parse().ok()).collect();
    let cases = web.api.cases(&visitor.caller, runs).await;
    Ok(html(&Page {
        zone: clock.zone_name().to_owned(),
        frame: visitor.frame("Audit", Section::Audit),
        older: page.next.as_deref().map(|next| filter.address("/audit", next)),
        export: filter.address("/audit/export", ""),
        searched_to: page.searched_to.as_deref().map(|time| moment(time, clock)),
        rows: page.items.into_iter().map(|item| row(item, clock, &names, &cases)).collect(),
        filter,
    }))
}

fn moment(time: &str, clock: &Clock) -> Moment {
    clock.exact(Timestamp::parse(time).unwrap_or_default())
}

fn absence_text(Absence { deputy, since, until }: &Absence, clock: &Clock, names: &Names) -> String {
    let end =
        until.as_ref().map_or_else(|| "with no end".to_owned(), |end| format!("until {}", moment(end, clock).text));
    format!("delegate {} from {} {end}", names.of(deputy.name()), moment(since, clock).text)
}

fn approval_text(approvers: &[String], names: &Names) -> String {
    if approvers.is_empty() {
        return "without an approval".to_owned();
    }
    format!("approved by {}", approvers.iter().map(|id| names.of(id)).collect::<Vec<_>>().join(" and "))
}

fn row(item: AuditItem, clock: &Clock, names: &Names, cases: &BTreeMap<RunId, Case>) -> Row {
    let process = item.process.clone().unwrap_or_default();
    let titles = names.titles(&process);
    let link = |folder, id: &str| format!("/{folder}/{}", utf8_percent_encode(id, ENCODED));
    // A deleted run has only its id.
    let case = item.run.as_deref().and_then(|run| cases.get(&run.parse::<RunId>().ok()?)?.subject.as_ref());
    let case = case.map(|(field, value)| subject_name(field, value));
    let subject = match (item.run, item.node) {
        (Some(run), _) => Some((link("runs", &run), case.unwrap_or(run))),
        (None, Some(node)) => Some(("/cluster".to_owned(), format!("node {node}"))),
        (None, None) => (!process.is_empty()).then(|| (link("processes", &process), titles.process(&process))),
    };
    let process = titles.process(&process);
    let number = |name: &str, number: Option<u64>| number.map(|number| format!("{name} {number}"));
    let first_change = item.changes.iter().flatten().next();
    let is_proposal = first_change.is_some_and(|change| released_texts::is_proposal(change));
    let details = [
        subject.as_ref().filter(|(_, text)| *text != process).and((!process.is_empty()).then_some(process)),
        item.step.as_deref().map(|step| titles.step(step)),
        item.tool,
        number("call", item.call.map(Into::into)),
        item.approved_by.map(|ids| approval_text(&ids, names)),
        item.outcome.or(item.answer.filter(|_| item.reason.is_none())).map(|word| word.replace('_', " ")),
        item.erased.map(|_| "the run was erased".to_owned()),
        item.assigned_before.map(|before| format!("from {}", names.of(before.name()))),
        item.assigned_to.map(|to| format!("to {}", names.of(to.name()))),
        item.person.map(|person| format!("for {}", names.of(&person))),
        item.schedule.map(|name| format!("schedule {name}")),
        item.absence.map(|absence| absence_text(&absence, clock, names)),
        item.reason.filter(|reason| !reason.is_empty()).map(|reason| format!("“{reason}”")),
        item.changes.map(|changes| changes.join("; ")),
        item.agent_key.map(|key| format!("{} ({}), which {}", key.identity, key.id, key.rights.summary())),
        number("version", item.version.map(Into::into)),
        number("key", item.key.map(Into::into)),
        number("shards now:", item.shards.map(Into::into)),
    ];
    let from = item.from.map_or_else(Vec::new, |from| [from.client, from.address].into_iter().flatten().collect());
    Row {
        at: moment(&item.at, clock),
        by: item.by_name.unwrap_or(item.by),
        act: if is_proposal { "proposed new bindings for".to_owned() } else { act(&item.what) },
        subject,
        details: details.into_iter().flatten().collect::<Vec<_>>().join(", "),
        from: from.join(", "),
    }
}

/// What somebody did, before its object.
fn act(what: &str) -> String {
    let text = match what {
        "completed" => "completed work in",
        "submitted" => "submitted work in",
        "approved" => "approved a step of",
        "rejected" => "rejected a step of",
        "escalated" => "escalated a step of",
        "returned" => "returned a step of",
        "claim_ended" => "ended a claim in",
        "failed" => "ended as failed",
        "event_sent" => "sent an event to",
        "hold_set" => "set a legal hold on",
        "hold_released" => "released the legal hold on",
        "imported" => "imported a draft of",
        "mapped" => "changed the roles of",
        "shards_added" => "added shards",
        "join_token_created" => "created a token for new nodes",
        "key_added" => "added a signing key",
        "key_withdrawn" => "withdrew a signing key",
        "deletion_paused" => "paused deletion",
        "deletion_resumed" => "resumed deletion",
        "cluster_restored" => "restored the cluster",
        "cluster_recovered" => "recovered the cluster",
        "cluster_released" => "ended maintenance mode",
        "repeat_skipped" => "skipped a duplicate in",
        "writes_paused" => "paused writes",
        "resume_requested" => "asked to resume the writes of",
        "writes_resumed" => "resumed writes",
        "erasure_requested" => "asked to erase",
        "reassigned" => "reassigned work in",
        "stop_requested" => "asked to stop",
        "stop_declined" => "declined to stop",
        "version_retired" => "retired a version of",
        "version_restored" => "restored a version of",
        "schedule_paused" => "paused a schedule of",
        "schedule_resumed" => "resumed a schedule of",
        "schedule_run" => "used a schedule to start",
        "bound" => "changed the bindings of",
        "agent_key_created" => "created an agent key",
        "agent_key_revoked" => "revoked an agent key",
        "call_begun" => "began a tool call in",
        "call_ended" => "ended a tool call in",
        "call_refused" => "was refused a tool call in",
        "calls_exported" => "exported tool calls",
        "call_freed" => "freed a tool call in",
        "call_settled" => "reconciled a tool call in",
        "action_corrected" => "corrected an action in",
        "actions_left_out" => "left out actions in",
        "action_skipped" => "skipped an action in",
        "call_made_by_hand" => "executed an action by hand in",
        "answered" => "was the first of two to allow a call in",
        "asked" => "asked a question in",
        "commented" => "commented on",
        "reader_removed" => "removed a reader of",
        "decision_refused" => "was refused a decision in",
        "trail_kept" => "left this trail of",
        "runs_exported" => "exported runs",
        "cases_exported" => "exported cases of",
        "limits_confirmed" => "accepted the restored counts of the limits of",
        "message_discarded" => "discarded a webhook message of",
        "store_waived" => "let the cluster go on without a store of its backup",
        "store_resumed" => "ended the override of the backup's store",
        "store_moved" => "moved the intent records of calls to another store",
        "takeover_undone" => "took the stores back from a restored cluster",
        "data_loss_accepted" => "ended maintenance mode without the old cluster's later writes",
        "sessions_ended" => "ended the sessions of a person",
        "deputy_set" => "named a delegate",
        "deputy_removed" => "removed a delegate",
        other => return other.replace('_', " "),
    };
    text.to_owned()
}

/// Downloads the signed log of these days. It has all entries, whatever the other fields are.
async fn export(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Query(filter): Query<Filter>,
) -> Result<Response, PageError> {
    let lines = web.operations.audit_log(&visitor.auditor()?, &filter.range(&visitor.clock)).await?;
    let name = "attachment; filename=\"quorate-audit.jsonl\"";
    Ok(([(header::CONTENT_DISPOSITION, name)], json_lines(lines)).into_response())
}
