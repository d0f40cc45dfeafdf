//! Names of runs and steps, and what a decision leads to, in plain words.

use std::fmt;

use agentprocess::time::Span;
use agentprocess::{Assignee, DataPath, Process, StepIndex, StepKind, Target};
use quorate_proto::titles::{Titles, words};

pub use quorate_proto::titles::{capital, title};

const NEXT: &str = "Next:";
const OUTCOME: &str = "Outcome:";
/// Stands for the decision of the first of two people. The audit log has this name for it.
pub const AWAITS_SECOND_PERSON: &str = "answered";
const SECOND_PERSON: &str = "a second person must allow it, too";
const BRANCH_DONE: &str = "end of this branch";

/// What a decision leads to, such as “Next:” and “Pay (agent)”. It is a label, because step ids do not fit into sentences.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Consequence {
    pub text: String,
    pub name: String,
}

impl fmt::Display for Consequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.text, self.name)
    }
}

/// What happens after `decision` on a work item of this step. The decisions are those of the tool `decide`.
///
/// `None` if the person chooses the next step: then each route has its own consequence ([`leads_to`]). Also `None` for an
/// act that is no decision, such as `cancelled`.
pub fn after(process: &Process, titles: &Titles, step: StepIndex, decision: &str) -> Option<Consequence> {
    let this = process.steps.get(step)?;
    match (decision, &this.kind) {
        ("failed", _) => Some(says(OUTCOME, "failed")),
        (AWAITS_SECOND_PERSON, _) => Some(says(NEXT, SECOND_PERSON)),
        ("returned" | "skipped" | "made_by_hand", StepKind::Agent(_)) => {
            Some(next_step(&titles.step(&this.id), "agent"))
        }
        ("returned", _) => Some(next_step(&titles.step(&this.id), "its assignee")),
        ("rejected", StepKind::Approve { on_reject, .. }) => Some(match on_reject {
            Some(step) => leads_to(process, titles, Target::Step(*step)),
            None => says(OUTCOME, "rejected"),
        }),
        ("approved" | "completed", _) => match &*this.next_targets() {
            [target] if this.work().is_none_or(|work| work.next.routes().is_empty()) => {
                Some(leads_to(process, titles, *target))
            }
            _ => None,
        },
        _ => None,
    }
}

/// Describes what follows a decision, from only the id and kind of its step, since the tools do not show a process to their clients.
/// `next` is the chosen route.
pub fn after_without_process(step: &str, kind: &str, decision: &str, next: Option<&str>) -> Consequence {
    match (decision, next) {
        ("failed", _) => says(OUTCOME, "failed"),
        (AWAITS_SECOND_PERSON, _) => says(NEXT, SECOND_PERSON),
        ("returned" | "skipped" | "made_by_hand", _) if kind == "agent" => next_step(&title(step), "agent"),
        ("returned", _) => next_step(&title(step), "its assignee"),
        ("rejected", _) => says(NEXT, "an earlier step or the end, as the process says"),
        ("completed", Some("join")) => says(NEXT, BRANCH_DONE),
        ("completed", Some(next)) => says(NEXT, &title(next)),
        _ => says(NEXT, "as the process says"),
    }
}

