//! Writes a message: what somebody has to decide, until when, and what happens then. All of it comes from the present state of the
//! runs, and from texts that processes, agents and people have written. So each text is cut, and has no line breaks.

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use agentprocess::{Next, Process, Step, StepKind, Target};
use askama::Template;
use jiff::ZonedDateTime;
use jiff::tz::TimeZone;
use quorate_env::delivery::{Item, Letter};
use quorate_proto::shard::Notification;
use quorate_raft::groups::GroupState;
use quorate_statemachine::shard::{Definitions, read};
use quorate_statemachine::store::Fatal;

/// Further items of a message are only counted.
const ITEMS_MAX: usize = 50;
const FACTS_MAX: usize = 8;
/// Of earlier steps. Further notes are only counted.
const NOTES_MAX: usize = 8;
/// In characters.
const TEXT_MAX: usize = 300;
const SUBJECT_MAX: usize = 150;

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

/// `None` if nothing of it is open any more.
pub(super) fn write_letter(
    state: &GroupState,
    definitions: &Definitions,
    notices: &[Notification],
    (public_url, zone): (&str, Option<&str>),
) -> Result<Option<Letter>, Fatal> {
    let zone = zone.and_then(|name| TimeZone::get(name).ok()).unwrap_or(TimeZone::UTC);
    let (mut items, mut more, mut seen, mut is_reminder) = (Vec::new(), 0, BTreeSet::new(), true);
    for notice in notices {
        let id = text(&notice.details, &["item"]);
        if !seen.insert((notice.run, id.unwrap_or(&notice.step))) {
            continue;
        }
        let Some(item) = item(state, definitions, notice, (public_url, &zone))? else { continue };
        is_reminder &= notice.kind != "work_opened";
        if items.len() < ITEMS_MAX { items.push(item) } else { more += 1 }
    }
    if items.is_empty() {
        return Ok(None);
    }
    let subject = subject(&items, more, is_reminder);
    let failed = |error| Fatal(format!("cannot write a notice: {error}"));
    let text = PlainText { items: &items, more, public_url }.render().map_err(failed)?;
    let html = Html { items: &items, more, public_url }.render().map_err(failed)?;
    Ok(Some(Letter { subject, text, html, items, more }))
}

fn subject(items: &[Item], more: usize, is_reminder: bool) -> String {
    let count = items.len() + more;
    let overdue = items.iter().filter(|item| item.is_overdue).count();
    let subject = match items {
        [Item { ask, due: Some(due), is_overdue: true, .. }] => format!("Overdue since {due}: {ask}"),
        [Item { ask, due: Some(due), .. }] => format!("Until {due}: {ask}"),
        [Item { ask, .. }] if is_reminder => format!("Reminder: {ask}"),
        [Item { ask, .. }] => ask.clone(),
        _ if overdue > 0 => format!("{count} decisions wait for you, {overdue} of them overdue"),
        _ => format!("{count} decisions wait for you"),
    };
    cut(&subject, SUBJECT_MAX)
}

/// `None` if the work of the notice is done.
fn item(
    state: &GroupState,
    definitions: &Definitions,
    notice: &Notification,
    (public_url, zone): (&str, &TimeZone),
) -> Result<Option<Item>, Fatal> {
    let Notification { org, run, step, details, .. } = notice;
    let Some(view) = read::get_run(state, definitions, org, *run, state.at)? else { return Ok(None) };
    let id = text(details, &["item"]);
    let found = match id {
        Some(id) => list(&view, "workItems").iter().find(|item| text(item, &["id"]) == Some(id)),
        // A step of an agent.
        None => list(&view, "steps").iter().find(|found| {
            text(found, &["id"]) == Some(step) && at(found, &["overdue"]).and_then(Value::as_bool) == Some(true)
        }),
    };
    let Some(found) = found else { return Ok(None) };
    let (process, version) = (notice.process.clone(), at(&view, &["run", "version"]).and_then(Value::as_u64));
    let version = version.and_then(|version| u32::try_from(version).ok()).unwrap_or(0);
    let definition = definitions.get(state, org, &process, version)?;
    let step = definition.process.steps.iter().find(|known| known.id == *step);
    let step = step.ok_or_else(|| Fatal(format!("run {run}: a notice about an unknown step")))?;
    let is_escalated = at(found, &["escalation"]).is_some_and(|escalation| !escalation.is_null());
    let due = text(found, &["due"]).and_then(Timestamp::parse);
    let path = id.map_or(String::new(), |id| format!("/items/{id}"));
    let waits_for = text(found, &["assignedTo", "group"]).or_else(|| text(found, &["assignedTo", "person"]));
    Ok(Some(Item {
        ask: ask(step, id.is_some(), is_escalated),
        process,
        run: run.to_string(),
        url: format!("{public_url}/runs/{run}{path}"),
        waits_for: cut(waits_for.unwrap_or("an agent"), TEXT_MAX),
        due: due.map(|due| moment(due, zone)),
        is_overdue: due.is_some_and(|due| due <= state.at),
        facts: facts(&view),
        notes: notes(&view, found, text(details, &["by"])),
        then: consequences(&definition.process, step, is_escalated),
    }))
}

