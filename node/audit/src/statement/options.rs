//! How to read a statement whose form is not the usual one. Errors name these options as the command does.

use quorate_model::input::DateOrder;
use quorate_views::encoding::Encoding;

/// A column is given by its header or by its number. The reader finds out what is not set.
#[derive(Default)]
pub struct StatementOptions {
    pub date_column: Option<String>,
    pub amount_column: Option<String>,
    pub currency_column: Option<String>,
    pub payee_column: Option<String>,
    pub reference_columns: Vec<String>,
    /// The sign of the amounts that went out.
    pub payments: Option<Sign>,
    /// The only lines to compare. Each pair is a column, and its text in lower case.
    pub only: Vec<(String, String)>,
    /// The lines to leave out, in the same form.
    pub ignore: Vec<(String, String)>,
    pub decimal_mark: Option<char>,
    pub date_order: Option<DateOrder>,
    pub delimiter: Option<u8>,
    pub encoding: Option<&'static Encoding>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Sign {
    Negative,
    Positive,
}
