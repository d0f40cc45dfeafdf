//! Turns the views of shards into bodies of the administration API, which have fewer fields in another order.

use agentprocess::json::{self, Object, Value};
use quorate_proto::actions::object_of;
use quorate_proto::tools;
use quorate_proto::views::{AuditEntry, CallListFields, CallStatus, CallStatusList, DoubtedStep, Origin, WaitingRun};
use quorate_views::{Fields, Lenient, Mismatch, Raw, View};
use serde::de::Error as _;
use serde_json::value::RawValue;

use crate::admin::{
    AssignedTo, AuditItem, AuditOrigin, CallAnswer, ListedCall, RecordItem, RecordedCall, RestoredRun, RunActions,
    RunCalls, WaitingStep,
};

impl AuditItem {
    /// Reads an entry of a shard or of the catalog.
    pub fn read(fields: &Object) -> serde_json::Result<Self> {
        let entry = AuditEntry::read_lenient(fields);
        // The `key` of a call is a text, and that of the catalog a number.
        let change = if entry.tool.is_some() { RecordItem::default() } else { super::read(fields)? };
        Ok(Self {
            at: entry.at,
            by: entry.by.unwrap_or_default(),
            by_name: entry.by_name,
            what: entry.what.as_str().unwrap_or_default().to_owned(),
            run: Some(entry.run).filter(|run| !run.is_empty()),
            process: Some(entry.process).filter(|process| !process.is_empty()),
            step: Some(entry.step).filter(|step| !step.is_empty()),
            version: change.version,
            node: change.node,
            shards: change.shards,
            key: change.key,
            hash: entry.hash,
            reason: entry.reason,
            assigned_before: entry.assigned_before.map(AssignedTo::from),
            assigned_to: entry.assigned_to.map(AssignedTo::from),
            person: change.person,
            absence: change.absence,
            agent_key: change.agent_key,
            schedule: change.schedule,
            tool: entry.tool,
            call: entry.call.get().and_then(|call| call.try_into().ok()),
            idempotency_key: entry.key,
            approved_by: entry.approved_by.get(),
            outcome: entry.outcome.as_str().map(str::to_owned),
            answer: entry.answer.as_str().map(str::to_owned),
            erased: entry.erased.then_some(true),
            from: entry.from.map(|Origin { address, client }| AuditOrigin { address, client }),
            changes: change.changes,
        })
    }
}

impl RecordItem {
    /// Converts the item to its fields in the audit log, which has no `null`.
    pub fn to_entry(&self) -> Object {
        let text = serde_json::to_vec(self).unwrap_or_default();
        let Ok(Value::Object(fields)) = json::parse(&text, 8) else { return Object::new() };
        object_of(fields.into_iter().filter(|(_, value)| !value.is_null()))
    }
}

impl ListedCall {
    pub fn read(item: &Value) -> Result<Self, Mismatch> {
        let entry = AuditEntry::from_json(item)?;
        let CallListFields { agent, outcome, result, reconciled_by, display } = CallListFields::from_json(item)?;
        let number = |number: &Raw<u64>| number.get()?.try_into().ok();
        Ok(Self {
            at: entry.at,
            run: entry.run,
            process: entry.process,
            step: entry.step,
            mode: entry.mode,
            call: number(&entry.call),
            action: number(&entry.action),
            tool: entry.tool.ok_or_else(|| Mismatch::missing(AuditEntry::TOOL))?,
            arguments: raw_json(&entry.arguments.get().unwrap_or_default())?,
            hashed: View::from_json(&entry.hashed.get().unwrap_or_default().into())?,
            key: entry.key,
            agent: agent.unwrap_or_default(),
            requester: entry.requester.unwrap_or_default(),
            approved_by: entry.approved_by.get().unwrap_or_default(),
            same_person: entry.same_person == Some(true),
            outcome,
            reconciled_by,
            foreign_intent_at: entry.foreign_intent_at.get(),
            result,
            reason: entry.reason,
            objection: entry.objection.get(),
            display,
        })
    }
}

impl RunCalls {
    pub fn read(answer: &Object) -> Result<Self, Mismatch> {
        let CallStatusList { process, calls, omitted } = CallStatusList::read_fields(answer)?;
        Ok(Self { process, calls: calls.into_iter().map(RecordedCall::of).collect::<Result<_, _>>()?, omitted })
    }
}

impl RunActions {
    pub fn of(stored: &Object) -> Result<Self, Mismatch> {
        raw_json(stored).map(Self)
    }
}

impl RecordedCall {
    fn of(status: CallStatus) -> Result<Self, Mismatch> {
        let CallStatus { begun, run, process, step, at, unreconciled, freed, again_asked_by, reworked_by, .. } = status;
        let refused = status.refused.unwrap_or_default().0.into_iter();
        let refused = refused.filter_map(|(answer, why)| Some((tools::CallAnswer::parse(&answer)?.into(), why)));
        Ok(Self {
            run,
            process,
            step,
            call: begun.number().try_into().unwrap_or(u32::MAX),
            arguments: raw_json(&begun.arguments())?,
            hashed: View::from_json(&begun.hashed.into())?,
            tool: begun.tool,
            key: begun.key,
            at,
            foreign_intent_at: begun.foreign_intent_at.get(),
            outcome: status.outcome.as_str().unwrap_or_default().to_owned(),
            result: status.result.unwrap_or_default(),
            unreconciled,
            freed,
            answers: status.answers.into_iter().map(CallAnswer::from).collect(),
            refused: refused.collect(),
            again_asked_by,
            on_repeat: status.on_repeat.as_str().unwrap_or_default().to_owned(),
            reworked_by,
        })
    }
}

fn raw_json(object: &Object) -> Result<Box<RawValue>, Mismatch> {
    RawValue::from_string(object.to_string()).map_err(|_| Mismatch::expected("valid JSON"))
}

impl From<tools::CallAnswer> for CallAnswer {
    fn from(answer: tools::CallAnswer) -> Self {
        match answer {
            tools::CallAnswer::Happened => Self::Happened,
            tools::CallAnswer::NotHappened => Self::NotHappened,
            tools::CallAnswer::Again => Self::Again,
            tools::CallAnswer::Skip => Self::Skip,
        }
    }
}

impl RestoredRun {
    pub fn read(item: &Value) -> serde_json::Result<Self> {
        let WaitingRun { run, key, steps, unknown_calls, backup, refused } =
            WaitingRun::from_json(item).map_err(serde_json::Error::custom)?;
        let steps = steps.into_iter().map(|DoubtedStep { id, needs_check }| WaitingStep { id, needs_check }).collect();
        Ok(Self { run: super::read(&run)?, key, steps, backup, unknown_calls, refused: refused.get().flatten() })
    }
}
