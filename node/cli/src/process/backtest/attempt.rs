//! Does one case again, and compares the result with the recorded one.

use std::collections::BTreeMap;

use agentprocess::Process;
use agentprocess::json::{Object, Value, canonical};
use anyhow::Context;
use quorate_model::view::shown::one_line;
use quorate_proto::tools::ToolCall;
use quorate_proto::views::{BacktestCase, CaseFile};
use quorate_statemachine::shard::backtest::trial::{Draft, Trial};
use quorate_statemachine::shard::subject::{shorten, subject};
use quorate_views::Lenient as _;
use quorate_views::claim::ClaimAnswer;
use quorate_views::record::{Record, StepDecision};
use quorate_worker::{EarlierFile, OldStep, Tester};

use super::cases::{Cases, parse};
use super::recording::{Recording, SHOWN_MAX, recorded_actions, recorded_writes, renumbered, show};
use super::results::{Compared, Decision, Field};

const NAME_MAX: usize = 60;

pub(super) struct Attempts<'a> {
    pub(super) cases: &'a Cases,
    pub(super) draft: &'a Draft,
    pub(super) tester: &'a Tester,
    pub(super) ignored: &'a [String],
    pub(super) repeats: u32,
}

/// The compared text and the shown text of each field, by field name.
type Parts = BTreeMap<String, (String, String)>;

impl Attempts<'_> {
    pub(super) async fn compare(&self, case: &BacktestCase) -> anyhow::Result<Compared> {
        self.try_case(case)
            .await
            .with_context(|| format!("in the case of {}", case.run_id.as_deref().unwrap_or("an unknown run")))
    }

    async fn try_case(&self, case: &BacktestCase) -> anyhow::Result<Compared> {
        let recording = || Recording::new(self.draft, case);
        let trial = recording().trial(&[])?;
        let mut claim = trial.claim(case.claim.clone())?;
        let mut compared = describe(self.draft.process(), case);
        let before = self.parts(&trial, &case.result, &recorded_writes(case), &recorded_actions(case));
        let old = OldStep {
            run: compared.run_id.clone(),
            step: self.cases.index.step.clone(),
            process: self.cases.index.process.clone(),
            version: compared.version,
            claim: claim.set(ClaimAnswer::TOKEN, "").to_string(),
            files: self.files(case, &mut compared.missing_files),
        };
        let mut first = None;
        let mut worst = None;
        for _ in 0..self.repeats {
            let recording = recording();
            let tried = self.tester.run(&old, &recording).await?;
            let log = recording.into_log();
            add_new(&mut compared.gate_refusals, log.gate_refusals);
            add_new(&mut compared.tool_refusals, log.tool_refusals);
            add_new(&mut compared.unanswered_calls, log.unanswered);
            compared.is_ever_escalated |= tried.result.is_err();
            compared.input_tokens = compared.input_tokens.saturating_add(tried.input_tokens);
            compared.output_tokens = compared.output_tokens.saturating_add(tried.output_tokens);
            let submission = tried.result.as_deref().ok().map(parse).transpose()?;
            let writes: Vec<_> = log.writes.into_iter().map(|(call, _)| call).collect();
            let now = self.parts(&trial, &submission.clone().unwrap_or_default(), &writes, &log.actions);
            let outcome = (
                submission.is_some(),
                now.iter().map(|(name, (same, _))| (name.clone(), same.clone())).collect::<Vec<_>>(),
            );
            compared.is_unstable |= *first.get_or_insert_with(|| outcome.clone()) != outcome;
            let fields = fields(&before, &now, submission.is_some());
            let severity = Some(severity(compared.decision, &fields, submission.is_some()));
            if severity <= worst {
                continue;
            }
            worst = severity;
            compared.fields = fields;
            compared.summaries = [Some(&case.result), submission.as_ref()]
                .map(|it| it.and_then(|it| Record::read_lenient(it).summary).unwrap_or_default());
            compared.escalation = tried.result.err().map(|note| shorten(&note, SHOWN_MAX));
        }
        Ok(compared)
    }

    fn parts(&self, trial: &Trial<'_>, result: &Object, writes: &[ToolCall], actions: &[(u32, ToolCall)]) -> Parts {
        let output = result.get(Record::OUTPUT).and_then(Value::as_object).into_iter().flat_map(Object::iter);
        let values = output
            .map(|(name, value)| (format!("output.{name}"), value))
            .chain(result.get(Record::NEXT).map(|next| ("next".to_owned(), next)));
        let mut parts: Parts =
            values.map(|(name, value)| (name, (canonical(value), shorten(&value.to_string(), SHOWN_MAX)))).collect();
        if !actions.is_empty() {
            // They are made in their order, so that counts too.
            let calls = renumbered(actions);
            let same =
                calls.iter().map(|call| format!("{} {}\n", call.tool, canonical(&call.arguments.clone().into())));
            parts.insert("actions".to_owned(), (same.collect(), calls.iter().map(show).collect::<Vec<_>>().join("\n")));
        }
        let writes: Vec<_> =
            writes.iter().filter(|call| !trial.only_reads(call).unwrap_or_default()).cloned().collect();
        if !writes.is_empty() {
            let mut identities: Vec<_> = writes.iter().map(|call| trial.identity(call, true)).collect();
            identities.sort();
            parts.insert(
                "calls".to_owned(),
                (identities.concat(), writes.iter().map(show).collect::<Vec<_>>().join("\n")),
            );
        }
        parts.retain(|name, _| {
            !self.ignored.iter().any(|ignored| ignored == name || name.strip_prefix("output.") == Some(ignored))
        });
        parts
    }

    fn files(&self, case: &BacktestCase, missing: &mut Vec<String>) -> Vec<EarlierFile> {
        let found = |file: &CaseFile| {
            let path = std::path::absolute(Cases::path_of(&self.cases.folder, file)?).ok()?;
            let CaseFile { id, step, name, content_type, .. } = file.clone();
            Some(EarlierFile {
                id,
                step,
                name: name?,
                content_type: content_type?,
                bytes: path.metadata().ok()?.len(),
                path,
            })
        };
        let mut files = Vec::new();
        for file in &case.files {
            match found(file) {
                Some(file) => files.push(file),
                None => missing.extend(file.name.clone().or_else(|| (!file.id.is_empty()).then(|| file.id.clone()))),
            }
        }
        files
    }
}

