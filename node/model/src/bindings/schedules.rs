//! The section `schedules`.

use std::collections::BTreeMap;

use agentprocess::IssueList;
use agentprocess::json::Value;
use agentprocess::time::Timestamp;
use quorate_proto::bindings::{SCHEDULED, Schedule};

use super::order::Weakenings;
use super::reader::{Node, Reader};
use super::write::{filled, object};
use crate::schedule::{check, check_cron, check_zone, inputs_at, mistakes, time_format};
use crate::view::shown::{self, AnyFormat};

const SCHEDULES_MAX: usize = 100;

impl Reader<'_> {
    pub(super) fn schedules(&mut self, root: &Node<'_>) -> BTreeMap<String, Schedule> {
        let entries = self.named(&root.get("schedules"), SCHEDULES_MAX, &["cron", "zone", "inputs", "overlap"]);
        entries.into_iter().filter_map(|(name, node)| Some((name, self.schedule(&node)?))).collect()
    }

    fn schedule(&mut self, node: &Node<'_>) -> Option<Schedule> {
        self.check_trigger(node);
        let place = self.required(node, "cron", "a cron expression, such as \"0 6 * * MON\"");
        let cron = self.text(&place).filter(|cron| self.accept(&place, check_cron(cron)).is_some());
        let place = self.required(node, "zone", "a time zone, such as Europe/Berlin or UTC");
        let zone = self.text(&place).filter(|zone| self.accept(&place, check_zone(zone)).is_some());
        let inputs = node.get("inputs").value.and_then(Value::as_object).cloned().unwrap_or_default();
        let overlap = self.flag(&node.get("overlap")).unwrap_or(true);
        let is_valid = cron.is_some() && zone.is_some();
        let schedule = Schedule { cron: cron.unwrap_or_default(), zone: zone.unwrap_or_default(), inputs, overlap };
        self.inputs(&node.get("inputs"), &schedule);
        if is_valid {
            self.review_times(node, &schedule);
        }
        is_valid.then_some(schedule)
    }

    /// A stored expression runs on, even if a new one like it is refused.
    fn review_times(&mut self, node: &Node<'_>, Schedule { cron, zone, .. }: &Schedule) {
        let is_stored = self.context.present.bindings.schedules.values().any(|stored| stored.cron == *cron);
        match mistakes::step_too_large(cron) {
            Some(message) if is_stored => self.warn(&node.get("cron"), message),
            Some(message) => self.issue(&node.get("cron"), message),
            None => {}
        }
        for message in mistakes::of_cron(cron) {
            self.warn(&node.get("cron"), message);
        }
        if let Some(message) = mistakes::of_zone(zone) {
            self.warn(&node.get("zone"), message);
        }
    }

    fn inputs(&mut self, node: &Node<'_>, schedule: &Schedule) {
        for (name, entry) in self.entries(node, usize::MAX) {
            self.input(&entry, name);
        }
        self.require_inputs(node, "its value");
        for (name, _) in schedule.time_inputs().filter(|(_, form)| time_format(form).is_none()) {
            self.issue(&node.get(name), format!("{SCHEDULED} must be datetime, date or month"));
        }
        let inputs = inputs_at(schedule, Timestamp(0));
        let mut issues = IssueList::default();
        self.context.process.inputs.validate(&node.path, &inputs, &mut issues);
        for issue in issues.into_vec() {
            let (path, message) = issue.split_once(": ").unwrap_or((&node.path, &issue));
            self.issue(&Node { path: path.to_owned(), value: None }, message);
        }
    }
}

pub(super) fn write(Schedule { cron, zone, inputs, overlap }: &Schedule) -> Value {
    object(vec![
        ("cron", cron.as_str().into()),
        ("zone", zone.as_str().into()),
        ("inputs", filled(inputs.clone().into())),
        ("overlap", (!overlap).then_some(false).into()),
    ])
}

pub fn sentence(name: &str, schedule: &Schedule, format: AnyFormat<'_>) -> String {
    let times = check(&schedule.cron, &schedule.zone).map_or_else(|_| schedule.cron.clone(), |times| times.describe());
    let is_monthly = matches!(schedule.cron.split_whitespace().collect::<Vec<_>>()[..], [_, _, day, "*", "*"] if day.parse::<u8>().is_ok());
    let times = format!("{}{}", times.trim_end_matches('.'), if is_monthly { " of every month" } else { "" });
    let scheduled: Vec<_> = schedule.time_inputs().collect();
    let input = |(name, value): (&str, _)| {
        let form = scheduled.iter().find(|(input, _)| *input == name).map(|(_, form)| format!("the scheduled {form}"));
        format!(
            "{}: {}",
            format.titles().field(name),
            form.unwrap_or_else(|| shown::one_line(&shown::text(name, value, format), 80))
        )
    };
    let inputs: Vec<_> = schedule.inputs.iter().map(input).collect();
    let inputs = if inputs.is_empty() { String::new() } else { format!(" {}.", inputs.join("; ")) };
    format!("The schedule “{name}” starts a run: {times} ({}).{inputs}", schedule.zone)
}

/// Runs that a trigger starts have no requester, whom a rule could exclude.
pub(super) fn compare(own: &BTreeMap<String, Schedule>, limit: &BTreeMap<String, Schedule>, weaker: &mut Weakenings) {
    for (name, schedule) in own {
        let line = format!("schedules.{name}: a new or changed schedule starts runs");
        weaker.report_if_strict(limit.get(name) != Some(schedule), &line);
    }
}
