//! Pairs the lines of a statement with payments.
//!
//! Better evidence comes first, so that a wrong line never takes the payment of a right one: an equal line with an id or a reference, then
//! a differing one, then an equal line without a known reference. Last, an erased call takes any line of its days.

use std::collections::BTreeMap;

use quorate_proto::amount::Amount;

use super::by_date::ByDate;
use super::payments::Payment;
use super::periods::Periods;
use crate::log::calls::Outcome;
use crate::statement::Line;
use crate::statement::money::{Currency, format};
use crate::statement::words::{References, is_same_payee};

/// All numbers are positions in the lists of lines and payments.
pub(super) struct PaymentMatches {
    /// The statement line matched to each payment.
    pub(super) line_of: Vec<Option<usize>>,
    /// The payment matched to each statement line.
    pub(super) payment_of: Vec<Option<usize>>,
    /// For each line, the payments that its text names.
    pub(super) named: Vec<Box<[usize]>>,
}

/// Describes how a statement line differs from its payment. Empty if they agree.
pub(super) fn differences(payment: &Payment<'_>, line: &Line) -> Vec<String> {
    let mut found = Vec::new();
    if let Some(amount) = payment.amount().filter(|_| !has_amount(payment, line)) {
        found.push(format!("the call has {}", format(amount, payment.currency)));
    }
    if let (Some(ours), Some(theirs)) = (payment.payee(), &line.payee)
        && !is_same_payee(ours, theirs)
    {
        found.push(format!("the call pays {ours}"));
    }
    if let (Some(ours), Some(theirs)) = (payment.iban(), &line.iban)
        && ours != theirs
    {
        found.push(format!("the call pays the account {ours}, and the line {theirs}"));
    }
    if payment.is_after(line.date) {
        found.push(format!("the call began later, on {}", payment.day));
    }
    if payment.call.outcome == Outcome::NotExecuted {
        found.push("the log says that the call did not happen".to_owned());
    }
    found
}

pub(super) fn has_amount(payment: &Payment<'_>, line: &Line) -> bool {
    has_money(payment, line.booked_money()) || has_money(payment, line.instructed_money())
}

pub(super) fn has_money(payment: &Payment<'_>, (amount, currency): (Amount, Currency)) -> bool {
    payment.amount() == Some(amount) && payment.currency.code() == currency.code()
}

impl PaymentMatches {
    pub(super) fn find(payments: &[Payment<'_>], lines: &[Line], periods: &Periods) -> Self {
        let named = named(payments, lines.iter());
        let mut pairs = Self { line_of: vec![None; payments.len()], payment_of: vec![None; lines.len()], named };
        let mut order: Vec<_> = (0..lines.len()).filter(|line| lines[*line].is_payment).collect();
        order.sort_by_key(|line| (pairs.named[*line].len(), lines[*line].date));
        let is_equal = |payment: &Payment<'_>, line: &Line| differences(payment, line).is_empty();
        let passes: [fn(&Payment<'_>, &Line) -> bool; 2] = [has_amount, |_, _| true];
        // Each line of a rent names the calls of all months.
        pairs.pair_named(&order, |payment, line| {
            let payment = &payments[payment];
            payment.call.outcome == Outcome::Done
                && !periods.is_late(payment, lines[line].date)
                && is_equal(payment, &lines[line])
        });
        pairs.pair_named(&order, |payment, line| {
            let payment = &payments[payment];
            payment.call.outcome == Outcome::Done
                && !periods.may_be_second_line(payment, lines[line].date)
                && is_equal(payment, &lines[line])
        });
        pairs.pair_named(&order, |payment, line| is_equal(&payments[payment], &lines[line]));
        for fits in passes {
            pairs.pair_named(&order, |payment, line| fits(&payments[payment], &lines[line]));
        }
        order.retain(|line| pairs.named[*line].is_empty());
        ByDate { payments, lines, periods }.pair(&mut pairs, &order);
        pairs
    }

    /// Maps payments without a booked line to the position of their pending one. That has their reference, or else their amount.
    pub(super) fn find_pending(&self, payments: &[Payment<'_>], pending: &[&Line]) -> BTreeMap<usize, usize> {
        let mut pending_of = BTreeMap::new();
        if pending.is_empty() {
            return pending_of;
        }
        let is_open = |it: &usize| self.line_of[*it].is_none() && payments[*it].call.outcome != Outcome::NotExecuted;
        let open: Vec<_> = (0..payments.len()).filter(is_open).collect();
        let named = named(payments, pending.iter().copied());
        let mut order: Vec<_> = (0..pending.len()).collect();
        order.sort_by_key(|line| named[*line].is_empty());
        for line in order {
            let is_named = !named[line].is_empty();
            let candidates = if is_named { &named[line][..] } else { &open };
            let fits = |it: &&usize| {
                is_open(it) && !pending_of.contains_key(*it) && (is_named || has_amount(&payments[**it], pending[line]))
            };
            if let Some(&newest) = candidates.iter().rfind(fits) {
                pending_of.insert(newest, line);
            }
        }
        pending_of
    }

    pub(super) fn pair(&mut self, payment: usize, line: usize) {
        self.line_of[payment] = Some(line);
        self.payment_of[line] = Some(payment);
    }

    fn pair_named(&mut self, order: &[usize], fits: impl Fn(usize, usize) -> bool) {
        for &line in order {
            let is_free = |payment: &&usize| self.payment_of[line].is_none() && self.line_of[**payment].is_none();
            if let Some(&payment) = self.named[line].iter().filter(is_free).find(|payment| fits(**payment, line)) {
                self.pair(payment, line);
            }
        }
    }
}

fn named<'a>(payments: &[Payment<'_>], lines: impl Iterator<Item = &'a Line>) -> Vec<Box<[usize]>> {
    let (mut ids, mut references) = (References::default(), References::default());
    for (position, payment) in payments.iter().enumerate() {
        payment.call.details.ids().for_each(|id| ids.add(id, position));
        payment.references().for_each(|reference| references.add(reference, position));
    }
    ids.keep_unique();
    let of_line = |line: &Line| {
        let text = line.texts.letters();
        let (by_id, mut by_reference) = (ids.find(&text), references.find(&text));
        // Several refunds can share the reference of their order. The id tells them apart.
        if let Some(both) = by_id.iter().find(|payment| by_reference.contains(payment)) {
            return vec![*both];
        }
        by_reference.extend(by_id);
        by_reference
    };
    lines.map(of_line).map(|found| found.as_slice().into()).collect()
}
