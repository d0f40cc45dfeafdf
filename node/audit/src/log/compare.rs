//! Finds where two signed files contradict each other.
//!
//! Each is valid by itself, so a contradiction means that the cluster's history has changed between them, as after a restore. Both files
//! become lists of facts about the period that they share. A fact has an identity, such as the revision of a change, and fields.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use agentprocess::json::{self, Object, Value};
use agentprocess::time::Timestamp;
use anyhow::ensure;
use quorate_proto::views::{
    Answered, AuditAct, AuditEntry, CallEvent, Change, Completed, Escalated, Event, EventKind, SentEvent, Started,
};
use quorate_statemachine::shard::call_index::erasure::anonymize;
use quorate_statemachine::shard::tools::masking::pending_call;
use quorate_views::pending_call::PendingCallInputs;
use quorate_views::record::Record;
use quorate_views::tool_rule::ToolRuleView;
use quorate_views::{Fields, Lenient, Raw, View};
use serde::Serialize;

use super::export::{Export, time};
use crate::record::{Content, Line, LineKind, PREVIOUS};

/// A write gets its time before it is committed. So an export can lack a write of its last moments.
const COMMIT_MS: i64 = 60_000;
const DEPTH_MAX: usize = 256;
/// The acts that appear both in a run's record and in the audit log.
const SHARED_ACTS: [AuditAct; 5] =
    [AuditAct::Started, AuditAct::Approved, AuditAct::Rejected, AuditAct::CallBegun, AuditAct::CallEnded];
/// The fields that hold the data of users, which gets no new fields.
const USER_DATA: [&str; 5] =
    [CallEvent::ARGUMENTS, CallEvent::HASHED, Started::INPUTS, Record::OUTPUT, SentEvent::DATA];

/// The changes or entries of a file. As text, since parsed JSON takes several times the memory.
#[derive(Default)]
pub(crate) struct Lines(Vec<(u64, String)>);

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Comparison {
    /// How many facts both files have, and agree on.
    pub agreed: u64,
    /// Entries that the later log lacks, since it says that their run was erased.
    pub erased: u64,
    pub contradictions: Vec<Contradiction>,
}

#[derive(Serialize)]
pub struct Contradiction {
    pub file: String,
    pub line: u64,
    pub text: String,
}

struct ComparedEntry {
    line: u64,
    at: Timestamp,
    identity: String,
    run: String,
    json: String,
    /// Whether the other file may lack it.
    is_optional: bool,
}

struct ComparedExport<'a> {
    export: &'a Export,
    facts: Vec<ComparedEntry>,
}

impl Lines {
    pub(crate) fn add(&mut self, line: &Line<'_>) {
        if matches!(line.kind, Some(LineKind::Change | LineKind::Entry)) {
            let mut fields = line.fields.clone();
            fields.remove(PREVIOUS);
            remove_pending_arguments(&mut fields);
            self.0.push((line.number, Value::from(fields).to_string()));
        }
    }

    fn parsed(&self) -> impl Iterator<Item = (u64, Object)> {
        self.0.iter().map(|(line, json)| (*line, parse(json)))
    }

    fn entries_of(&self, act: AuditAct) -> impl Iterator<Item = AuditEntry> {
        self.parsed().map(|(_, fields)| AuditEntry::read_lenient(&fields)).filter(move |entry| entry.is(act))
    }
}

/// An export from before the proposal of a pending call masks all its arguments. The input `digest` stands for them.
fn remove_pending_arguments(change: &mut Object) {
    if let Some(Value::Array(events)) = change.get_mut(Change::EVENTS)
        && let Some(Value::Object(started)) = events.first_mut()
        && let Some(Value::Object(inputs)) = started.get_mut(Started::INPUTS)
        && pending_call(inputs).is_some()
    {
        inputs.remove(PendingCallInputs::ARGUMENTS);
    }
}

pub(crate) fn compare(mut files: [(&Export, &Lines); 2]) -> anyhow::Result<Comparison> {
    files.sort_by_key(|(export, _)| export.signed_at);
    let [(earlier, _), (later, _)] = files;
    let names = format!("{} and {}", earlier.name, later.name);
    if let (Some(one), Some(other)) = (&earlier.report.organization, &later.report.organization) {
        ensure!(one == other, "{names} are of different organizations: {one} and {other}");
    }
    let runs = files.map(|(export, _)| run_of(export));
    ensure!(runs.contains(&None) || runs[0] == runs[1], "{names} are records of different runs");
    let mixed_run = runs[0].xor(runs[1]);
    let logs = files.iter().filter(|(export, _)| mixed_run.is_some() && run_of(export).is_none());
    let first_call = logs.flat_map(|(_, lines)| lines.entries_of(AuditAct::CallBegun)).next().map(|entry| time(&entry));
    let sides = files.map(|(export, lines)| {
        let facts = match mixed_run {
            Some(run) => shared_facts(lines, run, first_call),
            None => lines.parsed().map(|(line, fields)| ComparedEntry::new(line, fields)).collect(),
        };
        ComparedExport { export, facts }
    });
    let found = pair(&sides, &files[1].1.entries_of(AuditAct::ErasureRequested).map(|entry| entry.run).collect());
    ensure!(
        found.agreed + found.erased > 0 || !found.contradictions.is_empty(),
        "{names} have nothing in common; export the same period or run twice"
    );
    Ok(found)
}

