//! `start_run` (§4.1).

use agentprocess::IssueList;
use agentprocess::json::Object;
use quorate_proto::bindings::KEY_SEPARATOR;
use quorate_proto::shard::BoundStart;
use quorate_proto::{CallerKind, Code, Refusal, Reply, RunId};

use super::{CommandResult, WriteCall};
use crate::replay;
use crate::shard::access::may_read;
use crate::shard::catch_up::catch_up;
use crate::shard::read;
use crate::shard::refuse::{self, CommandError};
use crate::shard::request_ids::run_keys;
use crate::shard::run::change::Change;
use crate::shard::run::event::Started;
use crate::shard::run::head::position;
use crate::shard::run::{advance, data, gates, input_files};
use crate::shard::submission::accept;

/// Starts a run and its first step.
pub(super) fn execute(
    call: &WriteCall,
    run: RunId,
    (process, number): (&str, u32),
    inputs: &Object,
    test: bool,
    bound: Option<&BoundStart>,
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
    call.check_start(process)?;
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
        steps: position(definition.process.steps.len())?,
    };
    let mut issues = IssueList::default();
    definition.process.inputs.validate("inputs", inputs, &mut issues);
    let key = bound.map_or(Ok(None), run_keys::id_of_start).unwrap_or_else(|issue| {
        issues.add(issue);
        None
    });
    if let Some(issue) = bound.and_then(|start| run_keys::look_alike(start.key.as_ref()?, inputs))
        && replay::LOOK_ALIKE_KEYS.applies(call.store)?
    {
        issues.add(issue);
    }
    let files = bound.map(|start| input_files::accept(&definition.process, &start.files, &mut issues));
    // A run that an agent starts has no initiator (START-INITIATOR).
    if let Some(step) = definition.process.initiator_step().filter(|_| !person) {
        issues.add(format!("steps.{}.person: initiator, so a person must start this process", step.id));
    }
    let mut change = Change::begin(call.store, definition, (run, call.at), started);
    if data::bytes(&change.head, change.process()) > call.context().run_data_bytes_max {
        issues.add(accept::too_much_data(call.context().run_data_bytes_max));
    }
    if !issues.is_empty() {
        let mut refusal = refuse::invalid(issues.into_vec());
        if inputs.iter().any(|(_, value)| value.is_null()) {
            refusal.message.push_str(" null is no value: if an optional input has none, leave it out.");
        }
        return Err(refusal.into());
    }
    check_version(call, &change)?;
    if let Some((input, id)) = bound.and_then(|start| start.key.as_ref()).zip(key.as_ref()) {
        check_key(call, &input.replace(KEY_SEPARATOR, " and "), id)?;
    }
    advance::reach(&mut change, 0)?;
    catch_up(&mut change)?;
    let revision = change.run_revision();
    let key = key.filter(|_| change.head.ended.is_none());
    let (mut writes, reply) = call.finish(change, Reply::Run(revision))?;
    if let Some(files) = files {
        input_files::attach(run, files, &mut writes);
    }
    if let Some(id) = key {
        run_keys::take(&caller.org, id, revision, &mut writes);
    }
    Ok((writes, reply))
}

/// Refuses a version that escapes the present rules (GATES). Rules name step ids, which an older version may lack.
fn check_version(call: &WriteCall, change: &Change) -> Result<(), CommandError> {
    let rules = call.rules(&change.head.process)?;
    let controls = &rules.controls;
    let version = change.head.version;
    if version < controls.first_version {
        let lacks = |step: &str| change.process().step_index(step).is_none();
        let lacks_gate = controls.all_gates().keys().any(|step| lacks(step));
        let lacks_four_eyes =
            rules.steps_with_four_eyes().any(lacks) && crate::replay::STARTS_NEED_FOUR_EYES.applies(call.store)?;
        if lacks_gate || lacks_four_eyes || controls.protected || !call.manages(&change.head)? {
            let message =
                format!("The rules of this process are for a later version than {version}. Start the latest version.");
            return Err(refuse::forbidden(&message).into());
        }
    }
    match gates::check_start(change)? {
        Some(why) => {
            Err(refuse::forbidden(&format!("This run of version {version} could not pass its gates, since {why}"))
                .into())
        }
        None => Ok(()),
    }
}

/// Refuses a key that an open run has, or that has left this shard (RUN-KEY).
fn check_key(call: &WriteCall, input: &str, id: &str) -> Result<(), CommandError> {
    let holder = run_keys::holder(call.store, &call.caller().org, id)?;
    if let Some(run) = holder.run {
        let shown = may_read(call.store, call.caller(), run)?.then(|| run.to_string());
        let subject = shown.as_ref().map_or_else(|| "Another run".to_owned(), |run| format!("Run {run}"));
        let message =
            format!("{subject} has the same {input} and is still open. A new run can start when it has ended.");
        let mut refusal = refuse::conflict("key_in_use", &message);
        refusal.issues.extend(shown);
        return Err(refusal.into());
    }
    if holder.later_home.is_some() {
        let message = "The key has just moved to another shard. Call again with the same requestId.";
        return Err(Refusal::new(Code::Retry, message).into());
    }
    Ok(())
}
