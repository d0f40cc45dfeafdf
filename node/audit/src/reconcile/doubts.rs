//! Uses the calls to settle what a statement leaves open: its column of payees, its currency, and the sign of its payments.
//! If they do not settle it, an option must.

use std::collections::BTreeSet;

use anyhow::{Context, bail, ensure};
use quorate_model::sentence::list;

use super::ledger::Ledger;
use super::matching::{PaymentMatches, has_amount};
use super::payments::Payment;
use crate::statement::money::Currency;
use crate::statement::words::{fold, is_account_number};
use crate::statement::{Line, PayeeColumn, Statement};

/// This many payments of a file show what its columns have.
const SAMPLE_MAX: usize = 1000;

struct Payees {
    names: BTreeSet<String>,
    has_account_numbers: bool,
}

/// Finds the column of payees by its content, if no header names it, or if the named one has account numbers.
pub(super) fn find_payee_columns(ledger: &mut Ledger, payments: &[Payment<'_>]) -> anyhow::Result<()> {
    let mut payees = None;
    for lines in ledger.lines.chunk_by_mut(|one, other| one.file == other.file) {
        let file = lines[0].file;
        let statement = &mut ledger.statements[file];
        let sample: Vec<_> = lines.iter().filter(|line| line.is_payment).take(SAMPLE_MAX).collect();
        let accounts = sample.iter().filter(|line| line.payee.as_deref().is_some_and(is_account_number)).count();
        let is_open = match statement.payee_column {
            PayeeColumn::Certain(_) => false,
            PayeeColumn::ByHeader(Some(_)) => 2 * accounts >= sample.len(),
            PayeeColumn::ByHeader(None) => true,
        };
        if !is_open || sample.is_empty() {
            continue;
        }
        let found = payees.get_or_insert_with(|| Payees::of(payments)).find_column(statement, &sample);
        let Some(column) = found.with_context(|| ledger.names[file].clone())? else { continue };
        statement.payee_column = PayeeColumn::Certain(Some(statement.text_columns[column].clone()));
        for line in lines {
            line.payee = Some(line.texts.get(column).into());
        }
    }
    Ok(())
}

impl Payees {
    fn of(payments: &[Payment<'_>]) -> Self {
        let all: BTreeSet<_> = payments.iter().filter_map(Payment::payee).collect();
        let has_account_numbers = all.iter().copied().any(is_account_number);
        Self { names: all.into_iter().map(fold).filter(|name| !name.is_empty()).collect(), has_account_numbers }
    }

    /// The position of the column in which at least half of the lines have a payee of the calls, and nothing else.
    fn find_column(&self, statement: &Statement, sample: &[&Line]) -> anyhow::Result<Option<usize>> {
        let (PayeeColumn::Certain(by_header) | PayeeColumn::ByHeader(by_header)) = &statement.payee_column;
        if self.names.is_empty() || (by_header.is_some() && self.has_account_numbers) {
            return Ok(None);
        }
        let has_payees = |column: &usize| {
            let known = sample.iter().filter(|line| self.names.contains(&fold(line.texts.get(*column))));
            2 * known.count() >= sample.len()
        };
        let columns: Vec<_> = (0..statement.text_columns.len()).filter(has_payees).collect();
        let is_like_first =
            |column: &usize| sample.iter().all(|line| line.texts.get(*column) == line.texts.get(columns[0]));
        if !columns.iter().all(is_like_first) {
            let labels: Vec<_> = columns.iter().map(|column| statement.text_columns[*column].clone()).collect();
            bail!("{} could each have the payee; choose one with --payee-column", list(&labels));
        }
        if let Some(label) = by_header.as_ref().filter(|_| columns.is_empty()) {
            bail!(
                "{label} has account numbers, but the calls have names; name the column of names with --payee-column, or the \
                 argument with the account with --payee"
            );
        }
        Ok(columns.first().copied())
    }
}

/// Gives a currency to the lines and calls that name none. Returns what it has assumed, for people.
pub(super) fn assume_currency(
    payments: &mut [Payment<'_>],
    ledger: &mut Ledger,
    given: Option<Currency>,
) -> anyhow::Result<Option<String>> {
    let of_payments = payments.iter_mut().filter(|it| it.amount().is_some()).map(|payment| &mut payment.currency);
    let all = of_payments.chain(ledger.all_lines_mut().map(|line| &mut line.currency));
    let (open, known): (Vec<_>, Vec<_>) = all.partition(|currency| currency.code().is_empty());
    let known: BTreeSet<Currency> = known.into_iter().map(|currency| *currency).collect();
    let only = known.first().map(|currency| currency.assumed());
    let Some(assumed) = given.or(only).filter(|_| !open.is_empty()) else { return Ok(None) };
    for currency in open {
        ensure!(
            given.is_some() || (currency.can_be(assumed.code()) && known.len() == 1),
            "some amounts have no currency, or a sign such as $ that leaves a doubt; name it with --currency or --currency-column"
        );
        *currency = assumed;
    }
    Ok(Some(format!("Currency: {}, where a line or a call names none", assumed.code())))
}

/// A bank's payments are negative, but those of a credit card are positive. So if a file has both signs, more calls must agree with
/// its negative lines than with its positive ones.
pub(super) fn check_signs(ledger: &Ledger, payments: &[Payment<'_>], pairs: &PaymentMatches) -> anyhow::Result<()> {
    let mut votes_for_negative = vec![0_i64; ledger.statements.len()];
    for (position, line) in ledger.lines.iter().enumerate() {
        let could_book = |named: &usize| {
            let payment = &payments[*named];
            let is_return = pairs.line_of[*named].is_some_and(|first| ledger.lines[first].date < line.date);
            has_amount(payment, line) && !payment.is_after(line.date) && !is_return
        };
        if pairs.payment_of[position].is_some() {
            votes_for_negative[line.file] += 1;
        } else if !line.is_payment && pairs.named[position].iter().any(could_book) {
            votes_for_negative[line.file] -= 1;
        }
    }
    let is_doubtful = |line: &&Line| {
        line.is_incoming() && ledger.statements[line.file].is_sign_assumed && votes_for_negative[line.file] <= 0
    };
    let Some(line) = ledger.lines.iter().find(is_doubtful) else { return Ok(()) };
    bail!(
        "{} is positive and others are negative, and the calls do not show which went out; say it with --payments negative, as \
         for a bank account, or --payments positive, as for a credit card",
        ledger.place(line)
    )
}
