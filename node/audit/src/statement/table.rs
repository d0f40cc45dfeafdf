//! Turns the text of a CSV file into a header and rows. Title rows can come before the header.

use anyhow::{bail, ensure};
use csv::{ReaderBuilder, StringRecord};
use jiff::civil::Date;
use quorate_model::input::{DateOrder, date_in_order};

use super::columns::{Columns, is_header, position};
use super::money::CellAmount;
use super::options::StatementOptions;
use super::{Completeness, Source};

const DELIMITERS: [u8; 4] = *b";\t,|";
/// The header is among the first rows.
const TITLE_ROWS_MAX: usize = 100;
pub(super) const DATE_ORDERS: [DateOrder; 3] = [DateOrder::DayFirst, DateOrder::MonthFirst, DateOrder::YearFirst];

pub(super) struct Table {
    pub(super) format: Format,
    /// The column names, which are empty if the file has no header.
    pub(super) header: Vec<String>,
    pub(super) columns: Columns,
    pub(super) rows: Vec<Row>,
    /// How many rows `--skip-lines` has left out.
    pub(super) left_out: usize,
}

pub(super) enum Format {
    Csv,
    /// `days` has the first and the last day that the file states.
    Bank {
        name: &'static str,
        days: Option<(Date, Date)>,
        completeness: Completeness,
    },
}

pub(super) struct Row {
    /// Where the row starts. Lines count from 1.
    pub(super) line: u64,
    cells: StringRecord,
}

impl Row {
    pub(super) fn new(line: u64, cells: &[&str]) -> Self {
        let mut record = StringRecord::with_capacity(cells.iter().map(|cell| cell.len()).sum(), cells.len());
        record.extend(cells);
        Self { line, cells: record }
    }

    /// Returns a cell's text, without the quoting that keeps a spreadsheet from converting it.
    pub(super) fn cell(&self, column: usize) -> &str {
        let text = self.cells.get(column).unwrap_or_default().trim();
        let formula = text.strip_prefix("=\"").and_then(|text| text.strip_suffix('"'));
        formula.or_else(|| text.strip_prefix('\'')).unwrap_or(text)
    }

    pub(super) fn width(&self) -> usize {
        self.cells.len()
    }

    pub(super) fn texts(&self) -> impl Iterator<Item = &str> {
        (0..self.width()).map(|column| self.cell(column))
    }
}

pub(super) fn is_date(text: &str) -> bool {
    DATE_ORDERS.into_iter().any(|order| date_in_order(text, order).is_some())
}

impl Table {
    pub(super) fn read(text: &str, source: &Source<'_>) -> anyhow::Result<Self> {
        let options = source.options;
        let delimiters = options.delimiter.as_ref().map_or(&DELIMITERS[..], std::slice::from_ref);
        for &delimiter in delimiters {
            let first: Vec<_> = rows(text, delimiter).take(TITLE_ROWS_MAX).collect::<Result<_, _>>()?;
            let Some((header, skipped)) = find_header(&first, options) else { continue };
            let columns = Columns::find(&header, options)?;
            let mut table = Self { format: Format::Csv, header, columns, rows: Vec::new(), left_out: 0 };
            for row in rows(text, delimiter).skip(skipped) {
                let row = row?;
                // A file that was put together from several pages repeats its header.
                let is_header = row.texts().map(|text| text.trim_start_matches('\u{feff}')).eq(&table.header);
                check_quotes(&row, text, &table.columns, delimiter)?;
                if source.skip_lines.contains(&row.line) {
                    table.left_out += 1;
                } else if !is_header {
                    check_width(&row, &table.header, delimiter)?;
                    // The reader's record has the capacity of the longest row so far.
                    table.rows.push(Row::new(row.line, &row.cells.iter().collect::<Vec<_>>()));
                }
            }
            return Ok(table);
        }
        bail!(
            "found no header with a column of dates and one of amounts; name both with --date-column and --amount-column, by \
             their headers or their numbers, and set --delimiter if it is unusual"
        )
    }
}

