//! The writes of §4, one file each.

mod actions;
mod admission;
mod cancel;
mod claim;
mod comment;
mod confirm;
mod decide;
mod escalate;
mod give_back;
mod hold;
mod paused;
mod reassign;
mod reconcile_call;
mod remove_reader;
mod renew;
mod report;
mod return_step;
mod send_event;
mod start_run;
mod stop;
mod submit;
mod take;
pub(super) mod take_step;
mod tool_calls;
mod upload;
mod work;

use std::cell::OnceCell;
use std::sync::Arc;

use agentprocess::time::Timestamp;
use quorate_proto::bindings::RunRules;
use quorate_proto::shard::{Token, Write, WriteAction, WriteContext};
use quorate_proto::{Attempt, Caller, CallerKind, Capacity, Code, Refusal, Reply, RunId, RunsKey};

use super::catch_up::catch_up;
use super::finish::finish;
use super::lists::search_index;
use super::people::four_eyes;
use super::refuse::{self, CommandError};
use super::run::change::{Change, WriteBatch};
use super::run::event::{ToolEvent, WriteInfo};
use super::run::head::{Head, StepHead};
use super::storage::definitions::Definitions;
use super::storage::keys::KeyRef;
use super::storage::rows::FileRow;
use super::{access, audit, read, rules};
use crate::rights;
use crate::store::{Fatal, Read};

/// What to store, and the reply.
type CommandResult = Result<(WriteBatch, Reply), CommandError>;

/// A write, and all that it is checked against.
pub(super) struct WriteCall<'a> {
    pub(super) store: &'a dyn Read,
    pub(super) definitions: &'a Definitions,
    pub(super) write: &'a Write,
    /// The attempt for which another shard reserved the request id.
    pub(super) reserved: Option<Attempt>,
    pub(super) at: Timestamp,
    /// Whether another call used the request id. The write is refused, after the refusals that come first (ERR-ORDER).
    pub(super) id_used_by_other: bool,
    /// Read once: a write concerns one process.
    pub(super) rules: OnceCell<Arc<RunRules>>,
}

