//! The timeline of a run: its journal in plain words. What belongs together is one entry, such as all tries of an agent.

use std::collections::BTreeMap;

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;

use super::super::sentence::title;
use super::moves::Who;
use super::values::{list, text};

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) at: Timestamp,
    /// The mark on the line: `agent`, `server`, `back`, or nothing for a person.
    pub(super) mark: &'static str,
    pub(super) who: Option<Who>,
    pub(super) verb: String,
    /// Id of the step.
    pub(super) step: Option<String>,
    pub(super) rest: String,
    /// A note or summary, in the words of its author.
    pub(super) said: Option<String>,
    pub(super) details: Vec<String>,
}

impl Entry {
    /// For templates.
    pub(super) fn step_title(&self) -> String {
        self.step.as_deref().map(title).unwrap_or_default()
    }
}

/// Latest first. `is_agent` says whether an agent started the run.
pub(super) fn entries(changes: &[Object], is_agent: bool) -> Vec<Entry> {
    let mut timeline = Timeline { is_agent, ..Timeline::default() };
    for change in changes {
        let at = Timestamp::parse(text(change, "at")).unwrap_or(Timestamp(0));
        timeline.last = None;
        for event in list(change, "events") {
            timeline.add(at, text(change, "by"), event);
        }
    }
    let mut entries = timeline.entries;
    entries.reverse();
    entries.sort_by_key(|entry| std::cmp::Reverse(entry.at));
    entries
}

#[derive(Default)]
struct Timeline {
    entries: Vec<Entry>,
    /// Where the entry of a step is on which agents work, and when they began.
    work: BTreeMap<String, (usize, Timestamp)>,
    /// The entry of the present change.
    last: Option<usize>,
    is_agent: bool,
}

impl Timeline {
    fn push(&mut self, at: Timestamp, who: Option<Who>, verb: &str, event: &Object) -> &mut Entry {
        let step = Some(text(event, "step")).filter(|step| !step.is_empty()).map(str::to_owned);
        let mark = who.as_ref().map_or("server", |who| who.class);
        let (verb, rest) = (verb.to_owned(), String::new());
        let index = self.entries.len();
        self.last = Some(index);
        self.entries.push(Entry { at, mark, who, verb, step, rest, said: None, details: Vec::new() });
        &mut self.entries[index]
    }

    /// The entry of an agent's work on a step.
    fn work(&mut self, at: Timestamp, by: &str, event: &Object) -> &mut Entry {
        let step = text(event, "step").to_owned();
        let index = if let Some((index, _)) = self.work.get(&step) {
            *index
        } else {
            self.push(at, None, "works on", event);
            let index = self.entries.len() - 1;
            self.work.insert(step, (index, at));
            index
        };
        self.last = Some(index);
        let entry = &mut self.entries[index];
        (entry.at, entry.mark) = (at, "agent");
        if by != "server" {
            entry.who = Some(Who::new("agent", by));
        }
        entry
    }

    /// Adds a consequence to the entry of this change.
    fn detail(&mut self, detail: String) {
        if let Some(entry) = self.last.and_then(|last| self.entries.get_mut(last)) {
            entry.details.push(detail);
        }
    }

