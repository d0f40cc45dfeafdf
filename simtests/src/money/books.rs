//! What the bank knows: the policies, each proposed payment, what people have allowed, and what is paid.
//!
//! Agents pay at the same time, so the bank often cannot know exactly what a counter holds. It knows two bounds. The counter has at least
//! what was paid before a request, and at most that and all payments that may have a reservation.

use std::collections::BTreeMap;
use std::time::Duration;

use agentprocess::time::Timestamp;

use super::calendar::{HOUR_MS, MINUTE_MS};
use super::limit::{Limit, Period};
use super::payment::Payment;
use super::policy::Policy;
use crate::shared::Shared;
use crate::world::{elapsed, world};

/// A rolling period counts from the reservation of a call, which is less than this away from the call.
const RESERVATION_MS_MAX: i64 = 3 * MINUTE_MS;

pub static BOOKS: Shared<Books> = Shared::new(Books { policies: Vec::new(), entries: BTreeMap::new(), is_calm: true });

/// A run, and the index of one of its payments.
pub type ActionId = (&'static str, usize);

pub struct Books {
    pub policies: Vec<Term>,
    pub entries: BTreeMap<ActionId, Entry>,
    /// No fault happens, and no limit still takes in earlier calls.
    pub is_calm: bool,
}

pub struct Term {
    pub policy: &'static Policy,
    /// The virtual time at which the cluster has confirmed the next policy.
    pub until: Duration,
}

#[derive(Clone, Copy, Debug)]
pub struct Moment {
    pub elapsed: Duration,
    pub time: Timestamp,
}

#[derive(Debug)]
pub struct Entry {
    pub payment: Payment,
    /// When an agent first asked to make it in this round. No reservation outlasts a round.
    pub asked: Option<Moment>,
    pub paid: Option<Paid>,
    /// The oldest first.
    pub acceptances: Vec<Acceptance>,
    /// The names of the limits whose question a director has answered with a return.
    pub waivers: Vec<&'static str>,
}

#[derive(Debug)]
pub struct Paid {
    pub at: Moment,
    /// The number of its policy.
    pub policy: u64,
    /// The limits that it had to fit without any exception.
    pub fitted: Vec<Limit>,
}

/// An approver has read that the payment does not fit a limit, and has sent that with her approval.
#[derive(Debug)]
pub struct Acceptance {
    pub name: String,
    pub person: &'static str,
    /// The total that she has accepted. The finding of a repeat shows no number.
    pub total: Bounds,
    /// `None` if the policy may have changed between her reading and her approval.
    pub limit: Option<Limit>,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct Bounds {
    pub least: u64,
    pub most: u64,
}

impl Bounds {
    pub fn plus(self, amount: u64) -> Self {
        Self { least: self.least + amount, most: self.most + amount }
    }
}

impl Moment {
    pub fn now() -> Self {
        Self { elapsed: elapsed(), time: world().now() }
    }
}

impl Entry {
    pub fn new(payment: Payment) -> Self {
        Self { payment, asked: None, paid: None, acceptances: Vec::new(), waivers: Vec::new() }
    }
}

impl Paid {
    pub fn surely_counts(&self, limit: &Limit, time: Timestamp) -> bool {
        self.counts(limit, time, -RESERVATION_MS_MAX)
    }

    fn counts(&self, limit: &Limit, time: Timestamp, margin_ms: i64) -> bool {
        match limit.period {
            Period::OncePerInvoice | Period::Calendar(..) => !limit.restarts_between(self.at.time, time),
            Period::Hours(hours) => time.0 < self.at.time.0 + hours * HOUR_MS + margin_ms,
        }
    }
}

impl Books {
    pub fn entry(&mut self, id: ActionId) -> &mut Entry {
        self.entries.get_mut(&id).expect("a proposed action")
    }

    pub fn latest_policy(&self) -> &'static Policy {
        self.policies.last().expect("a published process").policy
    }

    /// Those that a shard may have had at some time since then.
    pub fn policies_since(&self, since: Moment) -> Vec<&'static Policy> {
        self.policies.iter().filter(|term| since.elapsed <= term.until).map(|term| term.policy).collect()
    }

    pub fn only_policy_since(&self, since: Moment) -> Option<&'static Policy> {
        (self.policies_since(since).len() == 1).then(|| self.latest_policy())
    }

    /// What the paid actions that `is_chosen` accepts take from the room for a payment.
    pub fn sum(&self, limit: &Limit, payment: &Payment, is_chosen: impl Fn(&Paid) -> bool) -> u64 {
        let chosen = self.entries.values().filter(|entry| entry.paid.as_ref().is_some_and(&is_chosen));
        chosen.map(|entry| limit.taken_by(&entry.payment, payment)).sum()
    }

    /// What the counter of an unpaid action has held of other actions, at any time since then.
    pub fn used(&self, limit: &Limit, id: ActionId, since: Moment) -> Bounds {
        let payment = &self.entries[&id].payment;
        let is_certain = |paid: &Paid| paid.at.elapsed < since.elapsed && paid.surely_counts(limit, world().now());
        let is_possible = |entry: &Entry| {
            entry.asked.is_some()
                || entry.paid.as_ref().is_some_and(|paid| paid.counts(limit, since.time, RESERVATION_MS_MAX))
        };
        let possible = self.entries.iter().filter(|(other, entry)| **other != id && is_possible(entry));
        Bounds {
            least: self.sum(limit, payment, is_certain),
            most: possible.map(|(_, entry)| limit.taken_by(&entry.payment, payment)).sum(),
        }
    }
}
