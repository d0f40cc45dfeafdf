//! Finds the name that an author probably meant.

/// Maximum length of a name that is compared, because the time grows with the square of the length.
const NAME_CHARS_MAX: usize = 64;
/// Maximum number of names that are compared.
const NAMES_MAX: usize = 1000;

/// The known name that differs from `name` in the fewest letters. `None` if all differ in more than a third.
///
/// The server's state machine stores rows that depend on the result, so it must not change.
pub fn most_similar<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let name: Vec<char> = name.chars().take(NAME_CHARS_MAX + 1).collect();
    let close = known.into_iter().take(NAMES_MAX).filter_map(|other| {
        let letters: Vec<char> = other.chars().take(NAME_CHARS_MAX + 1).collect();
        let longest = name.len().max(letters.len());
        if longest > NAME_CHARS_MAX || name.len().abs_diff(letters.len()) > longest / 3 {
            return None;
        }
        let distance = distance(&name, &letters);
        (distance <= longest / 3).then_some((distance, other))
    });
    close.min().map(|(_, other)| other)
}

/// Whether two neighbouring letters have changed places. In a short name, [`most_similar`] counts that as too much.
pub(crate) fn is_swapped(name: &str, other: &str) -> bool {
    let same = name.bytes().zip(other.bytes()).take_while(|(a, b)| a == b).count();
    match (&name.as_bytes()[same..], &other.as_bytes()[same..]) {
        ([first, second, rest @ ..], [one, two, other_rest @ ..]) => (first, second, rest) == (two, one, other_rest),
        _ => false,
    }
}

/// The number of letters to insert, remove or replace (Levenshtein distance).
fn distance(a: &[char], b: &[char]) -> usize {
    let mut row: Vec<usize> = (0..=b.len()).collect();
    for (i, x) in a.iter().enumerate() {
        let mut diagonal = std::mem::replace(&mut row[0], i + 1);
        for (j, y) in b.iter().enumerate() {
            let replaced = diagonal + usize::from(x != y);
            diagonal = row[j + 1];
            row[j + 1] = replaced.min(diagonal + 1).min(row[j] + 1);
        }
    }
    row[b.len()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_names_are_found() {
        let known = ["approve", "agent", "next", "on_reject", "x"];
        for (name, expected) in [
            ("aprove", Some("approve")),
            ("apporve", Some("approve")),
            ("onReject", Some("on_reject")),
            ("Agent", Some("agent")),
            ("nxt", Some("next")),
            ("y", None),
            ("", None),
            ("reject", Some("on_reject")),
            ("something", None),
        ] {
            assert_eq!(most_similar(name, known), expected, "{name}");
        }
        assert_eq!(most_similar(&"a".repeat(1000), ["a"; 100]), None);
    }
}
