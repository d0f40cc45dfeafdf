//! Builds a JSON value from the events of the YAML parser.

use std::collections::{BTreeMap, BTreeSet};

use saphyr_parser::{Event, Parser, ScanError, Tag};

use super::scalar::{ScalarError, core_tag, parse_scalar};
use super::{BYTES_MAX, DEPTH_MAX, NODES_MAX, syntax};
use crate::issues::{Issues, child_path, error_in_line, single_issue};
use crate::json::{Number, Object, Value};

/// Parses the frontmatter. `first_line` is the number of its first line in the file.
///
/// A syntax error returns a single issue. Other errors are returned together with the value, which is null at the
/// invalid places. The caller can then validate the rest of the file and report all issues together.
pub(crate) fn load(text: &str, first_line: usize) -> Result<(Value, Issues), Issues> {
    load_with(Loader::default(), text, first_line)
}

/// Parses a whole YAML file.
pub(crate) fn load_file(text: &str) -> Result<(Value, Issues), Issues> {
    load_with(Loader { is_file: true, ..Loader::default() }, text, 1)
}

fn load_with(mut loader: Loader, text: &str, first_line: usize) -> Result<(Value, Issues), Issues> {
    if let Some((number, _)) = text.lines().enumerate().find(|(_, line)| !line.chars().all(is_printable)) {
        return Err(error_in_line(number + first_line, "a character that YAML does not allow"));
    }
    let mut parser = Parser::new_from_str(text);
    while let Some(event) = parser.next_event() {
        match event {
            Ok((event, span)) => loader.handle(event, span.start.line() + first_line - 1)?,
            Err(error) => return Err(syntax_error(&error, text, first_line)),
        }
    }
    Ok((loader.root.unwrap_or(Value::Null), loader.issues))
}

fn syntax_error(error: &ScanError, text: &str, first_line: usize) -> Issues {
    // The scanner has its own depth limit for flow collections, and can reach it before it returns any event.
    if error.info().contains("recursion limit") {
        return nested_too_deeply();
    }
    let number = error.marker().line();
    error_in_line(number + first_line - 1, syntax::explain(error.info(), text, number.saturating_sub(1)))
}

fn nested_too_deeply() -> Issues {
    single_issue("frontmatter", format!("nested too deeply; at most {DEPTH_MAX} levels"))
}

/// The production `c-printable` of the YAML specification.
fn is_printable(c: char) -> bool {
    matches!(c, '\t' | ' '..='~' | '\u{85}' | '\u{a0}'..='\u{d7ff}' | '\u{e000}'..='\u{fffd}' | '\u{10000}'..)
}

/// The size of a value, counted against the limits for each alias that repeats the value.
#[derive(Clone, Copy, Default)]
struct NodeSize {
    nodes: usize,
    bytes: usize,
    depth: usize,
}

enum Content {
    List { items: Vec<Value> },
    Mapping { members: Vec<(String, Value)>, seen_keys: BTreeSet<String>, key: PendingKey },
}

/// The state of a mapping between two values.
enum PendingKey {
    /// The next value is a key.
    None,
    /// The next value belongs to this key.
    Valid(String),
    /// The next value belongs to an invalid key and is dropped.
    Invalid,
}

/// A list or mapping that the parser has not finished yet.
struct Collection {
    content: Content,
    /// The id that aliases use, or 0 if the collection has no anchor.
    anchor: usize,
    tag_valid: bool,
    size: NodeSize,
}

#[derive(Default)]
struct Loader {
    /// Unlike a frontmatter, a file may begin with `---`, have keys such as `true` and `200`, and have any number.
    is_file: bool,
    documents: usize,
    /// The unfinished collections, from the outermost to the innermost.
    open: Vec<Collection>,
    root: Option<Value>,
    anchors: BTreeMap<usize, (Value, NodeSize)>,
    total: NodeSize,
    issues: Issues,
}

impl Loader {
    fn handle(&mut self, event: Event<'_>, line: usize) -> Result<(), Issues> {
        match event {
            Event::Nothing | Event::StreamStart | Event::StreamEnd | Event::DocumentEnd => Ok(()),
            Event::DocumentStart(explicit) => {
                self.documents += 1;
                if (explicit && !self.is_file) || self.documents > 1 {
                    return Err(error_in_line(line, "more than one document; keep one mapping"));
                }
                Ok(())
            }
            Event::Alias(anchor) => self.expand_alias(anchor, line),
            Event::Scalar(text, style, anchor, tag) => {
                let size = NodeSize { nodes: 1, bytes: text.len(), depth: 0 };
                let value = match parse_scalar(&text, style, tag.as_deref()) {
                    _ if self.is_file && self.expects_key() => Ok(text.as_ref().into()),
                    Err(ScalarError::Inexact) if self.is_file => {
                        Number::parse(&text).map(Value::from).ok_or(ScalarError::Inexact)
                    }
                    parsed => parsed,
                };
                let value = value.unwrap_or_else(|error| {
                    self.report(error.message());
                    Value::Null
                });
                self.add_to_total(size, false)?;
                self.finish_value(value, anchor, size)
            }
            Event::SequenceStart(anchor, tag) => {
                self.start_collection(Content::List { items: Vec::new() }, anchor, tag_is(tag.as_deref(), "seq"))
            }
            Event::MappingStart(anchor, tag) => {
                let content =
                    Content::Mapping { members: Vec::new(), seen_keys: BTreeSet::new(), key: PendingKey::None };
                self.start_collection(content, anchor, tag_is(tag.as_deref(), "map"))
            }
            Event::SequenceEnd | Event::MappingEnd => self.end_collection(),
        }
    }

