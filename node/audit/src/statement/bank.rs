//! What CAMT.053 and MT940 have in common: bookings between an opening and a closing balance.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use jiff::civil::Date;
use quorate_proto::amount::Amount;

use super::Source;
use super::columns::Columns;
use super::money::{Currency, digits, format};
use super::table::{Format, Row, Table};

/// The columns that options can name.
const HEADER: [&str; 9] = ["Date", "Amount", "Currency", "Payee", "Reference", "Text", "IBAN", "Type", "Account"];
/// These are searched for references.
const TEXT_COLUMNS: [usize; 3] = [3, 4, 5];

/// A file has one or more statements, each of one account.
#[derive(Default)]
pub(super) struct BankFile {
    rows: Vec<Row>,
    balances: Vec<Balances>,
    days: Option<(Date, Date)>,
    /// Of the statement that is being read.
    pub(super) account: String,
    pub(super) opening: Option<Balance>,
    sum: Amount,
}

#[derive(Clone, Copy)]
pub(super) struct Balance {
    pub(super) date: Date,
    pub(super) amount: Amount,
    pub(super) currency: Currency,
}

/// Of one statement.
pub(crate) struct Balances {
    account: String,
    opening: Balance,
    closing: Balance,
}

pub(super) struct Booking {
    pub(super) line: u64,
    pub(super) date: Date,
    /// Negative if the money went out.
    pub(super) amount: Amount,
    pub(super) currency: Currency,
    pub(super) reference: String,
    /// The bank's code for the kind of booking.
    pub(super) kind: String,
    pub(super) remittance: Remittance,
}

/// The other party, and the purpose. A text is empty if the bank does not give it.
#[derive(Default)]
pub(super) struct Remittance {
    pub(super) name: String,
    pub(super) iban: String,
    pub(super) text: String,
}

/// Reads digits with a decimal mark, such as `0048,` or `.5`. A debit is negative.
pub(super) fn signed_amount(text: &str, mark: char, is_debit: bool) -> Option<Amount> {
    let (whole, fraction) = text.split_once(mark).unwrap_or((text, ""));
    if !text.contains(|c: char| c.is_ascii_digit()) || !whole.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let size = Amount::of_text(&format!("{:0>1}.{fraction}0", whole.trim_start_matches('0')))?;
    Some(if is_debit { Amount::default().minus(size) } else { size })
}

impl BankFile {
    pub(super) fn add(&mut self, booking: &Booking) -> anyhow::Result<()> {
        let Booking { line, date, amount, currency, reference, kind, remittance } = booking;
        let Remittance { name, iban, text } = remittance;
        self.sum = self.sum.checked_add(*amount).context("the sum of the amounts is too large")?;
        let side = if amount.is_negative() { "DR" } else { "CR" };
        let amount = format!("{} {side}", digits(*amount, *currency));
        let date = date.to_string();
        let cells: [&str; 9] = [&date, &amount, currency.code(), name, reference, text, iban, kind, &self.account];
        self.rows.push(Row::new(*line, &cells));
        Ok(())
    }

    /// For an entry that is not booked yet. The report lists it as skipped.
    pub(super) fn skip(&mut self, line: u64) {
        self.rows.push(Row::new(line, &[]));
    }

    /// Notes that the file has all bookings of this day.
    pub(super) fn cover(&mut self, day: Date) {
        let (first, last) = self.days.unwrap_or((day, day));
        self.days = Some((first.min(day), last.max(day)));
    }

    /// Ends a statement. Its balances prove that it lacks no booking.
    pub(super) fn close(&mut self, closing: Option<Balance>) -> anyhow::Result<()> {
        let sum = std::mem::take(&mut self.sum);
        let Some((opening, closing)) = self.opening.take().zip(closing) else { return Ok(()) };
        let change = closing.amount.minus(opening.amount);
        ensure!(
            change == sum,
            "the balance changes by {}, but the bookings add up to {}; get a complete file from the bank",
            format(change, closing.currency),
            format(sum, closing.currency)
        );
        // Some banks date the opening balance on the last day of the previous statement.
        self.cover(opening.date.tomorrow()?.min(closing.date));
        self.cover(closing.date);
        self.balances.push(Balances { account: self.account.clone(), opening, closing });
        Ok(())
    }

    pub(super) fn into_table(self, name: &'static str, source: &Source<'_>) -> anyhow::Result<Table> {
        let header = HEADER.map(str::to_owned).to_vec();
        let mut columns = Columns::find(&header, source.options)?;
        if source.options.reference_columns.is_empty() {
            columns.texts = TEXT_COLUMNS.to_vec();
        }
        let Self { mut rows, balances, days, .. } = self;
        let count = rows.len();
        rows.retain(|row| !source.skip_lines.contains(&row.line));
        Ok(Table { format: Format::Bank { name, days, balances }, header, columns, left_out: count - rows.len(), rows })
    }
}

/// Counts the statements that continue no other one, apart from the first of each account.
pub(crate) fn count_gaps<'a>(all: impl Iterator<Item = &'a Balances>) -> usize {
    let mut accounts = BTreeMap::<_, Vec<_>>::new();
    for balances in all {
        accounts.entry((&balances.account, balances.opening.currency)).or_default().push(balances);
    }
    let of_account = |mut statements: Vec<&Balances>| {
        statements.sort_by_key(|balances| (balances.closing.date, balances.opening.date));
        statements.windows(2).filter(|pair| pair[0].closing.amount != pair[1].opening.amount).count()
    };
    accounts.into_values().map(of_account).sum()
}
