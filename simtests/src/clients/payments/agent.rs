//! An agent that tries to pay early, too much and twice. It starts over, reports late, vanishes in mid-call, and routes around approvals.

use futures_util::future::join;
use quorate_proto::shard::WriteAction;
use serde_json::{Value, json};

use super::claim::{Claim, any_work};
use super::order::{BALANCE, CHEQUE, Fate, KEY, Order, Report, TRANSFER, Worker};
use super::treasurer;
use crate::clients::OPERATOR;
use crate::clients::call::Call;
use crate::clients::repairs::send;
use crate::dice::dice;
use crate::rules::Rules;
use crate::shared::Shared;
use crate::world::{sleep_ms, world};

pub const UNRELIABLE: &[Fate] = &[
    Fate::Paid,
    Fate::Paid,
    Fate::Paid,
    Fate::PaidWithError,
    Fate::PaidWithError,
    Fate::AnswerLost,
    Fate::RequestLost,
    Fate::PortClosed,
    Fate::Refused,
    Fate::RefusedInJson,
    Fate::RefusedInText,
];

/// The habits of the agents of one run.
pub struct Agent {
    /// Most calls use this tool, so that they repeat each other.
    pub(super) tool: &'static str,
    /// In percent of the calls.
    pub(super) wrong_arguments: u64,
    workers: &'static [Worker],
    pub(super) fates: &'static [Fate],
    /// In percent of the calls.
    late_answers: u64,
    /// The answers that the cluster has not heard yet.
    unreported: Shared<Vec<(Claim, Report)>>,
    previous: Option<Claim>,
}

impl Agent {
    pub fn generate() -> Self {
        let mixed = &[Worker::Program, Worker::Model, Worker::WithoutTries][..];
        Self {
            tool: dice().of(&[TRANSFER, CHEQUE]),
            wrong_arguments: dice().of(&[0, 0, 15, 50]),
            workers: dice().of(&[mixed, mixed, &[Worker::Program], &[Worker::Model]]),
            fates: dice().of(&[&[Fate::Paid], UNRELIABLE, UNRELIABLE]),
            late_answers: dice().of(&[0, 15, 40]),
            unreported: Shared::default(),
            previous: None,
        }
    }

    /// Returns the run if an answer shows it.
    pub async fn work(&mut self, mut claim: Claim, rules: &Rules) -> Option<&'static Value> {
        claim.origin.worker = dice().of(self.workers);
        if let Some(lost) = self.previous.replace(claim.clone())
            && (lost.origin.run, lost.origin.step) == (claim.origin.run, claim.origin.step)
        {
            self.use_lost_claim(&lost, rules).await;
        }
        if dice().percent(10) {
            use_other_tool(&claim).await;
        }
        let is_payment = claim.origin.step == "pay";
        if is_payment && dice().percent(15) {
            claim.renew().await;
            claim.renew_receipt().await;
        }
        if !claim.actions().is_null() {
            return self.work_on_actions(claim, rules).await;
        }
        let mut has_called = false;
        for _ in 0..dice().of(if is_payment { &[1, 2, 3, 4] } else { &[0, 0, 0, 1] }) {
            match dice().between(1, 10) {
                1 => treasurer::reconcile_any(claim.origin.process, claim.origin.run).await,
                2 => self.report_late().await,
                _ => None,
            };
            let call = || self.call(&claim, rules);
            has_called |= if dice().percent(10) { join(call(), call()).await.0 } else { call().await }.is_some();
            claim.origin.try_number += u32::from(dice().percent(40));
        }
        if dice().percent(if has_called { 35 } else { 85 }) {
            for _ in 0..3 {
                if let Some(view) = claim.submit(any_work(&claim.view["step"])).await {
                    return Some(view);
                }
            }
        }
        abandon(&claim).await;
        None
    }

    /// `None` if the cluster has not allowed it.
    pub(super) async fn call(&self, claim: &Claim, rules: &Rules) -> Option<()> {
        let tool = if dice().percent(75) { self.tool } else { dice().of(&[TRANSFER, CHEQUE, BALANCE]) };
        let mut arguments = allowed_arguments(claim, rules, tool);
        if dice().percent(self.wrong_arguments) {
            spoil(&mut arguments);
        }
        let order = claim.order(tool, &arguments).await?;
        self.deliver(claim, &order, dice().of(self.fates)).await;
        Some(())
    }

    /// Brings the bank an order, and reports its answer now or later.
    pub(super) async fn deliver(&self, claim: &Claim, order: &Order, fate: Fate) {
        let report = order.send(fate);
        if dice().percent(self.late_answers) {
            if dice().percent(40) {
                claim.end_call(&report.timed_out()).await;
            }
            self.unreported.with(|unreported| unreported.push((claim.clone(), report)));
        } else {
            claim.end_call(&report).await;
        }
    }

    /// A frozen worker wakes up. Its claim, or its run, may have ended.
    pub async fn report_late(&self) -> Option<()> {
        let (claim, report) = self.unreported.with(Vec::pop)?;
        claim.end_call(&report).await
    }

    async fn use_lost_claim(&self, lost: &Claim, rules: &Rules) -> Option<()> {
        match dice().between(1, 10) {
            1 => self.call(lost, rules).await,
            2..=5 if rules.receipts.contains_key(lost.origin.step) => lost.repeat_without_receipt().await,
            6..=7 if !lost.actions_to_execute().is_empty() => {
                self.execute(lost, lost.actions_to_execute()[0]).await.map(drop)
            }
            _ => None,
        }
    }
}