    fn expects_key(&self) -> bool {
        self.open.last().is_some_and(|open| matches!(open.content, Content::Mapping { key: PendingKey::None, .. }))
    }

    fn start_collection(&mut self, content: Content, anchor: usize, tag_valid: bool) -> Result<(), Issues> {
        if !tag_valid {
            self.report(ScalarError::Tag.message());
        }
        self.open.push(Collection { content, anchor, tag_valid, size: NodeSize { nodes: 1, bytes: 0, depth: 1 } });
        self.add_to_total(NodeSize { nodes: 1, ..NodeSize::default() }, false)?;
        self.check_depth(0)
    }

    fn end_collection(&mut self) -> Result<(), Issues> {
        let Some(collection) = self.open.pop() else { return Ok(()) };
        let value = match collection.content {
            Content::List { items } => Value::Array(items),
            // `finish_value` drops duplicate keys, so `from_members` cannot fail.
            Content::Mapping { members, .. } => {
                Object::from_members(members.into_iter().map(|(key, value)| (key.into(), value)).collect())
                    .map_or(Value::Null, Value::Object)
            }
        };
        let value = if collection.tag_valid { value } else { Value::Null };
        self.finish_value(value, collection.anchor, collection.size)
    }

    fn expand_alias(&mut self, anchor: usize, line: usize) -> Result<(), Issues> {
        let Some((value, size)) = self.anchors.get(&anchor).cloned() else {
            return Err(error_in_line(line, "an alias inside its own anchor"));
        };
        self.check_depth(size.depth)?;
        self.add_to_total(size, true)?;
        self.finish_value(value, 0, size)
    }

    /// Adds a finished value to the innermost open collection, as a list item, a key or the value of a key.
    fn finish_value(&mut self, value: Value, anchor: usize, size: NodeSize) -> Result<(), Issues> {
        if anchor != 0 {
            self.add_to_total(size, true)?;
            self.anchors.insert(anchor, (value.clone(), size));
        }
        let Some(parent) = self.open.last_mut() else {
            self.root = Some(value);
            return Ok(());
        };
        parent.size.nodes += size.nodes;
        parent.size.bytes += size.bytes;
        parent.size.depth = parent.size.depth.max(size.depth + 1);
        match &mut parent.content {
            Content::List { items } => items.push(value),
            Content::Mapping { members, seen_keys, key } => match std::mem::replace(key, PendingKey::Invalid) {
                PendingKey::Valid(name) => {
                    members.push((name, value));
                    *key = PendingKey::None;
                }
                PendingKey::Invalid => *key = PendingKey::None,
                PendingKey::None => match check_key(value, seen_keys) {
                    Ok(name) => *key = PendingKey::Valid(name),
                    Err(duplicate) => self.report_key(duplicate.as_deref()),
                },
            },
        }
        Ok(())
    }

    /// Counts a value against the limits. `copied` is true if the value is a copy for an anchor or alias.
    fn add_to_total(&mut self, size: NodeSize, copied: bool) -> Result<(), Issues> {
        self.total.nodes += size.nodes;
        self.total.bytes += size.bytes;
        if self.total.nodes <= NODES_MAX && self.total.bytes <= BYTES_MAX {
            return Ok(());
        }
        let message = if copied { "aliases expand too far; write it shorter" } else { "too many values" };
        Err(single_issue("frontmatter", message))
    }

    /// Checks the depth limit for a value of this depth at the current position.
    fn check_depth(&self, value_depth: usize) -> Result<(), Issues> {
        if self.open.len() + value_depth <= DEPTH_MAX { Ok(()) } else { Err(nested_too_deeply()) }
    }

    /// Reports an invalid key. `duplicate` is its name if the mapping already has this key.
    fn report_key(&mut self, duplicate: Option<&str>) {
        match duplicate {
            None => self.report("key must be text; quote the key"),
            Some(_) if self.issues.is_full() => {}
            Some(name) => self.issues.add(child_path(&self.path(), name), "duplicate key; keep one"),
        }
    }

    /// Reports an issue at the current position.
    fn report(&mut self, message: &str) {
        // Do not build the path for nothing: a hostile file can have very many issues and long paths.
        if self.issues.is_full() {
            return;
        }
        let path = self.path();
        self.issues.add(if path.is_empty() { "frontmatter" } else { &path }, message);
    }

    /// The path of the value that the parser reads next. The path of a key is that of its mapping.
    fn path(&self) -> String {
        self.open.iter().fold(String::new(), |path, collection| match &collection.content {
            Content::List { items } => format!("{path}[{}]", items.len()),
            Content::Mapping { key: PendingKey::Valid(name), .. } => child_path(&path, name),
            Content::Mapping { key: PendingKey::None | PendingKey::Invalid, .. } => path,
        })
    }
}

/// Returns the text of a key (YAML-KEYS). The error is a duplicate key, or `None` if the key is not text.
fn check_key(key: Value, seen_keys: &mut BTreeSet<String>) -> Result<String, Option<String>> {
    let Value::String(name) = key else { return Err(None) };
    if seen_keys.insert(name.clone()) { Ok(name) } else { Err(Some(name)) }
}

/// Whether a collection has no tag or the core tag with this name.
fn tag_is(tag: Option<&Tag>, name: &str) -> bool {
    tag.is_none_or(|tag| core_tag(tag).as_deref() == Some(name))
}
