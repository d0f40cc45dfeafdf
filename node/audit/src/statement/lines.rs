//! Reads the lines of a statement. No row is dropped in silence: it is a line, or is listed as skipped, or is an error.

use anyhow::{Context, bail, ensure};
use jiff::civil::Date;
use quorate_model::input::{DateOrder, date_in_order};
use quorate_proto::amount::Amount;

use super::columns::{Columns, currency_in, label, only};
use super::filters::Filters;
use super::iban::Iban;
use super::money::{self, CellAmount, Currency};
use super::options::Sign;
use super::table::{DATE_ORDERS, Format, Row, Table, is_date};
use super::words::fold;
use super::{Completeness, Line, PayeeColumn, Source, Statement, Status};
use crate::unchecked::{Subject, Unchecked};

/// This many rows show whether a column has currencies.
const SAMPLE_MAX: usize = 1000;
/// A row without a date that has one of these words is a sum or a balance.
const SUM_WORDS: &str = "total totals subtotal sum balance summe gesamt gesamtsumme saldo anfangssaldo endsaldo kontostand \
                         solde totaal totale suma";

/// What tells payments from money that came in.
#[derive(Clone, Copy)]
enum Direction {
    Sign(Sign),
    /// This column has words such as `Debit` and `Credit`.
    Column(usize),
}

/// The rows of a table that become lines.
struct Bookings<'a> {
    rows: Vec<&'a Row>,
    dates: Vec<Date>,
    /// The first and the last day. A line that an option leaves out still shows which days the statement covers.
    days: Option<(Date, Date)>,
    skipped: Vec<u64>,
}

/// Adds the table's lines to `lines`.
pub(super) fn read(table: Table, source: &Source<'_>, lines: &mut Vec<Line>) -> anyhow::Result<Statement> {
    let Table { header, columns, .. } = &table;
    let options = source.options;
    let is_csv = matches!(table.format, Format::Csv);
    let filters = Filters::new(header, options)?;
    let Bookings { rows, dates, days, mut skipped } = Bookings::find(&table, &filters, options.date_order)?;
    let mut unchecked = Unchecked::default();
    unchecked.add(Subject::Statuses, filters.check_status(header, &rows, columns.status)?);
    unchecked.add(Subject::IgnoredLines, table.left_out + table.rows.len() - skipped.len() - rows.len());

    let amounts = read_amounts(&rows, columns, if is_csv { options.decimal_mark } else { Some('.') })?;
    let direction = direction(&rows, &amounts, columns, options.payments)?;
    let has_minus = amounts.iter().any(|written| written.is_negative && written.is_debit.is_none());
    let header_currency = currency_in(&header[columns.amount]);
    let has_currency = options.currency_column.is_some()
        || columns.currency.is_some()
        || amounts.iter().all(|written| written.currency.or(header_currency).is_stated());
    let currency_column = if has_currency { columns.currency } else { find_currencies(header, &rows)? };
    let mut pending = Vec::new();
    lines.reserve(rows.len());
    for ((row, date), written) in rows.iter().zip(dates).zip(amounts) {
        let instructed = columns.instructed.and_then(|at| CellAmount::read(row.cell(at), '.'));
        let line = Line {
            file: source.file,
            number: row.line,
            date,
            amount: written.size,
            currency: written.currency.or(read_currency(row, currency_column)?).or(header_currency),
            instructed: instructed.map(|it| Box::new((it.size, it.currency))),
            is_payment: written.size != Amount::default() && direction.is_payment(row, &written),
            status: filters.status(row, columns.status),
            // In the banks' formats, the name is optional.
            payee: columns.payee.map(|at| row.cell(at)).filter(|name| is_csv || !name.is_empty()).map(Box::from),
            iban: columns.payee.into_iter().chain(columns.iban).find_map(|at| Iban::read(row.cell(at))),
            texts: columns.texts.iter().map(|at| row.cell(*at)).collect(),
        };
        if line.status == Status::Pending {
            skipped.push(line.number);
            pending.extend(line.is_payment.then_some(line));
        } else {
            lines.push(line);
        }
    }
    skipped.sort_unstable();
    unchecked.add(Subject::SkippedRows, skipped.len());

    let payee = columns.payee.map(|at| label(header, at));
    let is_by_header = is_csv && options.payee_column.is_none();
    Ok(Statement {
        days,
        pending,
        skipped,
        is_sign_assumed: has_minus && options.payments.is_none() && !columns.is_debit,
        payee_column: if is_by_header { PayeeColumn::ByHeader(payee) } else { PayeeColumn::Certain(payee) },
        text_columns: columns.texts.iter().map(|at| label(header, *at)).collect(),
        reading: describe(&table, direction, currency_column),
        warnings: filters.unmatched(&table),
        unchecked,
        completeness: match table.format {
            Format::Bank { completeness, .. } => completeness,
            Format::Csv => Completeness::default(),
        },
    })
}

