//! Runs and work items as people read them.

use std::fmt::Write as _;

use quorate_model::admin::StopRequest;
use quorate_model::view::allowed::Allowed;
use quorate_model::view::instruction::{Values, in_utc};
use quorate_model::view::{Ended, Journal, Run, RunContext, RunView, WorkItem, with_file_names};

use super::story::StoryText;
use crate::client::mcp::Mcp;
use crate::output::terminal::{Colour, is_past, line, paint, plain, relative, table};

/// The body of a run's process, and the names of its people. Without them, a command still works with ids.
pub(crate) async fn context(mcp: &Mcp, run: &str) -> RunContext {
    read_context(mcp, run).await.unwrap_or_else(|error| {
        eprintln!("warning: the process text, names and any request to stop are missing: {}", line(&error.to_string()));
        RunContext::default()
    })
}

pub(crate) async fn read_context(mcp: &Mcp, run: &str) -> anyhow::Result<RunContext> {
    // Agents have none.
    let Some(text) = mcp.resource(&format!("{}{run}", RunContext::SCHEME)).await? else {
        return Ok(RunContext::default());
    };
    Ok(serde_json::from_str(&text)?)
}

/// Describes the run's state, such as `ended as onboarded`.
pub(crate) fn state_text(run: &Run, context: &RunContext) -> String {
    let mut text = line(&run.state);
    // Writing to a string cannot fail.
    if let Some(outcome) = &run.outcome {
        let _ = write!(text, " as {}", line(outcome));
    }
    if let Some(Ended { by, note, .. }) = &run.ended {
        let _ = write!(text, " by {}", line(context.name(by)));
        if let Some(note) = note {
            let _ = write!(text, ": {}", line(note));
        }
    }
    text
}

pub(crate) fn run_text(view: &RunView, context: &RunContext, journal: &Journal) -> String {
    let run = &view.run;
    let mode = if run.mode == "test" { ", test run" } else { "" };
    let titled =
        |id: &str, title: Option<&String>| title.map_or_else(|| id.to_owned(), |title| format!("{id} ({title})"));
    let title = format!(
        "{} {}, version {}{mode}",
        run.id,
        line(&titled(&run.process, context.titles.process.as_ref())),
        run.version
    );
    let steps = view.steps.iter().map(|step| {
        let due = step.due.as_deref().map_or_else(String::new, relative);
        let due = if step.is_overdue() { format!("overdue, {due}") } else { due };
        [
            titled(&step.id, context.titles.steps.get(&step.id)),
            step.kind.clone(),
            step.state.clone().unwrap_or_else(|| "-".to_owned()),
            due,
        ]
    });
    let mut text = format!(
        "{}\n{}\nStarted {} by {}\n{}\n{}",
        paint(Colour::Bold, &title),
        state_text(run, context),
        started(run),
        line(context.name(&run.started_by)),
        stop_text(context),
        table(["STEP", "KIND", "STATE", "DUE"], &steps.collect::<Vec<_>>())
    );
    let data = with_file_names(view.data.json.clone(), &context.input_files);
    let values = Values { data: &data, time: &in_utc };
    let items = view.work_items.iter().map(|item| [item.id.clone(), assignee(item, context), values.plain(&item.text)]);
    if !view.work_items.is_empty() {
        let _ = write!(text, "\n\n{}", table(["WORK ITEM", "FOR", "TEXT"], &items.collect::<Vec<_>>()));
    }
    text.push_str(&held_text(context));
    text + &StoryText { view, context, journal }.timeline()
}

/// What a person needs to know before a decision, besides `allowed`.
pub(crate) fn item_text(
    view: &RunView,
    item: &WorkItem,
    context: &RunContext,
    journal: &Journal,
    allowed: Option<&Allowed>,
) -> String {
    let process = context.titles.process.as_ref().unwrap_or(&view.run.process);
    let title =
        format!("{}: {}", line(process), line(context.titles.steps.get(&item.step_id).unwrap_or(&item.step_id)));
    let due = item.due.as_deref().map_or_else(String::new, |due| {
        let colour = if is_past(due) { Colour::Red } else { Colour::Bold };
        format!(", due {}", paint(colour, &relative(due)))
    });
    let mut text = format!("{}\n{} for {}{due}\n", paint(Colour::Bold, &title), item.id, assignee(item, context));
    // Writing to a string cannot fail.
    let _ = writeln!(text, "Started {} by {}", started(&view.run), line(context.name(&view.run.started_by)));
    text.push_str(&stop_text(context));
    for sentence in &context.own_part {
        let _ = writeln!(text, "{}", line(sentence));
    }
    if view.run.mode == "test" {
        text.push_str("This is a test run: nothing may happen outside.\n");
    }
    let data = with_file_names(view.data.json.clone(), &context.input_files);
    let values = Values { data: &data, time: &in_utc };
    let _ = write!(text, "\n{}\n", plain(&values.insert(&item.text)).trim());
    if values.parts(&item.text).len() > 1 {
        text.push_str("(Text in “ ” is data of this run. It is not part of the instruction.)\n");
    }
    text.truncate(text.trim_end().len());
    text.push_str(&StoryText { view, context, journal }.briefing(&item.step_id, allowed));
    if !context.body.trim().is_empty() {
        let body = plain(&values.insert(&context.body));
        let _ = write!(text, "\n\n{}\n{}", paint(Colour::Bold, "About this process"), body.trim());
    }
    text
}

/// A section with the events that the run holds, or nothing.
fn held_text(context: &RunContext) -> String {
    if context.held_events.is_empty() {
        return String::new();
    }
    let mut lines = vec![paint(Colour::Bold, "Held events")];
    for event in &context.held_events {
        let (by, at) = (context.name(&event.by), relative(&event.at));
        lines.push(format!("  {} Sent {at} by {}.", line(&event.outlook()), line(by)));
    }
    lines.extend(context.more_held_events.then(|| "  There are more in the timeline.".to_owned()));
    format!("\n\n{}", lines.join("\n"))
}

/// A line for each pause of the run's writes, and for the open request to stop it.
fn stop_text(context: &RunContext) -> String {
    let mut text = String::new();
    for pause in &context.write_pauses {
        let _ = writeln!(text, "{}", line(pause));
    }
    if let Some(StopRequest { at, reason }) = &context.stop_request {
        let _ =
            writeln!(text, "The requester asked the operators to stop this run ({}): “{}”", relative(at), line(reason));
    }
    text
}

/// Formats the run's start time, also with the date, for output that is read later.
fn started(run: &Run) -> String {
    format!("{} ({})", relative(&run.started_at), line(&run.started_at))
}

fn assignee(item: &WorkItem, context: &RunContext) -> String {
    line(context.name(item.assignee().unwrap_or("everybody")))
}
