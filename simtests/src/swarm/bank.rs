//! What the bank knows: each payment with its true invoice, and what people have decided. It reads no journal, and shares no code with
//! the server. The invariants `effects`, `consents`, `budgets`, `progress` and `books` judge by it.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::Timestamp;

use super::features::Feature;
use super::order::{Link, Order};
use super::policy::Policy;
use super::way::{CallNumber, Method, Way};

pub struct Bank {
    pub policy: Policy,
    /// Counts the changes of the limits.
    pub policy_changes: usize,
    /// When the owner last changed the bindings before the upgrade.
    pub bound_at_old_level: Option<Timestamp>,
    /// Counts the attempts at a retry that have got no call. They still take room in the limits that have not stopped them.
    stopped_retries: usize,
    pub cases: Vec<Case>,
    /// In the order of their times.
    pub entries: Vec<Entry>,
    /// The features that have acted on each invoice.
    pub features: BTreeMap<usize, BTreeSet<Feature>>,
    /// The invoices about which a person has told the server something wrong.
    pub misreported: BTreeSet<usize>,
    pub erased_runs: BTreeSet<&'static str>,
    pub has_been_restored: bool,
}

/// One request to pay some invoices. After a restore, its run can have another id.
#[derive(Clone, Debug, Default)]
pub struct Case {
    pub number: usize,
    /// The invoices as the agent has last worded them.
    pub wanted: Vec<Order>,
    /// The way that the agent has last chosen.
    pub way: Way,
    /// Whether one of its runs has begun at the previous feature level, whose rules look only at one step and one tool.
    pub has_old_start: bool,
    /// Each invoice that an approver has corrected to another one, with that other one.
    pub replaced_invoices: Vec<(usize, usize)>,
    /// The orders for which an agent has asked to begin a call. Only those can have an intent record.
    pub requested: Vec<Order>,
    /// Whether a restore has taken back a change of its run.
    pub has_lost_moves: bool,
    /// Whether an agent had asked to begin a call before a restore. The restore can take its intent record for a lost call.
    pub has_restored_intents: bool,
    /// A restore takes this part back.
    pub run: Run,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Run {
    /// `None` before its start.
    pub id: Option<&'static str>,
    /// The actions of the last proposal, with its amendments. Empty if a person has completed the step in place of the agent.
    pub orders: Vec<Order>,
    /// The order that the same step has put into its output.
    pub card_order: Option<Order>,
    /// The way of that proposal.
    pub way: Way,
    pub consents: Vec<Consent>,
    /// The person who has typed each corrected value. The agent's own value has no entry.
    pub correctors: BTreeMap<Argument, &'static str>,
    pub waivers: Vec<Waiver>,
    /// The notes of the questions about a changed tool that a person has returned.
    pub accepted_changes: Vec<String>,
    /// Tries that only a restore has recorded, and that a person has denied. Each has the count of policy changes until then.
    pub denied_intent_records: Vec<(Order, usize)>,
    pub proposals: usize,
    pub corrections: usize,
    pub is_stopped: bool,
    pub has_ended: bool,
    pub waits_for_owner: bool,
    /// Grows with each move.
    pub moves: usize,
}

/// Names one argument of one order in a list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Argument {
    invoice: usize,
    link: Link,
    pointer: &'static str,
}

/// An approval, or its renewal.
#[derive(Clone, Debug, PartialEq)]
pub struct Consent {
    pub approval: &'static str,
    pub by: &'static str,
    pub at: Timestamp,
    /// Those on her page.
    pub orders: Vec<Order>,
    pub is_renewal: bool,
    /// How long her page has said that it is valid.
    pub valid_ms: Option<i64>,
}

/// While it stays the same, no counter grows.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct State {
    policy_changes: usize,
    entries: usize,
    stopped_retries: usize,
}

/// One person's permission for an order to go past a limit.
#[derive(Clone, Debug, PartialEq)]
pub struct Waiver {
    pub order: Order,
    pub limit: &'static str,
    pub by: &'static str,
    /// The [state](Bank::state) for which her page has promised that nobody is asked again.
    pub promised_for: Option<State>,
}

