//! Reads MT940, the statement of SWIFT.
//!
//! ```text
//! :25:DE89370400440532013000            the account
//! :28C:3/1                              the numbers of the statement and of its page
//! :60F:C270228EUR1000,00                the opening balance, or :60M: after a page break
//! :61:2703030303D48,00NTRFINV-42//B17   value date, booking day, debit, amount, type and references
//! :86:116?20SVWZ+INV-42?32Acme          the details of that booking
//! :62F:C270331EUR952,00                 the closing balance, or :62M: before a page break
//! ```

use anyhow::{Context, bail, ensure};
use jiff::civil::Date;
use quorate_proto::amount::Amount;

use super::bank::{Balance, BankFile, Booking, Position, Remittance, signed_amount};
use super::money::Currency;

/// The first statement begins within this many lines.
const TITLE_LINES_MAX: usize = 100;
const TAGS: [&str; 16] =
    ["20", "21", "25", "25P", "28", "28C", "60F", "60M", "61", "86", "62F", "62M", "64", "65", "34F", "NS"];
const ADVICE: &str = "get a complete MT940 file from the bank";

struct Field<'a> {
    line: u64,
    tag: &'a str,
    /// The field's text, including line feeds.
    text: String,
}

pub(super) fn is_mt940(text: &str) -> bool {
    let has = |start: &str| text.lines().take(TITLE_LINES_MAX).any(|line| line.starts_with(start));
    (has(":20:") && has(":25")) || has(":60F:") || has(":61:")
}

pub(super) fn read(text: &str) -> anyhow::Result<BankFile> {
    let mut file = BankFile::default();
    let mut fields = fields(text).peekable();
    let mut is_closed = true;
    while let Some(field) = fields.next() {
        is_closed = matches!(field.tag, "62F" | "62M" | "64" | "65");
        let mut details = Vec::new();
        while let Some(next) = fields.next_if(|next| matches!(next.tag, "86" | "NS")) {
            details.push(next.text);
        }
        add(&mut file, &field, &details.join("\n")).with_context(|| format!("line {}", field.line))?;
    }
    ensure!(is_closed && file.opening.is_none(), "it ends without a closing balance (:62F:); {ADVICE}");
    Ok(file)
}

fn split_tag(line: &str) -> Option<(&str, &str)> {
    // A wrapped text can look like a tag, as in a time of day.
    line.strip_prefix(':')?.split_once(':').filter(|(tag, _)| TAGS.contains(tag))
}

fn fields(text: &str) -> impl Iterator<Item = Field<'_>> {
    let mut lines = text.lines().zip(1..).peekable();
    std::iter::from_fn(move || {
        let ((tag, first), line) = lines.find_map(|(text, line)| Some((split_tag(text)?, line)))?;
        let mut text = first.to_owned();
        while let Some((more, _)) = lines.next_if(|(text, _)| split_tag(text).is_none()) {
            text.push('\n');
            text.push_str(more);
        }
        Some(Field { line, tag, text })
    })
}

fn add(file: &mut BankFile, field: &Field<'_>, details: &str) -> anyhow::Result<()> {
    let first = field.text.lines().next().unwrap_or_default().trim();
    let balance = || {
        balance(first, field.tag.ends_with('M'))
            .with_context(|| format!("“{first}” is no balance like C270331EUR952,00; {ADVICE}"))
    };
    match (field.tag, file.opening) {
        ("25" | "25P", None) => first.clone_into(&mut file.account),
        ("28" | "28C", None) => {
            let mut numbers = first.split('/').map(|number| number.parse().ok());
            file.position = Position { statement: numbers.next().flatten(), page: numbers.next().flatten() };
        }
        ("34F", _) => bail!("it is an interim report (MT942); {ADVICE}"),
        ("60F" | "60M", None) => file.opening = Some(balance()?),
        ("60F" | "60M", Some(_)) => bail!("the statement before it has no closing balance (:62F:); {ADVICE}"),
        ("61" | "62F" | "62M", None) => bail!("no opening balance (:60F:) comes before it; {ADVICE}"),
        ("61", Some(opening)) => {
            let booking = booking(field, details, opening.currency);
            file.add(&booking.with_context(|| format!("“{first}” is no booking like 270303D48,00NTRF; {ADVICE}"))?)?;
        }
        ("62F" | "62M", Some(_)) => file.close(field.line, Some(balance()?))?,
        _ => {}
    }
    Ok(())
}

