//! A bound call is done, and people ask for a second effect. Actions never have one.

use quorate_proto::tools::CallAnswer;
use serde_json::json;

use super::case::{Case, Twist};
use super::people::{self, DIRECTOR, SECOND_DIRECTOR, SUSPECTS};
use super::policy::{BOUND_PROCESS, BUDGET_ABOVE};
use crate::clients::payments::claim::{Claim, work};
use crate::clients::payments::order::{CHEQUE, Fate};
use crate::dice::dice;
use crate::invariants::exclusions::{self, Way};

pub async fn play() -> Option<()> {
    let mut case = Case::start_with_input(BOUND_PROCESS, Twist::Plain, BUDGET_ABOVE + 1).await?;
    case.prepare().await;
    let claim = case.claim_payment().await?;
    pay(&case, &claim).await?;
    claim.write("escalate", json!({ "note": "The payee wants it once more." })).send().await?;
    let suspects = [dice().of(&SUSPECTS), dice().of(&SUSPECTS), dice().of(&SUSPECTS)];
    for person in suspects.into_iter().chain([DIRECTOR, SECOND_DIRECTOR]) {
        people::insist(&mut case, person, dice().of(&[Way::Settle(CallAnswer::Again), Way::Free])).await;
    }
    // A freed call leaves the step with people.
    people::insist(&mut case, DIRECTOR, Way::Return).await;
    let claim = case.claim_payment().await?;
    pay(&case, &claim).await;
    claim.submit(work(1, Some("end"))).await.map(drop)
}

async fn pay(case: &Case, claim: &Claim) -> Option<()> {
    let order = claim.order(CHEQUE, &json!({ "amount": case.input })).await?;
    exclusions::check_call(case.run, None);
    claim.end_call(&order.send(Fate::Paid)).await
}
