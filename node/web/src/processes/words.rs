//! Names and phrases for people.

use std::fmt::Write as _;

use agentprocess::json::Value;
use agentprocess::{Assignee, DataPath, EvidenceKind, FieldType, Process, Step, StepKind, Target, ValueSchema};
use quorate_proto::titles::Titles;

pub(super) use quorate_model::sentence::{exactly as span, title};

/// What a field takes, such as “Text, one of small, large”.
pub(super) fn field_type(schema: &ValueSchema) -> String {
    let mut text = match schema.kind {
        FieldType::String => "Text",
        FieldType::Number => "Number",
        FieldType::Boolean => "Yes or no",
        FieldType::Date => "Date",
        FieldType::Datetime => "Date and time",
        FieldType::List => "List",
        FieldType::Object => "Names with values",
        FieldType::Person => "E-mail address of a person",
    }
    .to_owned();
    if let Some(items) = &schema.items {
        // Writing to a String cannot fail.
        let _ = write!(text, ", each: {}", field_type(items));
    }
    if let Some(values) = &schema.one_of {
        let values: Vec<String> = values.iter().map(value).collect();
        let _ = write!(text, ", one of {}", values.join(", "));
    }
    if schema.optional {
        text.push_str(", optional");
    }
    text
}

fn value(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// The value at a path, such as “Vendor name” or “Summary of Check vendor”.
pub(super) fn path(process: &Process, titles: &Titles, path: &DataPath) -> String {
    match path {
        DataPath::Input(field) => titles.field(field),
        DataPath::Output { step, field } => {
            format!("{} of {}", titles.field(field), titles.step(&process.steps[*step].id))
        }
    }
}

/// The style class of who does a step, and the name.
pub(super) fn who(process: &Process, titles: &Titles, step: &Step) -> (&'static str, String) {
    match (step.person(), &step.kind) {
        (Some(Assignee::Role(role)), _) => ("group", titles.role(role)),
        (Some(Assignee::Initiator), _) => ("", "Whoever started the run".to_owned()),
        (Some(Assignee::Path(at)), _) => ("", format!("The person named in the field “{}”", path(process, titles, at))),
        (None, StepKind::Agent(_)) => ("agent", "Agent".to_owned()),
        (None, _) => ("server", "The server".to_owned()),
    }
}

/// Explains a profile of the specification, such as “Checks by a model (check-1)”.
pub(super) fn profile(name: &str) -> String {
    let feature = match name {
        agentprocess::CHECK_PROFILE => "Checks by a model",
        agentprocess::PARALLEL_PROFILE => "Parallel branches",
        agentprocess::WORKFLOW_PROFILE => "Workflows",
        _ => return name.to_owned(),
    };
    format!("{feature} ({name})")
}

/// What must be attached, such as “At least one file”. `None` if nothing must be.
pub(super) fn evidence(kinds: &[EvidenceKind]) -> Option<String> {
    let names = [(EvidenceKind::File, "one file"), (EvidenceKind::Link, "one link")];
    let names: Vec<&str> = names.iter().filter(|(kind, _)| kinds.contains(kind)).map(|(_, name)| *name).collect();
    (!names.is_empty()).then(|| format!("At least {}", names.join(" and ")))
}

/// Where the run goes from the step `from`.
pub(super) fn goal(process: &Process, titles: &Titles, from: usize, target: Target) -> String {
    let Target::Step(index) = target else { return "this branch is done".to_owned() };
    let step = &process.steps[index];
    if let StepKind::Finish { outcome } = &step.kind {
        return format!("the run ends as {}", titles.finish(&step.id, outcome));
    }
    if index <= from { format!("back to {}", titles.step(&step.id)) } else { titles.step(&step.id) }
}
