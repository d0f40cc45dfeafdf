//! The options of `quorate audit reconcile`.
#![expect(clippy::doc_markdown, reason = "the help shows these texts as they are")]

use std::path::PathBuf;

use anyhow::{Context, bail, ensure};
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use jiff::civil::Date;
use quorate_audit::reconcile::{BOOKING_DAYS, CallOptions, MatchOptions};
use quorate_audit::statement::{Currency, Sign, StatementOptions};
use quorate_model::input::DateOrder;
use quorate_views::encoding::Encoding;

/// Which calls are payments, and what their arguments mean.
#[derive(Args)]
#[command(next_help_heading = "The calls")]
pub(super) struct CallArgs {
    /// The tool that makes the payments, such as bank/transfer. Can be repeated (default: the only one with amounts)
    #[arg(long = "tool", value_name = "NAME")]
    tools: Vec<String>,
    /// The argument with the amount, such as /total (default: the one that the rule declares, then /amount)
    #[arg(long, value_name = "POINTER", value_parser = pointer)]
    amount: Option<String>,
    /// The amounts of calls are in cents, or the like (default: as the rule declares)
    #[arg(long)]
    minor_units: bool,
    /// The argument that the statement repeats. Can be repeated (default: /reference, /invoice, /order and similar ones)
    #[arg(long = "reference", value_name = "POINTER", value_parser = pointer)]
    references: Vec<String>,
    /// The argument with the payee (default: /payee, /recipient or /beneficiary)
    #[arg(long, value_name = "POINTER", value_parser = pointer)]
    payee: Option<String>,
}

/// A column is given by its header or by its number.
#[derive(Args, Default)]
#[command(next_help_heading = "The statement")]
pub(super) struct StatementArgs {
    /// The column with the day of booking: its header, or its number from 1
    #[arg(long, value_name = "COLUMN")]
    date_column: Option<String>,
    /// The column with the amounts, or with the debits
    #[arg(long, value_name = "COLUMN")]
    amount_column: Option<String>,
    /// The column with the currency, or `none`
    #[arg(long, value_name = "COLUMN")]
    currency_column: Option<String>,
    /// The column with the payee, or `none`
    #[arg(long, value_name = "COLUMN")]
    payee_column: Option<String>,
    /// Search only this column for references. Can be repeated
    #[arg(long = "reference-column", value_name = "COLUMN")]
    reference_columns: Vec<String>,
    /// The sign of the amounts that went out
    #[arg(long, value_name = "SIGN", value_parser = sign())]
    payments: Option<Sign>,
    /// Compare only lines with exactly this text in the column, such as Status=Completed. Can be repeated
    #[arg(long, value_name = "COLUMN=TEXT", value_parser = filter)]
    only: Vec<(String, String)>,
    /// Leave out lines with exactly this text in the column, such as Type=Fee. Can be repeated
    #[arg(long, value_name = "COLUMN=TEXT", value_parser = filter)]
    ignore: Vec<(String, String)>,
    /// Leave out the lines with these numbers, such as 2,118. With several statements, write march.csv:118
    #[arg(long, value_name = "NUMBERS", value_delimiter = ',', value_parser = skipped_line)]
    pub(super) skip_lines: Vec<SkippedLine>,
    /// `point` or `comma`
    #[arg(long, value_name = "MARK", value_parser = decimal_mark)]
    decimal_mark: Option<char>,
    /// `dmy`, `mdy` or `ymd`, for dates such as 01/02/27
    #[arg(long, value_name = "ORDER", value_parser = date_order)]
    date_order: Option<DateOrder>,
    /// The character between cells, or `tab` (default: comma, semicolon, tab or |)
    #[arg(long, value_name = "CHARACTER", value_parser = delimiter)]
    delimiter: Option<u8>,
    /// Such as windows-1252 or shift_jis (default: that of a byte order mark or an XML declaration, or else UTF-8)
    #[arg(long, value_name = "NAME", value_parser = encoding)]
    encoding: Option<&'static Encoding>,
}