impl<'a> Bookings<'a> {
    fn find(table: &'a Table, filters: &Filters<'_>, order: Option<DateOrder>) -> anyhow::Result<Self> {
        let columns = &table.columns;
        let mut rows = Vec::new();
        let mut skipped = Vec::new();
        for row in &table.rows {
            let counts = if filters.keep(row) { is_booking(row, columns)? } else { is_date(row.cell(columns.date)) };
            if counts {
                rows.push(row);
            } else if filters.keep(row) {
                skipped.push(row.line);
            }
        }
        let dates = read_dates(&rows, columns.date, order)?;
        let stated = if let Format::Bank { days, .. } = table.format { days } else { None };
        let booked = rows.iter().zip(&dates).filter(|(row, _)| filters.status(row, columns.status) != Status::Pending);
        let all_days = booked.map(|(_, date)| *date).chain(stated.into_iter().flat_map(<[Date; 2]>::from));
        let days = all_days.clone().min().zip(all_days.max());
        let (rows, dates) = rows.into_iter().zip(dates).filter(|(row, _)| filters.keep(row)).unzip();
        Ok(Self { rows, dates, days, skipped })
    }
}

/// The column in which at least half of the rows have a currency, whatever its header is.
fn find_currencies(header: &[String], rows: &[&Row]) -> anyhow::Result<Option<usize>> {
    let sample = &rows[..rows.len().min(SAMPLE_MAX)];
    let count = |at: usize| sample.iter().filter(|row| money::is_currency(row.cell(at))).count();
    let mut found: Vec<_> = (0..header.len()).filter(|at| 2 * count(*at) >= sample.len()).collect();
    found.dedup_by(|one, other| rows.iter().all(|row| row.cell(*one) == row.cell(*other)));
    only(header, "--currency-column", &found)
}

fn has_digit(text: &str) -> bool {
    text.chars().any(char::is_numeric)
}

fn is_booking(row: &Row, columns: &Columns) -> anyhow::Result<bool> {
    let (line, date, amount) = (row.line, row.cell(columns.date), row.cell(columns.amount));
    let has_amount = has_digit(amount) || columns.credit.is_some_and(|at| has_digit(row.cell(at)));
    let hint = || format!("correct it, or leave it out with --skip-lines {line}");
    if is_date(date) {
        let is_blank = columns.amount < row.width() && !amount.chars().any(char::is_alphanumeric);
        ensure!(
            has_amount || is_blank || is_sum(row),
            "line {line} has a date, but “{amount}” is no amount; {}",
            hint()
        );
        return Ok(has_amount);
    }
    ensure!(!has_amount || is_sum(row), "line {line} has an amount, but “{date}” is no date; {}", hint());
    Ok(false)
}

fn is_sum(row: &Row) -> bool {
    row.texts().any(|text| fold(text).split(' ').take(3).any(|word| SUM_WORDS.split(' ').any(|known| known == word)))
}

/// Why a column has no values.
enum ColumnError<'a> {
    /// No format fits all rows up to this one.
    Invalid(&'a Row),
    /// Several formats fit all rows, and give different values for this one.
    Ambiguous(&'a Row),
}

fn read_column<'a, F: Copy, T: PartialEq>(
    rows: &[&'a Row],
    formats: &[F],
    read: impl Fn(&Row, F) -> Option<T>,
) -> Result<Vec<T>, ColumnError<'a>> {
    let (mut best, mut is_complete) = (Vec::new(), false);
    for format in formats {
        let values: Vec<_> = rows.iter().map_while(|row| read(row, *format)).collect();
        if is_complete && values.len() == rows.len() {
            if let Some(at) = values.iter().zip(&best).position(|(one, other)| one != other) {
                return Err(ColumnError::Ambiguous(rows[at]));
            }
        } else if values.len() >= best.len() {
            is_complete = values.len() == rows.len();
            best = values;
        }
    }
    if is_complete { Ok(best) } else { Err(ColumnError::Invalid(rows[best.len()])) }
}

