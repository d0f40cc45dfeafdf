//! The terms by which text is found: words without case and accents, and pairs of letters in scripts
//! without spaces, such as Chinese.
//!
//! All replicas must find the same terms, whatever their release. So the tables are here, and not those of Unicode.

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};

use super::search_index::{cut_word, is_separator, lower_case};

pub const TERMS_PER_RUN_MAX: usize = 100;
/// Maximum number of letters of a value that are indexed, from its start.
const LETTERS_PER_VALUE_MAX: usize = 2000;

/// The base letters of U+00C0 to U+024F. A dot: the letter has none.
const LATIN: &[u8; 400] =
    b"aaaaaa.ceeeeiiiidnooooo.ouuuuy..aaaaaa.ceeeeiiiidnooooo.ouuuuy.yaaaaaaccccccccddddeeeeeeeeeegggggggg\
    hhhhiiiiiiiiii..jjkk.llllllllllnnnnnn...oooooo..rrrrrrssssssssttttttuuuuuuuuuuuuwwyyyzzzzzz.........\
    ........................oo.............uu............................aaiioouuuuuuuuuu.aaaa....ggkkoo\
    oo..j...gg..nnaa....aaaaeeeeiiiioooorrrruuuusstt..hh......aaeeooooooooyy............................";
/// The base letters of U+1E00 to U+1EFF, such as Vietnamese letters.
const LATIN_ADDITIONAL: &[u8; 256] =
    b"aabbbbbbccddddddddddeeeeeeeeeeffgghhhhhhhhhhiiiikkkkkkllllllllmmmmmmnnnnnnnnoooooooopppprrrrrrrrssss\
    ssssssttttttttuuuuuuuuuuvvvvwwwwwwwwwwxxxxyyzzzzzzhtwy......aaaaaaaaaaaaaaaaaaaaaaaaeeeeeeeeeeeeeeee\
    iiiioooooooooooooooooooooooouuuuuuuuuuuuuuyyyyyyyy......";

/// A text in lower case, without accents, and with full-width letters and digits as ASCII.
pub fn fold(text: &str) -> String {
    let mut folded = String::with_capacity(text.len());
    for letter in text.chars().map(lower_case) {
        match letter {
            // Accents as characters of their own, and the soft hyphen.
            '\u{300}'..='\u{36f}' | '\u{ad}' => {}
            'ß' | 'ẞ' => folded.push_str("ss"),
            'æ' => folded.push_str("ae"),
            'œ' => folded.push_str("oe"),
            'þ' => folded.push_str("th"),
            _ => folded.push(base_letter(letter)),
        }
    }
    folded
}

fn base_letter(letter: char) -> char {
    let in_table = |table: &[u8], first: usize| {
        let base = table.get(letter as usize - first).filter(|base| **base != b'.');
        base.map_or(letter, |base| char::from(*base))
    };
    match letter {
        '\u{c0}'..='\u{24f}' => in_table(LATIN, 0xc0),
        '\u{1e00}'..='\u{1eff}' => in_table(LATIN_ADDITIONAL, 0x1e00),
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(letter) - 0xfee0).unwrap_or(letter).to_ascii_lowercase(),
        'ά' => 'α',
        'έ' => 'ε',
        'ή' => 'η',
        'ί' | 'ϊ' | 'ΐ' => 'ι',
        'ό' => 'ο',
        'ύ' | 'ϋ' | 'ΰ' => 'υ',
        'ώ' => 'ω',
        'ς' => 'σ',
        'ё' => 'е',
        _ => letter,
    }
}

/// Thai, Lao, Burmese, Khmer, Japanese, Chinese and Korean: spaces do not tell where their words begin.
fn is_unspaced(letter: char) -> bool {
    matches!(
        letter,
        '\u{e00}'..='\u{eff}'
            | '\u{1000}'..='\u{109f}'
            | '\u{1780}'..='\u{17ff}'
            | '\u{3005}'..='\u{3007}'
            | '\u{3040}'..='\u{30fa}'
            | '\u{30fc}'..='\u{30ff}'
            | '\u{3400}'..='\u{9fff}'
            | '\u{ac00}'..='\u{d7af}'
            | '\u{f900}'..='\u{faff}'
            | '\u{ff66}'..='\u{ff9f}'
            | '\u{20000}'..='\u{3ffff}'
    )
}