fn run_of(export: &Export) -> Option<&str> {
    match &export.report.content {
        Content::Run { run, .. } => Some(run),
        Content::Log { .. } => None,
    }
}

/// The facts of a run's record, or those about that run in a log, in a form that both can have. `first_call` is that of the log.
fn shared_facts(lines: &Lines, run: &str, first_call: Option<Timestamp>) -> Vec<ComparedEntry> {
    let (mut facts, mut logged_calls) = (Vec::new(), BTreeSet::new());
    for (line, fields) in lines.parsed() {
        // A change has its time and its person in the same fields as an entry.
        let entry = AuditEntry::read_lenient(&fields);
        if fields.get(Change::EVENTS).and_then(Value::as_array).is_none() {
            let own = shared(run, &entry, &fields).filter(|_| entry.run == run);
            facts.extend(own.map(|own| ComparedEntry::new(line, own)));
        }
        for event in Change::event_objects(&fields) {
            let about_call = CallEvent::read_lenient(event);
            let call = about_call.call.map(|call| (Event::read_lenient(event).step.unwrap_or_default(), call));
            // A log lacks reads, and calls from before feature level 5. Only its rule shows that a call is no read.
            if is_writing(&about_call.rule().bound) && first_call.is_some_and(|first| first <= time(&entry)) {
                logged_calls.extend(call.clone());
            }
            let is_optional = call.is_some_and(|call| !logged_calls.contains(&call));
            facts.extend(
                shared(run, &entry, event).map(|own| ComparedEntry { is_optional, ..ComparedEntry::new(line, own) }),
            );
        }
    }
    facts
}

fn is_writing(ToolRuleView { approval, approvals, arguments, free, calls, .. }: &ToolRuleView) -> bool {
    approval.is_present() || approvals.is_present() || arguments.is_present() || free.is_present() || calls.is_present()
}

/// An event of a change, or an entry, with the fields that both have.
fn shared(run: &str, line: &AuditEntry, event: &Object) -> Option<Object> {
    let what = match event.get(Completed::RECORD).map(Record::from_json_lenient) {
        Some(Ok(record)) => AuditAct::parse(record.decision.as_str()?),
        Some(Err(_)) | None => AuditAct::parse(&Event::read_lenient(event).what),
    };
    let what = what.filter(|what| SHARED_ACTS.contains(what))?;
    let by = Some(line.by.clone().unwrap_or_default());
    let mut fields =
        AuditEntry { at: line.at.clone(), by, what: Raw::new(what), run: run.to_owned(), ..AuditEntry::default() }
            .into_object();
    let names = [
        Event::STEP,
        CallEvent::CALL,
        CallEvent::TOOL,
        CallEvent::KEY,
        CallEvent::ARGUMENTS,
        CallEvent::HASHED,
        CallEvent::OUTCOME,
    ];
    for name in names.into_iter().chain([AuditEntry::ERASED, AuditEntry::ANONYMOUS]) {
        if let Some(value) = event.get(name) {
            fields.set(name, value.clone());
        }
    }
    // A record has the key only where the call begins.
    if what != AuditAct::CallBegun {
        fields.remove(AuditEntry::KEY);
    }
    Some(fields)
}

impl ComparedEntry {
    fn new(line: u64, fields: Object) -> Self {
        let entry = AuditEntry::read_lenient(&fields);
        let identity = if let Some(revision) = fields.get(Change::REVISION) {
            format!("change {revision}")
        } else {
            // An entry of an earlier release lacks the number of a reconciled call.
            let has_number = entry.is(AuditAct::CallBegun) || entry.is(AuditAct::CallEnded);
            let call = fields.get(AuditEntry::TOOL).and(entry.call.json()).filter(|_| has_number).map(Value::to_string);
            let subject = [&entry.run, &entry.process, &entry.step].into_iter().chain(&call).map(String::as_str);
            let subject: Vec<_> = subject.filter(|part| !part.is_empty()).collect();
            format!("{} at {} ({})", entry.what.as_str().unwrap_or_default(), entry.at, subject.join(" "))
        };
        Self {
            line,
            at: time(&entry),
            identity,
            run: entry.run,
            json: Value::from(fields).to_string(),
            is_optional: false,
        }
    }
}

