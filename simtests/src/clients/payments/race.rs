//! 64 agents race for one limit, in waves. Each wave has a new payee, and so a new counter. Some agents pay an earlier payee, whose
//! counter may have moved to another shard since.

use std::time::Duration;

use futures_util::future::join_all;
use serde_json::json;
use tokio::time::sleep;

use super::actions::{SCHEMAS, any_invoice};
use super::agent::UNRELIABLE;
use super::claim::{Claim, work};
use super::order::{CHEQUE, Fate};
use super::owner::Owner;
use super::policy::AMOUNTS;
use super::{has_outcomes, refund, start_run, treasurer};
use crate::dice::dice;
use crate::rules::{ActionRule, Limit, Measure, PAY, Rules};
use crate::world::{elapsed, sleep_ms};

const NAME: &str = "payment-race";
const AGENTS: usize = 64;
/// The virtual times at which the agents ask to pay.
pub const WAVES_MS: [u64; 3] = [5000, 9000, 13_000];
/// Larger amounts need an approval.
const THRESHOLD: u64 = 60;

pub async fn play() {
    let rule = ActionRule {
        proposed_in: vec!["assess"],
        approval: "release",
        threshold: Some(THRESHOLD),
        limits: limits(),
        ..ActionRule::default()
    };
    let rules = Rules { actions: [(CHEQUE, rule)].into(), ..Rules::default() };
    while !has_outcomes() || Owner::publish(NAME, refund::shape(), rules.clone()).await.is_none() {
        sleep_ms(200).await;
    }
    let agent = async || {
        for wave in 0..WAVES_MS.len() {
            race(wave).await;
        }
    };
    join_all((0..AGENTS).map(|_| agent())).await;
}

/// About a third of a wave fits. With a second limit, an action can get one reservation and miss the other.
fn limits() -> Vec<Limit> {
    let sum = Limit {
        name: "customer",
        measure: Measure::Sum,
        at_most: 600,
        minutes: Some(dice().of(&[1, 1440])),
        is_for_each_payee: true,
        unless_approved: dice().percent(30),
        waits: dice().percent(30),
    };
    let count = Limit { name: "often", measure: Measure::Count, at_most: 15, ..sum };
    dice().of(&[&[sum][..], &[sum], &[count], &[Limit::INVOICE], &[sum, Limit::INVOICE], &[sum, count]]).to_vec()
}

async fn race(wave: usize) -> Option<()> {
    let run = propose(if dice().percent(70) { wave as u64 } else { dice().between(0, wave as u64) }).await?;
    sleep(Duration::from_millis(WAVES_MS[wave]).saturating_sub(elapsed()) + dice().ms(0, 100)).await;
    for _ in 0..2 {
        if pay(run).await.is_some() {
            break;
        }
        match dice().between(1, 10) {
            1 => treasurer::decide_first(run, "returned").await,
            2 => treasurer::reconcile_any(NAME, run).await,
            3 => return treasurer::cancel(run).await,
            4..=6 => return None,
            _ => None,
        };
        sleep_ms(dice().between(1, 1000)).await;
    }
    Some(())
}

/// Returns a run that is ready to pay.
async fn propose(payee: u64) -> Option<&'static str> {
    let run = start_run(json!({ "process": NAME, "inputs": {} })).await?;
    let (claim, amount) = (Claim::of_step(NAME, run, "assess").await?, dice().of(&AMOUNTS).min(dice().of(&AMOUNTS)));
    let arguments = json!({ "amount": amount, "to": format!("payee-{payee}"), "invoice": any_invoice() });
    claim.begin_call(CHEQUE, &arguments).await?;
    claim.submit(work(1, Some(if amount > THRESHOLD { "release" } else { PAY }))).await?;
    if amount > THRESHOLD {
        treasurer::decide_first(run, "approved").await?;
    }
    Some(run)
}

/// Some agents vanish with their call.
async fn pay(run: &'static str) -> Option<()> {
    let claim = Claim::of_step(NAME, run, PAY).await?;
    let order = claim.begin_action(1, SCHEMAS[0]).await?;
    let report = order.send(if dice().percent(80) { Fate::Paid } else { dice().of(UNRELIABLE) });
    dice().percent(97).then_some(())?;
    claim.end_call(&report).await?;
    claim.submit(work(1, None)).await.map(drop)
}
