//! Names from a file, as people write them.

/// “Check vendor” for `check_vendor`.
pub fn title(name: &str) -> String {
    capital(&phrase(name))
}

/// The same within a sentence: “check vendor”. A name that is already written for people stays, such as `USt-IdNr`, and each name
/// with a space in it.
pub fn phrase(name: &str) -> String {
    let spaced: Vec<_> = name.split_whitespace().collect();
    if spaced.len() > 1 {
        return spaced.join(" ");
    }
    let parts: Vec<_> = name.split_terminator(['-', '.', ' ']).collect();
    let is_written = parts.len() > 1 && parts.iter().all(|part| part.starts_with(char::is_uppercase));
    if is_written && !name.contains('_') { name.to_owned() } else { words(name).join(" ") }
}

/// The words of a name such as `check_vendor`, `supplier-onboarding` or `lastDay`. Abbreviations keep their capitals.
pub fn words(name: &str) -> Vec<String> {
    let (mut words, mut was_lower) = (vec![String::new()], false);
    for letter in name.chars() {
        let is_separator = matches!(letter, '_' | '-' | '.') || letter.is_whitespace();
        if is_separator || (was_lower && letter.is_uppercase()) {
            words.push(String::new());
        }
        if let Some(word) = words.last_mut().filter(|_| !is_separator) {
            word.push(letter);
        }
        was_lower = letter.is_lowercase() || letter.is_numeric();
    }
    words.retain(|word| !word.is_empty());
    let is_abbreviation = |word: &str| {
        let has_inner_capital = word.chars().skip(1).any(char::is_uppercase);
        has_inner_capital || (word.chars().count() > 1 && !word.chars().any(char::is_lowercase))
    };
    words.into_iter().map(|word| if is_abbreviation(&word) { word } else { word.to_lowercase() }).collect()
}

/// The text with a capital first letter.
pub fn capital(text: &str) -> String {
    let mut letters = text.chars();
    letters.next().map_or_else(String::new, |first| first.to_uppercase().chain(letters).collect())
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_name_that_is_written_for_people_keeps_its_spelling() {
        for name in ["USt-IdNr", "USt-IdNr.", "E-Mail", "Kunden-Nr.", "MwSt Satz", "USt", "IBAN"] {
            assert_eq!(super::title(name), name);
        }
        for name in ["Grund der Reise", "Nr. der E-Mail", "Price on eBay", "Wert von max_size"] {
            assert_eq!(super::title(name), name);
        }
        assert_eq!(super::title(" reason for  Travel"), "Reason for Travel");
        let names = ["vendorName", "VendorName", "Vendor_Name", "vendor-name"];
        assert_eq!(names.map(super::title), ["Vendor name"; 4]);
    }
}
