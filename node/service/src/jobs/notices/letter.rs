//! Writes a message: what somebody has to decide, until when, and what happens then. All of it comes from the present state of the
//! runs, and from texts that processes, agents and people have written. So each text is cut, and has no line breaks.

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use agentprocess::{Process, Step, StepIndex, StepKind};
use askama::Template;
use jiff::tz::TimeZone;
use quorate_env::delivery::{Item, Letter};
use quorate_model::bindings::is_for_pending_calls;
use quorate_model::sentence::{after, quantity, subject_name};
use quorate_model::view::instruction::{Values, plain, quoted};
use quorate_model::view::shown::{self, AnyFormat, one_line as cut};
use quorate_model::view::shown::{FormatWithNames, FormatWithTitles};
use quorate_model::view::{self, RunData, RunView, WorkItem, pending_call};
use quorate_proto::shard::Notification;
use quorate_proto::titles::Titles;
use quorate_proto::views::NoticeDetails;
use quorate_proto::{Caller, WorkItemId};
use quorate_raft::groups::GroupState;
use quorate_statemachine::shard::questions::offers;
use quorate_statemachine::shard::submission::blind;
use quorate_statemachine::shard::tools::masking::Secrets;
use quorate_statemachine::shard::{Definitions, read, reminders, repeated_leases};
use quorate_statemachine::store::Fatal;
use quorate_views::View as _;

use super::{allowed, answers};
use crate::api::Names;

/// Maximum number of items in a message. Further ones are only counted.
const ITEMS_MAX: usize = 50;
const FACTS_MAX: usize = 8;
/// Maximum number of notes from earlier steps. Further ones are only counted.
const NOTES_MAX: usize = 8;
/// Maximum length of a text in a message, in characters.
const TEXT_MAX: usize = 300;
const SUBJECT_MAX: usize = 250;
/// Maximum length of the names of the run and of its requester, so that a subject has room for both.
const NAME_MAX: usize = 70;

#[derive(Template)]
#[template(path = "notice.txt")]
struct PlainText<'a> {
    items: &'a [Item],
    more: usize,
    public_url: &'a str,
}

#[derive(Template)]
#[template(path = "notice.html")]
struct Html<'a> {
    items: &'a [Item],
    more: usize,
    public_url: &'a str,
}

/// Builds the message for these notices, or returns `None` if none of their work is still open.
pub(super) fn write_letter(
    state: &GroupState,
    definitions: &Definitions,
    notices: &[Notification],
    reader: &Caller,
    (public_url, zone, names): (&str, Option<&str>, &Names),
) -> Result<Option<Letter>, Fatal> {
    let zone = zone.and_then(|name| TimeZone::get(name).ok()).unwrap_or(TimeZone::UTC);
    let (mut items, mut more, mut seen, mut is_reminder) = (Vec::new(), 0, BTreeSet::new(), true);
    let mut all = Vec::new();
    for notice in notices {
        let details = NoticeDetails::from_json(&notice.details).map_err(|error| unreadable(notice, &error))?;
        let id = details.item.as_ref().and_then(|id| id.parse().ok()).filter(|_| notice.kind != repeated_leases::KIND);
        let is_reassigned = id.map_or(Ok(false), |id| reminders::is_reassigned(state, notice, id))?;
        all.push((is_reassigned, notice, details));
    }
    // Somebody in the former group and in the new one is still asked.
    all.sort_by_key(|(is_reassigned, ..)| *is_reassigned);
    let mut asked = 0;
    for (is_reassigned, notice, details) in all {
        if !seen.insert((notice.run, details.item.as_ref().unwrap_or(&notice.step).clone())) {
            continue;
        }
        let item = item(state, definitions, notice, &details, reader, is_reassigned, (public_url, &zone, names))?;
        let Some(item) = item else { continue };
        if !is_reassigned {
            asked += 1;
            is_reminder &= notice.kind != "work_opened" && notice.kind != repeated_leases::KIND;
        }
        if items.len() < ITEMS_MAX { items.push(item) } else { more += 1 }
    }
    if items.is_empty() {
        return Ok(None);
    }
    let subject = match (asked, items.as_slice()) {
        (0, [item]) => cut(&item.title, SUBJECT_MAX),
        (0, _) => format!("{} work items are reassigned to others", items.len() + more),
        _ => subject(&items[..usize::min(asked, ITEMS_MAX)], usize::saturating_sub(asked, ITEMS_MAX), is_reminder),
    };
    let failed = |error| Fatal(format!("cannot write a notification: {error}"));
    let text = PlainText { items: &items, more, public_url }.render().map_err(failed)?;
    let html = Html { items: &items, more, public_url }.render().map_err(failed)?;
    Ok(Some(Letter { subject, text, html, items, more }))
}

/// Rewrites an item for a former assignee, who can no longer decide. Its title must not have a verb.
fn reassigned(item: Item) -> Item {
    let title = format!("Reassigned to {}: {}", cut(&item.waits_for, NAME_MAX), item.title);
    let ask = "This work has a new assignee. You do not have to decide.".to_owned();
    Item { title, ask, facts: Vec::new(), notes: Vec::new(), then: Vec::new(), allows: None, ..item }
}

