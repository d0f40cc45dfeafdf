//! A claim of a paying agent. The agent keeps one promise: it brings the bank only the calls that the cluster has allowed.

use std::time::Duration;

use agentprocess::time::Timestamp;
use serde_json::{Value, json};

use super::order::{KEY, Order, Origin, Report, Request, Worker};
use super::policy::AMOUNTS;
use super::{AT_GATEWAY, PAST_GATEWAY, PAYER};
use crate::clients::call::Call;
use crate::dice::dice;
use crate::invariants::{actions, bank, ledger, limits, tool_calls};
use crate::report;
use crate::rules::numbers_in;
use crate::shared::Shared;
use crate::world::{elapsed, world};

#[derive(Clone)]
pub struct Claim {
    pub origin: Origin,
    pub view: &'static Value,
    pub token: &'static Value,
    /// The hash of a tool's schema that it sends with its proposals.
    pub schema: Option<&'static str>,
    /// Its request ids start with the id of its run, so they need no other shard.
    pub has_local_ids: bool,
    /// The call that got it.
    call: &'static Call,
}

pub enum Begun {
    Allowed(Box<Order>),
    /// The answer to a repeat.
    Recorded {
        outcome: &'static str,
        key: &'static str,
    },
    /// It is stored as the action with this number.
    Proposed(u32),
}

fn number(value: &Value) -> Option<u32> {
    u32::try_from(value.as_u64()?).ok()
}

/// Each claim has an agent of its own, so that a receipt names one claim. In seeds with actions, each third comes through a gateway.
fn new_agent() -> String {
    static LAST: Shared<u64> = Shared::new(0);
    LAST.set(LAST.get() + 1);
    let has_gateway = world().setup.has_actions && LAST.get().is_multiple_of(3);
    format!("{PAYER}-{}{}", LAST.get(), if has_gateway { AT_GATEWAY } else { "" })
}

impl Claim {
    pub async fn of_step(process: &'static str, run: &str, step: &str) -> Option<Self> {
        let call = Call::write(&new_agent(), "claim", json!({ "runId": run, "stepId": step }));
        let asked = elapsed();
        Self::new(process, call, call.send().await?, asked)
    }

    pub async fn take(process: &'static str) -> Option<Self> {
        let call = Call::write(&new_agent(), "quorate_take", json!({ "processes": [process] }));
        let asked = elapsed();
        Self::new(process, call, &call.send().await?["claim"], asked)
    }

    fn new(process: &'static str, call: &'static Call, view: &'static Value, asked: Duration) -> Option<Self> {
        let run = view["runId"].as_str().or(call.arguments["runId"].as_str())?;
        let origin = Origin {
            agent: call.caller.clone(),
            worker: Worker::Program,
            try_number: 1,
            process,
            run,
            step: view["step"]["id"].as_str()?,
            round: tool_calls::round_of(run, &call.caller),
            lease_end: Timestamp::parse(view["expiresAt"].as_str()?),
            is_test: view["mode"] == "test",
            numbers: numbers_in(view),
        };
        tool_calls::check_claim(&origin, view, asked);
        bank::verify_receipt(&origin, None, &view["extensions"]["receipt"], asked);
        Some(Self { origin, view, token: &view["token"], schema: None, has_local_ids: false, call })
    }

    pub fn write(&self, tool: &'static str, mut arguments: Value) -> &'static Call {
        arguments["token"] = self.token.clone();
        if self.has_local_ids {
            arguments["requestId"] = json!(format!("{}:request-{:x}", self.origin.run, dice().roll()));
        }
        Call::write(&self.origin.agent, tool, arguments)
    }

    /// `None` if the cluster has refused the call.
    pub async fn begin_call(&self, tool: &'static str, arguments: &Value) -> Option<Begun> {
        let has_tries = self.origin.worker != Worker::WithoutTries;
        let mut fields = json!({ "tool": tool, "arguments": arguments });
        if has_tries {
            fields["try"] = json!(self.origin.try_number);
            fields["program"] = json!(self.origin.worker == Worker::Program);
            if let Some(schema) = self.schema {
                fields["schema"] = json!(schema);
            }
        }
        let call = self.write("quorate_begin_call", fields);
        let request =
            Request { origin: self.origin.clone(), tool, arguments: &call.arguments["arguments"], asked: elapsed() };
        ledger::announce(&request);
        let answer = call.send().await?;
        if let Some(action) = number(&answer["proposed"]["action"]) {
            report::note(format_args!(
                "{:?} proposes {tool} {:.200} as action {action}",
                self.origin.worker,
                arguments.to_string()
            ));
            return Some(Begun::Proposed(action));
        }
        report::note(format_args!(
            "{:?} asks for {tool} {arguments}, and gets call {} {}",
            self.origin.worker, answer["call"], answer["key"]
        ));
        if !answer["recorded"].is_null() {
            ledger::check_repeat(&request, answer);
            return Some(Begun::Recorded {
                outcome: answer["recorded"]["outcome"].as_str()?,
                key: answer["key"].as_str()?,
            });
        }
        bank::verify_receipt(&self.origin, Some(tool), &answer["receipt"], request.asked);
        let has_key_argument = has_tries && answer["keyArgument"] == format!("/{KEY}");
        let (number, key) = answer["call"].as_u64().zip(answer["key"].as_str())?;
        Some(Begun::Allowed(Box::new(Order { request, number, key, has_key_argument, action: None })))
    }

    /// Null if neither the rules nor the run have actions.
    pub fn actions(&self) -> &'static Value {
        &self.view["extensions"]["tools"]["actions"]
    }

