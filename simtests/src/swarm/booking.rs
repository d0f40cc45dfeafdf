//! Tells the bank what a person has done with an accepted answer.

use quorate_model::admin::CallAnswer;

use super::Swarm;
use super::bank::{Argument, Consent, Entry, EntryKind, Waiver};
use super::features::Feature;
use super::limit::ONCE;
use super::order::Order;
use super::page::{Action, Page, limits_in};
use super::people::Button;
use super::policy::{ASSESS, PAY, RECHECK, REVIEW};
use super::way::{CallNumber, Method, Way};
use crate::dice::dice;
use crate::invariants::consents;
use crate::rare::{self, RareState};
use crate::world::world;

impl Swarm {
    /// `unfinished` are the actions that a completion has left to her.
    pub fn book(&mut self, case: usize, page: &Page, button: &Button, unfinished: &[Action]) {
        consents::check_answer(&self.bank, page, button);
        let orders = page.orders();
        for (feature, has_acted) in [
            (Feature::Protected, self.bank.has(Feature::Protected)),
            (Feature::Expiry, page.asks("expired_approval")),
            (Feature::Deputies, self.is_manager_away),
        ] {
            self.bank.mark(feature, orders.iter().filter(|_| has_acted));
        }
        if page.is_about_restore() {
            self.bank.cases[case].run.waits_for_owner = false;
        }
        match button {
            Button::Approve(findings) => {
                self.add_consent(case, page, page.step(), orders);
                self.accept_findings(case, page, findings);
            }
            Button::LeaveOut(action) => self.leave_out(case, page, *action),
            Button::Correct { action, pointer, corrected } => self.correct(case, page, *action, pointer, corrected),
            Button::Reject => {
                self.bank.mark_case(Feature::Rework, case);
                if [REVIEW, RECHECK].contains(&page.step()) && self.bank.entries_of(case).any(Entry::is_call) {
                    rare::reach(RareState::ReworkAfterCall);
                }
                if page.step() != RECHECK {
                    self.bank.cases[case].run.consents.clear();
                }
            }
            Button::Return => self.release(case, page),
            Button::Skip => self.add_entry(case, &orders[0], EntryKind::Skip, false),
            Button::ExecutedByHand => self.add_entry(case, &orders[0], EntryKind::ByHand, true),
            Button::Complete if page.step() == ASSESS => {
                let run = &mut self.bank.cases[case].run;
                run.begin_round(Vec::new(), Way { route: page.route(), ..run.way });
            }
            Button::Complete if page.step() == PAY && self.bank.cases[case].run.orders.is_empty() => {
                for order in self.bank.cases[case].wanted.clone() {
                    self.add_unrecorded_payment(case, &order);
                }
            }
            Button::Complete if page.method() == Some(Method::Card) => {
                let is_paid = |order: &Order| self.bank.entries_of(case).any(|it| it.order == *order && it.counts());
                if let Some(order) = self.bank.cases[case].run.card_order.clone().filter(|order| !is_paid(order)) {
                    self.add_unrecorded_payment(case, &order);
                }
            }
            Button::Complete => {
                consents::check_completion(page, unfinished);
                if page.asks("limit") {
                    rare::reach(RareState::CompletedByHand);
                }
                for action in unfinished {
                    self.add_entry(case, &action.order, EntryKind::Completion, dice().percent(80));
                    let entry = self.bank.entries.last_mut().expect("the new entry");
                    entry.has_open_call = action.fields["state"] == "unknown";
                }
            }
            Button::Fail => self.bank.cases[case].run.is_stopped = true,
            Button::Confirm => {}
            Button::Reconcile { call, order, answer } => self.settle(case, page.reader, *call, order, *answer),
        }
    }

    fn add_entry(&mut self, case: usize, order: &Order, kind: EntryKind, is_paid: bool) {
        self.bank.mark(if kind == EntryKind::Skip { Feature::Skips } else { Feature::ByHand }, [order]);
        self.bank.entries.push(self.bank.entry(case, order, kind, is_paid));
    }

    fn add_unrecorded_payment(&mut self, case: usize, order: &Order) {
        self.add_entry(case, order, EntryKind::Completion, true);
        self.bank.entries.last_mut().expect("the new entry").is_unrecorded = true;
    }

    /// `approval` can also be a review, which needs no record.
    fn add_consent(&mut self, case: usize, page: &Page, approval: &str, orders: Vec<Order>) {
        let Some(tier) = self.bank.policy.tiers.iter().find(|tier| tier.approval == approval) else { return };
        let is_renewal = page.asks("expired_approval");
        let (by, valid_ms) = (page.reader, page.valid_ms());
        let consent = Consent { approval: tier.approval, by, at: world().now(), orders, is_renewal, valid_ms };
        consents::check_person(&self.bank, case, &consent);
        if self.bank.cases[case].run.consents.iter().any(|other| other.approval != approval) {
            self.bank.mark(Feature::SeveralTiers, &consent.orders);
        }
        self.bank.cases[case].run.consents.push(consent);
    }

    fn accept_findings(&mut self, case: usize, page: &Page, findings: &[serde_json::Value]) {
        for finding in findings {
            let action = page.actions().into_iter().find(|action| finding["action"] == action.number);
            let order = action.expect("the action of a finding").order;
            let limit = self.bank.policy.limits.iter().find(|limit| finding["limit"] == limit.name);
            let limit = *limit.expect("the limit of a finding");
            if limit.may_be_passed_by(page.reader) && self.bank.policy.lets_change_calls(page.reader) {
                let promised_for = (finding["then"] == "allowed").then(|| self.bank.state());
                if limit.name == ONCE {
                    self.warn(case, &order, |_| true);
                }
                self.bank.cases[case].run.waivers.push(Waiver {
                    order,
                    limit: limit.name,
                    by: page.reader,
                    promised_for,
                });
            }
        }
    }

