//! Payments by actions (ACTIONS).

use quorate_proto::tools::CallAnswer;
use serde_json::json;

use super::takes::erase;
use super::tool_calls::{PROCESS, start_towards};
use crate::clients::bound::bind;
use crate::clients::call::Call;
use crate::clients::payments::actions::SCHEMAS;
use crate::clients::payments::claim::{Claim, work};
use crate::clients::payments::order::{CHEQUE, Fate};
use crate::clients::payments::owner::{Owner, with_people};
use crate::clients::payments::shape::Shape;
use crate::clients::payments::{AT_GATEWAY, PAYER, TREASURER, policy, refund, routine, start_run, treasurer};
use crate::invariants::{digests, indexes, payouts, tool_calls, unreconciled};
use crate::rules::{Limit, PAY, Rules};
use crate::world::{sleep_ms, world};

/// Seeds have one such process each.
pub async fn actions_of_many_processes() -> Option<()> {
    for number in 0..20 {
        let process = format!("{}-{number}", routine::NAME).leak();
        let shape = Shape::generate();
        let rules = policy::routine(&shape);
        Owner::publish(process, shape, rules).await?;
        for _ in 0..4 {
            payouts::check_ends(process, routine::start(process).await?).await;
        }
    }
    Some(())
}

/// Without its rules, the step makes neither the approved action nor a call of the agent's choice, not even after a rework.
pub async fn actions_without_bindings() -> Option<()> {
    let mut shape = Shape::new(vec!["assess", "release", PAY, "review", "end"], Vec::new());
    shape.steps[3]["on_reject"] = json!("assess");
    let mut owner = Owner::publish(PROCESS, shape, refund::action_rules()).await?;
    let run = approve(&[48]).await?;
    owner.bind(Rules::default()).await?;
    let claim = Claim::of_step(PROCESS, run, PAY).await?;
    assert!(claim.begin_call(CHEQUE, &json!({ "amount": 4800 })).await.is_none());
    assert!(claim.submit(work(1, None)).await.is_none());
    assert!(claim.begin_action(1, SCHEMAS[0]).await.is_none());
    owner.bind(refund::action_rules()).await?;
    treasurer::decide_first(run, "returned").await?;
    let claim = Claim::of_step(PROCESS, run, PAY).await?;
    pay(&claim, 1, Fate::Paid).await?;
    owner.bind(Rules::default()).await?;
    claim.submit(work(1, None)).await?;
    treasurer::decide_first(run, "rejected").await?;
    Claim::of_step(PROCESS, run, "assess").await?.submit(work(1, Some(PAY))).await?;
    let claim = Claim::of_step(PROCESS, run, PAY).await?;
    assert!(claim.begin_call(CHEQUE, &json!({ "amount": 4800 })).await.is_none());
    Some(())
}

/// A step without a proposed action needs no approval, and makes no call of the agent's choice.
pub async fn actions_none_proposed() -> Option<()> {
    Owner::publish(PROCESS, refund::shape(), refund::action_rules()).await?;
    let claim = Claim::of_step(PROCESS, start_towards(PAY).await?, PAY).await?;
    assert!(claim.begin_call(CHEQUE, &json!({ "amount": 4800 })).await.is_none());
    Some(())
}

/// Only a person can complete a step that lacks its required action, and the record then says what is missing.
pub async fn actions_required_and_missing() -> Option<()> {
    let mut rules = refund::action_rules();
    let mut owner = Owner::publish(PROCESS, refund::shape(), rules.clone()).await?;
    let run = start_towards(PAY).await?;
    rules.actions.get_mut(CHEQUE)?.call.required = true;
    owner.bind(rules).await?;
    let claim = Claim::of_step(PROCESS, run, PAY).await?;
    assert!(claim.submit(work(1, None)).await.is_none());
    claim.write("escalate", json!({ "note": "Nothing was proposed." })).send().await?;
    treasurer::decide_first(run, "completed").await
}

/// A failed action stops the later ones until an owner answers. An erasure then leaves no row of them.
pub async fn actions_skipped_and_erased() -> Option<()> {
    Owner::publish(PROCESS, refund::shape(), refund::action_rules()).await?;
    let run = approve(&[10, 20, 30]).await?;
    let claim = Claim::of_step(PROCESS, run, PAY).await?;
    pay(&claim, 1, Fate::Paid).await?;
    pay(&claim, 2, Fate::Refused).await?;
    assert!(Claim::of_step(PROCESS, run, PAY).await.is_none());
    unreconciled::check().await;
    let calls = tool_calls::calls_of(run);
    assert_eq!(treasurer::settle(TREASURER, PROCESS, run, &calls[0], CallAnswer::Again).await, None);
    treasurer::settle(TREASURER, PROCESS, run, &calls[1], CallAnswer::Skip).await?;
    let claim = Claim::of_step(PROCESS, run, PAY).await?;
    assert_eq!(claim.actions_to_execute(), [3]);
    pay(&claim, 3, Fate::Paid).await?;
    claim.submit(work(1, None)).await?;

    let id = run.parse().ok()?;
    world().history.with(|history| history.erased.insert(id));
    erase(run).await?;
    indexes::check(&digests::check().await);
    Some(())
}