/// A part of a folded text.
enum Part {
    Word(String),
    Unspaced(Vec<char>),
}

fn parts(text: &str) -> Vec<Part> {
    let letters: Vec<char> = fold(text).chars().collect();
    let kind = |letter: char| {
        let is_letter = is_unspaced(letter) || !(is_separator(letter) || letter == '\u{30fb}');
        is_letter.then_some(is_unspaced(letter))
    };
    let part = |letters: &[char]| {
        let has_no_spaces = kind(*letters.first()?)?;
        Some(if has_no_spaces {
            Part::Unspaced(letters.to_vec())
        } else {
            Part::Word(cut_word(letters.iter().copied()))
        })
    };
    letters.chunk_by(|a, b| kind(*a) == kind(*b)).filter_map(part).collect()
}

fn pairs(letters: &[char]) -> impl Iterator<Item = String> {
    letters.windows(2).map(|pair| pair.iter().collect::<String>())
}

/// Splits a text into search terms, in order. Each letter of an unspaced script starts a term.
pub fn terms(text: &str) -> Vec<String> {
    let mut terms = Vec::new();
    for part in parts(text) {
        match part {
            Part::Word(word) => terms.push(word),
            Part::Unspaced(letters) => terms.extend(pairs(&letters).chain(letters.last().map(char::to_string))),
        }
    }
    terms
}

/// The terms by which a run is found.
pub fn input_terms(inputs: &Object) -> BTreeSet<String> {
    first_terms(inputs, TERMS_PER_RUN_MAX)
}

/// The values take turns, so that a long text does not hide those after it.
pub(super) fn first_terms(fields: &Object, count_max: usize) -> BTreeSet<String> {
    let start = |text: &str| text.chars().take(LETTERS_PER_VALUE_MAX).collect::<String>();
    let values = texts(fields).into_iter().take(count_max);
    let mut values: Vec<_> = values.map(|text| terms(&start(text)).into_iter()).collect();
    let mut found = BTreeSet::new();
    while !values.is_empty() {
        values.retain_mut(|terms| found.len() < count_max && terms.any(|term| found.insert(term)));
    }
    found
}

/// All texts and numbers of the inputs, also those in lists and objects.
fn texts(inputs: &Object) -> Vec<&str> {
    fn add<'a>(value: &'a Value, found: &mut Vec<&'a str>) {
        match value {
            Value::Array(values) => values.iter().for_each(|value| add(value, found)),
            Value::Object(fields) => fields.iter().for_each(|(_, value)| add(value, found)),
            Value::String(text) => found.push(text),
            Value::Number(number) => found.push(number.as_str()),
            Value::Null | Value::Bool(_) => {}
        }
    }
    let mut found = Vec::new();
    inputs.iter().for_each(|(_, value)| add(value, &mut found));
    found
}

/// The folded texts of the inputs, each on a line.
pub fn folded_inputs(inputs: &Object) -> String {
    fold(&texts(inputs).join("\n"))
}

/// What a run must have to be found by a text.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct SearchTerms {
    pub(crate) terms: Vec<String>,
    /// The start of one more term.
    pub(crate) prefix: Option<String>,
    /// Parts of [`folded_inputs`]. Terms cannot tell whether pairs of letters are next to each other.
    pub(crate) substrings: Vec<String>,
}

impl SearchTerms {
    pub(crate) fn new(text: &str) -> Self {
        let (mut wanted, parts) = (Self::default(), parts(text));
        let count = parts.len();
        for (number, part) in (1..).zip(parts) {
            match part {
                Part::Word(word) if number == count => wanted.prefix = Some(word),
                Part::Word(word) => wanted.terms.push(word),
                Part::Unspaced(letters) => {
                    wanted.terms.extend(pairs(&letters));
                    if letters.len() == 1 {
                        wanted.prefix = Some(letters.iter().collect());
                    }
                    if letters.len() != 2 {
                        wanted.substrings.push(letters.iter().collect());
                    }
                }
            }
        }
        wanted
    }
}
