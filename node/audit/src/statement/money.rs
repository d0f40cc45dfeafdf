//! Amounts and currencies as statements write them.

use quorate_model::input::{number_with_mark, plain_cell};
use quorate_model::view::money::minor_digits;
use quorate_proto::amount::Amount;
use quorate_proto::currency::is_iso;

/// Currency signs, each with the currencies that use it.
const SIGNS: [(&str, &[&str]); 16] = [
    ("€", &["EUR"]),
    ("£", &["GBP"]),
    ("₹", &["INR"]),
    ("₩", &["KRW"]),
    ("₺", &["TRY"]),
    ("₪", &["ILS"]),
    ("zł", &["PLN"]),
    ("kč", &["CZK"]),
    ("r$", &["BRL"]),
    ("us$", &["USD"]),
    ("fr", &["CHF"]),
    ("euro", &["EUR"]),
    ("$", &["USD", "CAD", "AUD", "NZD", "SGD", "HKD", "MXN", "ARS", "CLP", "COP", "TWD"]),
    ("¥", &["JPY", "CNY"]),
    ("円", &["JPY"]),
    ("kr", &["SEK", "NOK", "DKK", "ISK"]),
];
const DEBIT_WORDS: [&str; 11] = ["d", "dr", "db", "dbit", "debit", "debet", "s", "soll", "af", "out", "ausgang"];
const CREDIT_WORDS: [&str; 10] = ["c", "cr", "crdt", "credit", "h", "haben", "bij", "in", "eingang", "kredit"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Currency {
    Unknown,
    Code([u8; 3]),
    /// The line or the call names none, and all others have this one.
    Assumed([u8; 3]),
    /// One of several, for a sign such as `$`. It has the position in [`SIGNS`].
    OneOf(u8),
}

/// The content of a cell with an amount.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CellAmount {
    /// The amount, without its sign.
    pub(crate) size: Amount,
    pub(crate) is_negative: bool,
    /// Whether the amount is a debit, if a word such as `DR` or `CR` says so.
    pub(crate) is_debit: Option<bool>,
    pub(crate) currency: Currency,
}

impl Currency {
    /// A code or a sign.
    pub fn read(text: &str) -> Option<Self> {
        if let Ok(code) = <[u8; 3]>::try_from(text.as_bytes())
            && code.iter().all(u8::is_ascii_alphabetic)
        {
            return Some(Self::Code(code.map(|letter| letter.to_ascii_uppercase())));
        }
        let sign = text.trim_end_matches('.').to_lowercase();
        let position = SIGNS.iter().position(|(known, _)| *known == sign)?;
        match SIGNS[position].1 {
            [code] => Self::read(code),
            _ => u8::try_from(position).ok().map(Self::OneOf),
        }
    }

    /// Returns the currency code, or an empty string if it is unknown.
    pub fn code(&self) -> &str {
        match self {
            Self::Code(code) | Self::Assumed(code) => std::str::from_utf8(code).unwrap_or_default(),
            Self::Unknown | Self::OneOf(_) => "",
        }
    }

    /// Whether a file or an option names it.
    pub(crate) fn is_stated(self) -> bool {
        matches!(self, Self::Code(_))
    }

    pub(crate) fn assumed(self) -> Self {
        if let Self::Code(code) = self { Self::Assumed(code) } else { self }
    }

    pub(crate) fn can_be(self, code: &str) -> bool {
        match self {
            Self::Unknown => true,
            Self::Code(_) | Self::Assumed(_) => self.code() == code,
            Self::OneOf(position) => SIGNS[usize::from(position)].1.contains(&code),
        }
    }

    pub(crate) fn or(self, other: Self) -> Self {
        match (self, other) {
            (Self::Unknown, _) | (Self::OneOf(_), Self::Code(_)) => other,
            (Self::Code(_) | Self::Assumed(_) | Self::OneOf(_), _) => self,
        }
    }
}

/// Whether the text is a currency even without a header that says so. `Fr` and `KR` can be a weekday and a country.
pub(crate) fn is_currency(text: &str) -> bool {
    let is_two_letters = text.len() <= 3 && text.bytes().filter(u8::is_ascii_alphabetic).count() == 2;
    !is_two_letters && Currency::read(text).is_some_and(|currency| !currency.is_stated() || is_iso(currency.code()))
}

/// `Some(true)` for a word that says that money went out, and `Some(false)` for the opposite.
pub(crate) fn is_debit(word: &str) -> Option<bool> {
    let is_in = |words: &[&str]| words.iter().any(|known| known.eq_ignore_ascii_case(word));
    if is_in(&DEBIT_WORDS) { Some(true) } else { is_in(&CREDIT_WORDS).then_some(false) }
}

impl CellAmount {
    /// Reads `-1.234,50 €`, `(48.00)`, `48.00-`, `EUR 48`, `48.00 DR` and the like.
    pub(crate) fn read(cell: &str, mark: char) -> Option<Self> {
        let cell = plain_cell(cell);
        let (first, last) = (cell.find(|c: char| c.is_ascii_digit())?, cell.rfind(|c: char| c.is_ascii_digit())?);
        let is_fraction = cell[..first].strip_suffix(mark).is_some_and(|rest| !rest.ends_with(char::is_alphabetic));
        let start = first - usize::from(is_fraction);
        let size = Amount::of(&number_with_mark(&cell[start..=last], mark)?)?;
        let mut written = Self { size, is_negative: false, is_debit: None, currency: Currency::Unknown };
        // `48,-` has no cents, and no sign.
        let after = &cell[last + 1..];
        let after = after.strip_prefix(mark).map_or(after, |rest| rest.trim_start_matches('-'));
        let before = &cell[..start];
        let is_bracketed = before.contains('(');
        let signs = before.matches('-').count() + after.matches('-').count() + usize::from(is_bracketed);
        written.is_negative = signs == 1;
        let words = [before, after].into_iter().flat_map(|text| text.split([' ', '-', '+', '(', ')']));
        for word in words.filter(|word| !word.is_empty()) {
            match is_debit(word) {
                Some(is_debit) => written.is_debit = Some(is_debit),
                None => written.currency = Currency::read(word)?,
            }
        }
        (signs <= 1 && is_bracketed == after.contains(')')).then_some(written)
    }
}

/// Formats an amount such as `48.50`, with at least the decimal places of the currency, and never rounded.
pub(crate) fn digits(amount: Amount, currency: Currency) -> String {
    let number = amount.to_number();
    let (whole, fraction) = number.as_str().split_once('.').unwrap_or((number.as_str(), ""));
    let width = minor_digits(currency.code()) as usize;
    format!("{whole}.{fraction:0<width$}").trim_end_matches('.').to_owned()
}

/// Formats an amount with its currency, such as `48.50 EUR`.
pub(crate) fn format(amount: Amount, currency: Currency) -> String {
    format!("{} {}", digits(amount, currency), currency.code()).trim_end().to_owned()
}
