//! Marks what differs between two texts, at a bounded cost.
//!
//! It compares lines, then the sentences of changed lines, then the words of changed sentences. A part that is too expensive to
//! compare is shown as removed and added, so both texts always appear whole. No clock is involved: all nodes show the same diff.

use std::ops::Range;

use similar::{Algorithm, DiffTag, capture_diff_slices};

/// Maximum number of steps for all diffs of one view. Myers' algorithm takes about `pieces × changed pieces` steps.
pub(super) const DIFF_STEPS_MAX: usize = 25_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    Same,
    Removed,
    Added,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Span {
    pub change: Change,
    pub text: String,
}

/// A line of code without its line end. Its spans mark the changed words.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line {
    pub change: Change,
    /// Counted from the start of the value. The lines of a patch have none.
    pub number: Option<usize>,
    pub spans: Vec<Span>,
}

#[derive(Default)]
pub(super) struct Differ {
    pub(super) steps: usize,
}

/// Consecutive pieces that are equal in both texts, or that replace each other.
struct Block {
    is_equal: bool,
    old: Range<usize>,
    new: Range<usize>,
}

type Splitter = fn(&str) -> Vec<&str>;

impl Span {
    pub(super) fn same(text: &str) -> Self {
        Self { change: Change::Same, text: text.to_owned() }
    }
}

impl Differ {
    /// One running text, with the removed and the added words in their places.
    pub(super) fn words(&mut self, old: &str, new: &str) -> Vec<Span> {
        let mut spans = Vec::new();
        self.refine(old, new, &[split_lines, split_sentences, split_words], &mut spans);
        spans
    }

    pub(super) fn lines(&mut self, old: &str, new: &str) -> Vec<Line> {
        let old: Vec<_> = old.lines().collect();
        let new: Vec<_> = new.lines().collect();
        let mut lines = Vec::new();
        for block in self.blocks(&old, &new) {
            if block.is_equal {
                lines.extend(block.new.map(|index| numbered(index, new[index])));
                continue;
            }
            let mut spans = Vec::new();
            let removed = old[block.old.clone()].join("\n");
            let added = new[block.new.clone()].join("\n");
            self.refine(&removed, &added, &[split_sentences, split_words], &mut spans);
            lines.extend(side(&spans, Change::Removed, block.old));
            lines.extend(side(&spans, Change::Added, block.new));
        }
        lines
    }

    fn refine(&mut self, old: &str, new: &str, splitters: &[Splitter], spans: &mut Vec<Span>) {
        let Some((split, finer)) = splitters.split_first().filter(|_| !old.is_empty() && !new.is_empty()) else {
            append(spans, Change::Removed, old);
            append(spans, Change::Added, new);
            return;
        };
        let [old, new] = [old, new].map(split);
        for block in self.blocks(&old, &new) {
            if block.is_equal {
                append(spans, Change::Same, &new[block.new].concat());
            } else {
                self.refine(&old[block.old].concat(), &new[block.new].concat(), finer, spans);
            }
        }
    }

    fn blocks(&mut self, old: &[&str], new: &[&str]) -> Vec<Block> {
        let start = old.iter().zip(new).take_while(|(old, new)| old == new).count();
        let end = old[start..].iter().rev().zip(new[start..].iter().rev()).take_while(|(old, new)| old == new).count();
        let old = &old[start..old.len() - end];
        let new = &new[start..new.len() - end];
        let mut blocks = vec![Block { is_equal: true, old: 0..start, new: 0..start }];
        let mut push = |is_equal, old_count: usize, new_count: usize| {
            let Block { old, new, .. } = &blocks[blocks.len() - 1];
            blocks.push(Block { is_equal, old: old.end..old.end + old_count, new: new.end..new.end + new_count });
        };
        let pieces = old.len() + new.len();
        let is_affordable = pieces.saturating_mul(pieces) <= DIFF_STEPS_MAX - self.steps;
        if is_affordable && pieces > 2 {
            for operation in capture_diff_slices(Algorithm::Myers, old, new) {
                let (tag, old, new) = operation.as_tag_tuple();
                if tag != DiffTag::Equal {
                    self.steps += pieces * (old.len() + new.len());
                }
                push(tag == DiffTag::Equal, old.len(), new.len());
            }
        } else {
            push(false, old.len(), new.len());
        }
        push(true, end, end);
        blocks
    }
}

