//! The tools of the extension `quorate-tools-1` (TOOL-JOURNAL, `docs/reference/profiles/tools.md`).

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::StepKind;
use agentprocess::json::{Object, Value};
use quorate_proto::shard::{Token, WriteAction};
use quorate_proto::tools::{CallEntry, CallOutcome, CallResult, ToolCall, Try};
use quorate_proto::{Code, GroupId, Refusal, RunId};
use quorate_statemachine::catalog::read as catalog;
use quorate_statemachine::shard::refuse::run_not_found;
use quorate_statemachine::shard::tools::{conceal, success, view};
use quorate_statemachine::store::{Fatal, Read};
use quorate_views::View;
use quorate_views::actions::Definition;
use quorate_views::call_reply::{CallReply, RecordedResult};
use quorate_views::server::AgentSteps;
use quorate_views::texts::DO_NOT_CALL;

use crate::api::Api;
use crate::api::calls::call::ApiCall;
use crate::api::calls::route::group_of;
use crate::api::envelope::{ToolResult, invalid, storage_error};

const READS_MAX: usize = 50;
const ARGUMENTS_MAX: usize = 100;
const NAME_BYTES_MAX: usize = 200;
const DEFINITION_BYTES_MAX: usize = 16 * 1024;
/// Maximum nesting depth of a tool's definition. Views put it into further objects, and must stay readable.
const DEFINITION_DEPTH_MAX: usize = 20;
/// `quorate_steps` reads at most this many processes, and versions of each.
const PROCESSES_MAX: usize = 1000;
const VERSIONS_MAX: usize = 20;

fn text<'a>(fields: &'a Object, name: &str) -> &'a str {
    fields.get(name).and_then(Value::as_str).unwrap_or_default()
}

fn is_set(fields: &Object, name: &str) -> bool {
    fields.get(name) == Some(&Value::Bool(true))
}

fn tool_call(fields: &Object) -> Result<ToolCall, Refusal> {
    let (tool, arguments) = (text(fields, "tool"), fields.get("arguments").and_then(Value::as_object));
    let arguments = arguments.cloned().unwrap_or_default();
    if tool.contains(char::is_control) {
        return Err(invalid(vec!["tool: must be one line".to_owned()]));
    }
    if arguments.len() > ARGUMENTS_MAX || arguments.iter().any(|(name, _)| name.len() > NAME_BYTES_MAX) {
        return Err(invalid(vec![format!(
            "arguments: at most {ARGUMENTS_MAX}, with names of at most {NAME_BYTES_MAX} bytes"
        )]));
    }
    Ok(ToolCall { tool: tool.to_owned(), arguments, hashed: BTreeMap::new() })
}

fn definition(fields: &Object) -> Result<Option<Object>, Refusal> {
    let Some(definition) = fields.get("definition").and_then(Value::as_object) else { return Ok(None) };
    let mut limited = definition.clone();
    // That has a limit of its own.
    check_destination(limited.remove(Definition::DESTINATION).as_ref().and_then(Value::as_str))?;
    let text = limited.to_string();
    if text.len() > DEFINITION_BYTES_MAX || agentprocess::json::parse(text.as_bytes(), DEFINITION_DEPTH_MAX).is_err() {
        let issue = format!("definition: at most {DEFINITION_BYTES_MAX} bytes, and {DEFINITION_DEPTH_MAX} levels");
        return Err(invalid(vec![issue]));
    }
    Ok(Some(definition.clone()))
}

/// A question's note has it on one line.
pub(super) fn check_destination(destination: Option<&str>) -> Result<(), Refusal> {
    if destination.is_some_and(|text| text.contains(char::is_control)) {
        return Err(invalid(vec!["destination: must be one line".to_owned()]));
    }
    Ok(())
}

fn call_result(fields: &Object) -> CallResult {
    let outcome = CallOutcome::parse(text(fields, "outcome")).unwrap_or(CallOutcome::Unknown);
    CallResult { outcome, text: text(fields, "result").to_owned(), is_cut: is_set(fields, "resultCut") }
}

