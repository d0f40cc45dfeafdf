//! Names of runs and steps, and what a decision leads to, in plain words.

use std::fmt;

use agentprocess::time::Span;
use agentprocess::{Assignee, DataPath, Process, StepIndex, StepKind, Target};

const BRANCH_DONE: &str = "this branch is done";

/// What a decision leads to, such as “an agent does” and “Pay”. Pages can emphasize the name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Consequence {
    pub text: String,
    /// May be empty.
    pub name: String,
}

impl fmt::Display for Consequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)?;
        if self.name.is_empty() { Ok(()) } else { write!(f, " {}", self.name) }
    }
}

/// What happens after `decision` on a work item of this step. The decisions are those of the tool `decide`.
///
/// `None` if the person chooses the next step: then each route has its own consequence ([`leads_to`]). Also `None` for an
/// act that is no decision, such as `cancelled`.
pub fn after(process: &Process, step: StepIndex, decision: &str) -> Option<Consequence> {
    let this = process.steps.get(step)?;
    match (decision, &this.kind) {
        ("failed" | "returned", _) => Some(after_without_process(&this.id, this.kind_name(), decision, None)),
        ("rejected", StepKind::Approve { on_reject, .. }) => Some(match on_reject {
            Some(step) => leads_to(process, Target::Step(*step)),
            None => says("the run ends as", "rejected"),
        }),
        ("approved" | "completed", _) => match &*this.next_targets() {
            [target] if this.work().is_none_or(|work| work.next.routes().is_empty()) => {
                Some(leads_to(process, *target))
            }
            _ => None,
        },
        _ => None,
    }
}

/// The same as far as a work item tells it, by the id and kind of its step. The tools do not show a process to their clients.
/// `next` is the chosen route.
pub fn after_without_process(step: &str, kind: &str, decision: &str, next: Option<&str>) -> Consequence {
    match (decision, next) {
        ("failed", _) => says("the run ends as", "failed"),
        ("returned", _) if kind == "agent" => says("an agent goes on with", &title(step)),
        ("returned", _) => says("the assignee goes on with", &title(step)),
        ("rejected", _) => says("the run goes back or ends, as the process says", ""),
        ("completed", Some("join")) => says(BRANCH_DONE, ""),
        ("completed", Some(next)) => says("the run goes on with", &title(next)),
        _ => says("the run goes on", ""),
    }
}

/// What happens when a run continues at this target.
pub fn leads_to(process: &Process, target: Target) -> Consequence {
    let Some(step) = target.step().and_then(|step| process.steps.get(step)) else {
        return says(BRANCH_DONE, "");
    };
    match &step.kind {
        StepKind::Agent(_) => says("an agent does", &title(&step.id)),
        StepKind::Task { person, .. } => says(&format!("{} does", who(person)), &title(&step.id)),
        StepKind::Approve { person, .. } => says(&format!("{} decides on", who(person)), &title(&step.id)),
        StepKind::Wait { span, .. } => says("the run waits for", &exactly(*span)),
        StepKind::WaitUntil { at, .. } => says("the run waits until", &title(field(at))),
        StepKind::WaitFor { event, .. } => says("the run waits for", &title(event)),
        StepKind::Finish { outcome } => says("the run ends as", outcome),
        StepKind::Parallel { branches, .. } => {
            let names: Vec<_> = branches.iter().filter_map(|step| process.steps.get(*step)).collect();
            let names: Vec<_> = names.into_iter().map(|step| title(&step.id)).collect();
            says("the run goes on at once with", &list(&names))
        }
    }
}

/// The name of a run from the input that tells which run it is: “Order 104923” for the field `orderId`, and otherwise the value alone.
pub fn subject_name(field: &str, value: &str) -> String {
    let mut words = words(field);
    let is_reference = words.last().is_some_and(|last| ["id", "ref", "number"].contains(&&*last.to_lowercase()));
    if is_reference {
        words.pop();
    }
    if !is_reference || words.is_empty() { value.to_owned() } else { format!("{} {value}", capital(&words.join(" "))) }
}

/// Whether a field has a number that names something, such as `invoiceNumber`. People copy it, so its digits are not grouped.
pub fn is_label(field: &str) -> bool {
    let labels = ["id", "ref", "number", "no", "code", "zip", "postcode", "phone", "account"];
    words(field).last().is_some_and(|last| labels.contains(&&*last.to_lowercase()))
}

/// A name from a file as people write it: “Check vendor” for `check_vendor`.
pub fn title(name: &str) -> String {
    capital(&words(name).join(" "))
}

fn says(text: &str, name: &str) -> Consequence {
    Consequence { text: text.to_owned(), name: name.to_owned() }
}

/// The words of a name such as `check_vendor`, `supplier-onboarding` or `lastDay`. Abbreviations stay in capitals.
fn words(name: &str) -> Vec<String> {
    let (mut words, mut was_lower) = (vec![String::new()], false);
    for letter in name.chars() {
        let is_separator = matches!(letter, '_' | '-' | '.' | ' ');
        if is_separator || (was_lower && letter.is_uppercase()) {
            words.push(String::new());
        }
        if let Some(word) = words.last_mut().filter(|_| !is_separator) {
            word.push(letter);
        }
        was_lower = letter.is_lowercase() || letter.is_numeric();
    }
    words.retain(|word| !word.is_empty());
    let is_abbreviation = |word: &str| word.chars().count() > 1 && !word.chars().any(char::is_lowercase);
    words.into_iter().map(|word| if is_abbreviation(&word) { word } else { word.to_lowercase() }).collect()
}