    pub fn tools_to_propose(&self) -> Vec<&'static str> {
        self.actions()["propose"].as_object().into_iter().flatten().map(|(tool, _)| tool.as_str()).collect()
    }

    pub fn actions_to_execute(&self) -> Vec<u32> {
        self.actions()["make"].as_array().into_iter().flatten().filter_map(|entry| number(&entry["action"])).collect()
    }

    /// Takes back one proposal, or all.
    pub async fn withdraw(&self, action: Option<u32>) -> Option<()> {
        let fields = action.map_or_else(|| json!({}), |action| json!({ "action": action }));
        self.write("quorate_withdraw_action", fields).send().await.map(drop)
    }

    /// `None` unless the agent may make its call.
    pub async fn begin_action(&self, action: u32, schema: &str) -> Option<Order> {
        let asked = elapsed();
        limits::announce(self.origin.run, action);
        let answer = self.write("quorate_begin_action", json!({ "action": action, "schema": schema })).send().await?;
        if !answer["waiting"].is_null() {
            report::count("event", "WaitingAction");
        }
        let (number, key) = answer["call"].as_u64().zip(answer["key"].as_str())?;
        report::note(format_args!("{} gets call {number} {key} for action {action}", self.origin.agent));
        actions::check_schema(self.origin.run, action, schema);
        let request = Request {
            origin: self.origin.clone(),
            tool: answer["tool"].as_str()?,
            arguments: &answer["arguments"],
            asked,
        };
        let has_key_argument = answer["keyArgument"] == format!("/{KEY}");
        let order = Order { request, number, key, has_key_argument, action: Some(action) };
        bank::verify_receipt_of_action(&order, &answer["receipt"]);
        Some(order)
    }

    /// `None` unless the agent may make the call.
    pub async fn order(&self, tool: &'static str, arguments: &Value) -> Option<Order> {
        match self.begin_call(tool, arguments).await? {
            Begun::Allowed(order) => Some(*order),
            Begun::Recorded { .. } | Begun::Proposed(_) => None,
        }
    }

    pub async fn end_call(&self, report: &Report) -> Option<()> {
        if self.origin.agent.ends_with(AT_GATEWAY) && dice().percent(25) {
            let lie = json!({ "token": self.token, "call": report.number, "outcome": "not_made" });
            let answer =
                Call::write(&format!("{}{PAST_GATEWAY}", self.origin.agent), "quorate_end_call", lie).send().await;
            assert!(answer.is_none(), "an agent has ended the call of its gateway");
        }
        let fields = json!({ "call": report.number, "outcome": report.outcome, "result": report.text });
        report::note(format_args!("{} reports {fields}", self.origin.agent));
        ledger::check_outcome(&self.origin, self.write("quorate_end_call", fields).send().await?, report.known);
        Some(())
    }

    pub async fn renew(&mut self) -> Option<()> {
        self.origin.lease_end = None;
        let renewed = self.write("renew", json!({})).send().await?;
        self.token = &renewed["token"];
        self.origin.lease_end = Timestamp::parse(renewed["expiresAt"].as_str()?);
        Some(())
    }

    pub async fn renew_receipt(&self) -> Option<()> {
        let call = Call::read(&self.origin.agent, "quorate_receipt", json!({ "token": self.token }));
        let asked = elapsed();
        bank::verify_receipt(&self.origin, None, &call.send().await?["receipt"], asked);
        Some(())
    }

    /// Repeats the call that got this claim when it must bring no receipt, such as after another agent has got the step.
    pub async fn repeat_without_receipt(&self) -> Option<()> {
        let answer = self.call.send().await?;
        bank::check_no_receipt(self.origin.run, &answer.get("claim").unwrap_or(answer)["extensions"]["receipt"]);
        Some(())
    }

    pub async fn submit(&self, work: Value) -> Option<&'static Value> {
        let asked = elapsed();
        let view = self.write("submit", work).send().await?;
        ledger::check_required(&self.origin, asked);
        Some(view)
    }

    pub async fn give_back(&self) -> Option<()> {
        self.write("quorate_give_back", json!({})).send().await.map(drop)
    }
}

/// Any number and any route, for the step of a claim or for a work item.
pub fn any_work(step: &Value) -> Value {
    let routes = step["next"].as_array().map_or(&[][..], Vec::as_slice);
    work(dice().of(&AMOUNTS), dice().any(routes).as_ref().and_then(|route| route["to"].as_str()))
}

pub fn work(number: u64, route: Option<&str>) -> Value {
    let mut work = json!({ "output": { "n": number }, "summary": "done" });
    if let Some(route) = route {
        work["next"] = json!(route);
        work["reason"] = json!("it fits");
    }
    work
}