fn balance(text: &str, is_interim: bool) -> Option<Balance> {
    let (date, rest) = text.strip_prefix(['C', 'D'])?.split_at_checked(6)?;
    let (currency, amount) = rest.split_at_checked(3)?;
    Some(Balance {
        date: full_date(date)?,
        amount: signed_amount(split_amount(amount).0, ',', text.starts_with('D'))?,
        currency: Currency::read(currency)?,
        is_interim,
    })
}

fn booking(field: &Field<'_>, details: &str, currency: Currency) -> Option<Booking> {
    let (value_date, rest) = field.text.split_at_checked(6)?;
    let (booking_day, rest) = rest.split_at(rest.find(char::is_alphabetic)?);
    // `RC` reverses a credit, so the money goes out.
    let marks = [("D", true), ("C", false), ("RC", true), ("RD", false)];
    let (rest, is_debit) = marks.into_iter().find_map(|(mark, is_debit)| Some((rest.strip_prefix(mark)?, is_debit)))?;
    // The last letter of the currency can come before the amount.
    let (amount, rest) = split_amount(rest.strip_prefix(char::is_alphabetic).unwrap_or(rest));
    let (kind, references) = rest.split_at_checked(4)?;
    Some(Booking {
        line: field.line,
        date: booking_date(full_date(value_date)?, booking_day.trim())?,
        amount: signed_amount(amount, ',', is_debit)?,
        currency,
        instructed: original_amount(references),
        is_pending: false,
        reference: references.trim_start_matches("NONREF").replace("//", " ").replace('\n', " "),
        kind: kind.to_owned(),
        remittance: remittance(details),
    })
}

/// Reads `/OCMT/JPY900000,/` in the second line of `:61:`. The payer can write the first line, and the text of `:86:`.
fn original_amount(references: &str) -> Option<(Amount, Currency)> {
    let (_, by_bank) = references.split_once('\n')?;
    let (currency, amount) = by_bank.split_once("/OCMT/")?.1.split_at_checked(3)?;
    signed_amount(split_amount(amount).0, ',', false).zip(Currency::read(currency))
}

fn split_amount(text: &str) -> (&str, &str) {
    text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != ',' && c != '.').unwrap_or(text.len()))
}

/// Parses a date in the form `YYMMDD`.
fn full_date(text: &str) -> Option<Date> {
    let (year, day) = text.split_at_checked(2)?;
    date_in(2000 + year.parse::<i16>().ok()?, day)
}

/// Reads `MMDD`. For interest, banks give February 30 days.
fn date_in(year: i16, text: &str) -> Option<Date> {
    if matches!(text, "0229" | "0230") {
        return Date::new(year, 2, 1).ok().map(Date::last_of_month);
    }
    let (month, day) = text.split_at_checked(2)?;
    Date::new(year, month.parse().ok()?, day.parse().ok()?).ok()
}

/// The day of booking has no year, and can be in another one than the value date.
fn booking_date(value_date: Date, day: &str) -> Option<Date> {
    if day.is_empty() {
        return Some(value_date);
    }
    let candidates = (-1..=1).filter_map(|years| date_in(value_date.year() + years, day));
    candidates.min_by_key(|date| date.duration_since(value_date).abs())
}

/// The details are free text, or have numbered parts such as `?32Acme`, or named ones such as `/NAME/Acme/`.
fn remittance(details: &str) -> Remittance {
    let unwrapped = details.replace('\n', "");
    if unwrapped.trim_start_matches(|c: char| c.is_ascii_digit()).starts_with('?') {
        return numbered_parts(&unwrapped);
    }
    if !unwrapped.starts_with('/') {
        return Remittance { text: details.replace('\n', " "), ..Remittance::default() };
    }
    // The payer writes the text after `/REMI/`, so a name in it proves nothing.
    let by_bank = unwrapped.split("/REMI/").next().unwrap_or_default();
    let payee = by_bank.split_once("/BENM/").map_or(by_bank, |(_, payee)| payee);
    let part = |code: &str| payee.split_once(code).and_then(|(_, rest)| rest.split('/').next()).unwrap_or_default();
    Remittance { name: part("/NAME/").to_owned(), iban: part("/IBAN/").to_owned(), text: unwrapped.clone() }
}

fn numbered_parts(details: &str) -> Remittance {
    let mut found = Remittance::default();
    for part in details.split('?').skip(1) {
        let numbered = part.split_at_checked(2).and_then(|(number, text)| Some((number.parse::<u8>().ok()?, text)));
        match numbered {
            Some((31, iban)) => found.iban.push_str(iban),
            Some((32 | 33, name)) => found.name.push_str(name),
            // The bank's own codes.
            Some((10 | 30 | 34, _)) => {}
            Some((_, text)) => found.text.extend([" ", text]),
            None => found.text.extend(["?", part]),
        }
    }
    found
}