/// What happens when a run continues at this target.
pub fn leads_to(process: &Process, titles: &Titles, target: Target) -> Consequence {
    let Some(step) = target.step().and_then(|step| process.steps.get(step)) else {
        return says(NEXT, BRANCH_DONE);
    };
    let name = titles.step(&step.id);
    match &step.kind {
        StepKind::Agent(_) => next_step(&name, "agent"),
        StepKind::Task { person, .. } | StepKind::Approve { person, .. } => next_step(&name, &who(person, titles)),
        StepKind::Wait { span, .. } => next_step(&name, &format!("wait: {}", exactly(*span))),
        StepKind::WaitUntil { at, .. } => next_step(&name, &format!("wait until: {}", titles.field(field(at)))),
        StepKind::WaitFor { event, .. } => next_step(&name, &format!("event: {}", title(event))),
        StepKind::Finish { outcome } => says(OUTCOME, titles.finish(&step.id, outcome)),
        StepKind::Parallel { branches, .. } => {
            let names: Vec<_> = branches.iter().filter_map(|step| process.steps.get(*step)).collect();
            let names: Vec<_> = names.into_iter().map(|step| titles.step(&step.id)).collect();
            says(NEXT, &list(&names))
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
    let labels = [
        "id", "ref", "number", "no", "code", "zip", "postcode", "phone", "account", "centre", "center", "nr", "sku",
        "ean", "version",
    ];
    words(field).last().is_some_and(|last| labels.contains(&&*last.to_lowercase()))
}

fn next_step(step: &str, performer: &str) -> Consequence {
    says(NEXT, &format!("{step} ({performer})"))
}

fn says(text: &str, name: &str) -> Consequence {
    Consequence { text: text.to_owned(), name: name.to_owned() }
}

fn who(person: &Assignee, titles: &Titles) -> String {
    match person {
        Assignee::Role(role) => titles.role(role),
        Assignee::Initiator => "requester".to_owned(),
        Assignee::Path(path) => titles.field(field(path)),
    }
}

fn field(path: &DataPath) -> &str {
    match path {
        DataPath::Input(field) | DataPath::Output { field, .. } => field,
    }
}

/// Joins names into a list, such as “a, b and c”.
pub fn list(names: &[String]) -> String {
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

/// Formats a count with its unit, such as “1 hour” or “3 hours”.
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
            ("supplier-onboarding", "approve", "approved", Some("Outcome: onboarded")),
            ("supplier-onboarding", "approve", "rejected", Some("Next: Check vendor (agent)")),
            ("supplier-onboarding", "approve", "failed", Some("Outcome: failed")),
            ("supplier-onboarding", "check_vendor", "returned", Some("Next: Check vendor (agent)")),
            ("supplier-onboarding", "check_vendor", "completed", None),
            ("goodwill-refund", "finance_approval", "approved", Some("Next: Pay (agent)")),
            ("goodwill-refund", "finance_approval", "rejected", Some("Outcome: rejected")),
            ("goodwill-refund", "finance_approval", "cancelled", None),
            ("goodwill-refund", "choose", "completed", None),
            ("equipment-loan", "hand_over", "completed", Some("Next: Confirm receipt (requester)")),
            ("equipment-loan", "confirm_receipt", "approved", Some("Next: Until return (wait until: Return at)")),
            ("equipment-loan", "confirm_receipt", "rejected", Some("Next: Hand over (Desk)")),
            ("contractor-offboarding", "settle", "completed", Some("Next: Confirm settlement (Finance approver)")),
            ("contractor-offboarding", "confirm_settlement", "approved", Some("Next: end of this branch")),
            ("release-rollout", "go", "approved", Some("Next: Change window (wait until: Window start)")),
        ] {
            let process = example(name);
            let consequence = after(&process, &Titles::default(), process.step_index(step).unwrap(), decision);
            assert_eq!(consequence.map(|c| c.to_string()).as_deref(), text, "{name} {step} {decision}");
        }
    }

    #[test]
    fn a_work_item_alone_tells_less() {
        for (decision, next, text) in [
            ("approved", None, "Next: as the process says"),
            ("rejected", None, "Next: an earlier step or the end, as the process says"),
            ("returned", Some("pay"), "Next: Count stock (its assignee)"),
            ("completed", Some("pay"), "Next: Pay"),
            ("completed", Some("join"), "Next: end of this branch"),
        ] {
            assert_eq!(after_without_process("count_stock", "task", decision, next).to_string(), text);
        }
    }

    #[test]
    fn each_kind_of_step_has_words() {
        for (name, step, text) in [
            ("contractor-offboarding", "wind_down", "Next: Close access, Collect assets and Settle"),
            ("contractor-offboarding", "collect_assets", "Next: Collect assets (Sponsor)"),
            ("release-rollout", "soak_eu", "Next: Soak eu (wait: 30 minutes)"),
            ("release-rollout", "candidate_built", "Next: Candidate built (event: Build finished)"),
            ("release-rollout", "go", "Next: Go (On call)"),
        ] {
            let process = example(name);
            let target = Target::Step(process.step_index(step).unwrap());
            assert_eq!(leads_to(&process, &Titles::default(), target).to_string(), text);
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
