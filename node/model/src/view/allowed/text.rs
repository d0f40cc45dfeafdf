//! An [`Allowed`] as plain text for mail and terminals.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use super::{Allowed, AllowedCall, Argument, CANNOT_BE_UNDONE, Change, Line, Span, Subject, View};

/// Starts each further line of a value, so that it cannot pose as an argument.
const NEXT_LINE: &str = "\n    | ";

impl Allowed {
    /// Formats everything as plain text, without a final line feed. Empty if [`Self::is_empty`].
    pub fn to_text(&self) -> String {
        if self.is_empty() {
            return String::new();
        }
        let mut text = format!("{}:", self.heading());
        if self.subject != Subject::Run && !self.calls.is_empty() {
            _ = write!(text, " {}", self.headline());
        }
        for note in self.attempts.iter().chain(&self.notes).chain(&self.amendments) {
            _ = write!(text, "\n{note}");
        }
        for (name, sum) in self.sums.lines() {
            _ = write!(text, "\n{name}: {sum}");
        }
        let others = [
            ("Left out:", &self.left_out),
            ("No longer proposed:", &self.removed),
            ("Earlier in this run:", &self.executed),
        ];
        let mut described = BTreeSet::new();
        for call in &self.calls {
            call.write(&mut text, self.calls.len() > 1);
            let is_first = described.insert(&call.tool);
            if let Some(destination) = call.destination.as_ref().filter(|_| is_first) {
                _ = write!(text, "\n  Destination of {}: {destination}", call.tool);
            }
            if let Some(description) = call.description.as_ref().filter(|_| is_first) {
                _ = write!(text, "\n  About the tool “{}”: {description}", call.title);
            }
        }
        for (heading, calls) in others.into_iter().filter(|(_, calls)| !calls.is_empty()) {
            _ = write!(text, "\n\n{heading}");
            for call in calls {
                call.write(&mut text, true);
            }
        }
        let reasons = self.reasons(&[]);
        if !reasons.is_empty() {
            _ = write!(text, "\n\nWhy this needs an approval: {}", reasons.join(" "));
        }
        for line in self.name_sources().into_iter().chain(self.limits.lines()) {
            _ = write!(text, "\n\n{line}");
        }
        text
    }
}

impl AllowedCall {
    fn write(&self, text: &mut String, has_own_sums: bool) {
        let number = self.action.map_or_default(|number| format!("Action {number}: "));
        let tag = self.tag.map_or_default(|tag| format!(" ({})", tag.to_lowercase()));
        _ = write!(text, "\n\n{number}{}{tag}", self.tool);
        for row in &self.arguments {
            row.write(text);
        }
        let mut lines: Vec<_> =
            self.dropped.iter().map(|row| format!("{}: {} → not given", row.names(), row.value)).collect();
        lines.extend(self.needs.iter().map(|number| format!("Needs action {number}.")));
        lines.extend(self.is_destructive.then(|| format!("{CANNOT_BE_UNDONE}.")));
        let sums = self.sums.lines().into_iter().filter(|_| has_own_sums);
        lines.extend(sums.map(|(name, sum)| format!("{name}: {sum}")));
        lines.extend(self.warnings.iter().chain(&self.notes).cloned());
        lines.extend(self.result.as_ref().map(|result| format!("Result: {result}")));
        for line in lines {
            _ = write!(text, "\n  {}", line.replace('\n', NEXT_LINE));
        }
    }
}

impl Argument {
    fn names(&self) -> String {
        self.title.as_ref().map_or_else(|| self.name.clone(), |title| format!("{title} ({})", self.name))
    }

    /// Remarks have their own lines without a bar, which no value can imitate.
    fn write(&self, text: &mut String) {
        let extent = Some(self.extent()).filter(|it| !it.is_empty()).map_or_default(|it| format!(" ({it})"));
        let mut remarks = Vec::new();
        let body = match &self.view {
            View::Code(lines) => lines.iter().flat_map(|line| ["\n".to_owned(), line.text()]).collect(),
            View::Diff(lines) => lines.iter().flat_map(|line| [line.start().to_owned(), line.text()]).collect(),
            View::List(items) => items.iter().flat_map(|item| ["\n• ", item]).collect(),
            View::Prose(spans) => format!("\n{}", running_text(spans, &mut remarks)),
            View::Mail(mail) => {
                let caption = if mail.as_html.is_some() { "" } else { " (the text of its HTML)" };
                format!("{caption}\n{}", running_text(&mail.text, &mut remarks))
            }
            View::Plain | View::Money | View::Time | View::Secret => {
                let before = self.before.as_ref().map_or_default(|before| format!("{before} → "));
                let sent = self.sent_as.as_ref().map_or_default(|sent| format!(", sent as {sent}"));
                format!(" {before}{}{sent}", self.value)
            }
        };
        if self.is_block() || matches!(self.view, View::List(_)) {
            remarks.extend(self.before.as_ref().map(|before| format!("Before: {before}")));
        }
        if let View::Mail(mail) = &self.view {
            for (index, link) in mail.links.iter().enumerate() {
                remarks.push(format!("[{}] {}", index + 1, link.target()));
                remarks.extend(link.hints.iter().map(|hint| format!("    {hint}")));
            }
            remarks.extend(mail.notes.iter().map(|note| (*note).to_owned()));
        }
        remarks.extend(self.named.as_ref().map(|name| format!("Name: {}", name.text)));
        remarks.extend(self.corrected.as_ref().map(|it| format!("Corrected by {}, from {}", it.by, it.from)));
        _ = write!(text, "\n  {}:{extent}{}", self.names(), body.replace('\n', NEXT_LINE));
        for remark in remarks {
            _ = write!(text, "\n    {}", remark.replace('\n', NEXT_LINE));
        }
    }
}

impl Line {
    fn start(&self) -> &'static str {
        match self.change {
            Change::Same => "\n  ",
            Change::Removed => "\n- ",
            Change::Added => "\n+ ",
        }
    }

    fn text(&self) -> String {
        self.spans.iter().map(|span| span.text.as_str()).collect()
    }
}

/// The present text. Its changes become remarks, since a text could imitate marks within it.
fn running_text(spans: &[Span], remarks: &mut Vec<String>) -> String {
    let without = |spans: &[Span], change| -> String {
        spans.iter().filter(|span| span.change != change).map(|span| span.text.as_str()).collect()
    };
    for run in spans.split(|span| span.change == Change::Same).filter(|run| !run.is_empty()) {
        remarks.push(format!("Changed: “{}” → “{}”", without(run, Change::Added), without(run, Change::Removed)));
    }
    without(spans, Change::Removed)
}
