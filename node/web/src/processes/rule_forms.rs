//! What each form of the page of rules changes in the bindings. The check of the whole file follows, so this checks little.

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};
use agentprocess::{FieldType, Process, Step};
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
pub(super) fn filled(rules: &RunRules, process: &Process, sent: &FormData) -> FormData {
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
        for step in process.steps.iter().filter(|step| excludes_requester(rules, step)) {
            form.add("requester".to_owned(), step.id.clone());
        }
        for (step, rule) in &rules.four_eyes {
            rule.approvers_of.iter().for_each(|other| form.add(format!("approvers_of.{step}"), other.clone()));
        }
        rules.controls.one_by_one.iter().for_each(|step| form.add("one_by_one".to_owned(), step.clone()));
    }
    form
}

fn excludes_requester(rules: &RunRules, step: &Step) -> bool {
    rules.excludes_requester_by_default(step) || rules.four_eyes.get(&step.id).is_some_and(|rule| rule.requester)
}

/// An error says what to correct.
pub(super) fn apply(bindings: &mut Bindings, process: &Process, sent: &FormData, clock: &Clock) -> Result<(), String> {
    let one = |name| sent.one(name).unwrap_or_default();
    match one("edit") {
        "rights" => set_rights(&mut bindings.rules, process, sent)?,
        "approvals" => set_approvals(&mut bindings.rules, process, sent, clock)?,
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
    let has_calls = rules.has_calls();
    let access = &mut rules.access;
    let was_open_to_agents = access.readers.is_none() && !access.agents.contains_key("*");
    (access.starters, access.readers, access.owners) = (limited("starters")?, limited("readers")?, list("owners")?);
    let agents = list("agents")?;
    if !agents.is_empty() {
        access.agents.insert("*".to_owned(), agents);
    } else if access.agents.get("*").is_some_and(|before| !before.is_empty()) {
        access.agents.remove("*");
        if has_calls && !access.steps_without_agents(&process.steps).is_empty() {
            return Err("This process makes calls, so name the agents that may work on it.".to_owned());
        }
    }
    if has_calls && access.readers.is_none() && !was_open_to_agents {
        // Further readers must not bring further agents.
        access.agents.entry("*".to_owned()).or_default();
    }
    replace_steps(&mut rules.controls.withdraw_at, process, sent.all("withdraw_at"));
    Ok(())
}

fn set_approvals(rules: &mut RunRules, process: &Process, sent: &FormData, clock: &Clock) -> Result<(), String> {
    for step in process.steps.iter().filter(|step| step.kind_name() == "approve") {
        let before = rules.four_eyes.get(&step.id).cloned().unwrap_or_default();
        let was_excluded = excludes_requester(rules, step);
        let is_excluded = sent.all("requester").contains(&step.id);
        let mut rule = before.clone();
        if is_excluded != was_excluded {
            rule.requester = is_excluded;
        }
        replace_steps(&mut rule.approvers_of, process, sent.all(&format!("approvers_of.{}", step.id)));
        if rule == before && is_excluded == was_excluded {
            continue;
        }
        rules.four_eyes.insert(step.id.clone(), rule);
        if is_excluded && !excludes_requester(rules, step) {
            // An entry that has become empty would let her approve.
            rules.four_eyes.remove(&step.id);
        } else if !is_excluded && excludes_requester(rules, step) {
            let title = clock.titles.step(&step.id);
            return Err(format!("This process makes calls, so {title} excludes the requester if it excludes anybody."));
        }
    }
    replace_steps(&mut rules.controls.one_by_one, process, sent.all("one_by_one"));
    Ok(())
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
