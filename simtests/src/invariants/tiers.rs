//! Each payment has the approvals that its amount needs, by different people. No run needs more than those.
//!
//! For example, the upper tier begins above €49.40, and a run pays 2,470 and 2,471 cents. If one approval is enough for that, the seed
//! fails. An amount that a tier cannot judge needs that tier.

use serde_json::Value;

use crate::money::books::BOOKS;
use crate::money::case::Case;
use crate::money::payment::Payment;
use crate::money::policy::{LOWER_TIER, Policy};
use crate::rare::{self, RareState};
use crate::report;
use crate::rules::PAY;

/// All policies of a seed have the same tiers.
fn policy() -> &'static Policy {
    BOOKS.with(|books| books.latest_policy())
}

fn needed_approvals(payments: &[Payment]) -> Vec<&'static str> {
    policy().tiers.iter().filter(|tier| tier.is_needed(payments)).map(|tier| tier.approval).collect()
}

/// Whether the route has each approval that these payments need.
pub fn are_on_route(payments: &[Payment], route: &str) -> bool {
    let needed = needed_approvals(payments);
    match route {
        PAY => needed.is_empty(),
        LOWER_TIER => needed.iter().all(|approval| *approval == LOWER_TIER),
        _ => true,
    }
}

/// For the last order in the ledger.
pub fn check_payment(case: &Case, arguments: &Value) {
    require!(*arguments == case.arguments[case.ledger.len() - 1], "nobody has proposed {arguments}: {case:?}");
    let mut people = Vec::new();
    for approval in needed_approvals(&case.payments) {
        let Some(person) = case.approvers.get(approval) else {
            violated!("a run pays without the approval {approval}: {case:?}")
        };
        if people.contains(person) {
            require!(policy().same_approver, "{person} has given both tiers: {case:?}");
            report::count("event", "SameApprover");
        }
        people.push(*person);
    }
    if people.len() > 1 {
        rare::reach(RareState::TwoTiers);
    }
}

pub fn check_refused_route(case: &Case, route: &str) {
    require!(
        !are_on_route(&case.payments, route),
        "the route to {route} is refused, although it has all needed tiers: {case:?}"
    );
}

pub fn check_refused_approver(case: &Case, person: &str) {
    let is_excluded = !policy().same_approver && case.approvers.values().any(|earlier| *earlier == person);
    require!(is_excluded, "{person} may not decide, although no rule excludes her: {case:?}");
    report::count("event", "RefusedSecondTier");
}
