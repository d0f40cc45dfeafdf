//! The agents. They bring the bank only the calls that the cluster has allowed.

use std::cell::Cell;

use futures_util::future::join;
use serde_json::{Value, json};

use super::bank::EntryKind;
use super::claim::Claim;
use super::features::Feature;
use super::order::{BATCH, Order};
use super::page::{Action, actions_of_run, limits_in, list};
use super::policy::{AFTER_PAYMENTS, ASSESS, CHOOSE, END, PAY, REVIEW};
use super::way::{self, CallNumber, Method, Route};
use super::{Mood, Swarm, faults, requests};
use crate::clients::OPERATOR;
use crate::clients::call::Call;
use crate::clients::payments::claim::work;
use crate::dice::dice;
use crate::invariants::{budgets, consents, effects, lost_calls, maximums, progress};
use crate::rare::{self, RareState};
use crate::report;
use crate::world::{sleep_ms, world};

pub const SCHEMA: &str = "3f2a";
/// Proposals name the first.
pub const DESTINATIONS: [&str; 3] = ["https://bank.example", "https://test.bank.example", "https://other.example"];

/// What the bank does with an order, and what the agent learns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Paid,
    Refused,
    PaidWithError,
    RequestLost,
    AnswerLost,
    /// The agent reports a time-out, and later gets the answer.
    AnswerLate,
    /// The agent ends after the payment, so its lease runs out.
    AgentLost,
    /// The bank is down, so the agent escalates.
    Unreachable,
}

/// The true outcome of a call that an agent has reported as unknown.
pub struct LateAnswer {
    entry: usize,
    call: &'static Call,
}

impl Swarm {
    /// Returns whether an agent has got the step.
    pub async fn work(&mut self, case: usize, run: &'static str, step: &'static str) -> bool {
        let Some(claim) = Claim::take(run, step).await else { return false };
        match way::name_of(step) {
            CHOOSE => self.choose_route(case, &claim).await,
            ASSESS if self.cannot_read_invoice(case) => claim.escalate("I cannot read the invoice.").await,
            ASSESS => self.propose(case, &claim, Route::of_step(step)).await,
            PAY if self.bank.cases[case].run.orders.is_empty() => claim.escalate("Nothing is proposed.").await,
            AFTER_PAYMENTS => self.complete_payment(case, &claim).await,
            _ => self.pay(case, &claim).await,
        }
        true
    }

    fn cannot_read_invoice(&self, case: usize) -> bool {
        self.bank.has(Feature::ByHand) && !self.bank.cases[case].has_old_start && self.happens(15)
    }

    pub fn may_choose_way(&self, case: usize) -> bool {
        !(self.bank.cases[case].has_old_start && self.proposed_cases.contains(&case))
    }

    async fn choose_route(&mut self, case: usize, claim: &Claim) {
        if self.may_choose_way(case) {
            self.bank.cases[case].way.route = dice().of(self.bank.policy.paying_routes());
        }
        let next = self.bank.cases[case].way.route.step(ASSESS);
        claim.send("submit", work(1, Some(&next))).await.expect("each route is open");
    }

    /// A person answers `item` while an agent works in the other branch. Returns whether the agent has got its step.
    pub async fn work_beside(
        &mut self,
        case: usize,
        run: &'static str,
        step: &'static str,
        item: Option<&'static Value>,
    ) -> bool {
        let Some(claim) = Claim::take(run, step).await else { return false };
        if let Some(item) = item {
            self.answer(case, item).await;
        }
        if claim.send("submit", work(1, None)).await.is_none() {
            progress::check_lost_work(super::read_run(run).await);
        }
        true
    }

    async fn pay(&mut self, case: usize, claim: &Claim) {
        let method = Method::of_step(claim.step).expect("a step that pays");
        let is_done = match method {
            Method::Transfer | Method::Cheque => self.execute_actions(case, claim).await,
            Method::Card => self.pay_by_card(case, claim).await,
        };
        if is_done {
            self.complete_payment(case, claim).await;
            progress::check_is_done(&self.bank, case, method);
        }
    }