fn read_dates(rows: &[&Row], at: usize, given: Option<DateOrder>) -> anyhow::Result<Vec<Date>> {
    let orders = given.as_ref().map_or(&DATE_ORDERS[..], std::slice::from_ref);
    read_column(rows, orders, |row, order| date_in_order(row.cell(at), order)).or_else(|error| match error {
        ColumnError::Invalid(row) => bail!(
            "line {}: the date “{}” has another order than the lines before it or --date-order",
            row.line,
            row.cell(at)
        ),
        ColumnError::Ambiguous(row) => bail!(
            "line {}: the date “{}” has more than one meaning; set --date-order to dmy, mdy or ymd",
            row.line,
            row.cell(at)
        ),
    })
}

fn read_amounts(rows: &[&Row], columns: &Columns, given: Option<char>) -> anyhow::Result<Vec<CellAmount>> {
    let credit = |row: &Row| {
        let is_debited = row.cell(columns.amount).chars().any(|c| c.is_numeric() && c != '0');
        columns.credit.filter(|at| !is_debited && has_digit(row.cell(*at)))
    };
    let read = |row: &Row, mark| match credit(row) {
        Some(at) => CellAmount::read(row.cell(at), mark).map(|written| CellAmount { is_debit: Some(false), ..written }),
        None => CellAmount::read(row.cell(columns.amount), mark),
    };
    let marks = given.as_ref().map_or(&['.', ','][..], std::slice::from_ref);
    read_column(rows, marks, read).or_else(|error| {
        let (ColumnError::Invalid(row) | ColumnError::Ambiguous(row)) = error;
        let (line, text) = (row.line, row.cell(credit(row).unwrap_or(columns.amount)));
        match error {
            ColumnError::Invalid(_) => bail!(
                "line {line}: “{text}” is no amount, or has another decimal mark than the lines before it; correct it, or check \
                 --amount-column and --decimal-mark"
            ),
            ColumnError::Ambiguous(_) => {
                bail!("line {line}: the amount “{text}” has more than one meaning; set --decimal-mark to point or comma")
            }
        }
    })
}

fn read_currency(row: &Row, column: Option<usize>) -> anyhow::Result<Currency> {
    let Some(text) = column.map(|at| row.cell(at)).filter(|text| !text.is_empty()) else {
        return Ok(Currency::Unknown);
    };
    Currency::read(text).with_context(|| format!("line {}: “{text}” is no currency; check --currency-column", row.line))
}

fn direction(
    rows: &[&Row],
    amounts: &[CellAmount],
    columns: &Columns,
    given: Option<Sign>,
) -> anyhow::Result<Direction> {
    if let Some(sign) = given {
        return Ok(Direction::Sign(sign));
    }
    let unmarked = || amounts.iter().filter(|written| written.is_debit.is_none() && written.size != Amount::default());
    if unmarked().any(|written| written.is_negative) || amounts.iter().any(|written| written.is_debit == Some(true)) {
        ensure!(
            !columns.is_debit || unmarked().all(|written| written.is_negative),
            "the column of debits has amounts of both signs; say which went out with --payments negative or --payments positive"
        );
        return Ok(Direction::Sign(Sign::Negative));
    }
    let has_words = |at: &usize| rows.iter().all(|row| money::is_debit(row.cell(*at)).is_some());
    let column = rows.first().filter(|_| !columns.is_debit).and_then(|row| (0..row.width()).find(has_words));
    Ok(column.map_or(Direction::Sign(Sign::Positive), Direction::Column))
}

impl Direction {
    fn is_payment(self, row: &Row, written: &CellAmount) -> bool {
        written.is_debit.unwrap_or_else(|| match self {
            Self::Sign(sign) => written.is_negative == (sign == Sign::Negative),
            Self::Column(at) => money::is_debit(row.cell(at)) == Some(true),
        })
    }
}

fn describe(table: &Table, direction: Direction, currency_column: Option<usize>) -> Vec<String> {
    let Table { header, columns, format, .. } = table;
    if let Format::Bank { name, .. } = format {
        return vec![format!("Format: {name}")];
    }
    let name = |at: usize| label(header, at);
    let payments = match direction {
        Direction::Sign(Sign::Negative) => "the negative ones, and debits".to_owned(),
        Direction::Sign(Sign::Positive) => "the positive ones".to_owned(),
        Direction::Column(at) => format!("the debits by {}", name(at)),
    };
    let mut texts = vec![
        format!("Dates: {}", name(columns.date)),
        format!("Amounts: {}. Payments are {payments}.", name(columns.amount)),
    ];
    texts.extend(currency_column.map(|at| format!("Currencies: {}", name(at))));
    texts
}