/// Something that has happened to an order.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Entry {
    pub case: usize,
    pub run: &'static str,
    pub order: Order,
    pub way: Way,
    pub at: Timestamp,
    pub kind: EntryKind,
    /// The idempotency key, if the bank has got one.
    pub key: Option<&'static str>,
    /// Whether the money has moved.
    pub is_paid: bool,
    /// Whether the server has been told that it did not happen.
    pub is_denied: bool,
    /// When the server has learned that it did happen, after all.
    pub corrected_at: Option<Timestamp>,
    /// Whether a question has since warned a person of it.
    pub is_shown: bool,
    /// Whether a restore has gone back to a time before it.
    pub is_lost: bool,
    /// Whether an approver has typed one of its values.
    pub is_corrected: bool,
    /// Whether a page has since shown its values or its key, or has said that a lost call was corrected.
    pub is_described: bool,
    /// Whether a person has paid it without any proposal, so that the server cannot know its values.
    pub is_unrecorded: bool,
    /// Whether a completion has found a call of unknown outcome, which the bank may never have got.
    pub has_open_call: bool,
    /// Whether a person has approved it, or has let it pass a limit.
    pub has_consent: bool,
    /// The people without whom it would not have happened.
    pub caused_by: BTreeSet<&'static str>,
    /// The person who has let it be tried again.
    pub retried_by: Option<&'static str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryKind {
    /// An agent has got the call with this number.
    Call(CallNumber),
    /// A person has recorded it as executed by hand.
    ByHand,
    /// A person has completed the step while it was open.
    Completion,
    Skip,
}

impl Argument {
    pub fn new(order: &Order, pointer: &'static str) -> Self {
        Self { invoice: order.invoice, link: order.link, pointer }
    }

    pub fn is_of(&self, order: &Order) -> bool {
        self.invoice == order.invoice && self.link == order.link
    }
}

impl Case {
    /// An approver has corrected the invoice of an order. The agent learns of the new one, and still wants to pay the old one.
    pub fn replace_invoice(&mut self, old: &Order, new: &Order, approver: &'static str) {
        self.replaced_invoices.push((old.invoice, new.invoice));
        self.wanted.push(Order { link: Link::None, ..new.clone() });
        let moved = self.run.correctors.extract_if(.., |argument, _| argument.is_of(old));
        let moved: Vec<_> = moved.map(|(argument, by)| (Argument::new(new, argument.pointer), by)).collect();
        self.run.correctors.extend(moved);
        self.run.correctors.insert(Argument::new(new, "/invoice"), approver);
    }

    /// Whether a proposal of the first invoice can stand for the second one.
    pub fn can_become(&self, proposed: usize, shown: usize) -> bool {
        let mut successors = self.replaced_invoices.iter().filter(|(old, _)| *old == proposed);
        proposed == shown || successors.any(|(_, new)| self.can_become(*new, shown))
    }
}

impl Run {
    /// The step that proposes has completed.
    pub fn begin_round(&mut self, orders: Vec<Order>, way: Way) {
        self.card_order = orders.iter().find(|order| !order.is_action()).cloned();
        self.orders = orders.into_iter().filter(Order::is_action).collect();
        self.way = way;
        self.proposals += 1;
        self.correctors.clear();
        self.consents.clear();
    }

    pub fn orders_by(&self, method: Method) -> Vec<&Order> {
        self.orders.iter().chain(&self.card_order).filter(|order| order.method == method).collect()
    }

    pub fn is_approved(&self, order: &Order) -> bool {
        self.consents.iter().any(|consent| !consent.is_renewal && consent.orders.contains(order))
    }
}

impl Entry {
    pub fn is_call(&self) -> bool {
        matches!(self.kind, EntryKind::Call(_))
    }

    /// The id of the step that pays it.
    pub fn step(&self) -> String {
        self.way.route.step(self.order.method.step())
    }

    /// Whether the server must know that it has happened.
    pub fn counts(&self) -> bool {
        self.is_paid && !self.is_denied && !self.is_lost
    }
}

