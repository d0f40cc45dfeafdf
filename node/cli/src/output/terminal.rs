//! Tables, colours and questions for people at a terminal.

use std::fmt::Write as _;
use std::io::{IsTerminal as _, stderr, stdin};

use agentprocess::time::Timestamp;
use anyhow::{Context, ensure};
use console::{Alignment, Term, colors_enabled, measure_text_width, pad_str, style, truncate_str};
use quorate_env::clock::system_time;

/// The last column of a table is never narrower.
const LAST_COLUMN_MIN: usize = 12;
/// Maximum width of a column. A longer text does not widen it, or each row would be as long.
const COLUMN_MAX: usize = 200;
/// The terminal codes for bold, red, and the end of both.
const COLOUR_CODES: [&str; 3] = ["\u{1b}[1m", "\u{1b}[31m", "\u{1b}[0m"];
const MINUTE_MS: i64 = 60_000;

/// Text of other people and agents, without what would change the terminal: control characters, and marks that reverse text.
pub fn plain(text: &str) -> String {
    text.chars().filter(|c| !changes_terminal(*c)).collect()
}

fn changes_terminal(c: char) -> bool {
    let is_mark = matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    is_mark || (c.is_control() && !matches!(c, '\n' | '\t'))
}

/// Escapes what [`plain`] removes, in all output. It uses JSON escapes, so that JSON keeps its meaning. Leaves the colours of
/// [`paint`], and the line ends of Windows.
pub(crate) fn escape_controls(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for (position, c) in text.char_indices() {
        let rest = &text[position..];
        let is_colour = || COLOUR_CODES.iter().any(|code| rest.starts_with(code)) && colors_enabled();
        if !changes_terminal(c) || rest.starts_with("\r\n") || is_colour() {
            escaped.push(c);
        } else {
            // Writing to a string cannot fail.
            let _ = write!(escaped, "\\u{:04x}", u32::from(c));
        }
    }
    escaped
}

/// Returns the text on one line, without control characters.
pub fn line(text: &str) -> String {
    plain(text).split_whitespace().collect::<Vec<_>>().join(" ")
}

#[derive(Clone, Copy)]
pub enum Colour {
    Bold,
    Red,
}

/// Has an effect only on a terminal, and unless the user turns colours off (<https://no-color.org>).
pub fn paint(colour: Colour, text: &str) -> String {
    match colour {
        Colour::Bold => style(text).bold().to_string(),
        Colour::Red => style(text).red().to_string(),
    }
}

/// The width of a column with these texts. Use it for each width in `format!`, which panics above 65,535.
pub(crate) fn column_width(texts: impl Iterator<Item = impl AsRef<str>>) -> usize {
    texts.map(|text| measure_text_width(text.as_ref())).filter(|width| *width <= COLUMN_MAX).max().unwrap_or(0)
}

/// The lines of a table. `is_number` gets a row and a column, and says whether that cell is aligned to the right.
pub(crate) fn align(rows: &[Vec<String>], is_number: impl Fn(usize, usize) -> bool) -> Vec<String> {
    let columns = 0..rows.iter().map(Vec::len).max().unwrap_or(0);
    let widths: Vec<_> = columns.map(|column| column_width(rows.iter().filter_map(|row| row.get(column)))).collect();
    let lines = rows.iter().enumerate().map(|(row, cells)| {
        let side = |column| if is_number(row, column) { Alignment::Right } else { Alignment::Left };
        let cells = cells.iter().enumerate().map(|(column, text)| pad_str(text, widths[column], side(column), None));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    });
    lines.collect()
}

/// Columns that fit the terminal: the last one is cut. If the output goes elsewhere, nothing is cut.
pub fn table<const N: usize>(header: [&str; N], rows: &[[String; N]]) -> String {
    fit(header, rows, Term::stdout().size_checked().map(|(_, columns)| columns.into()))
}

/// Formats a table without cutting any cell, since people decide on its content.
pub fn complete_table<const N: usize>(header: [&str; N], rows: &[[String; N]]) -> String {
    fit(header, rows, None)
}

fn fit<const N: usize>(header: [&str; N], rows: &[[String; N]], width: Option<usize>) -> String {
    let rows = rows.iter().map(|row| row.iter().map(|text| line(text)).collect());
    let mut rows: Vec<Vec<_>> = [header.map(str::to_owned).into()].into_iter().chain(rows).collect();
    if let Some(width) = width {
        let others: usize = (0..N - 1).map(|column| column_width(rows.iter().map(|row| &row[column])) + 2).sum();
        for row in &mut rows {
            row[N - 1] = truncate_str(&row[N - 1], width.saturating_sub(others).max(LAST_COLUMN_MIN), "…").into();
        }
    }
    align(&rows, |_, _| false).join("\n")
}

