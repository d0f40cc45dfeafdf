//! The story of a run as text.

use agentprocess::json::Object;
use quorate_model::story::{Act, Entry, Fact, LineKind, Story, Wording};
use quorate_model::view::allowed::Allowed;
use quorate_model::view::instruction::in_utc;
use quorate_model::view::shown::{self, FormatWithTitles, Table};
use quorate_model::view::{Evidence, Journal, RunContext, RunView, pending_call};
use quorate_views::View;

use crate::client::mcp::Mcp;
use crate::output::terminal::{Colour, align, column_width, line, paint, plain};

/// Reads a run's journal, or warns and returns an empty one. Without it, a command still shows all results and decisions.
pub(crate) async fn journal(mcp: &Mcp, run: &str) -> Journal {
    read_journal(mcp, run).await.unwrap_or_else(|error| {
        eprintln!("warning: the journal of the run is missing: {}", line(&error.to_string()));
        Journal::default()
    })
}

async fn read_journal(mcp: &Mcp, run: &str) -> anyhow::Result<Journal> {
    // Agents have none.
    let Some(text) = mcp.resource(&format!("{}{run}", Journal::SCHEME)).await? else { return Ok(Journal::default()) };
    Ok(Journal::from_json_text(text.as_bytes())?)
}

/// Each section of its texts starts with an empty line.
pub(crate) struct StoryText<'a> {
    pub(crate) view: &'a RunView,
    pub(crate) context: &'a RunContext,
    pub(crate) journal: &'a Journal,
}

impl StoryText<'_> {
    /// Formats the run's timeline, oldest first, so that the latest entry is next to the prompt.
    pub(crate) fn timeline(&self) -> String {
        let story = self.story();
        let entries: Vec<_> = story.entries.iter().collect();
        let rest = self.omission(&story, "The signed record has all of them.");
        [&self.inputs(), &self.entries("Timeline", &entries), rest.as_str()].concat()
    }

    /// Formats the run for a person who decides, in the order of the decision page. It does not repeat `allowed`.
    pub(crate) fn briefing(&self, step: &str, allowed: Option<&Allowed>) -> String {
        let mut story = self.story();
        story.shorten();
        let is_held = self.context.is_pending_call && allowed.is_some();
        let attempts = allowed.map_or(0, |allowed| allowed.attempts.len());
        let told: Vec<_> = story.refused_calls().take(attempts).map(str::to_owned).collect();
        // These are the gateway's fixed sentences.
        story.entries.retain(|entry| !(is_held && entry.act == Act::Done && entry.is_by_agent()));
        for entry in &mut story.entries {
            entry.facts.retain(|fact| !matches!(fact, Fact::Hash { .. }));
            let is_proposal = |fact: &Fact| matches!(fact, Fact::Line { kind: LineKind::Proposal(_), .. });
            entry.facts.retain(|fact| allowed.is_none() || !is_proposal(fact));
            entry.facts.retain(|fact| !matches!(fact, Fact::Warning { text, .. } if told.contains(text)));
        }
        let parts = story.briefing(step);
        let warnings: Vec<_> = parts.warnings().iter().map(|warning| paint(Colour::Red, &line(warning))).collect();
        let sections = [
            section("Before you decide", &warnings.join("\n")),
            self.entries("Why it is here", &parts.causes),
            self.entries("Questions and comments", &parts.comments),
            self.entries("Latest results", &parts.results),
            self.entries("Earlier decisions", &parts.decisions),
            if is_held { self.pending_call() } else { self.inputs() },
            self.entries("Other events", &parts.others),
        ];
        sections.concat() + &self.omission(&story, "For more, use runs show.")
    }

    fn omission(&self, story: &Story, advice: &str) -> String {
        if self.journal.changes.is_empty() {
            return "\n\nThe server sent no journal, so attempts without a result are not shown.".to_owned();
        }
        if story.is_complete { String::new() } else { format!("\n\nEarlier attempts are left out. {advice}") }
    }

    fn format(&self) -> FormatWithTitles<'_> {
        FormatWithTitles(&in_utc, &self.context.titles)
    }

    fn story(&self) -> Story {
        let name = |who: &str| self.journal.people.get(who).map_or(self.context.name(who), String::as_str).to_owned();
        Story::new(self.view, &self.journal.changes, Wording { name: &name, time: &self.format() })
    }

    fn inputs(&self) -> String {
        section("Inputs", &self.fields("inputs", &self.view.data.inputs))
    }

    fn pending_call(&self) -> String {
        let lines =
            pending_call::facts(&self.view.data.inputs).into_iter().map(|(label, text)| format!("  {label}: {text}"));
        section("The request", &lines.collect::<Vec<_>>().join("\n"))
    }

    fn entries(&self, heading: &str, entries: &[&Entry]) -> String {
        let mut lines = Vec::new();
        for entry in entries {
            let void = if entry.is_superseded { " (no longer valid)" } else { "" };
            lines.push(format!("{}  {}{void}", line(&entry.at), paint(Colour::Bold, &line(&entry.headline()))));
            lines.extend(entry.facts.iter().map(|fact| self.fact(entry, fact)));
        }
        section(heading, &lines.join("\n"))
    }

    fn fact(&self, entry: &Entry, fact: &Fact) -> String {
        match fact {
            // The bar keeps a further line of a note from looking like another fact.
            Fact::Said { label, text } => format!("  {label}: {}", plain(text).trim().replace('\n', "\n    | ")),
            Fact::Line { label, text, .. } | Fact::Hash { label, hash: text } => format!("  {label}: {}", line(text)),
            Fact::Warning { label, text } => format!("  {}: {text}", paint(Colour::Red, label)),
            Fact::Values(values) => {
                self.fields(&format!("steps.{}", entry.step.as_deref().unwrap_or_default()), values)
            }
            Fact::Evidence(items) => items.iter().map(|item| self.evidence(item)).collect::<Vec<_>>().join("\n"),
            Fact::Check(verdict) => {
                let mut lines = vec![format!("  {}", line(&verdict.caption()))];
                for question in &verdict.questions {
                    let answer = line(&question.answer_text());
                    lines.push(format!("    {}: {} ({answer})", question.result_text(), line(&question.ask)));
                }
                lines.join("\n")
            }
        }
    }

    fn evidence(&self, item: &Evidence) -> String {
        let id = &item.reference;
        if !item.is_file() {
            return format!("  Link: {}", line(id));
        }
        let mut lines = vec![format!("  File: {}", line(self.journal.files.get(id).unwrap_or(id)))];
        lines.extend(self.view.file_urls().get(id.as_str()).map(|url| line(url)));
        lines.extend(item.sha256.as_ref().map(|hash| format!("SHA-256: {hash}")));
        lines.join("\n    ")
    }

    /// `place` is `inputs` or `steps.ID`.
    fn fields(&self, place: &str, values: &Object) -> String {
        let values = shown::in_order(self.context.fields.get(place).into_iter().flatten().map(String::as_str), values);
        // The name stays, since commands take it.
        let label = |name: &str| {
            line(
                &self
                    .context
                    .titles
                    .fields
                    .get(name)
                    .map_or_else(|| name.to_owned(), |title| format!("{title} ({name})")),
            )
        };
        let width = column_width(values.iter().map(|(name, _)| label(name)));
        let lines = values.iter().map(|(name, value)| {
            if let Some(table) = shown::table(value, &self.format()) {
                return format!("  {}\n{}", label(name), table_text(&table));
            }
            if let Some(file) = self.context.input_files.get(name).filter(|_| place == "inputs") {
                let details = format!("{}\n    SHA-256: {}", line(&file.url), line(&file.sha256));
                return format!("  {:<width$}  File: {}\n    {details}", label(name), line(&file.name));
            }
            let text = if self.context.choices.contains(&format!("{place}.{name}")) {
                value.as_str().map_or_else(|| value.to_string(), str::to_owned)
            } else {
                shown::text(name, value, &self.format())
            };
            let text = if value.as_str().is_some() { text } else { text.replace('\n', "; ") };
            format!("  {:<width$}  {}", label(name), line(&text))
        });
        lines.collect::<Vec<_>>().join("\n")
    }
}