fn ask(step: &Step, is_for_person: bool, is_escalated: bool) -> String {
    let verb = match (is_escalated, is_for_person, step.kind_name()) {
        (true, ..) => "Help with",
        (_, false, _) => "No agent has finished",
        (_, _, "approve") => "Approve",
        _ => "Do",
    };
    cut(&format!("{verb}: {}", step.text().unwrap_or(&step.id)), TEXT_MAX)
}

fn facts(view: &Value) -> Vec<(String, String)> {
    let inputs = at(view, &["data", "inputs"]).and_then(Value::as_object);
    let shown = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let facts = inputs.into_iter().flat_map(Object::iter).filter(|(_, value)| !value.is_null());
    facts.take(FACTS_MAX).map(|(name, value)| (cut(name, TEXT_MAX), cut(&shown(value), TEXT_MAX))).collect()
}

/// The notes of earlier decisions, the latest summary of work, why the item was escalated or returned, and who reminds.
fn notes(view: &Value, item: &Value, reminded_by: Option<&str>) -> Vec<String> {
    let steps = at(view, &["data", "steps"]).and_then(Value::as_object);
    let said = |field: &'static str| {
        steps.into_iter().flat_map(Object::iter).filter_map(move |(step, record)| {
            Some((text(record, &["at"])?, format!("{} ({step}): {}", text(record, &["by"])?, text(record, &[field])?)))
        })
    };
    let earlier: BTreeSet<_> = said("note").chain(said("summary").max()).collect();
    let left_out = earlier.len().saturating_sub(NOTES_MAX);
    let more = (left_out > 0).then(|| format!("Earlier notes on the page: {left_out}."));
    let signed = |path: &[&str]| {
        let note = at(item, path)?;
        Some(format!("{}: {}", text(note, &["by"])?, text(note, &["note"])?))
    };
    let returned = signed(&["handoff", "returned"]);
    let reminder = reminded_by.map(|by| format!("{by} reminds you."));
    more.into_iter()
        .chain(earlier.into_iter().skip(left_out).map(|(_, said)| said))
        .chain([returned, signed(&["escalation"]), reminder].into_iter().flatten())
        .map(|note| cut(&note, TEXT_MAX))
        .collect()
}

fn consequences(process: &Process, step: &Step, is_escalated: bool) -> Vec<String> {
    if is_escalated {
        return vec!["You can return the step with a note, complete it yourself, or let the run fail.".to_owned()];
    }
    match &step.kind {
        StepKind::Approve { next, on_reject, .. } => {
            let reject =
                on_reject.map_or("the run ends as rejected".to_owned(), |to| describe(process, Target::Step(to)));
            vec![format!("If you approve: {}", describe(process, *next)), format!("If you reject: {reject}")]
        }
        StepKind::Agent(work) | StepKind::Task { work, .. } => match &work.next {
            Next::One(to) => vec![format!("After that: {}", describe(process, *to))],
            Next::Choice(_) => vec!["After that: one of several steps, as chosen with the result".to_owned()],
        },
        StepKind::Wait { .. }
        | StepKind::WaitUntil { .. }
        | StepKind::WaitFor { .. }
        | StepKind::Finish { .. }
        | StepKind::Parallel { .. } => Vec::new(),
    }
}

fn describe(process: &Process, target: Target) -> String {
    let Target::Step(index) = target else { return "the run continues once its other branches are done".to_owned() };
    let Some(step) = process.steps.get(index) else { return "the run continues".to_owned() };
    let does = |who: &str| format!("{who}: {}", step.text().unwrap_or(&step.id));
    let text = match &step.kind {
        StepKind::Agent(_) => does("an agent continues"),
        StepKind::Task { .. } => does("a person continues"),
        StepKind::Approve { .. } => does("a person approves"),
        StepKind::Wait { .. } | StepKind::WaitUntil { .. } => "the run waits for a while".to_owned(),
        StepKind::WaitFor { event, .. } => format!("the run waits for the event {event}"),
        StepKind::Finish { outcome } => format!("the run ends as {outcome}"),
        StepKind::Parallel { .. } => "several steps start".to_owned(),
    };
    cut(&text, TEXT_MAX)
}

fn moment(at: Timestamp, zone: &TimeZone) -> String {
    let local = ZonedDateTime::new(jiff::Timestamp::from_millisecond(at.0).unwrap_or_default(), zone.clone());
    local.strftime("%a %-d %b %Y, %H:%M %Z").to_string()
}

/// One line of at most `max` characters.
fn cut(text: &str, max: usize) -> String {
    let is_space = |c: char| c.is_whitespace() || c.is_control();
    let line = text.split(is_space).filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ");
    if line.chars().count() <= max {
        return line;
    }
    line.chars().take(max - 1).chain(['…']).collect()
}

fn at<'a>(value: &'a Value, path: &[&str]) -> Option<&'a Value> {
    path.iter().try_fold(value, |value, name| value.as_object()?.get(name))
}

fn text<'a>(value: &'a Value, path: &[&str]) -> Option<&'a str> {
    at(value, path)?.as_str()
}

fn list<'a>(value: &'a Value, name: &str) -> &'a [Value] {
    at(value, &[name]).and_then(Value::as_array).unwrap_or_default()
}
