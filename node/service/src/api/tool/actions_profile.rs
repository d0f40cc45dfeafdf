//! The tools of the extension `quorate-actions-1` (ACTIONS, `docs/reference/profiles/actions.md`). `quorate_begin_call` proposes.

use agentprocess::json::Value;
use quorate_proto::actions::ActionsOf;
use quorate_proto::tools::CallEntry;
use quorate_statemachine::shard::actions::view::{of_runs, routes};
use quorate_statemachine::shard::effects::comparison::with_destination;
use quorate_statemachine::shard::refuse::run_not_found;
use quorate_statemachine::shard::tools::{receipts, view};
use quorate_views::View as _;
use quorate_views::actions::Actions;
use quorate_views::call_reply::CallReply;

use super::tools_profile::check_destination;
use crate::api::Api;
use crate::api::calls::call::ApiCall;
use crate::api::calls::route::group_of;
use crate::api::envelope::{ToolResult, invalid, storage_error};

fn action(call: &ApiCall) -> Option<u32> {
    call.arguments.number("action").and_then(|number| u32::try_from(number).ok())
}

impl Api {
    pub(crate) async fn withdraw_action(&self, call: &ApiCall) -> ToolResult {
        self.record_calls(call, &self.verify_token(call).await?, CallEntry::Withdraw { action: action(call) }).await
    }

    pub(crate) async fn begin_action(&self, call: &ApiCall) -> ToolResult {
        let token = self.verify_token(call).await?;
        let mut schema = call.arguments.string("schema");
        if let Some(destination) = call.arguments.str("destination") {
            check_destination(Some(destination))?;
            let hash = schema.ok_or_else(|| invalid(vec!["schema: required with destination".to_owned()]))?;
            schema = Some(with_destination(&hash, destination));
        }
        let entry = CallEntry::BeginAction { action: action(call).unwrap_or(0), schema };
        let mut answer = self.record_calls(call, &token, entry).await?;
        let Value::Object(fields) = &mut answer else { return Ok(answer) };
        let Some(number) = fields.get(CallReply::CALL).and_then(|number| u32::try_from(number.as_u64()?).ok()) else {
            return Ok(answer);
        };
        let state = self.groups.state_with_own_writes(group_of(token.run)).await?;
        let begun = view::begun(&state, token.run, token.step, number).map_err(|e| storage_error(&e))?;
        let (begun, rule) = begun.ok_or_else(run_not_found)?;
        let own = receipts::of_action(&state, &self.definitions, &call.caller.org, &token, number);
        let receipt = match own.map_err(|e| storage_error(&e))? {
            Some(own) => Some(self.sign_receipt(own.statement, &call.public_url, state.at, own.lease_end)?),
            None => self.receipt_in(state, call, &token, Some(&begun.tool)).await?,
        };
        fields
            .set(CallReply::TOOL, begun.tool)
            .set(CallReply::ARGUMENTS, begun.arguments)
            .set(CallReply::RECEIPT, receipt);
        if let Some(pointer) = rule.bound.key_argument {
            fields.set(CallReply::KEY_ARGUMENT, pointer);
        }
        Ok(answer)
    }

    pub(crate) async fn actions_of_claim(&self, call: &ApiCall) -> ToolResult {
        let (token, state) = self.current_claim(call).await?;
        let of = [ActionsOf { run: token.run, item: None }];
        let found = of_runs(&state, &self.definitions, state.at, &call.caller.org, &of, u64::MAX)
            .map_err(|e| storage_error(&e))?;
        let (_, mut actions) = found.into_iter().next().ok_or_else(run_not_found)?;
        let routes = routes(&state, &self.definitions, &call.caller.org, &token).map_err(|e| storage_error(&e))?;
        actions.set(Actions::ROUTES, routes.into_json());
        Ok(actions.into())
    }
}
