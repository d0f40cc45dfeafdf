//! Invisible differences between two text files. A diff names them once, and compares the lines without them.

const BYTE_ORDER_MARK: char = '\u{feff}';

/// The text without a byte order mark, and with LF after each line.
pub fn normalize(text: &str) -> String {
    text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text).lines().flat_map(|line| [line, "\n"]).collect()
}

/// A sentence for each difference that [`normalize`] hides.
pub fn changes(old: &str, new: &str) -> Vec<String> {
    let mut changes = Vec::new();
    if style(old) != style(new) {
        changes.push(format!("The line ends changed from {} to {}.", style(old), style(new)));
    }
    for (what, had, has) in [
        ("A byte order mark", old.starts_with(BYTE_ORDER_MARK), new.starts_with(BYTE_ORDER_MARK)),
        ("The line end after the last line", old.ends_with('\n'), new.ends_with('\n')),
    ] {
        if had != has {
            changes.push(format!("{what} was {}.", if has { "added" } else { "removed" }));
        }
    }
    if changes.is_empty() && old != new && normalize(old) == normalize(new) {
        changes.push("Some line ends changed.".to_owned());
    }
    changes
}

fn style(text: &str) -> &'static str {
    match text.matches("\r\n").count() {
        0 => "LF",
        count if count == text.matches('\n').count() => "CRLF",
        _ => "a mix of LF and CRLF",
    }
}
