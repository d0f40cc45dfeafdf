//! The input that tells people which run this is.

use agentprocess::json::{Object, Value};
use agentprocess::{Assignee, DataPath, Field, FieldType, Process};
use quorate_proto::FileId;

/// Maximum length of a run's name in characters. Longer texts are cut.
const LENGTH_MAX: usize = 120;
/// How many other inputs follow a choice.
const DETAILS_MAX: usize = 2;

/// The name and value of the first input with a text: a `string` or a `person`. `None` if there is none.
///
/// Many runs have the same choice. So if that input has a `one_of`, the next free text is taken, except for a person who gets a step.
/// If there is none, dates and numbers follow the choice: “maternity, 2027-03-01, weeks 14”.
pub fn subject(process: &Process, inputs: &Object) -> Option<(String, String)> {
    let fields = &process.inputs.declared;
    let mut texts = fields.iter().filter_map(|field| Some((field, text(field, inputs)?)));
    let (mut field, mut name) = texts.next()?;
    if field.schema.one_of.is_some() {
        if let Some(free) = texts.find(|(field, _)| field.schema.one_of.is_none() && !is_assignee(process, field)) {
            (field, name) = free;
        } else {
            let details = fields.iter().filter_map(|field| detail(field, inputs)).take(DETAILS_MAX);
            name = [name].into_iter().chain(details).collect::<Vec<_>>().join(", ");
        }
    }
    Some((field.name.clone(), shorten(&name, LENGTH_MAX)))
}

fn text(field: &Field, inputs: &Object) -> Option<String> {
    let value = inputs.get(&field.name).filter(|_| matches!(field.schema.kind, FieldType::String | FieldType::Person));
    // The id of an input file tells people nothing.
    let text = value.and_then(Value::as_str).filter(|text| text.parse::<FileId>().is_err())?;
    let letters = text.split_whitespace().flat_map(|word| [' '].into_iter().chain(word.chars())).skip(1);
    // One more letter than a name has, so that the name gets its ellipsis.
    Some(letters.take(LENGTH_MAX + 1).collect::<String>()).filter(|start| !start.is_empty())
}

fn is_assignee(process: &Process, field: &Field) -> bool {
    let path = Assignee::Path(DataPath::Input(field.name.clone()));
    field.schema.kind == FieldType::Person && process.steps.iter().any(|step| step.person() == Some(&path))
}

fn detail(field: &Field, inputs: &Object) -> Option<String> {
    let value = inputs.get(&field.name)?;
    match field.schema.kind {
        FieldType::Date | FieldType::Datetime => value.as_str()?.split(['T', 't']).next().map(str::to_owned),
        FieldType::Number => Some(format!("{} {}", field.name, value.as_number()?.as_str())),
        FieldType::String | FieldType::Person | FieldType::Boolean | FieldType::List | FieldType::Object => None,
    }
}

/// Cuts a text to at most `length_max` characters, including the ellipsis.
pub fn shorten(text: &str, length_max: usize) -> String {
    if text.chars().nth(length_max).is_none() {
        return text.to_owned();
    }
    text.chars().take(length_max.saturating_sub(1)).chain(['…']).collect()
}