pub fn capital(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}

fn who(person: &Assignee) -> String {
    match person {
        Assignee::Role(role) => title(role),
        Assignee::Initiator => "the person who started the run".to_owned(),
        Assignee::Path(path) => format!("the {}", words(field(path)).join(" ")),
    }
}

fn field(path: &DataPath) -> &str {
    match path {
        DataPath::Input(field) | DataPath::Output { field, .. } => field,
    }
}

fn list(names: &[String]) -> String {
    match names {
        [] => String::new(),
        [one] => one.clone(),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}

/// A duration in the largest unit that divides it, as authors write it: “90 minutes”.
pub fn exactly(span: Span) -> String {
    let units = [(86_400_000, "day"), (3_600_000, "hour"), (60_000, "minute"), (1000, "second"), (1, "millisecond")];
    let unit = units.into_iter().find(|(length, _)| span.0 > 0 && span.0.is_multiple_of(*length));
    let (length, name) = unit.unwrap_or((1000, "second"));
    quantity(span.0 / length, name)
}

/// Such as “1 hour” and “3 hours”.
pub fn quantity(count: u64, unit: &str) -> String {
    format!("{count} {unit}{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use agentprocess::Document;

    use super::*;

    fn example(name: &str) -> Process {
        let path = format!("{}/../../examples/{name}/PROCESS.md", env!("CARGO_MANIFEST_DIR"));
        Document::read(&std::fs::read(path).unwrap()).unwrap().process
    }

    #[test]
    fn a_decision_says_what_it_leads_to() {
        for (name, step, decision, text) in [
            ("supplier-onboarding", "approve", "approved", Some("the run ends as onboarded")),
            ("supplier-onboarding", "approve", "rejected", Some("an agent does Check vendor")),
            ("supplier-onboarding", "approve", "failed", Some("the run ends as failed")),
            ("supplier-onboarding", "check_vendor", "returned", Some("an agent goes on with Check vendor")),
            ("supplier-onboarding", "check_vendor", "completed", None),
            ("goodwill-refund", "finance_approval", "approved", Some("an agent does Pay")),
            ("goodwill-refund", "finance_approval", "rejected", Some("the run ends as rejected")),
            ("goodwill-refund", "finance_approval", "cancelled", None),
            ("goodwill-refund", "choose", "completed", None),
            (
                "equipment-loan",
                "hand_over",
                "completed",
                Some("the person who started the run decides on Confirm receipt"),
            ),
            ("equipment-loan", "confirm_receipt", "approved", Some("the run waits until Return at")),
            ("equipment-loan", "confirm_receipt", "rejected", Some("Desk does Hand over")),
            ("contractor-offboarding", "settle", "completed", Some("Finance approver decides on Confirm settlement")),
            ("contractor-offboarding", "confirm_settlement", "approved", Some("this branch is done")),
            ("release-rollout", "go", "approved", Some("the run waits until Window start")),
        ] {
            let process = example(name);
            let consequence = after(&process, process.step_index(step).unwrap(), decision);
            assert_eq!(consequence.map(|c| c.to_string()).as_deref(), text, "{name} {step} {decision}");
        }
    }

    #[test]
    fn a_work_item_alone_tells_less() {
        for (decision, next, text) in [
            ("approved", None, "the run goes on"),
            ("rejected", None, "the run goes back or ends, as the process says"),
            ("returned", Some("pay"), "the assignee goes on with Count stock"),
            ("completed", Some("pay"), "the run goes on with Pay"),
            ("completed", Some("join"), "this branch is done"),
        ] {
            assert_eq!(after_without_process("count_stock", "task", decision, next).to_string(), text);
        }
    }

    #[test]
    fn each_kind_of_step_has_words() {
        for (name, step, text) in [
            (
                "contractor-offboarding",
                "wind_down",
                "the run goes on at once with Close access, Collect assets and Settle",
            ),
            ("contractor-offboarding", "collect_assets", "the sponsor does Collect assets"),
            ("release-rollout", "soak_eu", "the run waits for 30 minutes"),
            ("release-rollout", "candidate_built", "the run waits for Build finished"),
            ("release-rollout", "go", "the on call decides on Go"),
        ] {
            let process = example(name);
            let target = Target::Step(process.step_index(step).unwrap());
            assert_eq!(leads_to(&process, target).to_string(), text);
        }
        assert_eq!([90 * 60_000, 3_600_000, 0].map(|ms| exactly(Span(ms))), ["90 minutes", "1 hour", "0 seconds"]);
    }

    #[test]
    fn names_are_written_as_people_write_them() {
        for (field, text) in [("id", "7"), ("paid", "7"), ("customerID", "Customer 7"), ("invoice_number", "Invoice 7")]
        {
            assert_eq!(subject_name(field, "7"), text, "{field}");
        }
        assert_eq!(["check_vendor", "lastDay", "EU-export"].map(title), ["Check vendor", "Last day", "EU export"]);
    }
}
