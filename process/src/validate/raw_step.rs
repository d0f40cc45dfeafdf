//! Parses each step on its own. Step ids and paths into run data are resolved later.

use super::expect::{
    expect_boolean, expect_list, expect_mapping, expect_text, report_expected, report_missing, report_unknown_key,
};
use super::keys::KindKey;
use super::paths::{RawPath, parse_path};
use super::routes::{RawNext, parse_next};
use super::{check, fields, id_issue, is_valid_id, repairs};
use crate::issues::{Issues, child_path};
use crate::json::{Object, Value};
use crate::model::{Check, EvidenceKind, Fields};
use crate::time::Span;

pub(super) enum RawPerson<'a> {
    Role(&'a str),
    Initiator,
    Path(RawPath<'a>),
}

/// The values of a step's keys. A value is `None` if the key is missing or invalid. Invalid keys already have an issue.
#[derive(Default)]
pub(super) struct RawStep<'a> {
    pub path: String,
    pub id: Option<&'a str>,
    pub kind: Option<KindKey>,
    /// The text of `agent`, `task` or `approve`, the event of `wait_for`, or the outcome of `finish`.
    pub text: Option<&'a str>,
    pub wait: Option<Span>,
    pub wait_until: Option<RawPath<'a>>,
    pub branch_entries: Option<Vec<&'a str>>,
    pub output: Fields,
    pub evidence: Option<Vec<EvidenceKind>>,
    pub next: Option<RawNext<'a>>,
    pub person: Option<RawPerson<'a>>,
    pub on_reject: Option<&'a str>,
    pub due: Option<Span>,
    pub timeout: Option<Span>,
    pub on_timeout: Option<&'a str>,
    pub check: Option<Check>,
}

pub(super) fn parse_step<'a>(index: usize, value: &'a Value, issues: &mut Issues) -> RawStep<'a> {
    let path = format!("steps[{index}]");
    let mut raw_step = RawStep { path: path.clone(), ..RawStep::default() };
    let Some(step) = expect_mapping(value, &path, issues) else { return raw_step };
    let kinds: Vec<KindKey> = step.iter().filter_map(|(key, _)| KindKey::from_name(key)).collect();
    match kinds[..] {
        [kind] => raw_step.kind = Some(kind),
        _ => issues.add(&path, format!("exactly one of {}", KindKey::all_names())),
    }
    if step.get("id").is_none() {
        report_missing::<()>(&child_path(&path, "id"), issues);
    }
    for (key, value) in step.iter() {
        raw_step.parse_key(key, value, step, issues);
    }
    if matches!(raw_step.kind, Some(KindKey::Task | KindKey::Approve)) && step.get("person").is_none() {
        report_missing::<()>(&child_path(&path, "person"), issues);
    }
    raw_step
}

impl<'a> RawStep<'a> {
    pub fn key_path(&self, key: &str) -> String {
        child_path(&self.path, key)
    }

    fn parse_key(&mut self, key: &str, value: &'a Value, step: &Object, issues: &mut Issues) {
        let path = &self.key_path(key);
        if let Some(kind) = self.kind.filter(|kind| kind.forbids(key)) {
            let hint = if kind == KindKey::Parallel { ": parallel takes next and nothing else" } else { "" };
            return issues.add(path, format!("not allowed on {}{hint}", kind.name()));
        }
        match key {
            "id" => self.id = parse_id(value, path, issues),
            "agent" | "task" | "approve" | "finish" => self.text = expect_text(value, path, issues),
            "wait" => self.wait = parse_duration(value, path, issues),
            "wait_until" => self.wait_until = parse_path(value, "datetime", path, issues),
            "wait_for" => self.text = parse_id(value, path, issues),
            "parallel" => self.branch_entries = parse_branch_entries(value, path, issues),
            "output" => self.output = fields::parse_fields(value, path, issues),
            "evidence" => self.evidence = parse_evidence(value, path, issues),
            "next" => self.next = Some(parse_next(value, self.kind, path, issues)),
            "person" => self.person = parse_person(value, path, issues),
            "on_reject" => self.on_reject = expect_text(value, path, issues),
            "due" => self.due = parse_duration(value, path, issues),
            "timeout" => self.timeout = parse_duration(value, path, issues),
            "on_timeout" => self.on_timeout = expect_text(value, path, issues),
            "check" => self.check = check::parse_check(value, step.get("advisory"), path, issues),
            // It is no part of the `Process`. The module `workflow` validates it.
            "workflow" => {}
            "advisory" => {
                expect_boolean(value, path, issues);
                if step.get("check").is_none() {
                    issues.add(path, "allowed only when check is present");
                }
            }
            _ => report_unknown_key(key, value, path, &KindKey::allowed_keys(self.kind), issues),
        }
    }
}

/// Parses a step id or an event name.
fn parse_id<'a>(value: &'a Value, path: &str, issues: &mut Issues) -> Option<&'a str> {
    let Some(id) = value.as_str() else { return report_expected("text", value, path, issues) };
    if !is_valid_id(id) {
        issues.add(path, id_issue(id));
        return None;
    }
    Some(id)
}

fn parse_duration(value: &Value, path: &str, issues: &mut Issues) -> Option<Span> {
    let span = value.as_str().and_then(Span::parse);
    span.or_else(|| {
        let rule = "an integer followed by m, h or d, such as 30m, 4h or 3d";
        report_expected(&repairs::with_repair(rule, value.as_str().and_then(repairs::duration)), value, path, issues)
    })
}

/// Parses a list of evidence kinds, which may be empty or have duplicates (LIST-FORMS).
fn parse_evidence(value: &Value, path: &str, issues: &mut Issues) -> Option<Vec<EvidenceKind>> {
    let mut kinds = Vec::new();
    let values = value.as_array().or_else(|| report_expected("a list, such as [file]", value, path, issues))?;
    for (i, value) in values.iter().enumerate() {
        match value.as_str().and_then(EvidenceKind::from_name) {
            Some(kind) => kinds.push(kind),
            None => report_expected("file or link", value, &format!("{path}[{i}]"), issues)?,
        }
    }
    Some(kinds)
}

fn parse_person<'a>(value: &'a Value, path: &str, issues: &mut Issues) -> Option<RawPerson<'a>> {
    let person = expect_text(value, path, issues)?;
    if person.contains('.') {
        return parse_path(value, "person", path, issues).map(RawPerson::Path);
    }
    Some(if person == "initiator" { RawPerson::Initiator } else { RawPerson::Role(person) })
}

fn parse_branch_entries<'a>(value: &'a Value, path: &str, issues: &mut Issues) -> Option<Vec<&'a str>> {
    let values = expect_list(value, path, issues)?;
    if values.len() < 2 {
        issues.add(path, "two or more branch entries are needed");
    }
    let ids = values.iter().enumerate().map(|(i, value)| expect_text(value, &format!("{path}[{i}]"), issues));
    // Collect twice: the first `collect` reads all elements, so that every invalid one gets an issue.
    ids.collect::<Vec<_>>().into_iter().collect()
}
