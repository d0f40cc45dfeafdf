//! No second effect happens that nobody has asked for, no different call is taken for a repeat, and the record never contradicts the
//! ledger of the [bank](super::bank) (TOOL-JOURNAL).
//!
//! Agents tell the ledger each call that they ask for, and people each call that they write off. For example, a script pays, and its next
//! try asks once for the same call. If the cluster allows a call that would pay again, the seed fails.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use quorate_proto::tools::CallOutcome;
use serde_json::Value;

use super::tool_calls::Recorded;
use crate::clients::payments::order::{BALANCE, Order, Origin, Request, Worker};
use crate::report;
use crate::rules::{self, PAY, Rules, ToolRule};
use crate::shared::Shared;
use crate::world::elapsed;

#[derive(Debug)]
struct Payment {
    order: Order,
    has_rule: bool,
    /// A person has said that it did not happen, or that she wants another one.
    is_written_off: bool,
}

/// What the bank knows of one step of a run.
#[derive(Default)]
struct Ledger {
    requests: Vec<Request>,
    payments: Vec<Payment>,
    /// What the bank has answered, by the number of the call.
    answers: BTreeMap<u64, String>,
    /// The people who have tried to write off each key.
    askers: BTreeMap<String, BTreeSet<&'static str>>,
    /// The key of each action that an agent has brought.
    keys: BTreeMap<u32, &'static str>,
    /// The actions that people have tried to skip, or to record as executed by hand.
    skipped: BTreeSet<u32>,
}

static LEDGERS: Shared<BTreeMap<String, Ledger>> = Shared::new(BTreeMap::new());

fn with_ledger<T>(run: &str, step: &str, work: impl FnOnce(&mut Ledger) -> T) -> T {
    LEDGERS.with(|ledgers| work(ledgers.entry(format!("{run}/{step}")).or_default()))
}

fn of_origin<T>(origin: &Origin, work: impl FnOnce(&mut Ledger) -> T) -> T {
    with_ledger(origin.run, origin.step, work)
}

/// Before an agent asks the cluster.
pub fn announce(request: &Request) {
    of_origin(&request.origin, |ledger| ledger.requests.push(request.clone()));
}

/// False for a repeat that the bank recognizes by its key.
pub fn would_pay(order: &Order) -> bool {
    of_origin(&order.request.origin, |ledger| {
        let mut is_repeat = false;
        for paid in ledger.with_key(order.key) {
            require!(paid.request.is_like(&order.request), "different calls have one key: {paid:?} and {order:?}");
            is_repeat |= paid.shows_key() && order.shows_key();
        }
        if is_repeat {
            report::count("event", "RepeatedKey");
        }
        order.request.tool != BALANCE && !is_repeat
    })
}

/// The number of the step's payments with this tool that nobody has written off.
pub fn count(request: &Request) -> usize {
    of_origin(&request.origin, |ledger| {
        ledger.standing().filter(|paid| paid.order.request.tool == request.tool).count()
    })
}

/// For an order that would pay.
pub fn check_is_meant(order: &Order) {
    let request = &order.request;
    let origin = &request.origin;
    of_origin(origin, |ledger| {
        let has_rule = request.always_had(request.asked, |_| true);
        let earlier = ledger.standing().filter(|paid| {
            let is_same_round = paid.order.request.origin.round == origin.round;
            paid.order.request.is_like(request) && (has_rule || paid.has_rule || is_same_round)
        });
        let earlier: Vec<_> = earlier.map(|paid| &paid.order).collect();
        let same: BTreeSet<_> =
            earlier.iter().filter(|paid| paid.request.is_same(request)).map(|paid| paid.key).collect();
        let in_try =
            ledger.requests.iter().filter(|old| old.origin.is_same_try(origin) && old.is_like(request)).count();
        let meant = if origin.worker == Worker::Model { 1 } else { in_try };
        require!(same.len() < meant, "nobody has asked for a second effect: {order:?} repeats {earlier:?}");

        let is_bound = request.always_had(ledger.requests[0].asked, |rule| !rule.arguments.is_empty());
        let is_reworded = is_bound && in_try == 1 && !ledger.was_asked_before(request);
        require!(!is_reworded || earlier.is_empty(), "only another note turns {earlier:?} into {order:?}");
        if !same.is_empty() {
            report::count("event", "MeantSecondEffect");
        }
    });
}

pub fn pay(order: &Order) {
    report::count("event", "Payment");
    let has_rule = order.request.always_had(order.request.asked, |_| true);
    let payment = Payment { order: order.clone(), has_rule, is_written_off: false };
    of_origin(&order.request.origin, |ledger| ledger.payments.push(payment));
}

pub fn keep_answer(order: &Order, text: &str) {
    of_origin(&order.request.origin, |ledger| {
        ledger.answers.insert(order.number, text.to_owned());
        ledger.keys.extend(order.action.map(|action| (action, order.key)));
    });
}

/// Without those that people have written off.
pub fn paid_actions(run: &str) -> Vec<Order> {
    with_ledger(run, PAY, |ledger| {
        ledger.standing().map(|paid| &paid.order).filter(|order| order.action.is_some()).cloned().collect()
    })
}

