//! The issues of a decision in the words of its form.

use quorate_model::sentence::title;
use quorate_proto::released_texts::{ArgumentIssue, EVIDENCE_ISSUE};

use crate::form::Field;

/// All issues of a form, each with the id of its control.
pub(super) fn issue_lines(fields: &[Field], issues: &[String]) -> Vec<(String, String)> {
    let of_fields = fields
        .iter()
        .flat_map(|field| field.issues.iter().map(|issue| (field.id.clone(), format!("{}: {issue}", field.label))));
    let others = issues.iter().filter(|issue| !issue.starts_with("output.")).map(|issue| {
        let (name, message) = issue.split_once(": ").unwrap_or_default();
        let kind = ArgumentIssue::read(message);
        if let ("note" | "reason" | "summary", ArgumentIssue::TooLong(limit)) = (name, kind) {
            return (name.to_owned(), format!("{}: at most {limit} are possible; shorten the text", title(name)));
        }
        if let "correction" | "allows" = name {
            return (name.to_owned(), message.to_owned());
        }
        let (control, text) = match issue.split_once(':').map_or("", |(name, _)| name) {
            "note" => ("note", "Note: say why"),
            "reference" if kind == ArgumentIssue::Required => {
                ("note", "Reference: enter it, such as the id of the payment")
            }
            "reference" => ("note", issue.as_str()),
            "reason" => ("reason", "Reason: say why you chose this way"),
            "next" | "decision" => ("ballot", "Choose what should happen"),
            "evidence" if kind == ArgumentIssue::FileRequired => ("file", "A file is needed"),
            "evidence" => ("links", "A link or a document number is needed"),
            name if name.starts_with(EVIDENCE_ISSUE) => ("file", issue.trim_start_matches(EVIDENCE_ISSUE)),
            "summary" => ("summary", issue.as_str()),
            _ => ("main", issue.as_str()),
        };
        (control.to_owned(), text.to_owned())
    });
    of_fields.chain(others).collect()
}