    fn leave_out(&mut self, case: usize, page: &Page, number: u32) {
        let mut gone = vec![number];
        let mut kept = Vec::new();
        for action in page.actions() {
            let is_dependant = gone.iter().any(|gone| action.fields["needs"][0] == *gone);
            if action.number == number || is_dependant {
                gone.push(action.number);
                self.bank.mark(Feature::Skips, [&action.order]);
            } else {
                kept.push(action.order);
            }
        }
        let run = &mut self.bank.cases[case].run;
        run.orders.clone_from(&kept);
        run.consents.clear();
        run.correctors.retain(|argument, _| kept.iter().any(|order| argument.is_of(order)));
        void_promises(&mut run.waivers);
        if !page.goes_back() {
            self.add_consent(case, page, page.step(), kept);
        }
    }

    fn correct(&mut self, case: usize, page: &Page, number: u32, pointer: &'static str, corrected: &Order) {
        self.bank.mark(Feature::Corrections, [corrected]);
        let case = &mut self.bank.cases[case];
        if pointer == "/invoice" {
            let old = page.actions().into_iter().find(|action| action.number == number).expect("a shown action").order;
            self.last_invoice = corrected.invoice;
            case.replace_invoice(&old, corrected, page.reader);
        } else {
            // The agent's value of a corrected invoice is that of the invoice before it.
            let is_origin = |order: &&Order| case.can_become(order.invoice, corrected.invoice);
            let is_proposed =
                |order: &Order| order.arguments(None).pointer(pointer) == corrected.arguments(None).pointer(pointer);
            if case.wanted.iter().filter(is_origin).any(is_proposed) {
                case.run.correctors.remove(&Argument::new(corrected, pointer));
            } else {
                case.run.correctors.insert(Argument::new(corrected, pointer), page.reader);
            }
        }
        let with_correction = |action: Action| if action.number == number { corrected.clone() } else { action.order };
        case.run.orders = page.actions().into_iter().map(with_correction).collect();
        case.run.consents.clear();
        case.run.corrections += 1;
        void_promises(&mut case.run.waivers);
    }

    /// For a return. It allows what her page has asked about, as far as she may allow that.
    fn release(&mut self, case: usize, page: &Page) {
        let mut orders = page.orders();
        orders.extend(self.bank.cases[case].run.card_order.clone().filter(|_| page.method() == Some(Method::Card)));
        let mut warns = ["passed_over_action", "announcement", "restored_step"].iter().any(|kind| page.asks(kind));
        let present = limits_in(page.note(), &self.bank.policy).into_iter();
        let passed: Vec<_> = present.filter(|it| it.may_be_passed_by(page.reader)).map(|it| it.name).collect();
        for limit in passed {
            warns |= limit == ONCE;
            let waiver = Waiver { order: orders[0].clone(), limit, by: page.reader, promised_for: None };
            self.bank.cases[case].run.waivers.push(waiver);
        }
        self.bank.cases[case].run.accepted_changes.extend(page.asks("changed_tool").then(|| page.note().to_owned()));
        let is_about_call = page.asks("unknown_call") || page.asks("failed_call");
        for order in &orders {
            self.warn(case, order, |entry| warns || (is_about_call && entry.is_call()));
        }
        if page.asks("expired_approval") {
            let is_named =
                |approval: &&str| page.note().contains(&format!("the approval {} ", page.route().step(approval)));
            let approval = self.bank.policy.tiers.iter().map(|tier| tier.approval).find(is_named);
            self.add_consent(case, page, approval.expect("the note names the approval"), orders);
        }
    }

    /// She may be wrong.
    pub fn settle(&mut self, case: usize, person: &'static str, call: CallNumber, order: &Order, answer: CallAnswer) {
        let has_happened = answer == CallAnswer::Happened;
        let is_asked = |entry: &&mut Entry| entry.case == case && entry.kind == EntryKind::Call(call) && !entry.is_lost;
        if let Some(entry) = self.bank.entries.iter_mut().find(is_asked) {
            entry.corrected_at = (entry.is_denied && has_happened).then(|| world().now());
            entry.is_denied = !has_happened;
            entry.retried_by = (answer == CallAnswer::NotHappened).then_some(person);
            self.bank.misreported.extend((entry.is_paid != has_happened).then_some(order.invoice));
        } else {
            // A restore has recorded the call of another cluster.
            self.bank.misreported.insert(order.invoice);
            if has_happened {
                self.bank.entries.push(self.bank.entry(case, order, EntryKind::Call(call), false));
            } else {
                self.bank.cases[case].run.denied_intent_records.push((order.clone(), self.bank.policy_changes));
            }
        }
        if !has_happened {
            self.warn(case, order, Entry::is_call);
        }
        if answer == CallAnswer::Skip {
            self.add_entry(case, order, EntryKind::Skip, false);
        }
    }

    /// A person has been asked about these earlier entries of the order's invoice.
    fn warn(&mut self, case: usize, order: &Order, is_meant: impl Fn(&Entry) -> bool) {
        for entry in &mut self.bank.entries {
            entry.is_shown |= entry.case == case && entry.order.invoice == order.invoice && is_meant(entry);
        }
    }
}

/// An approval that is void has promised nothing.
pub fn void_promises(waivers: &mut [Waiver]) {
    for waiver in waivers {
        waiver.promised_for = None;
    }
}