impl<'a> WriteCall<'a> {
    fn caller(&self) -> &'a Caller {
        &self.write.caller
    }

    fn context(&self) -> WriteContext {
        self.write.context
    }

    fn check_request(&self) -> Result<(), Refusal> {
        if self.id_used_by_other { Err(refuse::request_id_reused()) } else { Ok(()) }
    }

    /// Refuses a new run or file if there is no capacity for it. Call this after the check of the request id: a repeated call gets its
    /// original reply.
    fn check_capacity(&self) -> Result<(), Refusal> {
        match self.context().capacity {
            Capacity::Free => Ok(()),
            Capacity::LowSpace => Err(refuse::low_space()),
            Capacity::LimitReached(reached) => Err(refuse::limit_reached(&self.caller().org, reached)),
        }
    }

    fn rules(&self, process: &str) -> Result<&RunRules, Fatal> {
        if let Some(rules) = self.rules.get() {
            return Ok(rules);
        }
        let rules = rules::get(self.store, &self.caller().org, process)?;
        Ok(self.rules.get_or_init(|| rules))
    }

    /// Whether the caller is an operator, or an owner of the run's process.
    fn manages(&self, head: &Head) -> Result<bool, Fatal> {
        Ok(rights::manage(self.caller(), &self.rules(&head.process)?.access).is_ok())
    }

    fn check_start(&self, process: &str) -> Result<(), CommandError> {
        rights::start(self.caller(), process, &self.rules(process)?.access)?;
        Ok(())
    }

    /// Starts a change to a run. Refuses an unknown run, an ended run, a reused request id, in this order (ERR-ORDER).
    fn open(&self, run: RunId) -> Result<Change<'a>, CommandError> {
        let head = self.find(run)?.ok_or_else(refuse::run_not_found)?;
        self.open_head(head)
    }

    /// Starts a change to a token's run, and returns the position of its step. Refuses the same as
    /// [`open`](Self::open), then the token of another holder (TOKEN-OTHER), then a stale token (TOKEN-FORM).
    fn open_token(&self, token: &Token) -> Result<(Change<'a>, usize), CommandError> {
        let unknown =
            || Refusal::new(Code::Invalid, "This token is not one of this server. Claim the step to get one.");
        let head = self.find(token.run)?.ok_or_else(unknown)?;
        let change = self.open_head(head)?;
        if self.caller().kind != CallerKind::Agent || self.caller().id != token.holder {
            return Err(refuse::foreign_token().into());
        }
        let step = token.step as usize;
        let Some(state) = change.head.steps.get(step) else { return Err(refuse::stale_token().into()) };
        let is_current = state.claim.as_ref().is_some_and(|c| c.number == token.number && c.holder == token.holder);
        if !is_current || state.claim_end().is_none_or(|end| end <= self.at) {
            return Err(refuse::stale_token().into());
        }
        self.check_evaluation(state)?;
        // An agent that has lost the right to its step can still give the step back.
        if !matches!(self.write.action, WriteAction::GiveBack { .. }) {
            let process = change.process();
            rights::work(self.caller(), &process.name, &process.steps[step].id, &self.rules(&process.name)?.access)?;
        }
        Ok((change, step))
    }

    /// Refuses the call if another one waits for the evaluation of work for this step (CHK-CONCURRENT).
    fn check_evaluation(&self, step: &StepHead) -> Result<(), Refusal> {
        let running = step.check.running.filter(|running| self.at < running.until);
        match running {
            Some(running) if running.call != self.write.fingerprint => Err(refuse::evaluation_running()),
            Some(_) | None => Ok(()),
        }
    }

    /// A run that the caller may not read does not exist (ACCESS).
    fn find(&self, run: RunId) -> Result<Option<Head>, CommandError> {
        let Some(head) = read::head(self.store, &self.caller().org, run)? else { return Ok(None) };
        let right = access::right(self.store, self.caller(), &head, &self.rules(&head.process)?.access)?;
        // The token is checked next. Earlier releases accept this, and all replicas must agree.
        let gives_back =
            matches!(self.write.action, WriteAction::GiveBack { .. }) && self.caller().has(quorate_proto::Grant::Key);
        Ok((right.is_ok() || gives_back).then_some(head))
    }

    fn open_head(&self, head: Head) -> Result<Change<'a>, CommandError> {
        if head.ended.is_some() {
            return Err(refuse::run_ended().into());
        }
        self.check_request()?;
        Ok(Change::open(self.store, self.definitions, head, self.at)?)
    }

    /// Finishes a change in the name of the caller.
    fn finish(&self, mut change: Change, reply: Reply) -> CommandResult {
        let (run, revision) = (change.head.run, change.head.revision);
        let place = RunsKey { started: change.head.started_at, run };
        let Write { caller, request, action, .. } = self.write;
        let snapshot = if let WriteAction::Decide(decide) = action { Some(decide.snapshot.clone()) } else { None };
        let client = caller.client.clone();
        change.write = Some(WriteInfo { request: request.clone(), reserved: self.reserved, client, snapshot });
        let aliases = four_eyes::new_aliases(&change, self.write)?;
        let mut writes = finish(change, &caller.id)?;
        if let Some(aliases) = aliases {
            writes.put(&KeyRef::Aliases { run, id: &caller.id }, quorate_proto::codec::encode(&aliases));
        }
        if caller.kind == CallerKind::Human {
            let person = caller.person.as_ref().unwrap_or(&caller.id);
            search_index::add_person(self.store, (&caller.org, person), place, &mut writes)?;
        }
        if caller.kind == CallerKind::Human
            || matches!(action, WriteAction::StartRun { .. } | WriteAction::StartBound(_))
        {
            audit::add_to_log(self.store, &caller.org, self.at, (run, revision), &mut writes)?;
        }
        Ok((writes, reply))
    }

    /// Makes the run take all steps that need no call, and replies with its state.
    fn catch_up_and_finish(&self, mut change: Change) -> CommandResult {
        catch_up(&mut change)?;
        let reply = Reply::Run(change.run_revision());
        self.finish(change, reply)
    }
}

