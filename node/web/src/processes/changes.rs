//! What changed between two versions of a process, in words.
//!
//! It ignores the titles of the bindings: a title would hide a changed outcome, role or field.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::{Fields, Process, Step};
use quorate_proto::titles::NO_TITLES;

use super::steps::{due, fields, questions, server_does, ways};
use super::words::{evidence, span, title, who};

/// Maximum length of a quoted text. A longer one is cut off.
const QUOTE_CHARS_MAX: usize = 300;

/// One difference, such as “**Approve:** due in 2 days. Before: 5 days.”
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Change {
    /// Title of the step.
    pub(super) about: String,
    pub(super) now: String,
    /// The earlier value. Empty if the part is new.
    pub(super) before: String,
}

/// Compares two versions. Steps are the same if they have the same id.
pub(super) fn compare(old: &Process, new: &Process) -> Vec<Change> {
    let mut changes = Changes { about: "Process".to_owned(), list: Vec::new() };
    changes.whole(old, new);
    for (at, step) in new.steps.iter().enumerate() {
        changes.about = title(&step.id);
        match old.step_index(&step.id) {
            Some(before) => changes.step((old, before), (new, at)),
            None => changes.add(format!("new step, done by: {}", who(new, &NO_TITLES, step).1), ""),
        }
    }
    for step in old.steps.iter().filter(|step| new.step_index(&step.id).is_none()) {
        changes.about = title(&step.id);
        changes.add("this step was removed", "");
    }
    changes.list
}

struct Changes {
    about: String,
    list: Vec<Change>,
}

impl Changes {
    fn add(&mut self, now: impl Into<String>, before: impl Into<String>) {
        self.list.push(Change { about: self.about.clone(), now: now.into(), before: before.into() });
    }

    /// Adds a change if the value differs. `None` means that there is no such value.
    fn value(&mut self, what: &str, old: Option<String>, new: Option<String>) {
        match (old, new) {
            (old, new) if old == new => {}
            (Some(old), Some(new)) => self.add(format!("{what}: {new}"), old),
            (None, Some(new)) => self.add(format!("{what}: {new}"), "none"),
            (Some(old), None) => self.add(format!("{what}: none"), old),
            (None, None) => {}
        }
    }

    fn whole(&mut self, old: &Process, new: &Process) {
        self.text("description", &old.description, &new.description);
        self.value("starts with", old.steps.first().map(|s| title(&s.id)), new.steps.first().map(|s| title(&s.id)));
        self.fields("to start it", &old.inputs, &new.inputs);
        let systems = |process: &Process| (!process.systems.is_empty()).then(|| process.systems.join(", "));
        self.value("needs access to", systems(old), systems(new));
    }

    fn step(&mut self, (old, before): (&Process, usize), (new, now): (&Process, usize)) {
        let (old_step, new_step) = (&old.steps[before], &new.steps[now]);
        self.value("kind of step", Some(kind(old_step)), Some(kind(new_step)));
        self.value("done by", Some(who(old, &NO_TITLES, old_step).1), Some(who(new, &NO_TITLES, new_step).1));
        self.value("due in", due(old_step).map(span), due(new_step).map(span));
        self.text("text", old_step.text().unwrap_or_default(), new_step.text().unwrap_or_default());
        if old_step.kind_name() == new_step.kind_name() {
            let (old, new) = (server_does(old, &NO_TITLES, old_step), server_does(new, &NO_TITLES, new_step));
            if old != new {
                self.add(new.trim_end_matches('.'), old.trim_end_matches('.'));
            }
        }
        let output = |step: &Step| step.work().map_or_default(|work| work.output.clone());
        self.fields("to complete it", &output(old_step), &output(new_step));
        let attached = |step: &Step| evidence(step.work()?.evidence.as_deref()?);
        self.value("attached", attached(old_step), attached(new_step));
        let asked = |step: &Step| Some(questions(step).join(" ")).filter(|asked| !asked.is_empty());
        self.value("a model checks", asked(old_step), asked(new_step));
        self.ways((old, before), (new, now));
    }