    fn add(&mut self, at: Timestamp, by: &str, event: &Object) {
        let (step, person) = (text(event, "step"), Some(Who::new("", by)));
        let said = |name: &str| Some(text(event, name).to_owned()).filter(|text| !text.is_empty());
        match text(event, "what") {
            "started" => {
                let who = Who::new(if self.is_agent { "agent" } else { "" }, by);
                self.push(at, Some(who), "started the run", event);
            }
            "claimed" => {
                self.work(at, by, event).verb = "works on".into();
            }
            "renewed" => {
                let progress = said("progress");
                let entry = self.work(at, by, event);
                entry.said = progress.or(entry.said.take());
            }
            "lease_ended" => {
                let entry = self.work(at, "server", event);
                entry.verb = "did not complete".into();
                entry.details.push("The time of a try ran out.".to_owned());
            }
            "refused" if self.work.contains_key(step) => {
                let refused = format!("A try was not accepted: {}", issues(event));
                self.work(at, by, event).details.push(refused);
            }
            "check_failed" => {
                let failed = format!("A try did not pass its check: {}", issues(event));
                self.work(at, by, event).details.push(failed);
            }
            "escalated" => {
                let entry = self.work(at, by, event);
                (entry.verb, entry.said) = ("needs help with".into(), said("note"));
                self.work.remove(step);
            }
            "check_escalated" => {
                let details = issues(event);
                let entry = self.push(at, None, "The check was unsure about", event);
                entry.details.extend(Some(details).filter(|details| !details.is_empty()));
                self.work.remove(step);
            }
            "returned" => {
                let entry = self.push(at, person, "gave back", event);
                (entry.mark, entry.said) = ("back", said("note"));
            }
            "completed" => self.complete(at, by, event),
            "reached" => self.reach(step),
            "event_held" => {
                let name = title(text(event, "name"));
                self.push(at, person, &format!("sent the event {name}"), event);
            }
            "overdue" => {
                self.push(at, None, "", event).rest = " became overdue".into();
            }
            "ended" => {
                let outcome = text(event, "outcome");
                self.push(at, None, &format!("The run ended as {outcome}"), event);
            }
            "cancelled" => self.push(at, person, "cancelled the run", event).said = said("note"),
            "hold_set" => self.push(at, person, "set a legal hold", event).said = said("reason"),
            "hold_released" => self.push(at, person, "released the legal hold", event).said = said("reason"),
            _ => {}
        }
    }

    fn complete(&mut self, at: Timestamp, by: &str, event: &Object) {
        let empty = Object::new();
        let record = event.get("record").and_then(Value::as_object).unwrap_or(&empty);
        let said = ["note", "summary"].map(|name| text(record, name)).into_iter().find(|text| !text.is_empty());
        let said = said.map(str::to_owned);
        let step = text(event, "step");
        let (verb, mark) = match text(record, "decision") {
            "approved" => ("approved", ""),
            "rejected" => ("rejected", "back"),
            "failed" => ("ended the run at", "back"),
            _ => ("did", ""),
        };
        if let Some((_, began)) = self.work.get(step).copied().filter(|_| verb == "did") {
            let entry = self.work(at, by, event);
            (entry.verb, entry.said) = ("did".into(), said);
            entry.rest = format!(" in {}", duration(at.0.saturating_sub(began.0)));
        } else if by == "server" && verb == "did" {
            self.push(at, None, "", event).rest = " is over".into();
        } else {
            let who = if by == "server" { None } else { Some(Who::new("", by)) };
            let verb = if who.is_some() { verb } else { "The run could not go on at" };
            let entry = self.push(at, who, verb, event);
            (entry.mark, entry.said) = (mark, said);
        }
        self.work.remove(step);
    }

    fn reach(&mut self, step: &str) {
        let entry = self.last.and_then(|last| self.entries.get_mut(last));
        if let Some(entry) = entry.filter(|entry| entry.verb == "rejected" && entry.rest.is_empty()) {
            entry.rest = format!(": back to {}", title(step));
            return;
        }
        self.detail(format!("{} began.", title(step)));
    }
}

fn issues(event: &Object) -> String {
    let issues = event.get("issues").and_then(Value::as_array).unwrap_or_default();
    issues.iter().filter_map(Value::as_str).collect::<Vec<_>>().join("; ")
}

/// Such as “4 minutes”.
fn duration(ms: i64) -> String {
    let units = [(86_400_000, "day"), (3_600_000, "hour"), (60_000, "minute"), (1000, "second")];
    let Some((length, unit)) = units.into_iter().find(|(length, _)| ms >= *length) else {
        return "less than a second".to_owned();
    };
    let count = ms / length;
    format!("{count} {unit}{}", if count == 1 { "" } else { "s" })
}