/// Executes a write. Returns what to store, and changes nothing itself.
pub(super) fn execute(call: &WriteCall) -> CommandResult {
    rights::change(call.caller())?;
    match &call.write.action {
        WriteAction::StartRun { run, process, version, inputs, test } => {
            start_run::execute(call, *run, (process, *version), inputs, *test, None)
        }
        WriteAction::StartBound(start) => {
            start_run::execute(call, start.run, (&start.process, start.version), &start.inputs, start.test, Some(start))
        }
        WriteAction::Claim { run, step, key } => claim::execute(call, *run, step, *key),
        WriteAction::Renew { token, progress, key } => renew::execute(call, token, progress.as_deref(), *key),
        WriteAction::Submit { token, submission } | WriteAction::SubmitAndTake { token, submission, .. } => {
            submit::execute(call, token, submission)
        }
        // `take_step::after` does the rest.
        WriteAction::TakeStep(_) => Ok(call.check_request().map(|()| (WriteBatch::default(), Reply::Done))?),
        WriteAction::Escalate { token, note, may_have_members } => {
            escalate::execute(call, token, note, *may_have_members)
        }
        WriteAction::Decide(decide) => decide::execute(call, decide),
        WriteAction::Cancel { run, reason } => cancel::execute(call, *run, reason),
        WriteAction::SendEvent { run, name, data } => send_event::execute(call, *run, name, data.as_ref()),
        WriteAction::SendEventByKey { run, name, data } => send_event::execute_by_key(call, *run, name, data.as_ref()),
        WriteAction::Upload { file, file_name, content_type, sha256, bytes, chunks } => {
            let row = FileRow {
                org: call.caller().org.clone(),
                file_name: file_name.clone(),
                content_type: content_type.clone(),
                sha256: *sha256,
                bytes: *bytes,
                chunks: *chunks,
                by: call.caller().id.clone(),
                at: call.at,
                request: call.write.request.clone(),
            };
            upload::execute(call, *file, &row)
        }
        WriteAction::Hold { run, reason } => hold::execute(call, *run, true, reason),
        WriteAction::Release { run, reason } => hold::execute(call, *run, false, reason),
        WriteAction::ClaimIfReady { run, step, key, seen, lease_limit } => {
            claim::execute_if_ready(call, (*run, step), *key, *seen, *lease_limit)
        }
        WriteAction::EscalateByOperator { run, step, note } => escalate::execute_for_operator(call, (*run, step), note),
        WriteAction::Reassign(reassignment) => reassign::execute(call, reassignment),
        WriteAction::RequestStop { run, reason } => stop::request(call, *run, reason),
        WriteAction::DeclineStop { run, reason } => stop::decline(call, *run, reason),
        WriteAction::GiveBack { token, note, pause } => give_back::execute(call, token, note.as_deref(), *pause),
        WriteAction::Report { token, report, files } => report::execute(call, token, report, files, None),
        WriteAction::ReportTokens { token, report, files, cost } => {
            let [input, output] = [report.input_tokens, report.output_tokens].map(Option::unwrap_or_default);
            report::execute(call, token, report, files, Some(ToolEvent::TokensUsed { input, output, cost: *cost }))
        }
        WriteAction::RecordCalls { token, entry } => tool_calls::record(call, token, entry),
        WriteAction::FreeCall { run, step, number, reason } => reconcile_call::free(call, *run, step, *number, reason),
        WriteAction::ReconcileCall { run, step, number, reconciliation } => {
            reconcile_call::execute(call, *run, step, *number, reconciliation)
        }
        WriteAction::EndClaim { run, step, holder, reason } => {
            give_back::execute_for_operator(call, (*run, step), holder.as_deref(), reason)
        }
        WriteAction::RemoveReader { run, reader, reason } => remove_reader::execute(call, *run, reader, reason),
        WriteAction::Comment { run, comment } => comment::execute(call, *run, comment),
        WriteAction::Confirm { run, note } => confirm::execute(call, *run, note),
        WriteAction::TakeItem { item } => take::take(call, *item),
        WriteAction::ReleaseItem { item } => take::release(call, *item),
        WriteAction::ReturnByOperator { item, note } => escalate::return_for_operator(call, *item, note),
    }
}

/// The existing run that a write is about.
pub(super) fn run_of(action: &WriteAction) -> Option<RunId> {
    match action {
        WriteAction::StartRun { .. }
        | WriteAction::StartBound(_)
        | WriteAction::Upload { .. }
        | WriteAction::TakeStep(_) => None,
        WriteAction::SendEventByKey { run, .. } => *run,
        WriteAction::Claim { run, .. }
        | WriteAction::ClaimIfReady { run, .. }
        | WriteAction::EscalateByOperator { run, .. }
        | WriteAction::EndClaim { run, .. }
        | WriteAction::Cancel { run, .. }
        | WriteAction::SendEvent { run, .. }
        | WriteAction::Hold { run, .. }
        | WriteAction::Release { run, .. }
        | WriteAction::RemoveReader { run, .. }
        | WriteAction::FreeCall { run, .. }
        | WriteAction::ReconcileCall { run, .. }
        | WriteAction::Comment { run, .. }
        | WriteAction::Confirm { run, .. }
        | WriteAction::RequestStop { run, .. }
        | WriteAction::DeclineStop { run, .. } => Some(*run),
        WriteAction::Reassign(reassignment) => Some(reassignment.item.run),
        WriteAction::ReturnByOperator { item, .. }
        | WriteAction::TakeItem { item }
        | WriteAction::ReleaseItem { item } => Some(item.run),
        WriteAction::Renew { token, .. }
        | WriteAction::Submit { token, .. }
        | WriteAction::SubmitAndTake { token, .. }
        | WriteAction::Escalate { token, .. }
        | WriteAction::GiveBack { token, .. }
        | WriteAction::RecordCalls { token, .. }
        | WriteAction::ReportTokens { token, .. }
        | WriteAction::Report { token, .. } => Some(token.run),
        WriteAction::Decide(decide) => Some(decide.run),
    }
}
