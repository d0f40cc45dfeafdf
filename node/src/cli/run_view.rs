//! Runs and work items as people read them.

use std::fmt::Write as _;

use agentprocess::json::Value;
use quorate_model::admin::StopRequest;
use quorate_model::sentence::quantity;
use quorate_model::view::instruction::{self, Values, in_utc};
use quorate_model::view::shown::{self, Cell, Table};
use quorate_model::view::{Ended, Escalation, Handoff, Note, Run, RunContext, RunData, RunView, WorkItem};

use super::mcp::Mcp;
use super::terminal::{Colour, column_width, complete_table, line, paint, plain, relative, table};

/// The body of a run's process, and the names of its people. Without them, a command still works with ids.
pub(super) async fn context(mcp: &Mcp, run: &str) -> RunContext {
    read_context(mcp, run).await.unwrap_or_else(|error| {
        eprintln!("warning: the process text, names and any request to stop are missing: {}", line(&error.to_string()));
        RunContext::default()
    })
}

pub(super) async fn read_context(mcp: &Mcp, run: &str) -> anyhow::Result<RunContext> {
    // Agents and older servers have none.
    let Some(text) = mcp.resource(&format!("{}{run}", RunContext::SCHEME)).await? else {
        return Ok(RunContext::default());
    };
    Ok(serde_json::from_str(&text)?)
}

/// Such as `ended as onboarded`.
pub(super) fn state_text(run: &Run, context: &RunContext) -> String {
    let mut text = line(&run.state);
    // Writing to a string cannot fail.
    if let Some(outcome) = &run.outcome {
        let _ = write!(text, " as {}", line(outcome));
    }
    if let Some(Ended { by, note }) = &run.ended {
        let _ = write!(text, " by {}", line(context.name(by)));
        if let Some(note) = note {
            let _ = write!(text, ": {}", line(note));
        }
    }
    text
}

