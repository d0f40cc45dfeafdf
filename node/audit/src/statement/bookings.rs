//! Reads a statement by itself, for the fuzz target `statement`.

use jiff::civil::Date;
use quorate_proto::amount::Amount;

use super::options::StatementOptions;
use super::{Line, Source};

#[derive(Debug, PartialEq, Eq)]
pub struct Booking {
    pub line: u64,
    pub date: Date,
    /// The amount, without its sign.
    pub amount: Amount,
    pub currency: String,
    pub is_payment: bool,
}

/// Reads CSV, CAMT.053 or MT940 with the default options.
pub fn read(file: &[u8]) -> anyhow::Result<Vec<Booking>> {
    let source = Source { file: 0, options: &StatementOptions::default(), skip_lines: Vec::new() };
    let mut lines = Vec::new();
    source.read(file.to_vec(), &mut lines)?;
    let booking = |line: &Line| Booking {
        line: line.number,
        date: line.date,
        amount: line.amount,
        currency: line.currency.code().to_owned(),
        is_payment: line.is_payment,
    };
    Ok(lines.iter().map(booking).collect())
}
