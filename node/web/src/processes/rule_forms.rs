//! What each form of the page of rules changes in the bindings. The check of the whole file follows, so this checks little.

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};
use agentprocess::{FieldType, Process};
use quorate_model::bindings::{set_threshold, typed_value};
use quorate_proto::bindings::{Bindings, Principal, RunRules, SCHEDULED, Schedule};
use quorate_proto::condition::{Comparison, Condition, Relation};
use quorate_proto::controls::Need;

use crate::form::{self, FormData};
use crate::time::Clock;

/// A field that a gate can compare.
pub(super) struct ComparableField {
    pub(super) path: String,
    pub(super) title: String,
    kind: FieldType,
    unit: Option<String>,
}

pub(super) fn comparable(process: &Process, clock: &Clock) -> Vec<ComparableField> {
    let outputs = process.steps.iter().filter_map(|step| Some((Some(&step.id), &step.work()?.output)));
    let mut all = Vec::new();
    for (step, fields) in [(None, &process.inputs)].into_iter().chain(outputs) {
        for field in &fields.declared {
            let kind = field.schema.kind;
            if ![FieldType::Number, FieldType::String, FieldType::Boolean].contains(&kind) {
                continue;
            }
            let unit = clock.titles.units.get(&field.name).cloned();
            let (name, title) = (&field.name, clock.titles.field(&field.name));
            all.push(match step {
                None => ComparableField { path: format!("inputs.{name}"), title, kind, unit },
                Some(step) => {
                    let title = format!("{title}, from {}", clock.titles.step(step));
                    ComparableField { path: format!("steps.{step}.output.{name}"), title, kind, unit }
                }
            });
        }
    }
    all
}