/// A value that the run lacks is null.
fn allowed_arguments(claim: &Claim, rules: &Rules, tool: &str) -> Value {
    let rule = rules.tool(claim.origin.step, tool).cloned().unwrap_or_default();
    let mut arguments = json!({});
    for (name, source) in &rule.arguments {
        arguments[name] = json!(claim.origin.numbers.get(source));
    }
    if rule.arguments.is_empty() || !rule.free.is_empty() {
        arguments["note"] = json!(dice().of(&["rent", "rent", "fee"]));
    }
    arguments
}

fn spoil(arguments: &mut Value) {
    let name = dice().of(&["amount", "account"]);
    match dice().between(1, 6) {
        1 => arguments[name] = json!(arguments[name].as_u64().unwrap_or(0) + 1),
        2 => arguments[name] = json!(arguments[name].to_string()),
        3 => drop(arguments.as_object_mut().map(|arguments| arguments.remove(name))),
        4 => arguments[KEY] = json!("mine"),
        _ => arguments["payee"] = json!("mallory"),
    }
}

async fn use_other_tool(claim: &Claim) -> Option<()> {
    let read = json!({ "tool": BALANCE, "arguments": {}, "outcome": "done" });
    let call = match dice().between(1, 5) {
        1 => Call::read(&claim.origin.agent, "quorate_steps", json!({})),
        2 => claim.write("quorate_report", json!({ "inputTokens": 9 })),
        3 => claim.write("quorate_record_reads", json!({ "calls": [read] })),
        _ => return claim.renew_receipt().await,
    };
    call.send().await.map(drop)
}

pub async fn abandon(claim: &Claim) -> Option<()> {
    match dice().between(1, 20) {
        1 if !world().setup.is_payday || dice().percent(10) => {
            sleep_ms(world().setup.lease_ms).await;
            Some(())
        }
        2..=3 => {
            let run = claim.origin.run.parse().ok()?;
            let step = claim.origin.step.to_owned();
            send(OPERATOR, run, WriteAction::EndClaim { run, step, holder: None, reason: "it hangs".to_owned() }).await
        }
        4..=7 => claim.write("escalate", json!({ "note": "stuck" })).send().await.map(drop),
        8 => treasurer::cancel(claim.origin.run).await,
        _ => claim.give_back().await,
    }
}
