//! The tools of the extension `quorate-gateway-1` (GATEWAY, `docs/reference/profiles/gateway.md`). Both only read.

use std::convert::Infallible;

use agentprocess::StepKind;
use agentprocess::json::Value;
use quorate_proto::checks::places;
use quorate_proto::reading::ReadingRules;
use quorate_proto::tools::{ToolRule, ToolRules};
use quorate_proto::{Code, GroupId, Refusal};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::{bindings, read as catalog};
use quorate_statemachine::rights;
use quorate_statemachine::shard::actions::secrets;
use quorate_statemachine::shard::tools::{sent, view};
use quorate_statemachine::store::Fatal;
use quorate_views::call_reply::CheckedCall;
use quorate_views::{Raw, View};

use crate::api::Api;
use crate::api::calls::call::ApiCall;
use crate::api::envelope::{ToolResult, storage_error};

impl Api {
    /// A gateway keeps no state, so it asks for the rules of a claim at each call.
    pub(crate) async fn claimed(&self, call: &ApiCall) -> ToolResult {
        let (token, state) = self.current_claim(call).await?;
        let claimed = view::claimed(&state, &self.definitions, &call.caller, &token, state.at);
        let mut claimed = claimed.map_err(|e| storage_error(&e))??;

        if call.arguments.fields().get("calls") == Some(&Value::Bool(true)) {
            claimed.calls = Some(sent::of_claim(&state, &call.caller.org, &token).map_err(|e| storage_error(&e))?);
        }
        Ok(claimed.into_json())
    }

    /// What a process says about a call outside any run. The answer is current, so no read passes after the bindings have made it an action.
    pub(crate) async fn check_call(&self, call: &ApiCall) -> ToolResult {
        let (caller, process) = (&call.caller, call.arguments.required_string("process")?);
        let read = |state: &GroupState| -> Result<_, Fatal> {
            let version = catalog::latest(state, &caller.org, &process)?.filter(|row| !row.retired);
            Ok((version, bindings::rules(state, &caller.org, &process)?))
        };
        let (version, bindings) = self.read(GroupId::Catalog, read).await?;
        let version = version.ok_or_else(|| Refusal::new(Code::NotFound, "no such process in this organization"))?;
        let rules = bindings.map_or_default(|row| row.rules);

        let agent_steps = version.process.steps.iter().filter(|step| matches!(step.kind, StepKind::Agent(_)));
        let own_steps = agent_steps.filter(|step| rights::work(caller, &process, &step.id, &rules.access).is_ok());
        let mut data = CheckedCall {
            agent: caller.id.clone(),
            runs_url: format!("{}/runs/", call.public_url),
            acts_for: caller.acts_for().max_by_key(|name| name.contains('@')).map(String::from),
            steps: own_steps.map(|step| step.id.clone()).collect(),
            inputs: version.process.inputs.declared.iter().map(|field| field.name.clone()).collect(),
            ..CheckedCall::default()
        };
        if let Some(tool) = call.arguments.str("tool") {
            rights::start(caller, &process, &rules.access).map_err(Refusal::from)?;
            let arguments = Value::from(call.arguments.object("arguments").unwrap_or_default());
            let rule = rule_of(&rules.controls.tools, tool, &arguments);
            data.rule = Raw::new(rule.map(str::to_owned));
            let bound = action_rule(&rules.controls.tools, tool);
            data.key_argument = Raw::new(bound.and_then(|bound| bound.effect.key_argument.clone()));
            if let Some(action) = bound.and_then(ToolRule::action) {
                let definition = call.arguments.object("definition");
                let secrets = secrets::pointers(Some(action), definition.as_ref(), &arguments);
                data.secrets = Some(secrets);
                let correctable = action.correctable.iter().flat_map(|pattern| places(&arguments, pattern));
                data.correctable = Some(correctable.collect());
            }
        }
        Ok(data.into_json())
    }
}

/// The tool's rule in the section `actions`.
fn action_rule<'a>(rules: &'a ToolRules, tool: &str) -> Option<&'a ToolRule> {
    rules.steps.values().filter_map(|tools| tools.get(tool)).find(|rule| rule.action().is_some())
}

/// Classifies a gateway's call by the rules. With `None`, the tool's hint decides whether the call only reads.
fn rule_of(rules: &ToolRules, tool: &str, arguments: &Value) -> Option<&'static str> {
    let Some(action) = action_rule(rules, tool).and_then(ToolRule::action) else {
        return rules.writes(tool).map(|writes| if writes { "write" } else { "read" });
    };
    // There is no run yet, so a comparison with run data does not hold.
    let Ok(only_reads) = action.only_reads::<Infallible>(arguments, ReadingRules::Declared, |_| Ok(None));
    Some(if only_reads { "read" } else { "action" })
}
