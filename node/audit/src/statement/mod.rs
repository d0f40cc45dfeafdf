//! Reads one statement.
//!
//! [`table`] reads CSV. [`camt`] and [`mt940`] read the banks' formats, which [`bank`] turns into a table, too. So [`columns`],
//! [`filters`] and [`lines`] treat all formats alike.

mod bank;
pub mod bookings;
mod camt;
mod columns;
mod filters;
pub(crate) mod iban;
mod lines;
pub(crate) mod money;
mod mt940;
mod options;
mod pages;
mod table;
mod text;
pub(crate) mod words;
mod xml;

use jiff::civil::Date;
use quorate_proto::amount::Amount;

use crate::unchecked::Unchecked;
pub(crate) use bank::{Completeness, count_gaps};
use iban::Iban;
pub use money::Currency;
pub use options::{Sign, StatementOptions};
pub(crate) use pages::check_breaks;
use table::Table;
use words::Texts;

/// What is known of a file, besides its lines.
pub(crate) struct Statement {
    /// The statement's first and last day. Lines that options leave out count, too.
    pub(crate) days: Option<(Date, Date)>,
    /// What the file says about its own completeness. Empty for a CSV file.
    pub(crate) completeness: Completeness,
    /// The payments that the bank has not booked yet.
    pub(crate) pending: Vec<Line>,
    /// The numbers of the rows without a booking, such as sums and pending lines.
    pub(crate) skipped: Vec<u64>,
    /// Whether only the custom of banks says that its negative amounts are the payments.
    pub(crate) is_sign_assumed: bool,
    pub(crate) payee_column: PayeeColumn,
    /// The labels of the columns in [`Line::texts`].
    pub(crate) text_columns: Vec<String>,
    /// How the file was read, for people.
    pub(crate) reading: Vec<String>,
    pub(crate) warnings: Vec<String>,
    pub(crate) unchecked: Unchecked,
}

/// Each variant has the label of the column, if there is one.
pub(crate) enum PayeeColumn {
    /// The column is known from an option, from the format, or from its content.
    Certain(Option<String>),
    ByHeader(Option<String>),
}

pub(crate) struct Line {
    /// The position of its file among the arguments.
    pub(crate) file: usize,
    pub(crate) number: u64,
    pub(crate) date: Date,
    pub(crate) amount: Amount,
    pub(crate) currency: Currency,
    /// What the payer has ordered, if the bank has converted it or has added a fee.
    pub(crate) instructed: Option<Box<(Amount, Currency)>>,
    /// Whether the money went out.
    pub(crate) is_payment: bool,
    pub(crate) status: Status,
    pub(crate) payee: Option<Box<str>>,
    /// The payee's account.
    pub(crate) iban: Option<Iban>,
    /// The cells that can have a reference.
    pub(crate) texts: Texts,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    Booked,
    Pending,
    /// Any other word of a CSV file. It can mean that the payment was declined.
    Unknown,
}

/// How to read one of the files.
pub(crate) struct Source<'a> {
    pub(crate) file: usize,
    pub(crate) options: &'a StatementOptions,
    pub(crate) skip_lines: Vec<u64>,
}

impl Line {
    pub(crate) fn booked_money(&self) -> (Amount, Currency) {
        (self.amount, self.currency)
    }

    /// The booked amount, if the bank states no other.
    pub(crate) fn instructed_money(&self) -> (Amount, Currency) {
        self.instructed.as_deref().copied().unwrap_or_else(|| self.booked_money())
    }

    pub(crate) fn is_incoming(&self) -> bool {
        !self.is_payment && self.amount != Amount::default()
    }
}

impl Source<'_> {
    /// Adds the file's lines to `lines`.
    pub(crate) fn read(&self, bytes: Vec<u8>, lines: &mut Vec<Line>) -> anyhow::Result<Statement> {
        let (text, encoding) = text::read(bytes, self.options.encoding)?;
        let table = if camt::is_xml(&text) {
            camt::read(&text)?.into_table("CAMT.053", self)?
        } else if mt940::is_mt940(&text) {
            mt940::read(&text)?.into_table("MT940", self)?
        } else {
            Table::read(&text, self)?
        };
        drop(text);
        let mut statement = lines::read(table, self, lines)?;
        statement.reading.insert(0, format!("Encoding: {}", encoding.name()));
        Ok(statement)
    }
}
