//! Pairs the lines that name no payment with calls of the days before them.

use std::collections::{BTreeMap, VecDeque};

use quorate_proto::amount::Amount;

use super::matching::{PaymentMatches, differences};
use super::payments::Payment;
use super::periods::{ExpectedBooking, Periods};
use crate::log::calls::Outcome;
use crate::statement::{Currency, Line};

/// A line without a reference is compared with this many payments of its amount, and a payment with this many lines.
const SCAN_MAX: usize = 1000;
/// The outcomes in the order of matching. Calls that are done get a statement line first.
const OUTCOMES: [&[Outcome]; 2] = [&[Outcome::Done], &[Outcome::Unknown, Outcome::Failed]];

pub(super) struct ByDate<'a> {
    pub(super) payments: &'a [Payment<'a>],
    pub(super) lines: &'a [Line],
    pub(super) periods: &'a Periods,
}

/// The payments and the lines of one amount, each by date.
#[derive(Default)]
struct Group {
    payments: Vec<usize>,
    lines: Vec<usize>,
}

impl ByDate<'_> {
    /// `lines` has their positions, by date.
    pub(super) fn pair(&self, pairs: &mut PaymentMatches, lines: &[usize]) {
        for outcomes in OUTCOMES {
            self.pair_equal_amounts(pairs, lines, outcomes, Line::instructed_money);
            self.pair_equal_amounts(pairs, lines, outcomes, Line::booked_money);
        }
        for outcomes in OUTCOMES {
            self.pair_erased(pairs, lines, outcomes);
        }
    }

    fn pair_equal_amounts(
        &self,
        pairs: &mut PaymentMatches,
        lines: &[usize],
        outcomes: &[Outcome],
        money: fn(&Line) -> (Amount, Currency),
    ) {
        let mut groups = BTreeMap::<_, Group>::new();
        for position in lines.iter().filter(|line| pairs.payment_of[**line].is_none()) {
            let (amount, currency) = money(&self.lines[*position]);
            groups.entry((Some(amount), currency.assumed())).or_default().lines.push(*position);
        }
        for position in self.unpaired(pairs, outcomes) {
            let payment = &self.payments[position];
            groups
                .entry((payment.amount(), payment.currency.assumed()))
                .and_modify(|group| group.payments.push(position));
        }
        for group in groups.values() {
            self.pair_group(pairs, group);
        }
    }

    fn pair_erased(&self, pairs: &mut PaymentMatches, lines: &[usize], outcomes: &[Outcome]) {
        let group = Group {
            payments: self
                .unpaired(pairs, outcomes)
                .into_iter()
                .filter(|it| self.payments[*it].call.is_erased)
                .collect(),
            lines: lines.to_vec(),
        };
        self.pair_group(pairs, &group);
    }

    fn unpaired(&self, pairs: &PaymentMatches, outcomes: &[Outcome]) -> Vec<usize> {
        let is_open = |it: &usize| pairs.line_of[*it].is_none() && outcomes.contains(&self.payments[*it].call.outcome);
        let mut open: Vec<_> = (0..self.payments.len()).filter(is_open).collect();
        open.sort_by_key(|payment| self.payments[*payment].start());
        open
    }

    fn is_early(&self, payment: usize, line: usize) -> bool {
        self.payments[payment].is_after(self.lines[line].date)
    }

    fn is_late(&self, payment: usize, line: usize) -> bool {
        self.periods.is_late(&self.payments[payment], self.lines[line].date)
    }

    fn fits(&self, payment: usize, line: usize) -> bool {
        !self.is_late(payment, line) && differences(&self.payments[payment], &self.lines[line]).is_empty()
    }

    /// Each line takes the oldest payment that it can be the booking of.
    fn pair_group(&self, pairs: &mut PaymentMatches, group: &Group) {
        let mut queue: VecDeque<_> = group.payments.iter().copied().collect();
        for &line in &group.lines {
            if pairs.payment_of[line].is_some() {
                continue;
            }
            while queue.front().is_some_and(|first| self.is_late(*first, line)) {
                queue.pop_front();
            }
            let mut begun = queue.iter().take(SCAN_MAX).take_while(|payment| !self.is_early(**payment, line));
            if let Some(payment) = begun.position(|payment| self.fits(*payment, line)).and_then(|at| queue.remove(at)) {
                pairs.pair(payment, line);
            }
        }
        // A line that did not help one payment cannot help the next, until any pair changes.
        let mut wanted_by = BTreeMap::new();
        for &payment in &group.payments {
            if pairs.line_of[payment].is_none()
                && self.is_due(payment)
                && let Some(spare) = self.find_spare_line(pairs, payment, &group.lines, &mut wanted_by)
            {
                move_lines(pairs, spare, &std::mem::take(&mut wanted_by));
            }
        }
    }

    fn is_due(&self, payment: usize) -> bool {
        self.periods.due(&self.payments[payment]) == ExpectedBooking::Here
    }

    /// Searches an augmenting path from a payment without a line to a line whose call can be in another statement.
    ///
    /// For example, a call of 28 February was booked at once, but has taken the line of an equal call of 2 March. That one has taken the
    /// line of `start`. `wanted_by` gets the payment that could take each line on the way.
    fn find_spare_line(
        &self,
        pairs: &PaymentMatches,
        start: usize,
        lines: &[usize],
        wanted_by: &mut BTreeMap<usize, usize>,
    ) -> Option<usize> {
        let mut queue = VecDeque::from([start]);
        for _ in 0..SCAN_MAX {
            let payment = queue.pop_front()?;
            let first = lines.partition_point(|line| self.is_early(payment, *line));
            for &line in lines[first..].iter().take(SCAN_MAX).take_while(|line| !self.is_late(payment, **line)) {
                if wanted_by.contains_key(&line) || !self.fits(payment, line) {
                    continue;
                }
                wanted_by.insert(line, payment);
                match pairs.payment_of[line] {
                    Some(owner) if self.is_due(owner) => queue.push_back(owner),
                    Some(_) | None => return Some(line),
                }
            }
        }
        None
    }
}

/// Gives each line of the path that ends at `spare` to the payment that wants it.
fn move_lines(pairs: &mut PaymentMatches, spare: usize, wanted_by: &BTreeMap<usize, usize>) {
    if let Some(owner) = pairs.payment_of[spare] {
        pairs.line_of[owner] = None;
    }
    let mut next = Some(spare);
    while let Some(line) = next {
        let payment = wanted_by[&line];
        next = pairs.line_of[payment];
        pairs.pair(payment, line);
    }
}