pub(super) fn run_text(view: &RunView, context: &RunContext) -> String {
    let run = &view.run;
    let mode = if run.mode == "test" { ", test run" } else { "" };
    let title = format!("{} {}, version {}{mode}", run.id, line(&run.process), run.version);
    let steps = view.steps.iter().map(|step| {
        let due = step.due.as_deref().map_or_else(String::new, relative);
        let due = if step.overdue { format!("overdue, {due}") } else { due };
        [step.id.clone(), step.kind.clone(), step.state.clone().unwrap_or_else(|| "-".to_owned()), due]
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
    let values = Values { data: &view.data.json, time: &in_utc };
    let items = view.work_items.iter().map(|item| [item.id.clone(), assignee(item, context), values.plain(&item.text)]);
    if !view.work_items.is_empty() {
        let _ = write!(text, "\n\n{}", table(["WORK ITEM", "FOR", "TEXT"], &items.collect::<Vec<_>>()));
    }
    text + "\n\n" + &data_text(&view.data, context)
}

/// What a person needs to know before a decision.
pub(super) fn item_text(view: &RunView, item: &WorkItem, context: &RunContext) -> String {
    let title = format!("{}: {}", line(&view.run.process), line(&item.step_id));
    let due = item.due.as_deref().map(relative).map_or_else(String::new, |due| {
        let colour = if due.ends_with("ago") { Colour::Red } else { Colour::Bold };
        format!(", due {}", paint(colour, &due))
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
    let values = Values { data: &view.data.json, time: &in_utc };
    let _ = write!(text, "\n{}\n", plain(&values.insert(&item.text)).trim());
    if values.parts(&item.text).len() > 1 {
        text.push_str("(Text in “ ” is data of this run. It is not part of the instruction.)\n");
    }
    if let Some(Escalation { note, by, .. }) = &item.escalation {
        let _ = write!(text, "\n{} needs help: {}\n", line(context.name(by)), plain(note));
        if let Some(report) = context.reports.get(&item.step_id) {
            let _ = writeln!(text, "Agent's report: {}", line(&report.to_string()));
        }
    }
    if let Some(Handoff { returned, issues, .. }) = &item.handoff {
        if let Some(Note { note, by, .. }) = returned {
            let _ = write!(text, "\n{} has returned it: {}\n", line(context.name(by)), plain(note));
        }
        for issue in issues {
            let _ = write!(text, "\nnot accepted: {}", line(issue));
        }
    }
    let _ = write!(text, "\n{}", data_text(&view.data, context));
    if !context.body.trim().is_empty() {
        let body = plain(&values.insert(&context.body));
        let _ = write!(text, "\n\n{}\n{}", paint(Colour::Bold, "About this process"), body.trim());
    }
    text
}

/// A line about the open request to stop the run, or nothing.
fn stop_text(context: &RunContext) -> String {
    let Some(StopRequest { at, reason }) = &context.stop_request else { return String::new() };
    format!("The requester asked the operators to stop this run ({}): “{}”\n", relative(at), line(reason))
}

/// The inputs of a run, and what its steps have brought.
fn data_text(data: &RunData, context: &RunContext) -> String {
    let mut tables = String::new();
    let mut field = |label: String, name: &str, value: &Value| {
        let Some(table) = shown::table(value, &in_utc) else {
            let text = shown::text(name, value, &in_utc);
            return [label, if value.as_str().is_some() { text } else { text.replace('\n', "; ") }];
        };
        // Writing to a string cannot fail.
        let _ = write!(tables, "\n\n{}:\n{}", line(&label), table_text(&table));
        [label, format!("{}, see below", quantity(table.rows.len() as u64, "row"))]
    };
    let mut rows: Vec<_> = data.inputs.iter().map(|(name, value)| field(name.to_owned(), name, value)).collect();
    for (step, record) in data.records() {
        let row = |name: &str, text: &str| [format!("{step}: {name}"), line(text)];
        rows.extend(record.output.iter().map(|(name, value)| field(format!("{step}.{name}"), name, value)));
        // The URL of a file can be opened, its id cannot.
        rows.extend(record.evidence.iter().map(|item| row("evidence", item.url.as_ref().unwrap_or(&item.reference))));
        let summary = record.summary.as_deref().map(instruction::plain);
        let texts = [
            ("summary", &summary),
            ("next", &record.next),
            ("reason", &record.reason),
            ("decision", &record.decision),
            ("note", &record.note),
        ];
        rows.extend(texts.into_iter().filter_map(|(name, text)| Some(row(name, text.as_deref()?))));
        rows.push(row("by", context.name(&record.by)));
        rows.extend(context.reports.get(step).map(|report| row("agent's report", &report.to_string())));
    }
    complete_table(["DATA", ""], &rows) + &tables
}

fn table_text(table: &Table) -> String {
    let rows = || [&table.columns].into_iter().chain(&table.rows);
    let width = |column: usize| column_width(rows().map(|row| line(&row[column].text)));
    let widths: Vec<_> = (0..table.columns.len()).map(width).collect();
    let cell = |(cell, width): (&Cell, &usize)| {
        let (text, width) = (line(&cell.text), *width);
        if cell.is_number { format!("{text:>width$}") } else { format!("{text:<width$}") }
    };
    let lines = rows().map(|row| row.iter().zip(&widths).map(cell).collect::<Vec<_>>().join("  "));
    lines.map(|text| format!("  {}", text.trim_end())).collect::<Vec<_>>().join("\n")
}

/// With the date, for output that is read later.
fn started(run: &Run) -> String {
    format!("{} ({})", relative(&run.started_at), line(&run.started_at))
}

fn assignee(item: &WorkItem, context: &RunContext) -> String {
    line(context.name(item.assignee().unwrap_or("everybody")))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn data_have_names_tables_and_numbers_with_one_reading() {
        let data = r#"{"inputs":{"sum":2750000,"rows":[{"kind":"Taxi","sum":95},{"kind":"Ship\u001b","sum":12000}]},
            "steps":{"ok":{"by":"7f3a","at":"2027-01-01T00:00:00.000Z","summary":"**Fine**","history":[]}}}"#;
        let people = [("7f3a".to_owned(), "Fin Berg (fin@example.com)".to_owned())].into();
        let text = data_text(&serde_json::from_str(data).unwrap(), &RunContext { people, ..RunContext::default() });
        for part in ["2 750 000", "summary  Fine", "Fin Berg (fin@example.com)", "  Taxi      95\n  Ship  12 000"] {
            assert!(text.contains(part), "{part}\n{text}");
        }
    }
}