/// What the forms for rights and approvals send if nobody changes them. Only the form that was `sent` keeps its answers.
pub(super) fn filled(rules: &RunRules, sent: &FormData) -> FormData {
    let mut form = sent.clone();
    let access = &rules.access;
    if sent.one("edit") != Some("rights") {
        let lists = [
            ("starters", access.starters.as_ref()),
            ("readers", access.readers.as_ref()),
            ("owners", Some(&access.owners)),
            ("agents", access.agents.get("*")),
        ];
        for (name, list) in lists.into_iter().filter_map(|(name, list)| Some((name, list?))) {
            form.add("limited".to_owned(), name.to_owned());
            form.add(name.to_owned(), list.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"));
        }
        rules.controls.withdraw_at.iter().for_each(|step| form.add("withdraw_at".to_owned(), step.clone()));
    }
    if sent.one("edit") != Some("approvals") {
        for (step, rule) in &rules.four_eyes {
            if rule.requester {
                form.add("requester".to_owned(), step.clone());
            }
            rule.approvers_of.iter().for_each(|other| form.add(format!("approvers_of.{step}"), other.clone()));
        }
        rules.controls.one_by_one.iter().for_each(|step| form.add("one_by_one".to_owned(), step.clone()));
    }
    form
}

/// An error says what to correct.
pub(super) fn apply(bindings: &mut Bindings, process: &Process, sent: &FormData, clock: &Clock) -> Result<(), String> {
    let one = |name| sent.one(name).unwrap_or_default();
    match one("edit") {
        "rights" => set_rights(&mut bindings.rules, process, sent)?,
        "approvals" => set_approvals(&mut bindings.rules, process, sent),
        "threshold" => {
            let typed = sent.filled("amount").ok_or("Enter the new threshold.")?;
            set_threshold(&mut bindings.rules.controls.tools, one("threshold"), typed)?;
        }
        "gate" => {
            if one("step") == one("needs") {
                return Err(
                    "Choose the step that has to wait for this approval. An approval cannot need itself.".to_owned()
                );
            }
            let need = Need {
                approval: one("needs").to_owned(),
                formerly: Vec::new(),
                condition: condition(process, sent, clock)?,
            };
            let gate = bindings.rules.controls.gates.entry(one("step").to_owned()).or_default();
            gate.extend((!gate.contains(&need)).then_some(need));
        }
        "remove_gate" => {
            let gates = &mut bindings.rules.controls.gates;
            let (step, position) = one("remove_rule").split_once(' ').unwrap_or_default();
            let gate = gates
                .get_mut(step)
                .zip(position.parse::<usize>().ok())
                .filter(|(gate, position)| *position < gate.len());
            let (gate, position) = gate.ok_or("This gate does not exist any more.")?;
            gate.remove(position);
            if gate.is_empty() {
                gates.remove(step);
            }
        }
        "schedule" => {
            let (kind, schedule) = schedule(process, sent, clock)?;
            let mut names = [kind.to_owned()]
                .into_iter()
                .chain((2..=bindings.schedules.len() + 2).map(|number| format!("{kind}-{number}")));
            let name = names.find(|name| !bindings.schedules.contains_key(name)).unwrap_or_default();
            bindings.schedules.insert(name, schedule);
        }
        "remove_schedule" => drop(bindings.schedules.remove(one("remove_rule"))),
        _ => return Err("This form changes nothing.".to_owned()),
    }
    Ok(())
}

/// The form lists only the steps of the latest version. Those of older ones stay.
fn replace_steps(steps: &mut BTreeSet<String>, process: &Process, chosen: &[String]) {
    steps.retain(|step| process.step_index(step).is_none());
    steps.extend(chosen.iter().cloned());
}

fn set_rights(rules: &mut RunRules, process: &Process, sent: &FormData) -> Result<(), String> {
    let list = |name: &str| -> Result<BTreeSet<Principal>, String> {
        let lines = sent.one(name).unwrap_or_default().lines().map(str::trim).filter(|line| !line.is_empty());
        let plain = if name == "agents" { Principal::Agent } else { Principal::Group };
        let read = |line: &str| {
            let found = if line.contains([':', '@']) { Principal::parse(line) } else { Some(plain(line.to_owned())) };
            found.ok_or_else(|| format!("“{line}” is no e-mail address or group. Write one on each line."))
        };
        lines.map(read).collect()
    };
    // Names in a list count even if its box was forgotten.
    let limited = |name: &str| {
        list(name)
            .map(|list| Some(list).filter(|list| !list.is_empty() || sent.all("limited").iter().any(|it| it == name)))
    };
    let access = &mut rules.access;
    (access.starters, access.readers, access.owners) = (limited("starters")?, limited("readers")?, list("owners")?);
    let agents = list("agents")?;
    if !agents.is_empty() {
        access.agents.insert("*".to_owned(), agents);
    } else if access.agents.get("*").is_some_and(|before| !before.is_empty()) {
        access.agents.remove("*");
    }
    replace_steps(&mut rules.controls.withdraw_at, process, sent.all("withdraw_at"));
    Ok(())
}

fn set_approvals(rules: &mut RunRules, process: &Process, sent: &FormData) {
    for step in process.steps.iter().filter(|step| step.kind_name() == "approve") {
        let mut rule = rules.four_eyes.get(&step.id).cloned().unwrap_or_default();
        rule.requester = sent.all("requester").contains(&step.id);
        replace_steps(&mut rule.approvers_of, process, sent.all(&format!("approvers_of.{}", step.id)));
        if rule.requester || !rule.approvers_of.is_empty() || rules.four_eyes.contains_key(&step.id) {
            rules.four_eyes.insert(step.id.clone(), rule);
        }
    }
    replace_steps(&mut rules.controls.one_by_one, process, sent.all("one_by_one"));
}

fn condition(process: &Process, sent: &FormData, clock: &Clock) -> Result<Condition, String> {
    let (path, typed) = match (sent.filled("path"), sent.filled("limit")) {
        (None, None) => return Ok(Condition::default()),
        (None, Some(_)) => return Err("Choose the field to compare, or clear the value.".to_owned()),
        (Some(_), None) => return Err("Enter the value to compare with.".to_owned()),
        (Some(path), Some(typed)) => (path, typed),
    };
    let field =
        comparable(process, clock).into_iter().find(|field| field.path == path).ok_or("Choose the field again.")?;
    let relation = Relation::ALL.into_iter().find(|relation| Some(relation.name()) == sent.one("relation"));
    let relation = relation.ok_or("Choose the comparison.")?;
    if field.kind != FieldType::Number && relation.needs_numbers() {
        return Err(format!("{} is no number. Choose “equal to”, “not” or “one of”.", field.title));
    }
    let kind = if relation == Relation::Exists { FieldType::Boolean } else { field.kind };
    let value = typed_value(typed, relation, kind, field.unit.as_deref())?;
    Ok(Condition(vec![Comparison { path: field.path, relation, value }]))
}

/// Builds a schedule from the form, and returns it with a name for its kind.
fn schedule(process: &Process, sent: &FormData, clock: &Clock) -> Result<(&'static str, Schedule), String> {
    let time: jiff::civil::Time =
        sent.one("time").unwrap_or_default().trim().parse().map_err(|_| "Enter a time, such as 06:00.")?;
    let (kind, days) = match sent.one("days").unwrap_or_default().split_once(' ') {
        Some(("month", day)) => ("monthly", format!("{day} * *")),
        Some(("week", "*")) => ("daily", "* * *".to_owned()),
        Some(("week", "MON-FRI")) => ("weekdays", "* * MON-FRI".to_owned()),
        Some(("week", day)) => ("weekly", format!("* * {day}")),
        Some(_) | None => return Err("Choose the days.".to_owned()),
    };
    let mut inputs = form::read(&process.inputs.source.clone().unwrap_or_default(), sent, clock);
    for field in process.inputs.declared.iter().filter(|field| sent.all("scheduled").contains(&field.name)) {
        let mut form = Object::new();
        form.set(SCHEDULED, if field.schema.kind == FieldType::Date { "date" } else { "datetime" });
        inputs.set(field.name.as_str(), Value::from(form));
    }
    let (cron, zone) =
        (format!("{} {} {days}", time.minute(), time.hour()), sent.one("zone").unwrap_or_default().trim().to_owned());
    Ok((kind, Schedule { cron, zone, inputs, overlap: true }))
}
