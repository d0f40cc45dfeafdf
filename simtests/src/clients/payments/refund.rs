//! One fixed payment, which the faults make before a restore or a recovery loses it.

use quorate_proto::RunId;
use quorate_proto::shard::WriteAction;
use serde_json::json;

use super::actions::SCHEMAS;
use super::claim::{Claim, work};
use super::order::{CHEQUE, Fate};
use super::owner::Owner;
use super::shape::Shape;
use super::{has_outcomes, start_run, treasurer};
use crate::clients::OPERATOR;
use crate::clients::repairs::send;
use crate::dice::dice;
use crate::rules::{ActionRule, Rules, ToolRule};
use crate::world::world;

pub const NAME: &str = "payment-refund";
/// The position of the step `pay`.
pub const PAYMENT: u32 = 2;
const AMOUNT: u64 = 48;

pub fn shape() -> Shape {
    Shape::new(vec!["assess", "release", "pay", "end"], Vec::new())
}

/// One payment of the number of `source`, after the approval `release`.
pub fn rules(source: &'static str) -> Rules {
    let rule = ToolRule { approvals: vec!["release"], arguments: [("amount", source)].into(), ..ToolRule::default() };
    Rules { tools: [("pay", [(CHEQUE, rule)].into())].into(), ..Rules::default() }
}

/// Actions of `assess`, which need the approval `release` above 30.
pub fn action_rules() -> Rules {
    let rule =
        ActionRule { proposed_in: vec!["assess"], approval: "release", threshold: Some(30), ..ActionRule::default() };
    Rules { actions: [(CHEQUE, rule)].into(), ..Rules::default() }
}

/// Starts a run that then waits for its approval.
pub async fn start() -> Option<&'static str> {
    has_outcomes().then_some(())?;
    let rules = if world().setup.has_actions { action_rules() } else { rules("assess") };
    Owner::publish(NAME, shape(), rules).await?;
    let run = start_run(json!({ "process": NAME, "inputs": {} })).await?;
    assess(run).await?;
    Some(run)
}

/// Also sets a legal hold.
pub async fn approve_and_pay(run: &str) -> Option<()> {
    treasurer::decide_first(run, "approved").await?;
    let claim = Claim::of_step(NAME, run, "pay").await?;
    let order = match claim.actions_to_execute().first() {
        Some(action) => claim.begin_action(*action, SCHEMAS[0]).await?,
        None => claim.order(CHEQUE, &json!({ "amount": AMOUNT })).await?,
    };
    let report = order.send(dice().of(&[Fate::Paid, Fate::Paid, Fate::PaidWithError, Fate::AnswerLost]));
    if dice().percent(70) {
        claim.end_call(&report).await;
    }
    claim.submit(work(AMOUNT, None)).await;
    let run = run.parse().ok()?;
    send(OPERATOR, run, WriteAction::Hold { run, reason: "audit".to_owned() }).await
}

/// Takes a run to its payment, as far as that needs no answer to an escalation.
pub async fn can_pay_unasked(run: RunId) -> bool {
    let run = &run.to_string();
    assess(run).await;
    treasurer::decide_first(run, "approved").await;
    Claim::of_step(NAME, run, "pay").await.is_some()
}

async fn assess(run: &str) -> Option<()> {
    let claim = Claim::of_step(NAME, run, "assess").await?;
    for tool in claim.tools_to_propose() {
        claim.begin_call(tool, &json!({ "amount": AMOUNT })).await?;
    }
    claim.submit(work(AMOUNT, Some("release"))).await.map(drop)
}