    async fn complete_payment(&self, case: usize, claim: &Claim) {
        let route = self.route_after(case, claim.step);
        claim.send("submit", work(1, route.as_deref())).await.expect("a step is done after its last call");
    }

    /// Returns whether the agent can complete the step.
    async fn execute_actions(&mut self, case: usize, claim: &Claim) -> bool {
        let actions = actions_of_run(OPERATOR, claim.run.parse().expect("the id of a run")).await;
        for open in list(&claim.view["extensions"]["tools"]["actions"]["make"]) {
            let action = actions.iter().find(|action| open["action"] == action.number).expect("an action of the run");
            let Some(answer) = self.begin(case, claim, action).await else {
                self.bank.note_stop(case);
                return false;
            };
            consents::check_arguments(claim.run, &action.order, &Order::read(&answer["arguments"]));
            if !self.bring_to_bank(case, claim, &action.order, answer).await {
                return false;
            }
        }
        true
    }

    /// `None` unless the agent may make the call. Its claim has ended then.
    async fn begin(&mut self, case: usize, claim: &Claim, action: &Action) -> Option<&'static Value> {
        let Action { number, order, .. } = action;
        self.bank.cases[case].requested.push(order.clone());
        let schema = if self.happens(4) { dice().of(&["same:77c0", "differs:3f2a", SCHEMA]) } else { "same:3f2a" };
        let mut fields = json!({ "action": number, "schema": schema });
        let tool = self.bank.cases[case].run.way.for_method(order.method).tool;
        let is_bound = claim.view["extensions"]["tools"]["actions"]["definitions"][tool]["destination"].is_string();
        let moved = (is_bound && self.happens(4)).then(|| dice().of(&DESTINATIONS[1..]));
        if is_bound {
            fields["destination"] = moved.unwrap_or(DESTINATIONS[0]).into();
        }
        let begin = claim.write("quorate_begin_action", fields);
        if self.happens(4) {
            faults::pause_writes(claim.run, tool, begin).await;
            return None;
        }
        let changes_limits = self.happens(12) && self.may_change_limits();
        let has_outage = self.happens(if changes_limits { 50 } else { 10 });
        let has_rules = Cell::new(!changes_limits);
        let change = async {
            if changes_limits {
                self.draw_other_limits();
                self.bind().await;
                has_rules.set(true);
            }
        };
        // The call comes as soon as its shard has the new limits, and so often before their counters have the earlier calls.
        let call = async {
            while !has_rules.get() && !faults::is_recounting(Some(claim.run)) {
                sleep_ms(1).await;
            }
            join(requests::call(begin), faults::silence_other_shard(claim.run, has_outage)).await.0
        };
        let (answer, ()) = join(call, change).await;
        let answer = answer.unwrap_or_else(|error| panic!("{} cannot begin action {number}: {error}", claim.run));
        if !answer["call"].is_null() {
            moved.inspect(|destination| consents::check_destination(&self.bank, case, destination));
            return Some(answer);
        }
        let note = match answer["waiting"]["reason"].as_str() {
            Some(reason) if reason.contains("has no room") => reason,
            Some(reason) => {
                if reason.contains("takes in the earlier calls") {
                    rare::reach(RareState::WaitForRecount);
                }
                return None;
            }
            None => super::open_note(claim.run, Some(claim.step)).await,
        };
        let limits = limits_in(note, &self.bank.policy);
        if !limits.is_empty() {
            self.bank.mark(Feature::Limits, [order]);
            self.bank.mark(Feature::SeveralLimits, (limits.len() > 1).then_some(order));
            for limit in &limits {
                budgets::check_stop(&self.bank, case, order, limit);
            }
        }
        None
    }

    /// `begun` is the answer that allows the call. Returns whether the agent can go on.
    pub async fn bring_to_bank(&mut self, case: usize, claim: &Claim, order: &Order, begun: &'static Value) -> bool {
        let number = begun["call"].as_u64().expect("a call");
        let troubles = [
            Fate::Refused,
            Fate::PaidWithError,
            Fate::RequestLost,
            Fate::AnswerLost,
            Fate::AnswerLate,
            Fate::AgentLost,
            Fate::Unreachable,
            Fate::Unreachable,
        ];
        let fate = if self.bank.has(Feature::Maximum) && self.happens(25) {
            Fate::Unreachable
        } else if self.happens(35) {
            dice().of(&troubles)
        } else {
            Fate::Paid
        };
        report::note(format_args!("call {number} of {} brings the bank {order:?}: {fate:?}", claim.run));
        let is_paid = !matches!(fate, Fate::Refused | Fate::RequestLost | Fate::Unreachable);
        let call = CallNumber::new(claim.step, number);
        let mut entry = self.bank.entry(case, order, EntryKind::Call(call), is_paid);
        entry.is_denied = fate == Fate::Unreachable;
        entry.key = Some(begun["key"].as_str().expect("an idempotency key"));
        effects::check_key(&self.bank, &entry);
        effects::check_call(&self.bank, &entry);
        lost_calls::check_call(&self.bank, &entry);
        if order.is_action() {
            maximums::check_call(&self.bank, &entry);
            entry.caused_by.extend(consents::check_call(&self.bank, &entry));
            entry.caused_by.extend(budgets::check_call(&self.bank, &entry));
        }
        let last_try =
            self.bank.entries_of(case).filter(|it| it.order == *order && it.way == entry.way && !it.is_lost).last();
        entry.caused_by.extend(last_try.and_then(|it| it.retried_by));
        let index = self.bank.entries.len();
        self.bank.entries.push(entry);

        let end = |outcome, result| {
            claim.write("quorate_end_call", json!({ "call": number, "outcome": outcome, "result": result }))
        };
        let done = end("done", json!({ "id": super::transfer_id(index), "batch": BATCH }).to_string());
        let report = match fate {
            Fate::Paid => done,
            Fate::Refused | Fate::PaidWithError => end("failed", "The bank has a fault.".to_owned()),
            Fate::RequestLost | Fate::AnswerLost | Fate::AnswerLate => end("unknown", "No answer.".to_owned()),
            Fate::Unreachable => end("not_made", "The port is closed.".to_owned()),
            Fate::AgentLost => return false,
        };
        requests::call(report).await.expect("the holder of a claim ends its call");
        self.late_answers.extend((fate == Fate::AnswerLate).then_some(LateAnswer { entry: index, call: done }));
        if fate == Fate::Unreachable {
            claim.escalate("The bank is down.").await;
        } else if matches!(fate, Fate::Refused | Fate::PaidWithError) && !order.is_action() {
            // The server asks a person only about a failed action.
            claim.escalate("The charge has failed.").await;
        }
        fate == Fate::Paid
    }

    pub async fn report_late_answer(&mut self) {
        let Some(LateAnswer { entry, call }) = self.late_answers.pop() else { return };
        if requests::call(call).await.is_ok() {
            report::note(format_args!("an agent reports late that {:?} is done", self.bank.entries[entry]));
            let entry = &mut self.bank.entries[entry];
            entry.corrected_at = entry.is_denied.then(|| world().now()).or(entry.corrected_at);
            entry.is_denied = false;
        }
    }

    /// `None` if the step has only one route. A run comes back at most twice.
    pub fn route_after(&self, case: usize, step: &str) -> Option<String> {
        (way::name_of(step) == self.bank.policy.last_payment()).then_some(())?;
        let (routes, run) = (self.bank.policy.routes_after_payment(), &self.bank.cases[case].run);
        let next = match self.mood {
            Mood::Careless if run.proposals < 3 => dice().any(&[routes, routes.get(1..2).unwrap_or_default()].concat()),
            Mood::Demanding if run.proposals < 3 => Some(REVIEW),
            Mood::Careless | Mood::Demanding | Mood::Willing => routes.first().copied(),
        };
        next.map(|next| if next == END { next.to_owned() } else { run.way.route.step(next) })
    }
}