/// Leaves out what an earlier repeat has reported.
fn add_new(known: &mut Vec<String>, mut found: Vec<String>) {
    found.retain(|text| !known.contains(text));
    known.append(&mut found);
}

/// Orders the repeats of a case, of which the worst counts. First comes whether it goes against what people decided.
fn severity(decision: Decision, fields: &[Field], is_submitted: bool) -> (bool, usize) {
    let changes = fields.iter().filter(|field| field.is_changed).count();
    let is_same = is_submitted && changes == 0;
    (is_same == (decision == Decision::Rejected), changes)
}

/// An escalation has no fields to differ in.
fn fields(before: &Parts, now: &Parts, is_submitted: bool) -> Vec<Field> {
    let names = before.keys().chain(now.keys().filter(|name| !before.contains_key(*name)));
    let field = |name: &String| {
        let [old, new] = [before, now].map(|parts| parts.get(name));
        let is_changed = is_submitted && old.map(|(same, _)| same) != new.map(|(same, _)| same);
        Field {
            name: name.clone(),
            before: old.map(|(_, shown)| shown.clone()),
            now: new.map(|(_, shown)| shown.clone()),
            is_changed,
        }
    };
    names.map(field).collect()
}

/// What the report says about a case before it is tried.
fn describe(process: &Process, case: &BacktestCase) -> Compared {
    let inputs = ClaimAnswer::read_lenient(&case.claim).data.get().unwrap_or_default().inputs;
    let name = subject(process, &inputs).map(|(_, name)| name);
    Compared {
        run_id: case.run_id.clone().unwrap_or_default(),
        number: case.number.unwrap_or(1),
        version: case.version.unwrap_or(1),
        name: one_line(&name.unwrap_or_default(), NAME_MAX),
        inputs: shorten(&inputs.to_string(), SHOWN_MAX),
        decision: match case.decision {
            Some(StepDecision::Approved) => Decision::Approved,
            Some(StepDecision::Rejected) => Decision::Rejected,
            Some(StepDecision::Failed) | None => Decision::Undecided,
        },
        decided_in: case.decided_in.clone(),
        note: case.note.clone(),
        ..Compared::default()
    }
}