fn append(spans: &mut Vec<Span>, change: Change, text: &str) {
    match spans.last_mut() {
        _ if text.is_empty() => {}
        Some(last) if last.change == change => last.text.push_str(text),
        Some(_) | None => spans.push(Span { change, text: text.to_owned() }),
    }
}

/// The old or the new lines of a changed block. If the two have no word in common, no word is marked.
fn side(spans: &[Span], change: Change, indexes: Range<usize>) -> Vec<Line> {
    let has_common_words = spans.iter().any(|span| span.change == Change::Same && !span.text.trim().is_empty());
    let mut lines: Vec<_> = indexes.map(|index| Line { change, number: Some(index + 1), spans: Vec::new() }).collect();
    let mut position = 0;
    for span in spans.iter().filter(|span| span.change == change || span.change == Change::Same) {
        for (index, text) in span.text.split('\n').enumerate() {
            position += usize::from(index > 0);
            append(&mut lines[position].spans, if has_common_words { span.change } else { Change::Same }, text);
        }
    }
    lines
}

fn split_lines(text: &str) -> Vec<&str> {
    text.split_inclusive('\n').collect()
}

fn split_sentences(text: &str) -> Vec<&str> {
    text.split_inclusive(['\n', '。']).flat_map(|line| line.split_inclusive(". ")).collect()
}

/// Words, and each character between them. A number such as `4,800.00` or `02:00` is one word, and so is `U+202E`.
fn split_words(text: &str) -> Vec<&str> {
    /// The scripts from here on, such as Chinese, mostly have no spaces between words.
    const UNSPACED: char = '\u{2e80}';
    let mut words = Vec::new();
    let mut start = 0;
    let mut was_in_word = false;
    for (position, c) in text.char_indices() {
        let joins_digits = ".,:+".contains(c) && text[position + 1..].starts_with(|next: char| next.is_ascii_digit());
        let is_in_word = (c.is_alphanumeric() && c < UNSPACED) || c == '_' || (was_in_word && joins_digits);
        if position > 0 && !(was_in_word && is_in_word) {
            words.push(&text[start..position]);
            start = position;
        }
        was_in_word = is_in_word;
    }
    words.push(&text[start..]);
    words
}

fn numbered(index: usize, text: &str) -> Line {
    Line { change: Change::Same, number: Some(index + 1), spans: vec![Span::same(text)] }
}

pub(super) fn code(text: &str) -> Vec<Line> {
    text.lines().enumerate().map(|(index, line)| numbered(index, line)).collect()
}

/// A unified diff. Content stays indented by one space, so that it cannot pose as the header of another file.
pub(super) fn patch(text: &str) -> Vec<Line> {
    let lines: Vec<_> = text.lines().collect();
    let starts_header = |index: usize| {
        let mut starts = ["--- ", "+++ ", "@@"].into_iter().enumerate();
        starts.all(|(offset, start)| lines.get(index + offset).is_some_and(|line| line.starts_with(start)))
    };
    let line = |(index, text): (usize, &&str)| {
        let is_header = starts_header(index) || starts_header(index.saturating_sub(1));
        let (change, text) = match text.split_at_checked(1).filter(|_| !is_header) {
            Some(("-", rest)) => (Change::Removed, format!(" {rest}")),
            Some(("+", rest)) => (Change::Added, format!(" {rest}")),
            Some(_) | None => (Change::Same, (*text).to_owned()),
        };
        Line { change, number: None, spans: vec![Span { change: Change::Same, text }] }
    };
    lines.iter().enumerate().map(line).collect()
}
