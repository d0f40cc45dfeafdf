//! Forms of a text in which other spellings of it are equal.
//!
//! Counters store hashes of these forms, so they must never change. They use no library of Unicode, since those differ between releases.

/// Stands between two groups of digits in the result of [`grouped`].
pub const GROUP_SEPARATOR: char = '-';

/// Normalizes a text, so that `INV-0042` equals `inv 42`, and `2027-0042` equals `20270042`.
pub fn joined(text: &str) -> String {
    without_leading_zeros(text.chars().map(folded).filter(|c| !is_ignored(*c)))
}

/// Normalizes a text, so that `2027-0042` equals `2027/42`, as do both forms of Ü. Most texts with one group of digits give the same as in
/// [`joined`]. No single form can do both: `402` would equal `4-02`, `4-2` and then `42`.
pub fn grouped(text: &str) -> String {
    let mut plain = String::new();
    for part in without_case(text).split(is_ignored) {
        if plain.ends_with(|c: char| c.is_ascii_digit()) && part.starts_with(|c: char| c.is_ascii_digit()) {
            plain.push(GROUP_SEPARATOR);
        }
        plain.push_str(part);
    }
    without_leading_zeros(plain.chars())
}

pub fn without_case(text: &str) -> String {
    let mut letters: Vec<char> = Vec::new();
    for next in text.chars() {
        match letters.last_mut().and_then(|last| Some((composed(*last, next)?, last))) {
            Some((both, last)) => *last = both,
            None => letters.push(next),
        }
    }
    letters.into_iter().map(folded).collect()
}

fn without_leading_zeros(letters: impl Iterator<Item = char>) -> String {
    let (mut plain, mut is_in_number) = (String::new(), false);
    let mut letters = letters.peekable();
    while let Some(c) = letters.next() {
        let is_leading_zero = c == '0' && !is_in_number && letters.peek().is_some_and(char::is_ascii_digit);
        if !is_leading_zero {
            is_in_number = c.is_ascii_digit();
            plain.push(c);
        }
    }
    plain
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

/// The single code point for a letter and its accent: in Europe's alphabets, in Vietnamese, and in Japanese kana.
fn composed(letter: char, accent: char) -> Option<char> {
    let (plain, accented) = match accent {
        '\u{300}' => ("AEIOUaeiouЕИеиÂâĂăÊêÔôƠơƯưYy", "ÀÈÌÒÙàèìòùЀЍѐѝẦầẰằỀềỒồỜờỪừỲỳ"),
        '\u{301}' => (
            "AEIOUYaeiouyCcLlNnRrSsZzΑΕΗΙΟΥΩϊαεηιϋουωГКгкÂâĂăÊêÔôƠơƯư",
            "ÁÉÍÓÚÝáéíóúýĆćĹĺŃńŔŕŚśŹźΆΈΉΊΌΎΏΐάέήίΰόύώЃЌѓќẤấẮắẾếỐốỚớỨứ",
        ),
        '\u{302}' => ("AEIOUaeiouCcGgHhJjSsWwYyẠạẸẹỌọ", "ÂÊÎÔÛâêîôûĈĉĜĝĤĥĴĵŜŝŴŵŶŷẬậỆệỘộ"),
        '\u{303}' => ("ANOanoIiUuÂâĂăEeÊêÔôƠơƯưYy", "ÃÑÕãñõĨĩŨũẪẫẴẵẼẽỄễỖỗỠỡỮữỸỹ"),
        '\u{304}' => ("AaEeIiOoUu", "ĀāĒēĪīŌōŪū"),
        '\u{306}' => ("AaEeGgIiOoUuУИиуẠạ", "ĂăĔĕĞğĬĭŎŏŬŭЎЙйўẶặ"),
        '\u{307}' => ("CcEeGgIZz", "ĊċĖėĠġİŻż"),
        '\u{308}' => ("AEIOUaeiouyYΙΥιυЕІеі", "ÄËÏÖÜäëïöüÿŸΪΫϊϋЁЇёї"),
        '\u{309}' => ("AaÂâĂăEeÊêIiOoÔôƠơUuƯưYy", "ẢảẨẩẲẳẺẻỂểỈỉỎỏỔổỞởỦủỬửỶỷ"),
        '\u{30a}' => ("AaUu", "ÅåŮů"),
        '\u{30b}' => ("OoUu", "ŐőŰű"),
        '\u{30c}' => ("CcDdEeLlNnRrSsTtZz", "ČčĎďĚěĽľŇňŘřŠšŤťŽž"),
        '\u{31b}' => ("OoUu", "ƠơƯư"),
        '\u{323}' => ("AaEeIiOoƠơUuƯưYy", "ẠạẸẹỊịỌọỢợỤụỰựỴỵ"),
        '\u{326}' => ("SsTt", "ȘșȚț"),
        '\u{327}' => ("CcGgKkLlNnRrSsTt", "ÇçĢģĶķĻļŅņŖŗŞşŢţ"),
        '\u{328}' => ("AaEeIiUu", "ĄąĘęĮįŲų"),
        '\u{3099}' => (
            "かきくけこさしすせそたちつてとはひふへほうゝカキクケコサシスセソタチツテトハヒフヘホウワヰヱヲヽ",
            "がぎぐげござじずぜぞだぢづでどばびぶべぼゔゞガギグゲゴザジズゼゾダヂヅデドバビブベボヴヷヸヹヺヾ",
        ),
        '\u{309a}' => ("はひふへほハヒフヘホ", "ぱぴぷぺぽパピプペポ"),
        _ => return None,
    };
    plain.chars().zip(accented.chars()).find_map(|(own, both)| (own == letter).then_some(both))
}
