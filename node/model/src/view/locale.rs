//! Numbers and dates in the format of their reader.
//!
//! People paste and forward what they read, so each text must have one meaning in all languages. Only an amount with a currency and
//! two decimals has a point or a comma between its groups of digits. Months are words, or follow the year.

use super::money::minor_digits;
use super::shown::{self, GROUP_SPACE};

/// The languages that write a decimal comma.
const WITH_COMMA: [&str; 39] = [
    "af", "az", "be", "bg", "bs", "ca", "cs", "da", "de", "el", "es", "et", "eu", "fi", "fr", "gl", "hr", "hu", "id",
    "is", "it", "kk", "lt", "lv", "mk", "nb", "nl", "nn", "no", "pl", "pt", "ro", "ru", "sk", "sl", "sr", "sv", "tr",
    "uk",
];
/// The languages with a decimal comma that write a point between groups of digits.
const WITH_POINTS: [&str; 12] = ["ca", "da", "de", "el", "es", "id", "it", "nl", "pt", "ro", "sl", "tr"];
/// The currencies that are shown with a sign. Others keep their code, because several share a sign.
const SIGNS: [(&str, &str); 3] = [("EUR", "€"), ("GBP", "£"), ("INR", "₹")];

/// The default is for readers whose language is not known: in mail and in commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Locale {
    decimal_mark: char,
    group_mark: char,
    /// The `strftime` format of a day with its year.
    pub date: &'static str,
    /// The date format without the year.
    pub day: &'static str,
}

impl Default for Locale {
    fn default() -> Self {
        Self { decimal_mark: '.', group_mark: GROUP_SPACE, date: "%-d %B %Y", day: "%-d %B" }
    }
}

impl Locale {
    /// Returns the locale of the first language in the header `Accept-Language`.
    pub fn of(languages: &str) -> Self {
        let tag = languages.split([',', ';']).next().unwrap_or_default().trim().to_ascii_lowercase();
        let (language, region) =
            (tag.split('-').next().unwrap_or_default(), tag.rsplit('-').next().unwrap_or_default());
        let (decimal_mark, group_mark) = match (language, region) {
            ("de" | "it", "ch" | "li") => ('.', '’'),
            ("es", "mx" | "us" | "419") | ("en" | "ja" | "ko" | "zh" | "he" | "th", _) => ('.', ','),
            _ if WITH_POINTS.contains(&language) => (',', '.'),
            _ if WITH_COMMA.contains(&language) => (',', GROUP_SPACE),
            _ => ('.', GROUP_SPACE),
        };
        let (date, day) = match (language, region) {
            ("en", "us") => ("%B %-d, %Y", "%B %-d"),
            ("ja" | "ko" | "zh" | "hu" | "lt" | "sv", _) => ("%Y-%m-%d", "%Y-%m-%d"),
            _ => (Self::default().date, Self::default().day),
        };
        Self { decimal_mark, group_mark, date, day }
    }

    /// A JSON number with its unit. Three capital letters are a currency. Nothing is rounded.
    pub fn number(self, json: &str, unit: Option<&str>) -> String {
        let number = shown::number(json);
        let Some(unit) = unit else { return self.with_decimal_mark(&number) };
        if unit.len() != 3 || !unit.bytes().all(|letter| letter.is_ascii_uppercase()) || number.contains(['e', 'E']) {
            return format!("{}\u{a0}{unit}", self.with_decimal_mark(&number));
        }
        let (sign, unsigned) = number.strip_prefix('-').map_or(("", number.as_str()), |rest| ("-", rest));
        let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
        let amount = if fraction.len() > 2 || minor_digits(unit) == 0 {
            self.with_decimal_mark(unsigned)
        } else {
            format!("{}{}{fraction:0<2}", self.grouped(&whole.replace(GROUP_SPACE, "")), self.decimal_mark)
        };
        match SIGNS.iter().find(|(code, _)| *code == unit) {
            Some((_, currency)) if self.decimal_mark == '.' => format!("{sign}{currency}{amount}"),
            Some((_, currency)) => format!("{sign}{amount}\u{a0}{currency}"),
            None if self.decimal_mark == '.' => format!("{unit}\u{a0}{sign}{amount}"),
            None => format!("{sign}{amount}\u{a0}{unit}"),
        }
    }

    /// Puts this locale's decimal mark into a result of [`shown::number`].
    pub fn with_decimal_mark(self, number: &str) -> String {
        number.replace('.', self.decimal_mark.encode_utf8(&mut [0; 4]))
    }

    fn grouped(self, digits: &str) -> String {
        let mut text = String::new();
        for (position, digit) in digits.chars().enumerate() {
            text.extend((position > 0 && (digits.len() - position).is_multiple_of(3)).then_some(self.group_mark));
            text.push(digit);
        }
        text
    }
}

/// A typed number without the unit or the sign that [`Locale::number`] adds. Another currency stays, so that it is refused.
pub fn without_unit(typed: &str, unit: Option<&str>) -> String {
    let sign = SIGNS.iter().find(|(code, _)| Some(*code) == unit).map(|(_, sign)| *sign);
    let (minus, rest) = typed.strip_prefix('-').map_or(("", typed), |rest| ("-", rest));
    let number = unit.into_iter().chain(sign).find_map(|unit| rest.strip_prefix(unit).or(rest.strip_suffix(unit)));
    format!("{minus}{}", number.unwrap_or(rest).trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_follows_its_reader_and_is_never_rounded() {
        for (languages, json, unit, text) in [
            ("en-US,en;q=0.9", "599.41", Some("EUR"), "€599.41"),
            ("en", "-4800", Some("EUR"), "-€4,800.00"),
            ("de-DE", "4800.5", Some("EUR"), "4.800,50 €"),
            ("de-CH", "4800", Some("CHF"), "CHF 4’800.00"),
            ("fr", "1234567", Some("USD"), "1 234 567,00 USD"),
            ("ja", "48000", Some("JPY"), "JPY 48 000"),
            ("de", "1.234", Some("EUR"), "1,2340 €"),
            ("de", "1.234", None, "1,2340"),
            ("de", "25000", Some("km"), "25 000 km"),
            ("*", "4800", Some("EUR"), "€4 800.00"),
            ("", "1e400", Some("EUR"), "1e400 EUR"),
        ] {
            assert_eq!(Locale::of(languages).number(json, unit).replace([GROUP_SPACE, '\u{a0}'], " "), text);
        }
    }
}
