//! Compares names and finds references, although banks change their case, accents and punctuation.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

/// Minimum length of a payment reference. Shorter texts occur by chance.
const REFERENCE_BYTES_MIN: usize = 3;
const REFERENCE_BYTES_MAX: usize = 140;
/// Maximum number of payments that can share a reference. A text that more share identifies none of them.
const SHARED_MAX: usize = 100;
/// The shortest length to which banks cut names.
const CUT_NAME_MIN: usize = 18;
const ACCENTED: [(&str, &str); 19] = [
    ("àáâãäåāăąæ", "a"),
    ("çćč", "c"),
    ("ďđð", "d"),
    ("èéêëēėęě", "e"),
    ("ğģ", "g"),
    ("ìíîïīįı", "i"),
    ("ķ", "k"),
    ("łļľ", "l"),
    ("ñńņň", "n"),
    ("òóôõöøōőœ", "o"),
    ("ř", "r"),
    ("śşšș", "s"),
    ("ß", "ss"),
    ("ťţț", "t"),
    ("þ", "th"),
    ("ùúûüūůűų", "u"),
    ("ýÿ", "y"),
    ("źżž", "z"),
    ("\u{300}\u{301}\u{302}\u{303}\u{307}\u{308}\u{30a}\u{30c}\u{327}\u{328}'’\u{ad}\u{200b}", ""),
];

/// Several texts in one allocation, which saves memory in a million lines.
pub(crate) struct Texts(Box<str>);

impl Texts {
    /// The separator that follows each text.
    const END: char = '\u{1f}';

    pub(crate) fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.split(Self::END).filter(|text| !text.is_empty())
    }

    pub(crate) fn get(&self, position: usize) -> &str {
        self.0.split(Self::END).nth(position).unwrap_or_default()
    }

    pub(crate) fn letters(&self) -> Letters {
        Letters::of(&self.0)
    }
}

impl<'a> FromIterator<&'a str> for Texts {
    fn from_iter<I: IntoIterator<Item = &'a str>>(texts: I) -> Self {
        let mut all = String::new();
        for text in texts {
            all.extend(text.split(Self::END));
            all.push(Self::END);
        }
        Self(all.as_str().into())
    }
}

/// Whether the text looks like an IBAN or another number of an account, and not like a name.
pub(crate) fn is_account_number(text: &str) -> bool {
    let digits = text.bytes().filter(u8::is_ascii_digit).count();
    let letters = text.chars().filter(|c| c.is_alphabetic()).count();
    digits >= 6 && letters <= 6 && text.bytes().take(3).any(|byte| byte.is_ascii_digit())
}

/// The words of a text in lower case, with one space between them. `Müller`, `MUELLER` and `Muller` give the same.
pub(crate) fn fold(text: &str) -> String {
    let mut folded = String::with_capacity(text.len());
    for c in text.to_lowercase().chars() {
        let letters = if c.is_ascii() && c != '\'' { None } else { ACCENTED.iter().find(|(all, _)| all.contains(c)) };
        let is_e = c == 'e' || matches!(letters, Some((_, "e")));
        match letters {
            _ if is_e && folded.ends_with(['a', 'o', 'u']) => {}
            Some((_, plain)) => folded.push_str(plain),
            None if c.is_alphanumeric() => folded.push(c),
            None if folded.is_empty() || folded.ends_with(' ') => {}
            None => folded.push(' '),
        }
    }
    folded.truncate(folded.trim_end().len());
    folded
}

/// Whether the statement's name has each word of ours, or is its start after a cut.
pub(crate) fn is_same_payee(ours: &str, theirs: &str) -> bool {
    if ours == theirs {
        return true;
    }
    let (ours, theirs) = (fold(ours), fold(theirs));
    let (our_letters, their_letters) = (ours.replace(' ', ""), theirs.replace(' ', ""));
    ours.split(' ').all(|word| theirs.split(' ').any(|other| other == word))
        || our_letters == their_letters
        || (theirs.len() >= CUT_NAME_MIN && our_letters.starts_with(&their_letters))
}

/// Finds references in free text. `TE-1045-1` is in `EREF+te 1045 1SVWZ+Hotel`, but not in `TE-1045-12`.
#[derive(Default)]
pub(crate) struct References {
    /// The position of the first payment with each reference, by its hash. A collision only adds a payment to those that a line is
    /// compared with.
    first: BTreeMap<u64, usize>,
    /// The positions of the other payments. Most references have none.
    others: BTreeMap<u64, Vec<usize>>,
    lengths: BTreeSet<usize>,
}

impl References {
    pub(crate) fn add(&mut self, reference: &str, payment: usize) {
        let letters = Letters::of(reference).text;
        // Spreadsheets drop the zeros in front of a number.
        let short = letters.trim_start_matches('0');
        let short = (short.len() < letters.len()).then(|| short.to_owned());
        for letters in [letters].into_iter().chain(short) {
            if (REFERENCE_BYTES_MIN..=REFERENCE_BYTES_MAX).contains(&letters.len()) {
                self.lengths.insert(letters.len());
                self.add_hash(hash(&letters), payment);
            }
        }
    }

    fn add_hash(&mut self, hash: u64, payment: usize) {
        if *self.first.entry(hash).or_insert(payment) == payment {
            return;
        }
        let others = self.others.entry(hash).or_default();
        if others.last() != Some(&payment) && others.len() < SHARED_MAX {
            others.push(payment);
        }
    }

    /// Forgets each reference that several payments have.
    pub(crate) fn keep_unique(&mut self) {
        for hash in std::mem::take(&mut self.others).into_keys() {
            self.first.remove(&hash);
        }
    }

    /// The payments whose references are in the text, but not as a part of a longer reference.
    pub(crate) fn find(&self, text: &Letters) -> Vec<usize> {
        let (mut found, mut covered) = (Vec::new(), 0);
        let lengths: Vec<_> = self.lengths.iter().rev().copied().collect();
        for &start in &text.starts {
            for end in lengths.iter().map(|length| start + length) {
                if end > covered
                    && end < text.is_boundary.len()
                    && text.is_boundary[end]
                    && let Some((hash, first)) = self.first.get_key_value(&hash(&text.text[start..end]))
                {
                    let others = self.others.get(hash).map_or(&[][..], Vec::as_slice);
                    if others.len() < SHARED_MAX {
                        found.push(*first);
                        found.extend(others);
                    }
                    covered = end;
                }
            }
        }
        found
    }
}

fn hash(letters: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    letters.hash(&mut hasher);
    hasher.finish()
}

/// The letters and digits of a text. A word ends at any other character, and between a letter and a digit.
pub(crate) struct Letters {
    text: String,
    starts: Vec<usize>,
    /// Whether a word boundary is at each byte, and at the end.
    is_boundary: Vec<bool>,
}

impl Letters {
    fn of(source: &str) -> Self {
        let (mut text, mut starts, mut was_digit) = (String::with_capacity(source.len()), Vec::new(), None);
        for c in source.to_lowercase().chars() {
            let is_digit = c.is_alphanumeric().then_some(c.is_ascii_digit());
            if is_digit.is_some() {
                if is_digit != was_digit {
                    starts.push(text.len());
                }
                text.push(c);
            }
            was_digit = is_digit;
        }
        let mut is_boundary = vec![false; text.len() + 1];
        for position in starts.iter().chain([&text.len()]) {
            is_boundary[*position] = true;
        }
        Self { text, starts, is_boundary }
    }
}