impl Api {
    pub(crate) async fn begin_call(&self, call: &ApiCall) -> ToolResult {
        let fields = call.arguments.fields();
        let number = call.arguments.number("try").and_then(|number| u32::try_from(number).ok());
        let in_try = number.map(|number| Try { number, is_program: is_set(fields, "program") });
        let entry = match (in_try, call.arguments.string("schema"), definition(fields)?) {
            (Some(in_try), Some(schema), Some(definition)) => {
                CallEntry::BeginWithDefinition(tool_call(fields)?, in_try, schema, definition)
            }
            (Some(in_try), Some(schema), None) => CallEntry::BeginWithSchema(tool_call(fields)?, in_try, schema),
            (Some(in_try), None, None) => CallEntry::BeginInTry(tool_call(fields)?, in_try),
            (None, Some(_), _) => return Err(invalid(vec!["try: required with schema".to_owned()]).into()),
            (_, None, Some(_)) => return Err(invalid(vec!["schema: required with definition".to_owned()]).into()),
            (None, None, None) => CallEntry::Begin(tool_call(fields)?),
        };
        let token = self.verify_token(call).await?;
        let mut answer = self.record_calls(call, &token, entry).await?;
        if answer.as_object().is_some_and(|fields| is_set(fields, CallReply::ESCALATED)) {
            let message = format!(
                "{DO_NOT_CALL}It could repeat an earlier call of this run or of another cluster, so a person has the step now."
            );
            let issues = ["call_refused", "escalated"].map(str::to_owned).into();
            return Err(Refusal::new(Code::Conflict, message).with_issues(issues).into());
        }
        let state = self.groups.state_with_own_writes(group_of(token.run)).await?;
        if let Value::Object(fields) = &mut answer
            && fields.get(CallReply::RECORDED).or(fields.get(CallReply::PROPOSED)).is_none()
        {
            let number =
                fields.get(CallReply::CALL).and_then(|number| u32::try_from(number.as_u64()?).ok()).unwrap_or(0);
            if let Some(pointer) =
                view::key_argument(&state, token.run, token.step, number).map_err(|e| storage_error(&e))?
            {
                fields.set(CallReply::KEY_ARGUMENT, pointer);
            }
            fields.set(CallReply::RECEIPT, self.receipt_in(state, call, &token, call.arguments.str("tool")).await?);
        }
        Ok(answer)
    }

    pub(crate) async fn end_call(&self, call: &ApiCall) -> ToolResult {
        let number = call.arguments.number("call").and_then(|number| u32::try_from(number).ok()).unwrap_or(0);
        let status = call.arguments.number("status").and_then(|status| u8::try_from(status).ok());
        let token = self.verify_token(call).await?;
        let mut result = call_result(call.arguments.fields());
        let structured = call.arguments.fields().get("structured");
        // A new leader may not have applied the beginning of the call yet.
        let judge = |state: &dyn Read| success::outcome(state, &token, number, &result, structured);
        let local =
            judge(&self.groups.state_with_own_writes(group_of(token.run)).await?).map_err(|e| storage_error(&e))?;
        result.outcome =
            if local == result.outcome { local } else { self.read(group_of(token.run), |state| judge(state)).await? };
        self.record_calls(call, &token, CallEntry::EndWithStatus { number, result, status }).await
    }

    pub(crate) async fn recorded_result(&self, run: RunId, revision: u64) -> Result<RecordedResult, Refusal> {
        let state = self.groups.state_with_own_writes(group_of(run)).await?;
        view::recorded(&state, run, revision).map_err(|e| storage_error(&e))?.ok_or_else(run_not_found)
    }

    pub(crate) async fn record_reads(&self, call: &ApiCall) -> ToolResult {
        let items = call.arguments.items("calls");
        if !(1..=READS_MAX).contains(&items.len()) {
            return Err(invalid(vec![format!("calls: must have 1 to {READS_MAX} items")]).into());
        }
        let reads = items.iter().filter_map(Value::as_object).map(|read| Ok((tool_call(read)?, call_result(read))));
        let entry = CallEntry::Reads(reads.collect::<Result<_, Refusal>>()?);
        self.record_calls(call, &self.verify_token(call).await?, entry).await
    }

    pub(super) async fn record_calls(&self, call: &ApiCall, token: &Token, entry: CallEntry) -> ToolResult {
        let state = self.groups.state_with_own_writes(group_of(token.run)).await?;
        let entry = conceal::entry(&state, &call.caller.org, token, entry).map_err(|e| storage_error(&e))?;
        let entry = Box::pin(self.cleared(call, token, entry, state)).await?;
        self.write(call, token.run.0.shard, WriteAction::RecordCalls { token: token.clone(), entry: Box::new(entry) })
            .await
    }

    /// Lets a worker find a misspelt `--step`. Runs may still be at the steps of older versions.
    pub(crate) async fn agent_steps(&self, call: &ApiCall) -> ToolResult {
        let org = &call.caller.org;
        let read = |state: &dyn Read| -> Result<BTreeSet<String>, Fatal> {
            let mut names = match call.arguments.string("process") {
                Some(process) => vec![process],
                None => catalog::heads(state, org, None, PROCESSES_MAX)?.into_iter().map(|(name, _)| name).collect(),
            };
            names.retain(|name| call.caller.processes.as_ref().is_none_or(|own| own.contains(name)));
            let mut ids = BTreeSet::new();
            for name in names {
                let steps = catalog::versions(state, org, &name, None, VERSIONS_MAX)?
                    .into_iter()
                    .flat_map(|row| row.process.steps);
                ids.extend(steps.filter(|step| matches!(step.kind, StepKind::Agent(_))).map(|step| step.id));
            }
            Ok(ids)
        };
        let ids = self.read(GroupId::Catalog, |state| read(state)).await?;
        Ok(AgentSteps { steps: ids.into_iter().collect() }.into_json())
    }
}