#[derive(Args)]
#[command(next_help_heading = "The comparison")]
pub(super) struct MatchArgs {
    /// The currency of lines and calls that name none, such as EUR
    #[arg(long, value_name = "CODE", value_parser = currency)]
    currency: Option<Currency>,
    /// The first day of the statements, such as 2027-03-01 (default: that of their earliest line)
    #[arg(long, value_name = "DATE")]
    since: Option<Date>,
    /// The day after the statements, such as 2027-04-01 (default: the day after their latest line)
    #[arg(long, value_name = "DATE")]
    until: Option<Date>,
    /// How many days the other system may take to book a call, and a person to record a payment by hand
    #[arg(long, value_name = "DAYS", default_value_t = BOOKING_DAYS, value_parser = clap::value_parser!(u16).range(..=366))]
    booking_days: u16,
    /// Let the payments of these runs pass, although they differ from their lines or duplicate another run's, as a rent does. Can be repeated
    #[arg(long, value_name = "RUNS", value_delimiter = ',')]
    accept_different: Vec<String>,
}

#[derive(Clone)]
pub(super) struct SkippedLine {
    pub(super) file: Option<PathBuf>,
    pub(super) number: u64,
}

impl CallArgs {
    pub(super) fn into_options(self) -> CallOptions {
        let Self { tools, amount, minor_units, references, payee } = self;
        CallOptions { tools, amount, minor_units, references, payee }
    }
}

impl StatementArgs {
    pub(super) fn to_options(&self) -> StatementOptions {
        StatementOptions {
            date_column: self.date_column.clone(),
            amount_column: self.amount_column.clone(),
            currency_column: self.currency_column.clone(),
            payee_column: self.payee_column.clone(),
            reference_columns: self.reference_columns.clone(),
            payments: self.payments,
            only: self.only.clone(),
            ignore: self.ignore.clone(),
            decimal_mark: self.decimal_mark,
            date_order: self.date_order,
            delimiter: self.delimiter,
            encoding: self.encoding,
        }
    }
}

impl MatchArgs {
    pub(super) fn into_options(self) -> MatchOptions {
        let Self { currency, since, until, booking_days, accept_different } = self;
        MatchOptions {
            currency,
            since,
            until,
            booking_days,
            accepted_differences: accept_different.into_iter().collect(),
        }
    }
}

fn sign() -> impl TypedValueParser<Value = Sign> {
    PossibleValuesParser::new(["negative", "positive"])
        .map(|name| if name == "negative" { Sign::Negative } else { Sign::Positive })
}

fn skipped_line(text: &str) -> anyhow::Result<SkippedLine> {
    let (file, number) = text.rsplit_once(':').map_or((None, text), |(file, number)| (Some(file.into()), number));
    Ok(SkippedLine { file, number: number.parse().context("write it as 118 or march.csv:118")? })
}

fn pointer(text: &str) -> anyhow::Result<String> {
    ensure!(text.starts_with('/'), "a pointer starts with a slash, as in /{text}");
    Ok(text.to_owned())
}

fn filter(text: &str) -> anyhow::Result<(String, String)> {
    let (column, text) = text.split_once('=').context("write it as COLUMN=TEXT, such as Status=Completed")?;
    Ok((column.trim().to_owned(), text.trim().to_lowercase()))
}

fn decimal_mark(text: &str) -> anyhow::Result<char> {
    match text {
        "point" | "." => Ok('.'),
        "comma" | "," => Ok(','),
        _ => bail!("must be point or comma"),
    }
}

fn date_order(text: &str) -> anyhow::Result<DateOrder> {
    match text {
        "dmy" => Ok(DateOrder::DayFirst),
        "mdy" => Ok(DateOrder::MonthFirst),
        "ymd" => Ok(DateOrder::YearFirst),
        _ => bail!("must be dmy, mdy or ymd"),
    }
}

fn delimiter(text: &str) -> anyhow::Result<u8> {
    match text.as_bytes() {
        b"tab" | br"\t" => Ok(b'\t'),
        [byte] if !b"\"\r\n".contains(byte) => Ok(*byte),
        _ => bail!("must be one ASCII character, or tab"),
    }
}

fn encoding(text: &str) -> anyhow::Result<&'static Encoding> {
    Encoding::for_label_no_replacement(text.as_bytes()).context("unknown encoding; write it like windows-1250")
}

fn currency(text: &str) -> anyhow::Result<Currency> {
    Currency::read(text).filter(|found| !found.code().is_empty()).context("must be a code, such as EUR")
}