    /// Compares sentences, since a text that is only wrapped in another way is the same.
    fn text(&mut self, what: &str, old: &str, new: &str) {
        let (old, new) = (sentences(old), sentences(new));
        if old == new {
            return;
        }
        let (in_old, in_new): (BTreeSet<_>, BTreeSet<_>) = (old.iter().collect(), new.iter().collect());
        let added = quote(new.iter().filter(|sentence| !in_old.contains(sentence)));
        let removed = quote(old.iter().filter(|sentence| !in_new.contains(sentence)));
        match (added, removed) {
            (Some(added), Some(removed)) => self.add(format!("the {what} says {added}"), removed),
            (Some(added), None) => self.add(format!("the {what} also says {added}"), ""),
            (None, Some(removed)) => self.add(format!("the {what} no longer says {removed}"), ""),
            (None, None) => self.add(format!("the {what} has another order"), ""),
        }
    }

    fn fields(&mut self, purpose: &str, old: &Fields, new: &Fields) {
        let (old, new) = (fields(old, &NO_TITLES), fields(new, &NO_TITLES));
        for field in &new {
            match old.iter().find(|before| before.name == field.name) {
                None => self.add(format!("{purpose}, {} is new ({})", field.title, field.kind), ""),
                Some(before) => {
                    self.value(&field.title, Some(before.kind.clone()), Some(field.kind.clone()));
                    self.text(&format!("help for {}", field.title), &before.description, &field.description);
                }
            }
        }
        for field in old.iter().filter(|field| !new.iter().any(|now| now.name == field.name)) {
            self.add(format!("{purpose}, {} is no longer needed", field.title), "");
        }
    }

    fn ways(&mut self, (old, before): (&Process, usize), (new, now): (&Process, usize)) {
        let (mut old, mut new) = (ways(old, &NO_TITLES, before), ways(new, &NO_TITLES, now));
        // A finish that was renamed, or a step that moved, changes no way to it.
        let is_same = |a: &super::steps::StepRoute, b: &super::steps::StepRoute| a.case == b.case && a.step == b.step;
        new.retain(|way| match old.iter().position(|before| is_same(before, way)) {
            Some(at) => {
                old.remove(at);
                false
            }
            None => true,
        });
        for way in new {
            let changed = old.iter().position(|before| before.case == way.case);
            let changed = changed.or_else(|| old.iter().position(|before| before.step == way.step));
            let before = changed.map(|at| old.remove(at)).map(|before| format!("{}: {}", before.case, before.goal));
            self.add(
                format!("{}: {}", way.case, way.goal),
                before.unwrap_or_else(|| "there was no such way".to_owned()),
            );
        }
        for way in old {
            self.add(format!("no longer “{}: {}”", way.case, way.goal), "");
        }
    }
}

fn kind(step: &Step) -> String {
    match step.kind_name() {
        "agent" => "work of an agent",
        "task" => "task of a person",
        "approve" => "approval",
        "finish" => "end",
        "parallel" => "parallel branches",
        _ => "wait",
    }
    .to_owned()
}

fn sentences(text: &str) -> Vec<String> {
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    text.split_inclusive(". ").map(|sentence| sentence.trim().to_owned()).filter(|s| !s.is_empty()).collect()
}

fn quote<'a>(sentences: impl Iterator<Item = &'a String>) -> Option<String> {
    let text = sentences.map(String::as_str).collect::<Vec<_>>().join(" ");
    let end = text.char_indices().nth(QUOTE_CHARS_MAX);
    let text = end.map_or(text.clone(), |(end, _)| format!("{}…", &text[..end]));
    (!text.is_empty()).then(|| format!("“{text}”"))
}

