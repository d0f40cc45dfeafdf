//! Judges each pair, and each line and payment that has no partner. Each of them agrees, is a difference, or counts as unchecked.

use std::collections::{BTreeMap, BTreeSet};

use jiff::ToSpan as _;
use quorate_model::sentence::quantity;
use quorate_model::shell::quote;
use quorate_proto::spelling::{grouped, joined};

use super::findings::{Finding, Kind};
use super::ledger::Ledger;
use super::matching::{PaymentMatches, differences, has_amount, has_money};
use super::payments::Payment;
use super::periods::{ExpectedBooking, Periods, ZONE_DAYS, days};
use crate::log::calls::Outcome;
use crate::log::export::Export;
use crate::statement::{Line, Status};
use crate::unchecked::{Subject, Unchecked};

pub(super) struct Reconciler<'a> {
    pub(super) log: &'a Export,
    pub(super) payments: &'a [Payment<'a>],
    pub(super) ledger: &'a Ledger,
    pub(super) pairs: &'a PaymentMatches,
    pub(super) periods: &'a Periods,
    /// The runs of `--accept-different`.
    pub(super) accepted: &'a BTreeSet<String>,
}

impl Reconciler<'_> {
    /// Returns the findings by kind, and how many lines agree with their payment.
    pub(super) fn findings(&self, unchecked: &mut Unchecked) -> (Vec<Finding>, usize) {
        let duplicates = self.duplicates();
        let pending = self.ledger.pending();
        let pending_of = self.pairs.find_pending(self.payments, &pending);
        let mut findings = Vec::new();
        let mut agreed = 0;
        for (position, payment) in self.payments.iter().enumerate() {
            let line = self.pairs.line_of[position];
            let mut found = match line {
                Some(line) => self.of_pair(payment, line, duplicates.get(&position).copied(), unchecked),
                None => self.of_payment(payment, pending_of.get(&position).map(|at| pending[*at]), unchecked),
            };
            let is_difference = |found: &Finding| found.kind.is_difference();
            if !found.as_ref().is_some_and(is_difference) {
                found = self.of_erasure(payment, line).or(found);
            }
            agreed += usize::from(line.is_some() && !found.as_ref().is_some_and(is_difference));
            findings.extend(found);
        }
        for (position, line) in self.ledger.lines.iter().enumerate() {
            if line.is_incoming() {
                let found = self.of_incoming(position);
                unchecked.add_if(Subject::IncomingLines, found.is_none());
                findings.extend(found);
            } else if line.is_payment && self.pairs.payment_of[position].is_none() {
                let found = self.of_line(position);
                unchecked.add_if(Subject::LinesOutsideLog, found.kind == Kind::NotCompared);
                findings.push(found);
            }
        }
        let explained: BTreeSet<_> = pending_of.into_values().collect();
        for position in (0..pending.len()).filter(|position| !explained.contains(position)) {
            findings.push(self.finding(
                Kind::NotCompared,
                pending[position],
                None,
                "the line is pending, and has no call",
            ));
        }
        findings.sort_by(|a, b| (a.kind, &a.date, a.line).cmp(&(b.kind, &b.date, b.line)));
        (findings, agreed)
    }

    /// A warning about the payments whose days the log does not cover. One that no run allowed could be among them.
    pub(super) fn outside_log(&self, unchecked: &Unchecked) -> Option<String> {
        let count = Some(unchecked.count(Subject::LinesOutsideLog)).filter(|count| *count > 0)?;
        let dates = || self.ledger.lines.iter().map(|line| line.date);
        let since = dates().min()?.saturating_sub((self.periods.booking_days + ZONE_DAYS).days());
        let until = dates().max()?.saturating_add((1 + ZONE_DAYS).days());
        Some(format!(
            "the log does not cover {} of the statement, so a payment that was never allowed can go unnoticed. \
             Export the log with --since {since} --until {until}.",
            quantity(count as u64, "payment")
        ))
    }

    /// Maps each payment to an earlier one of another run with the same references, amount and payee.
    /// Spellings count as equal if `once_for` takes them as equal.
    fn duplicates(&self) -> BTreeMap<usize, usize> {
        // A line with only the amount and the date of an unreconciled call can be any other payment.
        let is_guessed = |payment: usize| {
            self.payments[payment].call.outcome != Outcome::Done
                && self.pairs.line_of[payment].is_some_and(|line| self.pairs.named[line].is_empty())
        };
        let mut paid: Vec<_> = (0..self.payments.len()).filter(|it| self.is_paid(*it) && !is_guessed(*it)).collect();
        let terms = |position: &usize| {
            let payment = &self.payments[*position];
            (payment.amount(), payment.currency.code())
        };
        paid.sort_by_cached_key(terms);
        let mut duplicates = BTreeMap::new();
        for equal in paid.chunk_by(|one, other| terms(one) == terms(other)).filter(|equal| equal.len() > 1) {
            let mut first_with = BTreeMap::new();
            for &position in equal {
                let payment = &self.payments[position];
                // Without the call's amount, that of its line tells two refunds of one order apart.
                let amount = payment.amount().or_else(|| Some(self.line_of(position)?.amount));
                for form in [joined, grouped] {
                    let references: BTreeSet<_> = payment.references().map(form).filter(|it| !it.is_empty()).collect();
                    if references.is_empty() {
                        continue;
                    }
                    let first = *first_with.entry((references, payment.payee().map(form), amount)).or_insert(position);
                    if self.payments[first].call.id.run != payment.call.id.run {
                        duplicates.insert(position, first);
                    }
                }
            }
        }
        duplicates
    }

    fn line_of(&self, payment: usize) -> Option<&Line> {
        self.pairs.line_of[payment].map(|line| &self.ledger.lines[line])
    }

    /// Whether the payment has a line, or should have one in an earlier statement.
    fn is_paid(&self, position: usize) -> bool {
        let payment = &self.payments[position];
        self.pairs.line_of[position].is_some()
            || (payment.call.outcome == Outcome::Done && self.periods.due(payment) == ExpectedBooking::MaybeEarlier)
    }

    /// Where a payment that [is paid](Self::is_paid) was booked.
    fn place_of(&self, payment: usize) -> String {
        self.line_of(payment).map_or_else(|| "an earlier statement".to_owned(), |line| self.ledger.place(line))
    }

    fn finding(&self, kind: Kind, line: &Line, payment: Option<&Payment<'_>>, remark: &str) -> Finding {
        Finding::of_line(kind, line, self.ledger.file_of(line), payment, remark)
    }

    fn of_pair(
        &self,
        payment: &Payment<'_>,
        position: usize,
        duplicate_of: Option<usize>,
        unchecked: &mut Unchecked,
    ) -> Option<Finding> {
        let line = &self.ledger.lines[position];
        let finding = |kind, remark: &str| Some(self.finding(kind, line, Some(payment), remark));
        let difference = self.difference(payment, line, duplicate_of);
        if let Some((kind, remark)) = &difference {
            let run = &*payment.call.id.run;
            // No check by hand makes this right: the run can pay again.
            if payment.call.outcome == Outcome::NotExecuted {
                return finding(*kind, remark);
            }
            if !self.accepted.contains(run) {
                return finding(*kind, &format!("{remark}; if that is right, add --accept-different {run}"));
            }
        }
        let is_named = !self.pairs.named[position].is_empty();
        unchecked.add_if(Subject::EarlierCalls, payment.start() < self.periods.statement_start);
        unchecked.add_if(Subject::Amounts, payment.amount().is_none());
        let is_converted = has_amount(payment, line) && !has_money(payment, line.booked_money());
        unchecked.add_if(Subject::FeesAndRates, is_converted);
        unchecked.add_if(Subject::Currencies, !payment.currency.is_stated() || !line.currency.is_stated());
        unchecked.add_if(Subject::Payees, payment.payee().is_none() || line.payee.is_none());
        unchecked.add_if(Subject::Accounts, payment.iban().is_none() || line.iban.is_none());
        unchecked.add_if(Subject::References, !is_named);
        unchecked.add_if(Subject::Outcomes, payment.call.outcome != Outcome::Done);
        if let Some((_, remark)) = difference {
            unchecked.add(Subject::AcceptedDifferences, 1);
            return finding(Kind::NotCompared, &format!("accepted: {remark}"));
        }
        if payment.call.is_erased {
            return finding(Kind::NotCompared, "the run is erased, so the log lacks the call's arguments");
        }
        if payment.call.outcome != Outcome::Done {
            let remark = match (is_named, line.status) {
                (false, _) => "only the amount and the date agree, so check it first",
                (true, Status::Booked) => "",
                (true, Status::Pending | Status::Unknown) => "check first that the line's status means booked",
            };
            let file = self.ledger.file_of(line).unwrap_or("the statement");
            let note = format!("Booked on {}, in line {} of {file}", line.date, line.number);
            let found = finding(Kind::Happened, remark)?.answered(&format!("happened --note {}", quote(&note)));
            return Some(Finding { proof: self.is_certain(position).then_some(note), ..found });
        }
        if payment.amount().is_none() {
            return finding(Kind::NotCompared, "the call is booked, but the log lacks its amount");
        }
        if is_named { None } else { finding(Kind::WithoutReference, "") }
    }

    /// The remark has all reasons, so that an auditor accepts none unseen.
    fn difference(&self, payment: &Payment<'_>, line: &Line, duplicate_of: Option<usize>) -> Option<(Kind, String)> {
        let mut reasons = differences(payment, line);
        let kind = if reasons.is_empty() && duplicate_of.is_some() { Kind::ExecutedTwice } else { Kind::Differs };
        if let Some(first) = duplicate_of {
            let run = &self.payments[first].call.id.run;
            reasons.push(format!("also in {}, which the run {run} allowed", self.place_of(first)));
        }
        if self.periods.may_be_second_line(payment, line.date) {
            let delay = days(payment.last_day, line.date);
            reasons.push(format!("booked {delay} days after the call, maybe a second time; add the earlier statement"));
        }
        (!reasons.is_empty()).then(|| (kind, reasons.join("; ")))
    }

    /// Whether the line is booked, names its payment, and fits no other that lacks a line.
    fn is_certain(&self, line: usize) -> bool {
        let is_rival = |payment: &usize| {
            self.pairs.line_of[*payment].is_none()
                && differences(&self.payments[*payment], &self.ledger.lines[line]).is_empty()
        };
        self.ledger.lines[line].status == Status::Booked
            && !self.pairs.named[line].is_empty()
            && !self.pairs.named[line].iter().any(is_rival)
    }

    fn of_payment(&self, payment: &Payment<'_>, pending: Option<&Line>, unchecked: &mut Unchecked) -> Option<Finding> {
        if let Some(line) = pending {
            unchecked.add(Subject::LaterCalls, 1);
            let remark = "the line is pending, so the bank can still book or decline it";
            return Some(self.finding(Kind::NotCompared, line, Some(payment), remark));
        }
        let mut open = |subject, kind, remark: &str| {
            unchecked.add(subject, 1);
            Some(Finding::of_payment(kind, payment, remark))
        };
        match (payment.call.outcome, self.periods.due(payment)) {
            (Outcome::NotExecuted, _) => None,
            // Only a failed action waits for an answer.
            (Outcome::Failed, _) if !payment.call.is_action => None,
            (_, ExpectedBooking::MaybeEarlier) => {
                open(Subject::EarlierCalls, Kind::NotCompared, "the call began before the statement")
            }
            (_, ExpectedBooking::MaybeLater) => {
                open(Subject::LaterCalls, Kind::NotCompared, "the call may be booked after the statement's end")
            }
            (Outcome::Done, ExpectedBooking::Here) if payment.call.details.is_by_hand => {
                let remark = "it was executed by hand; if it was recorded late, raise --booking-days";
                Some(Finding::of_payment(Kind::Missing, payment, remark))
            }
            (Outcome::Done, ExpectedBooking::Here) => Some(Finding::of_payment(Kind::Missing, payment, "")),
            (Outcome::Unknown | Outcome::Failed, ExpectedBooking::Here) if payment.amount().is_none() => {
                let remark = "the log lacks the amount, and no line has a reference of the call";
                open(Subject::Outcomes, Kind::NotCompared, remark)
            }
            (Outcome::Unknown | Outcome::Failed, ExpectedBooking::Here) => {
                let remark = "that is no proof, so ask the bank before you answer";
                Some(open(Subject::Outcomes, Kind::NotHappened, remark)?.answered("not-happened"))
            }
        }
    }

    /// An erasure can hide a difference, so it counts as one until the auditor accepts it.
    fn of_erasure(&self, payment: &Payment<'_>, line: Option<usize>) -> Option<Finding> {
        let call = payment.call;
        if !call.is_erased || call.outcome == Outcome::NotExecuted || self.log.accepted_erasures.contains(&*call.id.run)
        {
            return None;
        }
        let remark =
            format!("use a log from before the erasure, or check it by hand and add --accept-erased {}", call.id.run);
        Some(match line {
            Some(line) => self.finding(Kind::Erased, &self.ledger.lines[line], Some(payment), &remark),
            None => Finding::of_payment(Kind::Erased, payment, &remark),
        })
    }

    /// Whether the line has the amount of the payment, or of its line.
    fn repeats(&self, payment: usize, line: &Line) -> bool {
        has_amount(&self.payments[payment], line) || self.line_of(payment).is_some_and(|it| it.amount == line.amount)
    }

    fn of_incoming(&self, position: usize) -> Option<Finding> {
        let line = &self.ledger.lines[position];
        let came_back = |payment: &usize| {
            let paid_on = self.line_of(*payment).map_or(self.payments[*payment].start(), |first| first.date);
            self.is_paid(*payment) && self.repeats(*payment, line) && paid_on <= line.date
        };
        let payment = self.pairs.named[position].iter().copied().find(came_back)?;
        let remark = format!("the payment of {} came back", self.place_of(payment));
        Some(self.finding(Kind::Differs, line, Some(&self.payments[payment]), &remark))
    }

    /// Returns the finding for a statement line that has no call. Each call that it names has another line.
    fn of_line(&self, position: usize) -> Finding {
        let line = &self.ledger.lines[position];
        let named = &self.pairs.named[position];
        if let Some(&payment) = named.iter().find(|payment| self.repeats(**payment, line)) {
            let remark = format!("also in {}", self.place_of(payment));
            return self.finding(Kind::ExecutedTwice, line, Some(&self.payments[payment]), &remark);
        }
        if let Some(&payment) = named.first() {
            let remark = format!("it has the reference of {}, with another amount", self.place_of(payment));
            return self.finding(Kind::NeverAllowed, line, Some(&self.payments[payment]), &remark);
        }
        let finding = |kind, remark: &str| self.finding(kind, line, None, remark);
        let Periods { log_start, log_end, booking_days, .. } = *self.periods;
        match log_start.map(|start| days(start, line.date)) {
            Some(..0) => finding(Kind::NotCompared, "the line is older than the log"),
            _ if line.date > log_end => finding(Kind::NotCompared, "the line is newer than the log"),
            Some(age) if age < booking_days + ZONE_DAYS => {
                finding(Kind::NeverAllowed, "or its call is older than the log; export from an earlier day")
            }
            _ if self.log.unchecked.count(Subject::Restores) > 0 => {
                finding(Kind::NeverAllowed, "or a restore has lost its call; see quorate cluster undone")
            }
            _ if days(line.date, log_end) < booking_days => {
                finding(Kind::NeverAllowed, "or it was executed by hand, and recorded after the log's end")
            }
            Some(_) | None => finding(Kind::NeverAllowed, ""),
        }
    }
}