fn subject(items: &[Item], more: usize, is_reminder: bool) -> String {
    let count = items.len() + more;
    let overdue = items.iter().filter(|item| item.is_overdue).count();
    let subject = match items {
        [Item { title, due: Some(due), is_overdue: true, .. }] => format!("Overdue since {due}: {title}"),
        [Item { title, due: Some(due), .. }] => format!("{title}, until {due}"),
        [Item { title, .. }] if is_reminder => format!("Reminder: {title}"),
        [Item { title, .. }] => title.clone(),
        _ if overdue > 0 => format!("{count} decisions wait for you, {overdue} of them overdue"),
        _ => format!("{count} decisions wait for you"),
    };
    cut(&subject, SUBJECT_MAX)
}

/// Builds the message item for a notice, or returns `None` if its work is done.
fn item(
    state: &GroupState,
    definitions: &Definitions,
    notice: &Notification,
    details: &NoticeDetails,
    reader: &Caller,
    is_reassigned: bool,
    (public_url, zone, names): (&str, &TimeZone, &Names),
) -> Result<Option<Item>, Fatal> {
    let Notification { org, run, process, step, .. } = notice;
    let Some(mut view) = read::get_run(state, definitions, org, *run, state.at)? else { return Ok(None) };
    Secrets::of_run(state, *run)?.hide_in(u64::MAX, &mut view);
    blind::hide_in_view(&blind::of_run(state, definitions, *run)?, &mut view);
    let view = RunView::read(&view).map_err(|error| unreadable(notice, &error))?;
    let is_failing = notice.kind == repeated_leases::KIND;
    let needs_help = |step: &view::Step| {
        if is_failing { matches!(step.state.as_deref(), Some("ready" | "claimed")) } else { step.is_overdue() }
    };
    let found = match &details.item {
        Some(id) => view.work_item(id).map(|item| (Some(item), &item.due)),
        // A step of an agent.
        None => view.steps.iter().find(|found| found.id == *step && needs_help(found)).map(|step| (None, &step.due)),
    };
    let Some((item, due)) = found else { return Ok(None) };
    let definition = definitions.get(state, org, process, view.run.version)?;
    let step = definition.process.step_index(step);
    let step = step.ok_or_else(|| Fatal(format!("run {run}: a notification about an unknown step")))?;
    let is_escalated = item.is_some_and(WorkItem::is_escalated);
    let due = due.as_deref().and_then(Timestamp::parse);
    let path = item.map_or(String::new(), |item| format!("/items/{}", item.id));
    let person = item.and_then(|item| item.assigned_to.person.as_deref()).map(|person| names.of(person));
    let waits_for = person.as_deref().or(item.and_then(WorkItem::assignee));
    let asked = &definition.process.steps[step];
    let titles = names.titles(process);
    let time = FormatWithTitles(&|at: Timestamp| moment(at, zone), &titles);
    let verb = verb(asked, item.is_some(), is_escalated);
    let data = shown::with_choices(&definition.process, view.data.json.clone());
    let text = Values { data: &data, time: &time }.plain(asked.text().unwrap_or(&asked.id));
    let id: Option<WorkItemId> = item.and_then(|item| item.id.parse().ok());
    let offer = id.filter(|_| is_escalated).map(|id| offers::of_item(state, definitions, state.at, id, reader));
    let then = match offer.transpose()?.flatten() {
        _ if is_failing => repair(notice),
        Some(offer) => answers::sentences(&offer),
        None => consequences(&definition.process, &titles, step),
    };
    let mut written = Item {
        title: case(&definition.process, &titles, &view, names),
        ask: cut(&format!("{verb}: {text}"), TEXT_MAX),
        process: process.clone(),
        run: run.to_string(),
        url: format!("{public_url}/runs/{run}{path}"),
        waits_for: cut(waits_for.unwrap_or("an agent"), TEXT_MAX),
        due: due.map(|due| moment(due, zone)),
        is_overdue: due.is_some_and(|due| due <= state.at),
        facts: facts(&definition.process, &view.data.inputs, &time),
        notes: notes(&definition.process, &view.data, item, details.by.as_deref(), names, &titles),
        then,
        allows: None,
    };
    if let Some(id) = id.filter(|_| is_escalated || matches!(asked.kind, StepKind::Approve { .. })) {
        written = allowed::add_to(written, state, definitions, (org, id), &FormatWithNames(&time, &|id| names.of(id)))?;
    }
    Ok(Some(if is_reassigned {
        reassigned(written)
    } else {
        Item { title: format!("{verb}: {}", written.title), ..written }
    }))
}

fn verb(step: &Step, is_for_person: bool, is_escalated: bool) -> &'static str {
    match (is_escalated, is_for_person, step.kind_name()) {
        (true, ..) => "Help with",
        (_, false, _) => "No agent has finished",
        (_, _, "approve") => "Approve",
        _ => "Do",
    }
}

