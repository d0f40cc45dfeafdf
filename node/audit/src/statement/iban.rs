//! International bank account numbers (ISO 13616). Other account numbers have too many spellings to be compared.

use std::fmt;

/// An IBAN in capitals, without spaces.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Iban(Box<str>);

impl Iban {
    /// Checks only the form, since an IBAN with a typing error is another account, too.
    pub(crate) fn read(text: &str) -> Option<Self> {
        let mut text: String = text.chars().filter(|c| !c.is_whitespace() && *c != '-').collect();
        text.make_ascii_uppercase();
        let bytes = text.as_bytes();
        let has_form = (15..=34).contains(&bytes.len())
            && bytes.iter().all(u8::is_ascii_alphanumeric)
            && bytes[..2].iter().all(u8::is_ascii_alphabetic)
            && bytes[2..4].iter().all(u8::is_ascii_digit);
        let is_masked = text.contains("XXXX");
        // A creditor reference (ISO 11649) has the same form and the same check digits.
        (has_form && !is_masked && !text.starts_with("RF")).then(|| Self(text.into()))
    }

    pub(crate) fn has_valid_check_digits(&self) -> bool {
        let (start, rest) = self.0.split_at(4);
        let values = rest.chars().chain(start.chars()).filter_map(|c| c.to_digit(36));
        values.fold(0, |sum, value| (sum * if value < 10 { 10 } else { 100 } + value) % 97) == 1
    }
}

impl fmt::Display for Iban {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}
