//! E-mail addresses as people copy them from mail programs, links and sentences.

use std::collections::BTreeSet;

use agentprocess::is_valid_person;

use super::{InputError, Interpretation, is_invisible, narrow};

/// Maximum number of addresses from which a person is asked to choose.
const CHOICES_MAX: usize = 10;

pub(super) fn read(typed: &str) -> Result<String, InputError> {
    let mut found = all(typed).unwrap_or_default();
    match found.len() {
        1 => Ok(found.remove(0)),
        2..=CHOICES_MAX => Err(InputError {
            message: "only one address is possible".to_owned(),
            readings: found.into_iter().map(|text| Interpretation { label: text.clone(), text }).collect(),
        }),
        _ => Err(InputError::new("an e-mail address is needed, such as name@example.com")),
    }
}

/// The addresses in a text, each once. `None` if other words in it could be a part of one, as in `fin lee@example.com`.
pub(super) fn all(typed: &str) -> Option<Vec<String>> {
    let text: String = typed.chars().filter(|c| !is_invisible(*c)).map(narrow).collect();
    let text = text.replace('。', ".");
    let (mut found, mut seen) = (Vec::new(), BTreeSet::new());
    // Such as `Lee` in `Lee, Fin <fin@example.com>`.
    let mut has_open_name = false;
    for part in text.split([',', ';', '\n', '、', '،', '؛']).map(str::trim).filter(|part| !part.is_empty()) {
        let words = part.split(|c: char| c.is_whitespace() || "<>()[]\"“”„«»‹›「」【】•".contains(c));
        let (addresses, names): (Vec<&str>, Vec<&str>) =
            words.filter(|word| !matches!(*word, "" | ".")).partition(|word| word.contains('@'));
        let Some(last) = addresses.last() else {
            has_open_name = true;
            continue;
        };
        let is_in_brackets = [('<', '>'), ('(', ')'), ('[', ']')]
            .iter()
            .any(|(open, close)| part.contains(&format!("{open}{last}{close}")));
        let has_comment = part.ends_with(')') && part.starts_with(&format!("{last} ("));
        if !is_in_brackets && (has_open_name || !(names.is_empty() || has_comment)) {
            return None;
        }
        has_open_name = false;
        for word in addresses {
            let address = clean(word)?;
            if seen.insert(address.to_ascii_lowercase()) {
                found.push(address.to_owned());
            }
        }
    }
    (!has_open_name).then_some(found)
}

fn clean(word: &str) -> Option<&str> {
    let word = word.trim_matches(['\'', '‘', '’', '`']).trim_end_matches(['.', ':']);
    let address = match word.split_once(':') {
        Some((scheme, link)) if scheme.eq_ignore_ascii_case("mailto") => {
            link.split('?').next().filter(|to| !to.contains('%'))?
        }
        Some((scheme, address)) if scheme.eq_ignore_ascii_case("smtp") => address,
        Some(_) => return None,
        None => word,
    };
    let (_, domain) = address.split_once('@')?;
    let is_label =
        |label: &str| !label.is_empty() && !label.contains(|c: char| c.is_ascii_punctuation() && !"-_".contains(c));
    // Such as the dots after an address that a mail program has cut, or the apostrophe of a word processor.
    let has_symbol =
        address.contains(|c| matches!(c, '\u{a1}'..='\u{bf}' | '\u{2010}'..='\u{2bff}' | '\u{1f000}'..='\u{1faff}'));
    (is_valid_person(address) && !has_symbol && domain.split('.').all(is_label)).then_some(address)
}
