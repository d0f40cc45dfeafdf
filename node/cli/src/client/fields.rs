//! Values that people type, for the fields that a process declares.

use agentprocess::FieldType;
use agentprocess::json::{Object, Value};
use anyhow::{Context as _, anyhow, bail};
use jiff::tz::TimeZone;
use quorate_model::input::{self, FieldSpec, InputError};
use quorate_model::view::{AsView, INPUTS_SCHEME, exact_object};
use quorate_views::server::{ListAnswer, ListedProcess};
use similar::get_close_matches;

use super::mcp::{Mcp, Page, read};
use crate::output::terminal::{ask, is_interactive, line};

/// How similar a name must be to be suggested.
const SIMILARITY: f32 = 0.6;

/// A value on the command line.
pub(crate) type FieldArgument = (String, String);

pub(crate) fn parse_value(text: &str) -> Result<FieldArgument, String> {
    let (name, value) = text.split_once('=').ok_or("must be NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// Asks a question, and returns the answer.
type PromptFn<'a> = &'a mut dyn FnMut(&str) -> anyhow::Result<String>;

/// The values with the declared types. The server checks them, and reports all issues together.
pub(crate) fn values(declared: &Object, given: &[FieldArgument]) -> anyhow::Result<Object> {
    values_or_ask(declared, given, is_interactive())
}

fn values_or_ask(declared: &Object, given: &[FieldArgument], can_ask: bool) -> anyhow::Result<Object> {
    let (mut values, zone) = (Object::new(), TimeZone::system());
    for (name, text) in given {
        if values.get(name).is_some() {
            bail!("{name} is set twice; remove one");
        }
        let Some(shape) = declared.get(name) else {
            let names: Vec<_> = declared.iter().map(|(name, _)| name).collect();
            bail!("there is no field {name}{}", suggestion(name, &names));
        };
        let field = FieldSpec::parse(shape);
        let value = match read_value(name, &field, text, &zone) {
            Ok(value) => value,
            Err(unclear) if unclear.readings.is_empty() => {
                eprintln!("{}", line(&format!("cannot read {name}; {unclear}")));
                input::unreadable(field.kind, text)
            }
            Err(unclear) if can_ask => choose(name, &field, &unclear, &zone, &mut ask)?,
            // Scripts write numbers as JSON does.
            Err(_) if let number @ Value::Number(_) = input::value(field.kind, text) => {
                eprintln!("warning: the point in {}={number} is read as a decimal point", line(name));
                number
            }
            // The same for a date with an unusual year.
            Err(unclear)
                if matches!(field.kind, FieldType::Date | FieldType::Datetime)
                    && field.kind.matches(&text.as_str().into()) =>
            {
                eprintln!("warning: {}: {}", line(name), unclear.message);
                text.as_str().into()
            }
            Err(unclear) => bail!("{}", line(&format!("{name}: {unclear}"))),
        };
        values.set(name, value);
    }
    Ok(values)
}

/// Reads a text as the forms do. Says how, if it was converted: the person cannot see the time zone otherwise.
fn read_value(name: &str, field: &FieldSpec, text: &str, zone: &TimeZone) -> Result<Value, InputError> {
    let read_text = if field.kind == FieldType::List { input::read_list } else { input::read };
    let value = read_text(field, text, zone)?;
    if value != input::value(field.kind, text) {
        eprintln!("{} is read as {}", line(name), show(&value));
    }
    Ok(value)
}

/// Asks which reading is meant.
fn choose(
    name: &str,
    field: &FieldSpec,
    unclear: &InputError,
    zone: &TimeZone,
    ask: PromptFn<'_>,
) -> anyhow::Result<Value> {
    let choices = unclear.readings.iter().zip('a'..='z');
    let labels: Vec<_> = choices.clone().map(|(reading, letter)| format!("{letter}) {}", reading.label)).collect();
    let question = line(&format!("{name}: {}. Do you mean {}?", unclear.message, labels.join(" or ")));
    loop {
        let answer = ask(&question)?.to_lowercase();
        if let Some((reading, _)) = choices.clone().find(|(_, letter)| answer.chars().eq([*letter])) {
            return read_value(name, field, &reading.text, zone).map_err(|unclear| anyhow!("{name}: {unclear}"));
        }
    }
}

/// Asks for each field that has no value yet, and again until the answer is valid. An empty one leaves an optional field out.
pub(crate) fn ask_for_missing(declared: &Object, values: &mut Object) -> anyhow::Result<()> {
    ask_in(&TimeZone::system(), declared, values, &mut ask)
}

fn ask_in(zone: &TimeZone, declared: &Object, values: &mut Object, ask: PromptFn<'_>) -> anyhow::Result<()> {
    for (name, shape) in declared.iter() {
        let field = FieldSpec::parse(shape);
        let choices = if field.choices.is_empty() { String::new() } else { format!(": {}", field.choices.join(", ")) };
        let optional = if field.is_optional { ", optional" } else { "" };
        let mut question = format!("{name} ({}{choices}{optional}) {}", field.kind.as_str(), field.help);
        while values.get(name).is_none() {
            let answer = ask(&format!("{}:", line(&question)))?;
            if answer.is_empty() && field.is_optional {
                break;
            }
            if answer.is_empty() && field.kind != FieldType::List {
                question = format!("An answer is needed. {name}");
                continue;
            }
            let value = match read_value(name, &field, &answer, zone) {
                Ok(value) => value,
                Err(unclear) if unclear.readings.is_empty() => {
                    question = format!("Not accepted: {unclear}. {name}");
                    continue;
                }
                Err(unclear) => choose(name, &field, &unclear, zone, &mut *ask)?,
            };
            values.set(name, value);
        }
    }
    Ok(())
}

/// An empty list can come from a mistyped name. It is no error, because a retired process is not listed either.
pub(crate) async fn warn_of_unknown_process(mcp: &Mcp, found: &Page, process: Option<&str>) {
    if let Some(process) = process.filter(|_| found.is_empty())
        && let Err(error) = inputs_of(mcp, process).await
    {
        eprintln!("warning: {error:#}");
    }
}

/// A value for people: strings without quotes.
pub(crate) fn show(value: &Value) -> String {
    value.as_str().map_or_else(|| line(&value.to_string()), line)
}

/// The inputs that a version declares, by default the latest one.
pub(crate) async fn inputs_of_version(mcp: &Mcp, process: &str, version: Option<u32>) -> anyhow::Result<Object> {
    let Some(version) = version else { return inputs_of(mcp, process).await };
    let text = mcp.resource(&format!("{INPUTS_SCHEME}{process}/{version}")).await?;
    let text = text.with_context(|| format!("{} has no version {version}, or it is retired", line(process)))?;
    Ok(exact_object(&mut serde_json::Deserializer::from_str(&text))?)
}

/// The inputs that the latest version of a process declares.
pub(crate) async fn inputs_of(mcp: &Mcp, process: &str) -> anyhow::Result<Object> {
    let (mut names, mut cursor) = (Vec::new(), None);
    loop {
        let mut arguments = Object::new();
        if let Some(cursor) = cursor.take() {
            arguments.set("cursor", cursor);
        }
        let AsView::<ListAnswer<ListedProcess>>(page) = read(&mcp.call("list_processes", arguments).await?)?;
        for item in page.items {
            if item.name == process {
                return Ok(item.inputs);
            }
            names.push(item.name);
        }
        cursor = page.next_cursor;
        if cursor.is_none() {
            break;
        }
    }
    let names: Vec<_> = names.iter().map(String::as_str).collect();
    bail!("there is no process {process}{}", suggestion(process, &names))
}

fn suggestion(name: &str, names: &[&str]) -> String {
    match get_close_matches(name, names, 1, SIMILARITY).first() {
        Some(similar) => format!("; did you mean {}?", line(similar)),
        None if names.is_empty() => "; there are none".to_owned(),
        None => format!("; there are {}", line(&names.join(", "))),
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn values_get_the_declared_types() {
        let declared =
            br#"{"name":"string","amount":{"type":"number"},"urgent":"boolean","tags":{"type":"list"},"due":"date"}"#;
        let declared = agentprocess::json::parse(declared, 9).unwrap().as_object().unwrap().clone();
        let given = ["name=12=b", "amount=5.10", "urgent=yes", r#"tags=["a"]"#, "due=2026-01-31"];
        let given = given.map(|text| parse_value(text).unwrap());
        let typed = values(&declared, &given).unwrap().to_string();
        assert_eq!(typed, r#"{"name":"12=b","amount":5.10,"urgent":true,"tags":["a"],"due":"2026-01-31"}"#);
        // The server refuses these.
        let wrong = ["amount=five", "urgent=perhaps"].map(|text| parse_value(text).unwrap());
        assert_eq!(values(&declared, &wrong).unwrap().to_string(), r#"{"amount":"five","urgent":"perhaps"}"#);
        let error = |text| values(&declared, &[parse_value(text).unwrap()]).unwrap_err().to_string();
        assert_eq!(error("amuont=5"), "there is no field amuont; did you mean amount?");
        assert_eq!(error("x=5"), "there is no field x; there are name, amount, urgent, tags, due");
        assert!(parse_value("amount").is_err());
    }

    #[test]
    fn dates_and_times_in_arguments_are_read_as_in_forms() {
        let declared = agentprocess::json::parse(br#"{"day":"date","at":"datetime"}"#, 9).unwrap();
        let given = ["day=24.12.2026", "at=2027-03-01 10:00"].map(|text| parse_value(text).unwrap());
        let read = values_or_ask(declared.as_object().unwrap(), &given, false).unwrap().to_string();
        // The offset is that of this machine.
        assert!(read.starts_with(r#"{"day":"2026-12-24","at":"2027-03-01T10:00:00"#), "{read}");
    }

    #[test]
    fn a_script_can_pass_any_json_number() {
        let declared = agentprocess::json::parse(br#"{"rate":"number"}"#, 9).unwrap().as_object().unwrap().clone();
        let read = |text| values_or_ask(&declared, &[parse_value(text).unwrap()], false);
        assert_eq!(read("rate=1.125").unwrap().to_string(), r#"{"rate":1.125}"#);
        assert!(read("rate=1,125").is_err());
    }

    #[test]
    fn a_script_can_pass_any_date_of_the_protocol() {
        let declared = agentprocess::json::parse(br#"{"day":"date"}"#, 9).unwrap().as_object().unwrap().clone();
        let read = values_or_ask(&declared, &[parse_value("day=0001-01-01").unwrap()], false);
        assert_eq!(read.unwrap().to_string(), r#"{"day":"0001-01-01"}"#);
    }

    #[test]
    fn a_wrong_answer_is_asked_again_at_once() {
        let declared = br#"{"fee":"number","rent":"number","day":"date","at":"datetime","note":{"type":"string","optional":true}}"#;
        let declared = agentprocess::json::parse(declared, 9).unwrap().as_object().unwrap().clone();
        let mut answers = ["", "some", "12,50", "48.000", "x", "a", "24.12.2026", "2027-03-01 10:00", ""].into_iter();
        let (mut questions, mut found) = (Vec::new(), Object::new());
        let mut answer = |question: &str| -> anyhow::Result<String> {
            questions.push(question.to_owned());
            Ok(answers.next().unwrap().to_owned())
        };
        ask_in(&TimeZone::get("Europe/Berlin").unwrap(), &declared, &mut found, &mut answer).unwrap();
        let expected = r#"{"fee":12.50,"rent":48000,"day":"2026-12-24","at":"2027-03-01T10:00:00+01:00"}"#;
        assert_eq!(found.to_string(), expected);
        assert!(questions[2].starts_with("Not accepted: a number is needed"), "{questions:?}");
        assert!(questions[4].ends_with("Do you mean a) 48000 or b) 48?"), "{questions:?}");
    }
}
