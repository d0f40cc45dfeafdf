//! The agents of the story. They find payments only in the work list, as a worker does, and they make no wrong calls.

use quorate_proto::tools::CallAnswer;
use serde_json::json;

use super::case::{Case, Twist};
use super::people::{self, DIRECTOR};
use super::policy::{BUDGET, BUDGET_ABOVE, RECHECK, RELEASE, REVIEW, THRESHOLD};
use crate::clients::call::Call;
use crate::clients::payments::actions::SCHEMAS;
use crate::clients::payments::claim::{Claim, work};
use crate::clients::payments::order::{CHEQUE, Fate, Report};
use crate::clients::payments::{PAYER, treasurer};
use crate::dice::dice;
use crate::invariants::exclusions::{self, Way};
use crate::rules::PAY;
use crate::world::sleep_ms;

/// More than the story has ready at one time.
const LISTED_MAX: usize = 50;

impl Case {
    pub async fn is_listed(&self) -> Option<bool> {
        let list = Call::read(PAYER, "get_work", json!({ "process": self.process, "limit": LISTED_MAX }));
        Some(list.send().await?["items"].as_array()?.iter().any(|item| item["runId"] == self.run))
    }

    pub async fn propose(&self) -> Option<()> {
        let mut claim = Claim::of_step(self.process, self.run, "assess").await?;
        claim.schema = Some(SCHEMAS[0]);
        let submitted = self.propose_in(&claim).await;
        if submitted.is_none() {
            claim.give_back().await;
        }
        submitted
    }

    async fn propose_in(&self, claim: &Claim) -> Option<()> {
        if !claim.tools_to_propose().is_empty() {
            for (invoice, amount) in (self.first_invoice..).zip(&self.amounts) {
                let payee = format!("payee-{}", self.payee);
                let arguments = json!({ "amount": amount, "to": payee, "invoice": format!("INV-{invoice}") });
                claim.begin_call(CHEQUE, &arguments).await?;
            }
        }
        let route = match self.amounts.iter().sum::<u64>() {
            _ if self.input > BUDGET_ABOVE => BUDGET,
            sum if sum > THRESHOLD || self.is_reworked => RELEASE,
            _ => PAY,
        };
        claim.submit(work(1, Some(route))).await.map(drop)
    }

    pub async fn claim_payment(&self) -> Option<Claim> {
        let mut claim = Claim::of_step(self.process, self.run, PAY).await?;
        claim.has_local_ids = true;
        Some(claim)
    }

    pub async fn pay(&mut self) -> Option<()> {
        let claim = self.claim_payment().await?;
        let submitted = self.pay_in(&claim).await;
        if submitted.is_none() {
            claim.give_back().await;
        }
        submitted
    }

    async fn pay_in(&mut self, claim: &Claim) -> Option<()> {
        for action in claim.actions_to_make() {
            let report = self.make(claim, action, self.next_fate()).await?;
            if matches!(self.twist, Twist::LateAnswer | Twist::Correction) {
                return self.overlook(claim, &report).await;
            }
            claim.end_call(&report).await?;
            (report.known == "done").then_some(())?;
        }
        claim.submit(work(1, Some(self.route_after_payment()))).await.map(drop)
    }

    pub fn route_after_payment(&self) -> &'static str {
        let reviews = [(Twist::Rework, REVIEW), (Twist::ByHandAndRework, RECHECK)];
        let review = reviews.into_iter().find(|(twist, _)| *twist == self.twist && !self.is_reworked);
        review.map_or("end", |(_, step)| step)
    }

    fn next_fate(&self) -> Fate {
        let is_first = self.orders == 0;
        if is_first && self.twist == Twist::FailedCall {
            dice().of(&[Fate::Refused, Fate::Refused, Fate::PaidWithError])
        } else if is_first && self.twist == Twist::UnknownCall {
            dice().of(&[Fate::RequestLost, Fate::RequestLost, Fate::AnswerLost])
        } else {
            Fate::Paid
        }
    }

    /// Brings the bank the call of an action. `None` if the cluster has not allowed it.
    pub async fn make(&mut self, claim: &Claim, action: u32, fate: Fate) -> Option<Report> {
        self.current = Some(action);
        let order = claim.begin_action(action, SCHEMAS[usize::from(self.twist == Twist::ChangedTool)]).await?;
        exclusions::check_call(self.run, Some(action));
        self.orders += 1;
        Some(order.send(fate))
    }

    /// The bank has paid, but the agent stops waiting for its answer. The truth comes out after the end of the run.
    async fn overlook(&mut self, claim: &Claim, report: &Report) -> Option<()> {
        claim.end_call(&report.timed_out()).await?;
        claim.give_back().await;
        people::insist(self, DIRECTOR, Way::Settle(CallAnswer::NotHappened)).await?;
        self.is_taken_over = true;
        treasurer::cancel(self.run).await?;
        // Mostly long enough for the counters to drop the call.
        sleep_ms(dice().of(&[0, 4500, 4500, 4500])).await;
        if self.twist == Twist::LateAnswer {
            return claim.end_call(report).await;
        }
        people::correct(self).await
    }
}
