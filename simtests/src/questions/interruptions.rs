//! Events that hit runs in the middle of their payment. Each returns its runs, which must still end.

use futures_util::future::{join, join_all};
use quorate_proto::{GroupId, RunId};

use super::case::{Case, Twist};
use super::people::{self, DIRECTOR};
use super::policy::{BUDGET, BUDGET_ABOVE};
use crate::clients::payments::claim::Claim;
use crate::clients::payments::order::{CHEQUE, Fate};
use crate::clients::payments::owner::Owner;
use crate::dice::dice;
use crate::faults::stop_button;
use crate::invariants::exclusions::Way;
use crate::invariants::{liveness, pauses};
use crate::machine::Machine;
use crate::report;
use crate::rules::{Need, Numbers, PAY, Rules};
use crate::world::{elapsed, sleep_ms, world};

/// A gate closes between two actions, and opens again. No other run is open, since a block drops a run's question.
pub async fn close_gate(owner: &mut Owner) -> Option<Case> {
    let mut case = Case::start_with_input(owner.process, Twist::TwoPayments, BUDGET_ABOVE).await?;
    case.prepare().await;
    let claim = case.claim_payment().await?;
    make_first(&mut case, &claim).await;
    claim.give_back().await;
    let usual = owner.rules.clone();
    let gates = [(PAY, vec![Need { approval: BUDGET, above: Numbers::new() }])].into();
    for rules in [Rules { gates, ..usual.clone() }, usual] {
        owner.bind_together(rules).await.expect("two people can change the rules");
        // The shards review their open runs in the background.
        sleep_ms(1500).await;
    }
    Some(case)
}

/// The operator pauses writes while agents hold claims, and then resumes them.
pub async fn pause_writes() -> Vec<Case> {
    let mut claimed = claim_payments(2).await;
    let (scope, name) = dice().of(&[("tool", Some(CHEQUE)), ("organization", None)]);
    liveness::wait_until(async || stop_button::change(scope, name, true).await).await;
    let since = elapsed();
    join_all(claimed.iter_mut().map(|(case, claim)| make_first(case, claim))).await;
    sleep_ms(dice().between(0, 1000)).await;
    pauses::check(name, since);
    liveness::wait_until(async || stop_button::change(scope, name, false).await).await;
    give_back(claimed).await
}

/// A machine is down with the only replica of its shards, while the runs of the other machine ask its counters for room. People
/// make some actions by hand meanwhile, which the counters must learn later.
pub async fn silence_counters() -> Vec<Case> {
    let mut stopped = super::start(&[Twist::ByHand; 2]).await;
    for case in &mut stopped {
        case.prepare().await;
        case.pay().await;
    }
    let mut claimed = claim_payments(3).await;
    let Some((first, _)) = claimed.first() else { return stopped };
    let mut others = world().machines.get();
    others.retain(|machine| !has_run(machine, first.run));
    let machine = dice().of(&others);
    let spared: Vec<_> = claimed.iter_mut().filter(|(case, _)| !has_run(machine, case.run)).collect();
    let by_hand: Vec<_> = stopped.iter_mut().filter(|case| !has_run(machine, case.run)).collect();
    report::note(format_args!("FAULT m{} crashes with its counters", machine.number));
    let hold = machine.crash();
    let calls = join_all(spared.into_iter().map(|(case, claim)| make_first(case, claim)));
    let answers = join_all(by_hand.into_iter().map(|case| people::insist(case, DIRECTOR, Way::MadeByHand)));
    join(calls, answers).await;
    drop(hold);
    liveness::wait_until_healthy().await;
    stopped.extend(give_back(claimed).await);
    stopped
}

fn has_run(machine: &Machine, run: &str) -> bool {
    let RunId(id) = run.parse().expect("the id of a run");
    machine.node().is_some_and(|node| node.replica(GroupId::Shard(id.shard)).leads)
}

async fn claim_payments(count: usize) -> Vec<(Case, Claim)> {
    let claim = async |mut case: Case| {
        case.prepare().await;
        let claim = case.claim_payment().await?;
        Some((case, claim))
    };
    let cases = super::start(&vec![Twist::TwoPayments; count]).await;
    join_all(cases.into_iter().map(claim)).await.into_iter().flatten().collect()
}

async fn make_first(case: &mut Case, claim: &Claim) -> Option<()> {
    claim.end_call(&case.make(claim, 1, Fate::Paid).await?).await
}

/// The server has ended most of these claims already.
async fn give_back(claimed: Vec<(Case, Claim)>) -> Vec<Case> {
    join_all(claimed.iter().map(|(_, claim)| claim.give_back())).await;
    claimed.into_iter().map(|(case, _)| case).collect()
}