/// `None` if the bank has not paid the action.
pub fn paid_key(run: &str, action: u32) -> Option<&'static str> {
    with_ledger(run, PAY, |ledger| {
        ledger.keys.get(&action).copied().filter(|key| ledger.with_key(key).next().is_some())
    })
}

pub fn is_paid_or_skipped(run: &str, action: u32) -> bool {
    paid_key(run, action).is_some() || with_ledger(run, PAY, |ledger| ledger.skipped.contains(&action))
}

/// Before a person tells the cluster.
pub fn skip(run: &str, action: Option<u32>) {
    with_ledger(run, PAY, |ledger| ledger.skipped.extend(action));
}

/// A person looks for the key of a call.
pub fn has_paid(run: &str, call: &Recorded) -> bool {
    with_ledger(run, call.step, |ledger| ledger.with_key(&call.key).next().is_some())
}

/// A person no longer wants a call to count, nor the earlier ones with its key. That takes this number of `people`.
pub fn write_off(run: &str, call: &Recorded, by: &'static str, people: usize) {
    with_ledger(run, call.step, |ledger| {
        let askers = ledger.askers.entry(call.key.clone()).or_default();
        askers.insert(by);
        if askers.len() >= people {
            for paid in &mut ledger.payments {
                paid.is_written_off |= paid.order.key == call.key && paid.order.number <= u64::from(call.number);
            }
        }
    });
}

/// The cluster has answered a request with a recorded result.
pub fn check_repeat(request: &Request, answer: &Value) {
    report::count("event", "RecordedResult");
    require!(request.origin.worker != Worker::WithoutTries, "an agent of 0.3.0 would make the call of {answer}");
    require!(answer["receipt"].is_null(), "a call that is not made gets a receipt: {answer}");
    let recorded = &answer["recorded"];
    of_origin(&request.origin, |ledger| {
        require!(ledger.was_asked_before(request), "{request:?} is new, but gets {answer}");
        if recorded["outcome"] == "done" && request.tool != BALANCE {
            let mut payments = ledger.with_key(answer["key"].as_str().unwrap_or_default());
            require!(payments.any(|paid| paid.request.is_like(request)), "{request:?} is unpaid, but gets {answer}");
        }
        if recorded["byPerson"] == false && recorded["resultCut"] == false {
            let own = answer["call"].as_u64().and_then(|number| ledger.answers.get(&number));
            require!(own.is_some_and(|own| recorded["result"] == *own), "the bank has said {own:?}, and not {answer}");
        }
    });
}

/// `answer` is that of `quorate_end_call`.
pub fn check_outcome(origin: &Origin, answer: &Value, known: &str) {
    let outcome = answer["outcome"].as_str().unwrap_or(known);
    require!(outcome == known, "a call of {} is {known}, but is recorded as {outcome}", origin.run);
}

/// For a submission that the cluster has accepted.
pub fn check_required(origin: &Origin, asked: Duration) {
    of_origin(origin, |ledger| {
        let is_paid = |tool: &str, rule: &ToolRule| {
            let mut paid = ledger.payments.iter().map(|paid| &paid.order.request);
            paid.any(|paid| paid.tool == tool && rules::are_in(paid.arguments, &rule.arguments, &origin.numbers))
        };
        let is_met = |rules: &Rules| {
            rules.tools.get(origin.step).into_iter().flatten().all(|(tool, rule)| !rule.required || is_paid(tool, rule))
        };
        let is_met = rules::possible(origin.process, asked, elapsed()).into_iter().any(is_met);
        require!(origin.is_test || is_met, "{origin:?} completes its step without a required payment");
    });
}

/// `calls` are all that the journal has for the step.
pub fn check_record(run: &str, step: &str, calls: &[Recorded]) {
    with_ledger(run, step, |ledger| {
        let is_payment =
            |call: &&Recorded| call.outcome == CallOutcome::Done && call.tool != BALANCE && !call.is_by_hand;
        for call in calls.iter().filter(is_payment) {
            require!(ledger.with_key(&call.key).next().is_some(), "{run} says that an unpaid call is done: {call:?}");
        }
        for Payment { order, .. } in &ledger.payments {
            let call = calls.iter().find(|call| u64::from(call.number) == order.number && call.key == order.key);
            require!(
                call.is_some_and(|call| call.outcome != CallOutcome::NotExecuted),
                "{run} has {call:?} for {order:?}"
            );
        }
    });
}

impl Ledger {
    fn with_key(&self, key: &str) -> impl Iterator<Item = &Order> {
        self.payments.iter().map(|paid| &paid.order).filter(move |order| order.key == key)
    }

    fn standing(&self) -> impl Iterator<Item = &Payment> {
        self.payments.iter().filter(|paid| !paid.is_written_off)
    }

    /// The request itself is announced already.
    fn was_asked_before(&self, request: &Request) -> bool {
        self.requests.iter().filter(|old| old.is_same(request)).count() > 1
    }
}
