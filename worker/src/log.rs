//! Progress for people, on standard error.

use std::time::SystemTime;

const LINE_CHARS: usize = 2000;

macro_rules! log {
    ($($format:tt)*) => { $crate::log::line(&format!($($format)*)) };
}
pub(crate) use log;

/// Run data can contain control characters, which would forge lines or drive the terminal.
pub fn line(text: &str) {
    let text = shorten(text, LINE_CHARS).replace(char::is_control, " ");
    let line = format!("{} {text}\n", humantime::format_rfc3339_seconds(SystemTime::now()));
    crate::stderr::write(line.as_bytes(), report_dropped);
}

fn report_dropped(lines: u64) {
    log!("dropped {lines} log lines, because the reader of standard error had stalled");
}

/// Cuts a text to at most `limit` characters, including the ellipsis.
pub fn shorten(text: &str, limit: usize) -> String {
    match text.chars().nth(limit) {
        None => text.to_owned(),
        Some(_) => text.chars().take(limit - 1).chain(['…']).collect(),
    }
}
