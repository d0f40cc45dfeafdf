//! Reads XML one element at a time, so that a large file is never one tree. Names have no namespace prefix.

use anyhow::{Context, bail, ensure};
use quick_xml::Reader;
use quick_xml::escape::unescape;
use quick_xml::events::{BytesStart, Event};
use quorate_views::encoding::Encoding;

const DEPTH_MAX: usize = 64;
const ADVICE: &str = "get a complete file from the bank";

pub(super) struct Element {
    pub(super) name: String,
    pub(super) line: u64,
    text: String,
    /// An attribute is a child, too.
    children: Vec<Element>,
}

/// The encoding in the XML declaration, if the file starts with one.
pub(super) fn declared_encoding(bytes: &[u8]) -> Option<&'static Encoding> {
    let Event::Decl(declaration) = Reader::from_reader(bytes).read_event().ok()? else { return None };
    // A declaration that can be read as ASCII is not in UTF-16, whatever it says.
    Encoding::for_label_no_replacement(declaration.encoding()?.ok()?.as_bytes()).map(Encoding::output_encoding)
}

/// Calls `take` at the end of each element, with the name of its parent. An element that it takes is not added to that parent.
pub(super) fn read(text: &str, take: &mut dyn FnMut(&str, &Element) -> anyhow::Result<bool>) -> anyhow::Result<()> {
    let mut reader = Reader::from_str(text);
    reader.config_mut().expand_empty_elements = true;
    let mut open = Vec::<Element>::new();
    let mut line = 1;
    loop {
        let invalid = || format!("line {line} is not valid XML; {ADVICE}");
        let start = usize::try_from(reader.buffer_position())?;
        let mut add_text = |text: &str| {
            if let Some(element) = open.last_mut() {
                element.text.push_str(text);
            }
        };
        match reader.read_event().with_context(invalid)? {
            Event::Text(text) => add_text(&text),
            Event::CData(text) => add_text(&text),
            // Only the entities of XML itself are known, so a file cannot include another one.
            Event::GeneralRef(name) => add_text(&unescape(&format!("&{};", &*name)).with_context(invalid)?),
            Event::Start(tag) => {
                ensure!(open.len() < DEPTH_MAX, "line {line} has more than {DEPTH_MAX} levels of elements; {ADVICE}");
                open.push(Element::new(&tag, line).with_context(invalid)?);
            }
            Event::End(_) => {
                let element = open.pop().with_context(invalid)?;
                if let Some(parent) = open.last_mut()
                    && !take(&parent.name, &element).with_context(|| format!("line {}", element.line))?
                {
                    parent.children.push(element);
                }
            }
            Event::Eof => {
                let Some(Element { name, line, .. }) = open.last() else { return Ok(()) };
                bail!("line {line}: <{name}> has no end; {ADVICE}");
            }
            Event::Empty(_) | Event::Comment(_) | Event::Decl(_) | Event::PI(_) | Event::DocType(_) => {}
        }
        let end = usize::try_from(reader.buffer_position())?;
        line += text.get(start..end).unwrap_or_default().matches('\n').count() as u64;
    }
}

impl Element {
    fn new(tag: &BytesStart<'_>, line: u64) -> anyhow::Result<Self> {
        let mut children = Vec::new();
        for attribute in tag.attributes() {
            let attribute = attribute?;
            let name = attribute.key.local_name().as_ref().to_owned();
            children.push(Self { name, line, text: attribute.value.into_owned(), children: Vec::new() });
        }
        Ok(Self { name: tag.local_name().as_ref().to_owned(), line, text: String::new(), children })
    }

    /// The elements at a path such as `NtryDtls/TxDtls`.
    pub(super) fn all(&self, path: &str) -> Vec<&Self> {
        path.split('/').fold(vec![self], |found, name| {
            found.into_iter().flat_map(|parent| &parent.children).filter(|child| child.name == name).collect()
        })
    }

    /// The first text at one of these paths, or an empty one.
    pub(super) fn first(&self, paths: &[&str]) -> &str {
        let found = paths.iter().flat_map(|path| self.all(path));
        found.map(Self::text).find(|text| !text.is_empty()).unwrap_or_default()
    }

    /// All texts at these paths. An element with children gives theirs.
    pub(super) fn texts(&self, paths: &[&str]) -> Vec<&str> {
        paths.iter().flat_map(|path| self.all(path)).flat_map(Self::leaves).collect()
    }

    pub(super) fn text(&self) -> &str {
        self.text.trim()
    }

    fn leaves(&self) -> Vec<&str> {
        if self.text().is_empty() { self.children.iter().flat_map(Self::leaves).collect() } else { vec![self.text()] }
    }
}