/// The failed action ends the run, so no later one is made, and no call waits for a person.
pub async fn actions_with_final_errors() -> Option<()> {
    Owner::publish(PROCESS, refund::shape(), refund::action_rules()).await?;
    let mut file = with_people(json!(refund::action_rules()));
    file["actions"][CHEQUE]["final_errors"] = json!(true);
    bind(PROCESS, file).await.ok()?;
    let run = approve(&[20, 30]).await?;
    let claim = Claim::of_step(PROCESS, run, PAY).await?;
    pay(&claim, 1, Fate::Refused).await?;
    assert!(claim.begin_action(2, SCHEMAS[0]).await.is_none());
    assert_eq!(Call::read(TREASURER, "get_run", json!({ "runId": run })).send().await?["run"]["outcome"], "failed");
    Some(())
}

/// Of a withdrawal and the beginning of the call, only the first succeeds.
pub async fn actions_withdrawn_by_their_agent() -> Option<()> {
    Owner::publish(PROCESS, refund::shape(), refund::action_rules()).await?;
    let mut file = with_people(json!(refund::action_rules()));
    file["access"]["starters"] = json!(["through:gateway"]);
    file["withdraw_at"] = json!([PAY]);
    bind(PROCESS, file).await.ok()?;
    sleep_ms(1).await;
    let agent = format!("{PAYER}-starter{AT_GATEWAY}");
    for has_begun in [false, true] {
        let started = Call::write(&agent, "start_run", json!({ "process": PROCESS, "inputs": {} })).send().await?;
        let run = approve_in(started["run"]["id"].as_str()?, &[48]).await?;
        let claim = Claim::of_step(PROCESS, run, PAY).await?;
        let withdrawal = Call::write(&agent, "cancel", json!({ "runId": run, "reason": "not needed" }));
        if has_begun {
            let order = claim.begin_action(1, SCHEMAS[0]).await?;
            assert!(withdrawal.send().await.is_none());
            claim.end_call(&order.send(Fate::Paid)).await?;
        } else {
            withdrawal.send().await?;
            assert!(claim.begin_action(1, SCHEMAS[0]).await.is_none());
        }
    }
    Some(())
}

/// Each return answers only the present question, and not the earlier one about another action and limit.
pub async fn level_5_actions_under_two_limits() -> Option<()> {
    let mut rules = refund::action_rules();
    rules.actions.get_mut(CHEQUE)?.limits.extend([Limit::daily(50), Limit::INVOICE]);
    Owner::publish(PROCESS, refund::shape(), rules).await?;
    let run = start_run(json!({ "process": PROCESS, "inputs": {} })).await?;
    let claim = Claim::of_step(PROCESS, run, "assess").await?;
    for (amount, invoice) in [(10, "INV-1"), (11, "INV-1"), (40, "INV-2")] {
        claim.begin_call(CHEQUE, &json!({ "amount": amount, "to": "alice", "invoice": invoice })).await?;
    }
    claim.submit(work(1, Some("release"))).await?;
    treasurer::decide_first(run, "approved").await?;
    let mut claim = Claim::of_step(PROCESS, run, PAY).await?;
    pay(&claim, 1, Fate::Paid).await?;
    for action in [2, 3] {
        assert!(claim.begin_action(action, SCHEMAS[0]).await.is_none());
        treasurer::decide_first(run, "returned").await?;
        claim = Claim::of_step(PROCESS, run, PAY).await?;
        pay(&claim, action, Fate::Paid).await?;
    }
    Some(())
}

/// Returns a run whose actions have these amounts.
async fn approve(amounts: &[u64]) -> Option<&'static str> {
    approve_in(start_run(json!({ "process": PROCESS, "inputs": {} })).await?, amounts).await
}

async fn approve_in(run: &'static str, amounts: &[u64]) -> Option<&'static str> {
    let claim = Claim::of_step(PROCESS, run, "assess").await?;
    for amount in amounts {
        claim.begin_call(CHEQUE, &json!({ "amount": amount })).await?;
    }
    assert!(claim.submit(work(1, Some(PAY))).await.is_none(), "the route skips the approval");
    claim.submit(work(1, Some("release"))).await?;
    treasurer::decide_first(run, "approved").await?;
    Some(run)
}

async fn pay(claim: &Claim, action: u32, fate: Fate) -> Option<()> {
    claim.end_call(&claim.begin_action(action, SCHEMAS[0]).await?.send(fate)).await
}