fn pair([earlier, later]: &[ComparedExport<'_>; 2], erased_runs: &BTreeSet<String>) -> Comparison {
    let mut unpaired = BTreeMap::<&str, VecDeque<&ComparedEntry>>::new();
    for fact in &later.facts {
        unpaired.entry(&fact.identity).or_default().push_back(fact);
    }
    let later_runs: BTreeSet<_> = later.facts.iter().map(|fact| &fact.run).collect();
    let (mut found, later_name) = (Comparison::default(), &later.export.name);
    for fact in &earlier.facts {
        let twins = unpaired.get_mut(fact.identity.as_str());
        let twin = twins.and_then(|all| all.remove(all.iter().position(|it| it.json == fact.json).unwrap_or(0)));
        match twin.map(|twin| (twin.line, changed_field(&fact.json, &twin.json))) {
            Some((_, None)) => found.agreed += 1,
            Some((line, Some(field))) => {
                found.add(earlier, fact, &format!("differs in {field} from line {line} of {later_name}"));
            }
            None if !later.must_have(fact) => {}
            None if erased_runs.contains(&fact.run) => found.erased += 1,
            None if fact.run.is_empty() || later_runs.contains(&fact.run) => {
                found.add(earlier, fact, &format!("is not in {later_name}"));
            }
            None => {
                let how =
                    format!("is not in {later_name}, which lacks the whole run: retention or a restore removed it");
                found.add(earlier, fact, &how);
            }
        }
    }
    let is_settled =
        |fact: &&ComparedEntry| earlier.must_have(fact) && fact.at.0 + COMMIT_MS < earlier.export.signed_at.0;
    let mut added: Vec<_> = unpaired.into_values().flatten().filter(is_settled).collect();
    added.sort_by_key(|fact| fact.line);
    for fact in added {
        found.add(later, fact, &format!("is not in {}, which was signed after that time", earlier.export.name));
    }
    found
}

impl ComparedExport<'_> {
    fn must_have(&self, fact: &ComparedEntry) -> bool {
        !fact.is_optional && self.export.start.is_none_or(|start| start <= fact.at) && fact.at <= self.export.end
    }
}

impl Comparison {
    fn add(&mut self, side: &ComparedExport<'_>, fact: &ComparedEntry, how: &str) {
        let text = format!("{} {how}", fact.identity);
        self.contradictions.push(Contradiction { file: side.export.name.clone(), line: fact.line, text });
    }
}

/// The first field that the later fact has changed or lost. An erasure removes fields, and a newer release adds some.
fn changed_field(earlier: &str, later: &str) -> Option<String> {
    if earlier == later {
        return None;
    }
    let mut earlier = parse(earlier);
    let later = parse(later);
    let AuditEntry { anonymous, erased, .. } = AuditEntry::read_lenient(&later);
    if anonymous {
        anonymize(&mut earlier);
    }
    if erased && let Some(Value::Object(answer)) = earlier.get_mut(AuditEntry::ANSWERED) {
        answer.remove(Answered::NOTE);
    }
    let is_kept = |name: &str, old: &Value| later.get(name).map_or(erased, |new| keeps(name, old, new));
    earlier.iter().find(|(name, old)| !is_kept(name, old)).map(|(name, _)| name.to_owned())
}

fn keeps(name: &str, old: &Value, new: &Value) -> bool {
    match (old, new) {
        _ if USER_DATA.contains(&name) => old == new,
        (Value::Object(old), Value::Object(new)) => {
            // The note of a question is not stored, and a later release can word it differently.
            let is_question =
                || matches!(Event::read_lenient(old).kind, EventKind::Escalated(it) if it.question.is_present());
            let mut stored = old.iter().filter(|(name, _)| *name != Escalated::NOTE || !is_question());
            stored.all(|(name, old)| new.get(name).is_some_and(|new| keeps(name, old, new)))
        }
        (Value::Array(old), Value::Array(new)) => {
            old.len() == new.len() && old.iter().zip(new.iter()).all(|(old, new)| keeps(name, old, new))
        }
        _ => old == new,
    }
}

fn parse(json: &str) -> Object {
    json::parse(json.as_bytes(), DEPTH_MAX).ok().and_then(|value| value.as_object().cloned()).unwrap_or_default()
}
