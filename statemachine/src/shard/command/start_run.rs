//! `start_run` (§4.1).

use agentprocess::IssueList;
use agentprocess::json::Object;
use quorate_proto::{CallerKind, Code, Refusal, RunId};

use super::{Call, CommandResult};
use crate::shard::run::change::Change;
use crate::shard::run::event::Started;
use crate::shard::run::{advance, data};
use crate::shard::submission::accept;
use crate::shard::{read, refuse};

/// Starts a run and its first step.
pub(super) fn execute(
    call: &Call,
    run: RunId,
    (process, number): (&str, u32),
    inputs: &Object,
    test: bool,
) -> CommandResult {
    let caller = call.caller();
    let Some(version) = read::version(call.store, &caller.org, process, number)? else {
        let message = "No such process or version in this organization. See list_processes.";
        return Err(Refusal::new(Code::NotFound, message).into());
    };
    // A reused request id comes after an unknown process and before a forbidden one (ERR-TOOLS; ERR-ORDER 4, 6, 7).
    call.check_request()?;
    // Only now: a repeated call has got its original reply, and a reused id its conflict.
    call.check_capacity()?;
    call.check_process(process)?;
    if read::any_head(call.store, run)?.is_some() {
        return Err(Refusal::new(Code::Retry, "The run's id is taken. Call again with the same requestId.").into());
    }
    let definition = call.definitions.get(call.store, &caller.org, process, number)?;
    let person = caller.kind == CallerKind::Human;
    let started = Started {
        org: caller.org.clone(),
        process: process.to_owned(),
        version: number,
        hash: version.hash,
        test,
        by: caller.id.clone(),
        initiator: if person { read::assignees(caller).next() } else { None },
        inputs: inputs.clone(),
        bytes: data::value_bytes(&inputs.clone().into()),
        steps: advance::position(definition.process.steps.len())?,
    };
    let mut issues = IssueList::default();
    definition.process.inputs.validate("inputs", inputs, &mut issues);
    // A run that an agent starts has no initiator (START-INITIATOR).
    if let Some(step) = definition.process.initiator_step().filter(|_| !person) {
        issues.add(format!("steps.{}.person: initiator, so a person must start this process", step.id));
    }
    let mut change = Change::begin(call.store, definition, (run, call.at), started);
    if data::bytes(&change.head, change.process()) > call.context().run_data_bytes_max {
        issues.add(accept::too_much_data(call.context().run_data_bytes_max));
    }
    if !issues.is_empty() {
        return Err(refuse::invalid(issues.into_vec()).into());
    }
    advance::reach(&mut change, 0)?;
    call.settle_and_finish(change)
}
