//! The timeline of a run: its journal in plain words. What belongs together is one entry, such as all tries of an agent.

use std::collections::BTreeMap;

use agentprocess::time::Timestamp;
use quorate_model::sentence::title;
use quorate_model::view::{Change, Event, EventKind, Record};
use quorate_service::api::Names;

use super::moves::Who;
use crate::prose;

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
    /// The model, tools and tokens that the agent has reported for its last try, in words.
    pub(super) used: Option<String>,
    /// Each text once, with the number of times that it happened.
    details: Vec<(String, usize)>,
}

impl Entry {
    fn add_detail(&mut self, detail: String) {
        match self.details.iter_mut().find(|(text, _)| *text == detail) {
            Some((_, count)) => *count += 1,
            None => self.details.push((detail, 1)),
        }
    }

    /// For templates.
    pub(super) fn details(&self) -> Vec<String> {
        let line =
            |(text, count): &(String, usize)| if *count == 1 { text.clone() } else { format!("{text} ({count}×)") };
        self.details.iter().map(line).collect()
    }

    /// For templates.
    pub(super) fn step_title(&self) -> String {
        self.step.as_deref().map(title).unwrap_or_default()
    }

    /// For templates: what an agent said, as safe HTML.
    pub(super) fn report(&self) -> Option<String> {
        self.said.as_deref().filter(|_| self.mark == "agent").map(prose::report)
    }
}