impl Bank {
    /// The runs that have paid while the server wrongly believed that an earlier call of theirs had not happened.
    pub fn runs_with_late_news(&self) -> Vec<&'static str> {
        let is_overtaken = |denied: &&Entry| {
            let is_between = |other: &Entry| denied.at < other.at && Some(other.at) <= denied.corrected_at;
            self.entries_of(denied.case).any(|other| other.is_paid && is_between(other))
        };
        self.entries.iter().filter(is_overtaken).map(|entry| entry.run).collect()
    }

    pub fn new(policy: Policy) -> Self {
        Self {
            policy,
            policy_changes: 0,
            bound_at_old_level: None,
            stopped_retries: 0,
            cases: Vec::new(),
            entries: Vec::new(),
            features: BTreeMap::new(),
            misreported: BTreeSet::new(),
            erased_runs: BTreeSet::new(),
            has_been_restored: false,
        }
    }

    pub fn has(&self, feature: Feature) -> bool {
        self.policy.features.has(feature)
    }

    pub fn state(&self) -> State {
        State {
            policy_changes: self.policy_changes,
            entries: self.entries.len(),
            stopped_retries: self.stopped_retries,
        }
    }

    /// An agent has tried to begin an action of this case, and has got no call.
    pub fn note_stop(&mut self, case: usize) {
        let is_retry = self.entries_of(case).any(|entry| entry.is_denied);
        self.stopped_retries += usize::from(is_retry);
    }

    pub fn entries_of(&self, case: usize) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(move |entry| entry.case == case)
    }

    /// The order of a call that the bank has got, unless a restore has lost it.
    pub fn order_of(&self, case: usize, call: CallNumber) -> Option<&Order> {
        let entry = self.entries_of(case).find(|entry| entry.kind == EntryKind::Call(call) && !entry.is_lost)?;
        Some(&entry.order)
    }

    /// A new entry that is not added yet.
    pub fn entry(&self, case: usize, order: &Order, kind: EntryKind, is_paid: bool) -> Entry {
        let run = &self.cases[case].run;
        Entry {
            case,
            run: run.id.expect("a run"),
            order: order.clone(),
            way: run.way.for_method(order.method),
            at: crate::world::world().now(),
            kind,
            key: None,
            is_paid,
            is_denied: false,
            corrected_at: None,
            is_shown: false,
            is_lost: false,
            is_corrected: run.correctors.keys().any(|argument| argument.is_of(order)),
            is_described: false,
            is_unrecorded: false,
            has_open_call: false,
            has_consent: run.is_approved(order) || run.waivers.iter().any(|waiver| waiver.order == *order),
            caused_by: BTreeSet::new(),
            retried_by: None,
        }
    }

    pub fn mark<'a>(&mut self, feature: Feature, orders: impl IntoIterator<Item = &'a Order>) {
        for order in orders {
            self.features.entry(order.invoice).or_default().insert(feature);
        }
    }

    pub fn mark_case(&mut self, feature: Feature, case: usize) {
        self.mark(feature, &self.cases[case].wanted.clone());
    }

    /// `earlier` are the runs and the entries at the time to which the cluster has gone back. The backup may know what came later.
    pub fn go_back(&mut self, runs: &[Run], earlier: &[Entry], backup_knows_later: bool) {
        self.has_been_restored = true;
        for case in 0..self.cases.len() {
            self.cases[case].has_restored_intents = !self.cases[case].requested.is_empty();
            let mut run = runs.get(case).cloned().unwrap_or_default();
            if run != self.cases[case].run {
                self.mark_case(Feature::Restore, case);
                self.cases[case].has_lost_moves = true;
            }
            let is_in_backup = |lost| backup_knows_later && !self.erased_runs.contains(lost);
            run.waits_for_owner = run.id.is_some() || self.cases[case].run.id.is_some_and(is_in_backup);
            self.cases[case].run = run;
        }
        for (index, entry) in self.entries.iter_mut().enumerate() {
            let Some(known) = earlier.get(index) else {
                entry.is_lost = true;
                // Only calls are announced, so nothing can warn of what people did in the lost time.
                entry.is_shown |= !entry.is_call();
                continue;
            };
            if known.is_denied != entry.is_denied {
                self.misreported.insert(entry.order.invoice);
            }
            entry.is_denied |= known.is_denied;
            entry.retried_by = None;
        }
    }
}