/// Names a run, such as `Expense claim “Trip to Riga” from Mira Lee (mira@example.com)`.
fn case(process: &Process, titles: &Titles, view: &RunView, names: &Names) -> String {
    let name = quorate_statemachine::shard::subject::subject(process, &view.data.inputs);
    // The name of a pending call repeats its headline, with the values from before a correction.
    let name = name
        .filter(|_| !is_for_pending_calls(process))
        .map(|(field, value)| format!(" {}", quoted(&cut(&subject_name(&field, &value), NAME_MAX))));
    let requester = cut(&names.of(&view.run.started_by), NAME_MAX);
    format!("{}{} from {requester}", titles.process(&process.name), name.unwrap_or_default())
}

fn facts(process: &Process, inputs: &Object, time: AnyFormat<'_>) -> Vec<(String, String)> {
    if is_for_pending_calls(process) {
        return pending_call::facts(inputs).into_iter().map(|(label, text)| (label, cut(&text, TEXT_MAX))).collect();
    }
    let text = |name: &str, value: &Value| match shown::table(value, time) {
        Some(table) => format!("a table with {}, on the page", quantity(table.rows.len() as u64, "row")),
        None if value.as_str().is_some() => shown::text(name, value, time),
        None => shown::field(&process.inputs, name, value, time).replace('\n', "; "),
    };
    let inputs = shown::as_declared(&process.inputs, inputs);
    let given: Vec<_> = inputs.iter().filter(|(_, value)| !value.is_null()).collect();
    let more = (given.len() > FACTS_MAX)
        .then(|| ("More inputs on the page".to_owned(), (given.len() - FACTS_MAX).to_string()));
    let facts = given.into_iter().take(FACTS_MAX);
    facts
        .map(|(name, value)| (cut(&time.titles().field(name), TEXT_MAX), cut(&text(name, value), TEXT_MAX)))
        .chain(more)
        .collect()
}

/// The notes of earlier decisions, the latest summary of work, why the item was escalated or returned, and who reminds.
fn notes(
    process: &Process,
    data: &RunData,
    item: Option<&WorkItem>,
    reminded_by: Option<&str>,
    names: &Names,
    titles: &Titles,
) -> Vec<String> {
    let said = |by: &str, step: &str, text: &str| format!("{} at {}: {text}", names.of(by), titles.step(step));
    let notes =
        data.records().filter_map(|(step, record)| Some((&record.at, said(&record.by, step, record.note.as_ref()?))));
    let summaries = data
        .records()
        .filter_map(|(step, record)| Some((&record.at, said(&record.by, step, &plain(record.summary.as_ref()?)))));
    // A gateway's summaries are fixed sentences.
    let earlier: BTreeSet<_> = notes.chain(summaries.max().filter(|_| !is_for_pending_calls(process))).collect();
    let left_out = earlier.len().saturating_sub(NOTES_MAX);
    let more = (left_out > 0).then(|| format!("Earlier notes on the page: {left_out}."));
    let returned = item.and_then(|item| item.handoff.as_ref()?.returned.as_ref());
    let returned = returned.map(|said| format!("{}: {}", names.of(&said.by), said.note));
    let escalation =
        item.and_then(|item| item.escalation.as_ref()).map(|said| format!("{}: {}", names.of(&said.by), said.note));
    let reminder = reminded_by.map(|by| format!("{} reminds you.", names.of(by)));
    more.into_iter()
        .chain(earlier.into_iter().skip(left_out).map(|(_, said)| said))
        .chain([returned, escalation, reminder].into_iter().flatten())
        .map(|note| cut(&note, TEXT_MAX))
        .collect()
}

fn consequences(process: &Process, titles: &Titles, step: StepIndex) -> Vec<String> {
    let line = |case: &str, decision: &str| match after(process, titles, step, decision) {
        Some(then) => format!("{}{case}: {}", then.text.trim_end_matches(':'), cut(&then.name, TEXT_MAX)),
        None => "Next: one of several steps, as chosen with the result".to_owned(),
    };
    if matches!(process.steps[step].kind, StepKind::Approve { .. }) {
        return vec![line(" if you approve", "approved"), line(" if you reject", "rejected")];
    }
    vec![line("", "completed")]
}

/// Returns advice for a step whose lease ends again and again (LEASE-REPEATED).
fn repair(Notification { run, step, .. }: &Notification) -> Vec<String> {
    vec![
        "Agents claimed this step several times, and each lease ended without a result. It may crash them.".to_owned(),
        format!("To give it to people: quorate runs escalate {run} {step} --reason TEXT"),
    ]
}

fn moment(at: Timestamp, zone: &TimeZone) -> String {
    shown::strftime(at, zone, "%a %-d %b %Y, %H:%M %Z")
}

fn unreadable(notice: &Notification, error: &impl std::fmt::Display) -> Fatal {
    Fatal(format!("run {}: cannot read the data for a notification: {error}", notice.run))
}