/// A time as people say it, such as `in 2 h` or `3 d ago`. Other texts stay as they are.
pub(crate) fn relative(time: &str) -> String {
    let Some(at) = Timestamp::parse(time) else { return line(time) };
    distance(at.0 - system_time().0)
}

/// Whether a time is at least a minute ago.
pub(crate) fn is_past(time: &str) -> bool {
    Timestamp::parse(time).is_some_and(|at| system_time().0 - at.0 >= MINUTE_MS)
}

fn distance(ms: i64) -> String {
    let minutes = ms.abs() / MINUTE_MS;
    let text = match minutes {
        0 => return "now".to_owned(),
        1..=119 => format!("{minutes} min"),
        120..=2879 => format!("{} h", minutes / 60),
        _ => format!("{} d", minutes / (24 * 60)),
    };
    if ms > 0 { format!("in {text}") } else { format!("{text} ago") }
}

/// Whether there is a person who can see a question, and answer it.
pub fn is_interactive() -> bool {
    stdin().is_terminal() && stderr().is_terminal()
}

/// Asks a question, and returns the answer. It can be empty.
pub fn ask(question: &str) -> anyhow::Result<String> {
    let prompt = dialoguer::Input::<String>::new().with_prompt(escape_controls(question.trim_end_matches(':')));
    let answer = prompt.allow_empty(true).interact_text().context("there is no answer; nothing was changed")?;
    Ok(answer.trim().to_owned())
}

/// Asks before a change. `is_sure`: the option `--yes` is set.
pub fn confirm(question: &str, is_sure: bool) -> anyhow::Result<()> {
    if is_sure {
        return Ok(());
    }
    ensure!(is_interactive(), "cannot ask for confirmation without a terminal; to confirm, add --yes");
    let answer = ask(&format!("{question} [y/N]"))?;
    ensure!(matches!(&*answer.to_lowercase(), "y" | "yes"), "nothing was changed");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_fits_the_terminal() {
        let rows = [["r_1".to_owned(), "a long\ntext that ends here".to_owned()]];
        assert_eq!(fit(["RUN", "TEXT"], &rows, None), "RUN  TEXT\nr_1  a long text that ends here");
        assert_eq!(fit(["RUN", "TEXT"], &rows, Some(20)), "RUN  TEXT\nr_1  a long text th…");
        assert_eq!(fit(["RUN", "TEXT"], &rows, Some(1)), "RUN  TEXT\nr_1  a long text…");
        assert_eq!(fit(["RUN", "TEXT"], &[], Some(80)), "RUN  TEXT");
        let wide = [["東京都".to_owned(), "a".to_owned()]];
        assert_eq!(fit(["CITY", "TEXT"], &wide, None), "CITY    TEXT\n東京都  a");
    }

    #[test]
    fn texts_of_others_do_not_change_the_terminal() {
        assert_eq!(plain("a\u{1b}[2Jb\u{7}\u{9b}31m\u{202e}c\r\nd\te"), "a[2Jb31mc\nd\te");
        assert_eq!(line("one\n  two\u{1b}"), "one two");
    }

    #[test]
    fn escaped_json_keeps_its_meaning() {
        let text = "a\u{1b}[2J\\\u{9b}\u{7f}\u{202e}\rb\r\n";
        let json = escape_controls(&serde_json::json!(text).to_string());
        assert!(json.chars().all(|c| c.is_ascii_graphic()), "{json}");
        assert_eq!(serde_json::from_str::<String>(&json).ok().as_deref(), Some(text));
        assert_eq!(escape_controls("a\u{1b}[2J\rb\r\n"), "a\\u001b[2J\\u000db\r\n");
    }

    #[test]
    fn a_long_text_does_not_widen_its_column() {
        let long = "x".repeat(70_000);
        let rows = [[long.clone(), "a".to_owned()], ["r_1".to_owned(), "b".to_owned()]];
        assert_eq!(fit(["RUN", "TEXT"], &rows, None), format!("RUN  TEXT\n{long}  a\nr_1  b"));
    }

    #[test]
    fn times_are_relative() {
        let texts = [30_000, 59 * MINUTE_MS, -3 * 60 * MINUTE_MS, 4 * 24 * 60 * MINUTE_MS].map(distance);
        assert_eq!(texts, ["now", "in 59 min", "3 h ago", "in 4 d"]);
    }
}