/// The rows that have any text.
fn rows(text: &str, delimiter: u8) -> impl Iterator<Item = Result<Row, csv::Error>> {
    let reader =
        ReaderBuilder::new().has_headers(false).flexible(true).delimiter(delimiter).from_reader(text.as_bytes());
    let rows = reader.into_records().map(|cells| {
        let cells = cells?;
        let (line, byte) = cells.position().map_or((0, 0), |at| (at.line(), at.byte()));
        // The position is before the empty lines that the reader has passed over.
        let rest = usize::try_from(byte).ok().and_then(|byte| text.get(byte..)).unwrap_or_default();
        Ok(Row { line: line + rest.bytes().take_while(|byte| *byte == b'\n').count() as u64, cells })
    });
    rows.filter(|row: &Result<Row, _>| !row.as_ref().is_ok_and(|row| row.texts().all(str::is_empty)))
}

/// The header, and the number of rows up to the first one after it.
fn find_header(rows: &[Row], options: &StatementOptions) -> Option<(Vec<String>, usize)> {
    let texts = |row: &Row| row.texts().map(str::to_owned).collect::<Vec<_>>();
    let number = |column: &Option<String>| position(column.as_deref()?);
    let Some((date, amount)) = number(&options.date_column).zip(number(&options.amount_column)) else {
        let found = rows.iter().position(|row| is_header(&texts(row), options) && !row.texts().any(is_date))?;
        return Some((texts(&rows[found]), found + 1));
    };
    let first = rows.iter().position(|row| is_date(row.cell(date)) && amount < row.width())?;
    let header = rows[..first].last().filter(|row| !row.cell(date).is_empty() && !row.cell(amount).is_empty());
    let width = rows[first..].iter().map(Row::width).max().unwrap_or(0);
    Some((header.map_or_else(|| vec![String::new(); width], texts), first))
}

/// A stray delimiter would move an amount to another column.
fn check_width(row: &Row, header: &[String], delimiter: u8) -> anyhow::Result<()> {
    let (line, delimiter) = (row.line, char::from(delimiter));
    ensure!(
        (header.len()..row.width()).all(|column| row.cell(column).is_empty()),
        "line {line} has {} cells, but the header has {}; put quotes around a text with “{delimiter}”, or leave the line out \
         with --skip-lines {line}",
        row.width(),
        header.len()
    );
    Ok(())
}

/// A cell with several lines is a memo, or a stray quote has made it take in later rows. `file` is the whole text.
fn check_quotes(row: &Row, file: &str, columns: &Columns, delimiter: u8) -> anyhow::Result<()> {
    if !row.cells.as_slice().contains('\n') {
        return Ok(());
    }
    let line = row.line;
    let start = row.cells.position().map_or(Ok(0), |at| usize::try_from(at.byte()))?;
    let rest = file.get(start..).unwrap_or_default().trim_start_matches('\n');
    let written: Vec<_> = rest.lines().take(row.cells.as_slice().split('\n').count()).collect();
    let source = written.join("\n");
    let is_closed = |cell: &str| source.contains(&format!("\"{}\"", cell.replace('"', "\"\"")));
    let has_date = |text: &&str| text.split(char::from(delimiter)).any(|cell| is_date(cell.trim_matches('"')));
    ensure!(
        row.cells.iter().filter(|cell| cell.contains('\n')).all(is_closed) || !written.iter().skip(1).any(has_date),
        "line {line} has a quote that is not closed, so a cell has taken in later lines; correct it"
    );
    // Two stray quotes look like a memo. But without them, the lines are more bookings than the row is.
    let is_booking = |other: &Row| {
        let is_amount = |at: usize| ['.', ','].into_iter().any(|mark| CellAmount::read(other.cell(at), mark).is_some());
        other.width() >= row.width() && is_date(other.cell(columns.date)) && is_amount(columns.amount)
    };
    let bookings = rows(&source.replace('"', ""), delimiter).flatten().filter(is_booking).count();
    ensure!(
        bookings <= usize::from(is_date(row.cell(columns.date))),
        "line {line} has a quoted text with a line that looks like a booking; remove the quotes, or put the text on one line"
    );
    Ok(())
}
