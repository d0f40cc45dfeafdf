//! Finds the counter of a call under one limit, and the amount that the call adds.

use agentprocess::json::{Number, Value, canonical};
use quorate_proto::amount::Amount;
use quorate_proto::checks::{VALUES_MAX, values_at};
use quorate_proto::condition::at;
use quorate_proto::limits::{CounterId, Limit};
use sha2::{Digest, Sha256};

use crate::shard::run::gates::Facts;
use crate::shard::run::head::Head;
use crate::store::Fatal;

pub(super) struct Demand {
    pub(super) counter: CounterId,
    pub(super) amount: Amount,
    pub(super) at_most: Amount,
}

/// Fails with the reason why the limit cannot judge the call.
pub(super) fn of(
    facts: Facts<'_>,
    name: &str,
    limit: &Limit,
    arguments: &Value,
) -> Result<Result<Demand, String>, Fatal> {
    let Head { org, process, .. } = facts.head;
    let mut parts = vec![Value::from(org.as_str()), process.as_str().into(), name.into(), limit.sum.is_some().into()];
    for place in &limit.for_each {
        let value = if place.starts_with('/') { at(arguments, place).cloned() } else { facts.value(place)? };
        let Some(text) = value.as_ref().and_then(comparable) else {
            return Ok(Err(format!("{place} is no number, and no text with a letter or a digit")));
        };
        parts.push(text.into());
    }
    let code = |pointer| at(arguments, pointer).and_then(Value::as_str).unwrap_or_default().to_ascii_uppercase();
    let currency = limit.currency.as_deref().map(code).unwrap_or_default();
    let Some(at_most) = limit.at_most.get(&currency).copied() else {
        return Ok(Err("it has no amount for this currency".to_owned()));
    };
    let amount = match &limit.sum {
        Some(pointer) => match sum(arguments, pointer, limit.from_text) {
            Some(amount) => amount,
            None => return Ok(Err(format!("{pointer} is missing, negative or no amount"))),
        },
        None => Amount::ONE,
    };
    let values = short_hash(&canonical(&parts.into()));
    let counter = CounterId { org: org.clone(), process: process.clone(), limit: name.to_owned(), currency, values };
    Ok(Ok(Demand { counter, amount, at_most }))
}

pub(super) fn short_hash(text: &str) -> [u8; 16] {
    let digest = Sha256::digest(text);
    std::array::from_fn(|index| digest[index])
}

fn sum(arguments: &Value, pointer: &str, from_text: bool) -> Option<Amount> {
    let values = Some(values_at(arguments, pointer)).filter(|values| values.len() <= VALUES_MAX)?;
    values.into_iter().try_fold(Amount::default(), |sum, value| {
        let amount = if from_text { Amount::of_text(value?.as_str()?) } else { Amount::of(value?.as_number()?) };
        sum.checked_add(amount.filter(|amount| !amount.is_negative())?)
    })
}

/// The same for `INV-0042` and `inv 42`, so that another spelling is no new value. Counters store its hash, so it must never change. It
/// uses no table of Unicode, since those differ between releases.
fn comparable(value: &Value) -> Option<String> {
    let text = value.as_number().map(Number::canonical).or_else(|| value.as_str().map(str::to_owned))?;
    let (mut plain, mut is_in_number) = (String::new(), false);
    let mut letters = text.chars().map(folded).filter(|c| !is_ignored(*c)).peekable();
    while let Some(c) = letters.next() {
        let is_leading_zero = c == '0' && !is_in_number && letters.peek().is_some_and(char::is_ascii_digit);
        if !is_leading_zero {
            is_in_number = c.is_ascii_digit();
            plain.push(c);
        }
    }
    Some(plain).filter(|plain| !plain.is_empty())
}

/// Turns wide forms into ASCII, and the capitals of Europe's Latin, Greek and Cyrillic alphabets into small letters.
fn folded(c: char) -> char {
    let shifted = match c {
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(c) - 0xfee0),
        'À'..='Þ' | 'Α'..='Ϋ' | 'А'..='Я' => char::from_u32(u32::from(c) + 0x20),
        'Ѐ'..='Џ' => char::from_u32(u32::from(c) + 0x50),
        'İ' | 'ı' => Some('i'),
        'Ÿ' => Some('ÿ'),
        'ς' => Some('σ'),
        // Greek in capitals has no accents.
        'Ά' | 'ά' => Some('α'),
        'Έ' | 'έ' => Some('ε'),
        'Ή' | 'ή' => Some('η'),
        'Ί' | 'ί' => Some('ι'),
        'Ό' | 'ό' => Some('ο'),
        'Ύ' | 'ύ' => Some('υ'),
        'Ώ' | 'ώ' => Some('ω'),
        // Here each small letter follows its capital, at an odd code and then at an even one.
        'Ā'..='į' | 'Ĳ'..='ķ' | 'Ŋ'..='ŷ' | 'Ș'..='ț' | 'Ґ' => char::from_u32(u32::from(c) | 1),
        'Ĺ'..='ň' | 'Ź'..='ž' => char::from_u32(u32::from(c).next_multiple_of(2)),
        _ => None,
    };
    shifted.unwrap_or(c).to_ascii_lowercase()
}

/// Punctuation, spaces, and characters without a width.
fn is_ignored(c: char) -> bool {
    let is_special = matches!(c, '\u{80}'..='\u{bf}' | '\u{2000}'..='\u{206f}' | '\u{2212}' | '\u{3000}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}');
    is_special || (c.is_ascii() && !c.is_ascii_alphanumeric())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn another_spelling_is_the_same_value() {
        let of = |text: &str| comparable(&text.into());
        for same in ["INV-0042", "inv 42", " Inv.042\u{a0}", "IN\u{200b}V\u{2013}42", "ＩＮＶ４２"] {
            assert_eq!(of(same).as_deref(), Some("inv42"), "{same}");
        }
        assert_eq!(of("MÜLLER 1 000"), of("müller1000"));
        assert_eq!(comparable(&4711_u64.into()), of("004711"));
        assert_eq!([of("INV-402"), of("0")], [Some("inv402".to_owned()), Some("0".to_owned())]);
        assert_eq!([of(" - "), comparable(&Value::Null), comparable(&true.into())], [None, None, None]);
    }

    #[test]
    fn case_does_not_count_in_other_alphabets() {
        let of = |text: &str| comparable(&text.into());
        for small in ["счёт-42", "ґїє", "τιμολόγιος 7", "łódź żółć", "účtenka řž", "győr", "șț", "ığş", "ļņķ", "ÿ"]
        {
            assert_eq!(of(small), of(&small.to_uppercase()), "{small}");
        }
        assert_eq!(of("τιμολόγιο"), of("ΤΙΜΟΛΟΓΙΟ"));
        assert_ne!(of("ł"), of("ń"));
    }
}