/// Compares the groups of the roles that both versions have.
pub(super) fn compare_bindings(old: &BTreeMap<String, String>, new: &BTreeMap<String, String>) -> Vec<Change> {
    let changed =
        new.iter().filter_map(|(role, group)| Some((role, group, old.get(role).filter(|old| *old != group)?)));
    changed
        .map(|(role, group, before)| Change {
            about: title(role),
            now: format!("done by the group {group}"),
            before: before.clone(),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use agentprocess::Document;

    use super::*;

    const BEFORE: &str = "---
name: p
description: Buys things.
inputs:
  amount: { type: number, description: In USD }
requires:
  systems: [shop]
steps:
  - id: check
    agent: Look at the offer. Compare prices.
    output: { summary: string }
    next: approve
  - id: approve
    person: finance
    approve: Approve what is needed.
    due: 5d
    next: pause
  - { id: pause, wait: 1h, next: done }
  - { id: done, finish: bought }
---
";

    /// The changes after replacing a part of the file, as a page shows them.
    fn changes(part: &str, by: &str) -> Vec<String> {
        assert!(BEFORE.contains(part), "{part}");
        let read = |text: &str| Document::read(text.as_bytes()).unwrap().process;
        let changes = compare(&read(BEFORE), &read(&BEFORE.replacen(part, by, 1)));
        changes.into_iter().map(|change| format!("{}: {} | {}", change.about, change.now, change.before)).collect()
    }

    #[test]
    fn each_kind_of_change_has_words() {
        for (part, by, expected) in [
            ("name: p", "name: p", &[][..]),
            ("Buys things.", "Buys\n  things.", &[]),
            (
                "Buys things.",
                "Buys all things.",
                &["Process: the description says “Buys all things.” | “Buys things.”"],
            ),
            ("[shop]", "[bank, shop]", &["Process: needs access to: bank, shop | shop"]),
            (
                "  amount:",
                "  by: { type: date, optional: true }\n  amount:",
                &["Process: to start it, By is new (Date, optional) | "],
            ),
            (
                "type: number, description: In USD",
                "type: string, description: In EUR",
                &["Process: Amount: Text | Number", "Process: the help for Amount says “In EUR” | “In USD”"],
            ),
            ("    output: { summary: string }\n", "", &["Check: to complete it, Summary is no longer needed | "]),
            (
                "    output: { summary: string }\n",
                "    output: { summary: string }\n    evidence: [file]\n",
                &["Check: attached: At least one file | none"],
            ),
            (
                "Compare prices.",
                "Compare prices. Attach a report.",
                &["Check: the text also says “Attach a report.” | "],
            ),
            (
                "Look at the offer. Compare prices.",
                "Compare prices.",
                &["Check: the text no longer says “Look at the offer.” | "],
            ),
            ("person: finance", "person: initiator", &["Approve: done by: Whoever started the run | Finance"]),
            ("due: 5d", "due: 2d", &["Approve: due in: 2 days | 5 days"]),
            ("    due: 5d\n", "", &["Approve: due in: none | 5 days"]),
            (
                "    due: 5d\n",
                "    due: 5d\n    on_reject: check\n",
                &["Approve: Rejected: back to Check, with the note | Rejected: the run ends as rejected"],
            ),
            ("wait: 1h", "wait: 1d", &["Pause: The run waits for 1 day | The run waits for 1 hour"]),
            ("finish: bought", "finish: paid", &["Done: The run ends as paid | The run ends as bought"]),
        ] {
            assert_eq!(changes(part, by), expected, "{by}");
        }
    }

    #[test]
    fn steps_and_routes_come_and_go() {
        let added = "next: [{ to: approve, when: It is cheap }, { to: chase, when: It is dear }]\n  \
                     - { id: chase, task: Ask again., person: initiator, next: approve }\n";
        assert_eq!(
            changes("next: approve\n", added),
            [
                "Check: It is cheap: Approve | Then: Approve",
                "Check: It is dear: Chase | there was no such way",
                "Chase: new step, done by: Whoever started the run | ",
            ]
        );
        let text = BEFORE.replacen("next: approve\n", added, 1);
        let read = |text: &str| Document::read(text.as_bytes()).unwrap().process;
        let removed = compare(&read(&text), &read(BEFORE));
        assert_eq!(removed.last().map(|change| &*change.now), Some("this step was removed"));
        assert!(removed.iter().any(|change| change.now == "no longer “It is dear: Chase”"), "{removed:?}");
        let first = compare(
            &read(BEFORE),
            &read(&BEFORE.replace("- id: check", "- { id: ask, task: Ask., person: finance }\n  - id: check")),
        );
        assert_eq!(first[0].now, "starts with: Ask");
    }
}