/// Latest first. `is_agent` says whether an agent started the run.
pub(super) fn entries(changes: &[Change], is_agent: bool, names: &Names) -> Vec<Entry> {
    let mut timeline = Timeline { is_agent, names: names.clone(), ..Timeline::default() };
    for change in changes {
        let at = Timestamp::parse(&change.at).unwrap_or(Timestamp(0));
        timeline.last = None;
        for event in &change.events {
            timeline.add(at, &change.by, event);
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
    names: Names,
}

impl Timeline {
    fn push(&mut self, at: Timestamp, who: Option<Who>, verb: &str, event: &Event) -> &mut Entry {
        let step = event.step.clone();
        let mark = who.as_ref().map_or("server", |who| who.class);
        let (verb, rest) = (verb.to_owned(), String::new());
        let index = self.entries.len();
        self.last = Some(index);
        self.entries.push(Entry { at, mark, who, verb, step, rest, said: None, used: None, details: Vec::new() });
        &mut self.entries[index]
    }

    /// The entry of an agent's work on a step.
    fn work(&mut self, at: Timestamp, by: &str, event: &Event) -> &mut Entry {
        let step = event.step.clone().unwrap_or_default();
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

    /// Whether this agent was the last to work on a step. An operator can escalate a step, too.
    fn holds(&self, agent: &str, step: &str) -> bool {
        let who = self.work.get(step).and_then(|(index, _)| self.entries[*index].who.as_ref());
        who.is_some_and(|who| who.name == agent)
    }

    /// Adds a consequence to the entry of this change.
    fn detail(&mut self, detail: String) {
        if let Some(entry) = self.last.and_then(|last| self.entries.get_mut(last)) {
            entry.add_detail(detail);
        }
    }

    fn add(&mut self, at: Timestamp, by: &str, event: &Event) {
        let (step, person) = (event.step.as_deref().unwrap_or_default(), Some(Who::new("", by)));
        let said = |text: &str| Some(text.to_owned()).filter(|text| !text.is_empty());
        match &event.kind {
            EventKind::Started => {
                let who = Who::new(if self.is_agent { "agent" } else { "" }, by);
                self.push(at, Some(who), "started the run", event);
            }
            EventKind::Claimed => {
                let entry = self.work(at, by, event);
                (entry.verb, entry.used) = ("works on".into(), None);
            }
            EventKind::GivenBack { note } => self.give_back(at, by, event, note.as_deref()),
            EventKind::ClaimEnded { holder, reason } => self.end_claim(at, by, event, (holder, reason)),
            EventKind::Reported(report) => {
                let entry = self.work(at, by, event);
                entry.used = said(&report.to_string()).or(entry.used.take());
            }
            EventKind::Renewed { progress } => {
                let progress = progress.as_deref().and_then(said);
                let entry = self.work(at, by, event);
                entry.said = progress.or(entry.said.take());
            }
            EventKind::LeaseEnded => {
                let entry = self.work(at, "server", event);
                entry.verb = "did not complete".into();
                entry.add_detail("The time of a try ran out.".to_owned());
            }
            EventKind::Refused { issues } if self.work.contains_key(step) => {
                let refused = format!("A try was not accepted: {}", issues.join("; "));
                self.work(at, by, event).add_detail(refused);
            }
            EventKind::CheckFailed { issues } => {
                let failed = format!("A try did not pass its check: {}", issues.join("; "));
                self.work(at, by, event).add_detail(failed);
            }
            EventKind::Escalated { note } if !self.holds(by, step) => {
                self.push(at, person, "escalated", event).said = said(note);
                self.work.remove(step);
            }
            EventKind::Escalated { note } => {
                let entry = self.work(at, by, event);
                (entry.verb, entry.said) = ("needs help with".into(), said(note));
                self.work.remove(step);
            }
            EventKind::CheckEscalated { issues } => {
                let entry = self.push(at, None, "The check was unsure about", event);
                entry.details.extend(said(&issues.join("; ")).map(|issues| (issues, 1)));
                self.work.remove(step);
            }
            EventKind::Returned { note } => {
                let entry = self.push(at, person, "gave back", event);
                (entry.mark, entry.said) = ("back", said(note));
            }
            EventKind::Completed(record) => self.complete(at, by, event, record),
            EventKind::Reached => self.reach(step),
            EventKind::EventHeld { name } => {
                let name = title(name);
                self.push(at, person, &format!("sent the event {name}"), event);
            }
            EventKind::Overdue => {
                self.push(at, None, "", event).rest = " became overdue".into();
            }
            EventKind::Ended { outcome } => {
                self.push(at, None, &format!("The run ended as {outcome}"), event);
            }
            EventKind::Cancelled { note } => {
                self.push(at, person, "cancelled the run", event).said = note.as_deref().and_then(said);
            }
            EventKind::HoldSet { reason } => self.push(at, person, "set a legal hold", event).said = said(reason),
            EventKind::HoldReleased { reason } => {
                self.push(at, person, "released the legal hold", event).said = said(reason);
            }
            EventKind::Reassigned { from, to, reason } => {
                let who = person.filter(|_| by != "server");
                let verb = if who.is_some() { "reassigned" } else { "The server reassigned" };
                let rest = format!(" from {} to {}", self.names.of(from.name()), self.names.of(to.name()));
                let entry = self.push(at, who, verb, event);
                (entry.rest, entry.said) = (rest, said(reason));
            }
            EventKind::StopRequested { reason } => {
                self.push(at, person, "asked to stop the run", event).said = said(reason);
            }
            EventKind::StopDeclined { reason } => {
                self.push(at, person, "declined to stop the run", event).said = said(reason);
            }
            EventKind::Refused { .. } | EventKind::Passed | EventKind::Joined | EventKind::Other(_) => {}
        }
    }

    /// Only the last note is shown, so that the entry stays short after thousands of tries.
    fn give_back(&mut self, at: Timestamp, by: &str, event: &Event, note: Option<&str>) {
        let entry = self.work(at, by, event);
        entry.verb = "gave back".into();
        entry.said = note.map(str::to_owned).or(entry.said.take());
        entry.add_detail("An agent gave the step back.".to_owned());
    }

    fn end_claim(&mut self, at: Timestamp, by: &str, event: &Event, (holder, reason): (&str, &str)) {
        if let Some((index, _)) = self.work.remove(event.step.as_deref().unwrap_or_default()) {
            self.entries[index].verb = "did not complete".into();
        }
        let entry = self.push(at, Some(Who::new("", by)), &format!("ended the claim of {holder} on"), event);
        (entry.mark, entry.said) = ("back", Some(reason.to_owned()));
    }

    fn complete(&mut self, at: Timestamp, by: &str, event: &Event, record: &Record) {
        let said = [&record.note, &record.summary].into_iter().flatten().find(|text| !text.is_empty()).cloned();
        let step = event.step.as_deref().unwrap_or_default();
        let (verb, mark) = match record.decision.as_deref().unwrap_or_default() {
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

/// Such as “4 minutes”.
fn duration(ms: i64) -> String {
    let units = [(86_400_000, "day"), (3_600_000, "hour"), (60_000, "minute"), (1000, "second")];
    let Some((length, unit)) = units.into_iter().find(|(length, _)| ms >= *length) else {
        return "less than a second".to_owned();
    };
    let count = ms / length;
    format!("{count} {unit}{}", if count == 1 { "" } else { "s" })
}