fn section(heading: &str, text: &str) -> String {
    if text.is_empty() { String::new() } else { format!("\n\n{}\n{text}", paint(Colour::Bold, heading)) }
}

fn table_text(table: &Table) -> String {
    let rows: Vec<_> = [&table.columns].into_iter().chain(&table.rows).collect();
    let texts: Vec<_> = rows.iter().map(|row| row.iter().map(|cell| line(&cell.text)).collect()).collect();
    format!("    {}", align(&texts, |row, column| rows[row][column].is_number).join("\n    "))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn without_a_journal_data_have_names_tables_and_numbers_with_one_reading() {
        let view = r#"{"steps":[],"workItems":[],"run":{"id":"r","process":"p","version":1,"mode":"live","state":"waiting",
            "outcome":null,"ended":null,"startedBy":"a","startedAt":"2027-01-01T00:00:00.000Z","updatedAt":""},
            "data":{"inputs":{"sum":2750000,"unit":73000,"rows":[{"kind":"Taxi","sum":95},{"kind":"Ship\u001b","sum":12000}]},
            "steps":{"ok":{"by":"7f3a","at":"2027-01-01T00:00:00.000Z","summary":"Fine\nRoute: Pay","history":[]}}}}"#;
        let people = [("7f3a".to_owned(), "Fin Berg".to_owned())].into();
        let context = RunContext { people, choices: ["inputs.unit".to_owned()].into(), ..RunContext::default() };
        let view = serde_json::from_str(view).unwrap();
        let text = StoryText { view: &view, context: &context, journal: &Journal::default() }.timeline();
        let table = "    Taxi      95\n    Ship  12 000";
        for part in ["2 750 000", "73000", "Fine\n    | Route", "Ok: done by Fin Berg", table, "sent no journal"] {
            assert!(text.contains(part), "{part}\n{text}");
        }
    }
}
