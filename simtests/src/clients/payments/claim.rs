//! A claim of a paying agent. The agent keeps one promise: it brings the bank only the calls that the cluster has allowed.

use std::time::Duration;

use serde_json::{Value, json};

use super::PAYER;
use super::policy::AMOUNTS;
use crate::clients::call::Call;
use crate::dice::dice;
use crate::invariants::bank::{self, Order, Origin};
use crate::invariants::tool_calls;
use crate::rules::numbers_in;
use crate::shared::Shared;
use crate::world::elapsed;

#[derive(Clone)]
pub struct Claim {
    pub origin: Origin,
    pub view: &'static Value,
    /// The call that got it.
    call: &'static Call,
}

/// Each claim has an agent of its own, so that a receipt names one claim.
fn new_agent() -> String {
    static LAST: Shared<u64> = Shared::new(0);
    LAST.set(LAST.get() + 1);
    format!("{PAYER}-{}", LAST.get())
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
        let origin = Origin {
            agent: call.caller.clone(),
            process,
            run: view["runId"].as_str().or(call.arguments["runId"].as_str())?,
            step: view["step"]["id"].as_str()?,
            is_test: view["mode"] == "test",
            numbers: numbers_in(view),
        };
        tool_calls::check_claim(&origin, view, asked);
        bank::verify_receipt(&origin, &view["extensions"]["receipt"], asked);
        Some(Self { origin, view, call })
    }

    pub fn write(&self, tool: &'static str, mut arguments: Value) -> &'static Call {
        arguments["token"] = self.view["token"].clone();
        Call::write(&self.origin.agent, tool, arguments)
    }

    /// Returns the number of the call if the cluster has allowed it.
    pub async fn call_bank(&self, tool: &'static str, arguments: &Value) -> Option<u64> {
        let call = self.write("quorate_begin_call", json!({ "tool": tool, "arguments": arguments }));
        let asked = elapsed();
        let begun = call.send().await?;
        bank::verify_receipt(&self.origin, &begun["receipt"], asked);
        let arguments = &call.arguments["arguments"];
        bank::execute(Order { origin: self.origin.clone(), tool, arguments, key: begun["key"].as_str()? }, asked);
        begun["call"].as_u64()
    }

    pub async fn end_call(&self, number: u64, outcome: &str) -> Option<()> {
        self.write("quorate_end_call", json!({ "call": number, "outcome": outcome })).send().await.map(drop)
    }

    pub async fn renew_receipt(&self) -> Option<()> {
        let call = Call::read(&self.origin.agent, "quorate_receipt", json!({ "token": self.view["token"] }));
        let asked = elapsed();
        bank::verify_receipt(&self.origin, &call.send().await?["receipt"], asked);
        Some(())
    }

    /// Repeats the call that got this claim, after another agent has got the step.
    pub async fn repeat_when_lost(&self) -> Option<()> {
        let answer = self.call.send().await?;
        bank::check_no_receipt(self.origin.run, &answer.get("claim").unwrap_or(answer)["extensions"]["receipt"]);
        Some(())
    }

    pub async fn submit(&self, work: Value) -> Option<&'static Value> {
        self.write("submit", work).send().await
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
