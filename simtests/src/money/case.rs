//! One run of the story. Its clients repeat each request until it has an answer, so the bank knows what has taken effect.

use std::collections::BTreeMap;

use agentprocess::time::Timestamp;
use serde_json::{Value, json};

use super::PROCESS;
use super::books::{ActionId, BOOKS, Entry};
use super::payment::{PIN, Payment, Tool, reference_of};
use crate::clients::call::Call;
use crate::clients::payments::TREASURER;
use crate::dice::dice;
use crate::invariants::{liveness, pages, progress};
use crate::questions::people::CLERK;
use crate::rules::PAY;
use crate::world::world;

#[derive(Debug)]
pub struct Case {
    pub run: &'static str,
    /// Those of its actions, in their order. All have the same tool.
    pub payments: Vec<Payment>,
    /// As the bank should get them.
    pub arguments: Vec<Value>,
    /// A correction changes them.
    pub numbers: Vec<u32>,
    /// The step that follows the proposal.
    pub route: &'static str,
    /// Who has given each approval that counts.
    pub approvers: BTreeMap<&'static str, &'static str>,
    /// The orders on the last page that each approval has approved, also if it no longer counts.
    pub approved_pages: BTreeMap<&'static str, Vec<Value>>,
    /// The orders that the bank has got. `None` stands for a skipped action.
    pub ledger: Vec<Option<Value>>,
    /// The names of the limits that have stopped the next action.
    pub stopped_by: Vec<&'static str>,
    pub paused_until: Timestamp,
    /// It goes on in a later round.
    pub waits_for_room: bool,
    pub has_ended: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Goal {
    Approved,
    Paid,
}

/// `None` if the call is refused.
pub async fn insist(call: &'static Call) -> Option<&'static Value> {
    let attempt = async || call.attempt().await.ok_or_else(|| format!("{call:?} gets no answer"));
    liveness::watch(attempt).await.result.as_ref().ok()
}

/// Some payments have a secret, and some follow an earlier one.
fn any_arguments(payments: &[Payment]) -> Vec<Value> {
    let mut all = Vec::new();
    for (position, payment) in payments.iter().enumerate() {
        let mut arguments = payment.any_arguments(position);
        if let Some(earlier) = dice().any(&all).filter(|_| dice().percent(40)) {
            arguments["follows"] = reference_of(&earlier);
        }
        if dice().percent(20) {
            arguments["pin"] = json!(PIN);
        }
        all.push(arguments);
    }
    all
}

impl Case {
    pub async fn start() -> Self {
        let started = insist(Call::write(CLERK, "start_run", json!({ "process": PROCESS, "inputs": {} }))).await;
        let run = started.and_then(|view| view["run"]["id"].as_str()).expect("the clerk may start runs");
        let tool = if dice().percent(60) { Tool::Card } else { Tool::Transfer };
        let payments: Vec<_> = (0..dice().of(&[1, 1, 2, 3, 3])).map(|_| Payment::generate(tool)).collect();
        let mut case = Self {
            run,
            arguments: any_arguments(&payments),
            numbers: (1..).take(payments.len()).collect(),
            route: PAY,
            payments,
            approvers: BTreeMap::new(),
            approved_pages: BTreeMap::new(),
            ledger: Vec::new(),
            stopped_by: Vec::new(),
            paused_until: Timestamp(0),
            waits_for_room: false,
            has_ended: false,
        };
        case.book_as_unapproved();
        case
    }

    /// For new or amended payments. No approval counts for them, and no finding is accepted.
    pub fn book_as_unapproved(&mut self) {
        self.approvers.clear();
        BOOKS.with(|books| {
            books.entries.retain(|(run, _), _| *run != self.run);
            for (index, payment) in self.payments.iter().enumerate() {
                books.entries.insert((self.run, index), Entry::new(payment.clone()));
            }
        });
    }

    /// The first action that is neither paid nor skipped.
    pub fn next_id(&self) -> ActionId {
        (self.run, self.ledger.len())
    }

    pub fn next_number(&self) -> u32 {
        self.numbers[self.ledger.len()]
    }

    /// The index of the earlier payment whose result these arguments need.
    pub fn needed_by(&self, arguments: &Value) -> Option<usize> {
        self.arguments.iter().position(|earlier| reference_of(earlier) == arguments["follows"])
    }

    pub fn has_secret(&self) -> bool {
        self.arguments.iter().any(|arguments| arguments["pin"] == PIN)
    }

    /// Ends early if a limit lets the run wait for room.
    pub async fn play_until(&mut self, goal: Goal) {
        let try_moves = async move || self.make_moves(goal).await.ok_or_else(|| format!("{self:?} does not go on"));
        progress::check_ends(try_moves).await;
    }

    /// `None` if a move has failed, or if the step has a short pause.
    async fn make_moves(&mut self, goal: Goal) -> Option<()> {
        if world().now() < self.paused_until {
            return self.waits_for_room.then_some(());
        }
        let get_run = Call::read(TREASURER, "get_run", json!({ "runId": self.run }));
        let mut view = insist(get_run).await?;
        while view["run"]["ended"].is_null() {
            let ready = view["steps"].as_array()?.iter().find(|step| step["state"] == "ready");
            view = match view["workItems"].get(0) {
                Some(item) if item["kind"] == "approve" => {
                    self.decide_approval(view["workItems"].as_array()?).await?;
                    insist(get_run).await?
                }
                Some(item) => self.answer(item).await?,
                None if ready?["id"] != PAY => self.propose().await?,
                None if goal == Goal::Approved => return Some(()),
                None => self.pay().await?,
            };
        }
        progress::check_has_no_open_action(self);
        self.has_ended = true;
        pages::check_ledger(self);
        Some(())
    }

    pub fn decision(&self, person: &str, item: &Value, decision: &str) -> &'static Call {
        let arguments = json!({
            "runId": self.run, "workItemId": item["id"], "snapshot": item["snapshot"],
            "decision": decision, "note": "checked",
        });
        Call::write(person, "decide", self.with_request_id(arguments))
    }

    /// Such a request needs no other shard than that of the run.
    pub fn with_request_id(&self, mut arguments: Value) -> Value {
        arguments["requestId"] = json!(format!("{}:request-{:x}", self.run, dice().roll()));
        arguments
    }
}
