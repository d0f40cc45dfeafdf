//! What CAMT.053 and MT940 have in common: bookings between an opening and a closing balance.

use std::collections::BTreeMap;

use anyhow::{Context, ensure};
use jiff::civil::Date;
use quorate_proto::amount::Amount;

use super::Source;
use super::columns::Columns;
use super::money::{Currency, digits, format};
use super::pages::{PageBreak, PageLink, Side};
use super::table::{Format, Row, Table};

/// The columns that options can name.
const HEADER: [&str; 11] =
    ["Date", "Amount", "Currency", "Payee", "Reference", "Text", "IBAN", "Type", "Account", "Status", "Instructed"];
const INSTRUCTED_COLUMN: usize = 10;
/// The columns that are searched for references.
const TEXT_COLUMNS: [usize; 3] = [3, 4, 5];

/// A file has one or more statements, each of one account.
#[derive(Default)]
pub(super) struct BankFile {
    rows: Vec<Row>,
    pub(super) completeness: Completeness,
    days: Option<(Date, Date)>,
    /// The account of the statement that is being read.
    pub(super) account: String,
    pub(super) position: Position,
    pub(super) opening: Option<Balance>,
    sum: Amount,
}

/// The fields of a file that show whether a page or a whole statement is missing.
#[derive(Default)]
pub(crate) struct Completeness {
    pub(crate) balances: Vec<Balances>,
    pub(crate) breaks: Vec<PageBreak>,
    /// How many statements lack their opening or their closing balance.
    pub(crate) without_balances: usize,
}

/// The place of a page among those of its account, as far as the bank states it.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub(super) statement: Option<u64>,
    pub(super) page: Option<u64>,
}

#[derive(Clone, Copy)]
pub(super) struct Balance {
    pub(super) date: Date,
    pub(super) amount: Amount,
    pub(super) currency: Currency,
    /// Whether it stands between two pages of a statement.
    pub(super) is_interim: bool,
}

/// The balances of one bank statement, or of one of its pages.
pub(crate) struct Balances {
    account: String,
    position: Position,
    opening: Balance,
    closing: Balance,
}

pub(super) struct Booking {
    pub(super) line: u64,
    pub(super) date: Date,
    /// Negative if the money went out.
    pub(super) amount: Amount,
    pub(super) currency: Currency,
    /// What the payer has ordered, without a sign.
    pub(super) instructed: Option<(Amount, Currency)>,
    pub(super) is_pending: bool,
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

impl Booking {
    /// Whether an exchange rate or a fee can have turned this amount into the booked one. A fee is less than its payment.
    fn can_result_from(&self, instructed: Amount, currency: Currency) -> bool {
        let zero = Amount::default();
        let fee = if self.amount.is_negative() {
            zero.minus(self.amount).minus(instructed)
        } else {
            instructed.minus(self.amount)
        };
        currency != self.currency || (zero < fee && fee < instructed)
    }
}

impl BankFile {
    pub(super) fn add(&mut self, booking: &Booking) -> anyhow::Result<()> {
        let Booking { line, date, amount, currency, instructed, is_pending, reference, kind, remittance } = booking;
        let Remittance { name, iban, text } = remittance;
        if !is_pending {
            self.sum = self.sum.checked_add(*amount).context("the sum of the amounts is too large")?;
        }
        let status = if *is_pending { "Pending" } else { "" };
        let instructed = instructed.filter(|(amount, currency)| booking.can_result_from(*amount, *currency));
        let instructed = instructed.map_or_default(|(amount, currency)| format(amount, currency));
        let side = if amount.is_negative() { "DR" } else { "CR" };
        let amount = format!("{} {side}", digits(*amount, *currency));
        let date = date.to_string();
        let cells: [&str; HEADER.len()] =
            [&date, &amount, currency.code(), name, reference, text, iban, kind, &self.account, status, &instructed];
        self.rows.push(Row::new(*line, &cells));
        Ok(())
    }

    /// Skips an entry that the bank will never book. The report lists it as skipped.
    pub(super) fn skip(&mut self, line: u64) {
        self.rows.push(Row::new(line, &[]));
    }

    /// Notes that the file has all bookings of this day.
    pub(super) fn cover(&mut self, day: Date) {
        let (first, last) = self.days.unwrap_or((day, day));
        self.days = Some((first.min(day), last.max(day)));
    }

    /// Ends a statement. Its balances prove that it lacks no booking.
    pub(super) fn close(&mut self, line: u64, closing: Option<Balance>) -> anyhow::Result<()> {
        let sum = std::mem::take(&mut self.sum);
        let position = std::mem::take(&mut self.position);
        let opening = self.opening.take();
        for (side, balance) in [(Side::Start, opening), (Side::End, closing)] {
            if let Some(Balance { amount, currency, is_interim: true, .. }) = balance {
                let interim = PageLink::InterimBalance { account: self.account.clone(), currency, amount };
                self.completeness.breaks.push(PageBreak { line, side, link: interim });
            }
        }
        let Some((opening, closing)) = opening.zip(closing) else {
            self.completeness.without_balances += 1;
            return Ok(());
        };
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
        self.completeness.balances.push(Balances { account: self.account.clone(), position, opening, closing });
        Ok(())
    }

    pub(super) fn into_table(self, name: &'static str, source: &Source<'_>) -> anyhow::Result<Table> {
        let header = HEADER.map(str::to_owned).to_vec();
        let mut columns = Columns::find(&header, source.options)?;
        if source.options.reference_columns.is_empty() {
            columns.texts = TEXT_COLUMNS.to_vec();
        }
        columns.instructed = Some(INSTRUCTED_COLUMN);
        let Self { mut rows, completeness, days, .. } = self;
        let count = rows.len();
        rows.retain(|row| !source.skip_lines.contains(&row.line));
        Ok(Table {
            format: Format::Bank { name, days, completeness },
            header,
            columns,
            left_out: count - rows.len(),
            rows,
        })
    }
}

impl Balances {
    /// Whether a statement or a page is missing before this one. The numbers of statements can start again, such as each year.
    fn has_gap_after(&self, previous: Option<&Self>) -> bool {
        let is_later_page = self.position.page.is_some_and(|page| page > 1);
        let Some(previous) = previous else { return is_later_page };
        let skips = |number: fn(Position) -> Option<u64>| {
            number(self.position).zip(number(previous.position)).is_some_and(|(own, last)| own.saturating_sub(last) > 1)
        };
        previous.closing.amount != self.opening.amount
            || skips(|position| position.statement)
            || skips(|position| position.page)
            || (is_later_page && previous.position.statement != self.position.statement)
    }
}

/// Counts the places where a statement or a page is missing, by the balances or by the numbers.
pub(crate) fn count_gaps<'a>(all: impl Iterator<Item = &'a Balances>) -> usize {
    let mut accounts = BTreeMap::<_, Vec<_>>::new();
    for balances in all {
        accounts.entry((&balances.account, balances.opening.currency)).or_default().push(balances);
    }
    let of_account = |mut statements: Vec<&Balances>| {
        statements.sort_by_key(|balances| (balances.closing.date, balances.position, balances.opening.date));
        let previous = [None].into_iter().chain(statements.iter().copied().map(Some));
        statements.iter().zip(previous).filter(|(balances, previous)| balances.has_gap_after(*previous)).count()
    };
    accounts.into_values().map(of_account).sum()
}
