//! The text and the links of HTML. Text that a style would hide is shown, and a note names each kind of content that is not.

use std::collections::BTreeSet;

use html5gum::{DefaultEmitter, StartTag, Token, Tokenizer};
use url::{Position, Url};

use super::diff::{Differ, Span};
use crate::view::visible::{visible, visible_lines};

const PARAGRAPHS: [&str; 13] =
    ["p", "h1", "h2", "h3", "h4", "h5", "h6", "blockquote", "pre", "table", "ul", "ol", "title"];
const LINES: [&str; 11] = ["br", "div", "li", "tr", "hr", "dt", "dd", "section", "article", "header", "footer"];
/// HTML elements that, like those above, do not change what their text says.
const HARMLESS: [&str; 19] = [
    "html", "head", "body", "meta", "a", "b", "i", "u", "em", "strong", "span", "code", "img", "td", "th", "thead",
    "tbody", "dl", "center",
];
const HARMLESS_ATTRIBUTES: [&str; 9] = ["charset", "lang", "class", "id", "target", "rel", "width", "height", "align"];
const TARGETS: [&str; 8] = ["href", "action", "formaction", "src", "srcset", "background", "poster", "data"];

const HAS_STYLES: &str = "It has styles, which can hide or add text. See the source.";
const HAS_SCRIPT: &str = "It has a script. See the source.";
const HAS_MORE: &str = "It has comments or other markup that this view does not show. See the source.";

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mail {
    /// The mail as plain text, with the number of each link after the link's text, such as `[1]`.
    pub text: Vec<Span>,
    pub links: Vec<Link>,
    pub notes: Vec<&'static str>,
    pub source: String,
    /// What a browser would show, set if HTML is only a guess. `text` is then the whole value.
    pub as_html: Option<String>,
    /// Whether it says so with `dir`.
    pub is_right_to_left: bool,
}

/// A link in a mail. Its target is in three parts, so that the host can stand out.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Link {
    pub text: String,
    pub before: String,
    /// The host as a browser looks it up: an international name is in Punycode.
    pub host: String,
    pub after: String,
    pub hints: Vec<&'static str>,
}

#[derive(Default)]
struct Reader {
    text: String,
    links: Vec<Link>,
    notes: BTreeSet<&'static str>,
    /// The target of the open `a` element, and where its text starts.
    anchor: Option<(String, usize)>,
    is_in_code: bool,
    is_right_to_left: bool,
}

/// Whether the text has a common tag. `Mira <mira@example.com>` has none.
pub(super) fn has_tags(text: &str) -> bool {
    let mut names = text.split('<').skip(1).filter_map(|tag| tag.split_once(['>', ' ', '/', '\n']));
    names.any(|(name, _)| is_plain_element(&name.to_ascii_lowercase()))
}

fn is_plain_element(name: &str) -> bool {
    PARAGRAPHS.contains(&name) || LINES.contains(&name) || HARMLESS.contains(&name)
}

impl Mail {
    pub(super) fn of(html: &str) -> Self {
        let mut emitter = DefaultEmitter::default();
        emitter.naively_switch_states(true);
        let mut reader = Reader::default();
        for token in Tokenizer::new_with_emitter(html, emitter).flatten() {
            match token {
                Token::StartTag(tag) => reader.open(&tag),
                Token::EndTag(tag) => {
                    let element = String::from_utf8_lossy(&tag.name);
                    if !is_plain_element(&element) && reader.notes.is_empty() {
                        reader.notes.insert(HAS_MORE);
                    }
                    reader.close(&element);
                }
                Token::String(text) if !reader.is_in_code => reader.write(&String::from_utf8_lossy(&text)),
                Token::Comment(_) | Token::ProcessingInstruction(_) | Token::Error(_) => {
                    _ = reader.notes.insert(HAS_MORE);
                }
                Token::String(_) | Token::Doctype(_) => {}
            }
        }
        reader.close("a");
        Self {
            text: vec![Span::same(&visible_lines(reader.text.trim()))],
            links: reader.links,
            notes: reader.notes.into_iter().collect(),
            source: visible_lines(html),
            as_html: None,
            is_right_to_left: reader.is_right_to_left,
        }
    }

    /// Reads a text that only looks like HTML. It can be Markdown with one tag, whose `count<limit && total>0` a browser would drop.
    pub(super) fn guessed(text: &str) -> Self {
        let mail = Self::of(text);
        let as_html = mail.text.iter().map(|span| span.text.as_str()).collect();
        Self { text: vec![Span::same(&mail.source)], notes: Vec::new(), as_html: Some(as_html), ..mail }
    }

    /// `old` is the mail before a rework, which had another source.
    pub(super) fn mark_changes(&mut self, old: &Self, differ: &mut Differ) {
        if self.text == old.text && self.links == old.links {
            self.notes.push("Only its markup has changed. See the source.");
        }
        let whole = |mail: &Self| mail.text.iter().map(|span| span.text.as_str()).collect::<String>();
        self.text = differ.words(&whole(old), &whole(self));
        for (index, link) in self.links.iter_mut().enumerate() {
            if old.links.get(index).is_none_or(|old| old.target() != link.target()) {
                link.hints.push("Changed since it was sent back");
            }
        }
    }
}

impl Reader {
    fn open(&mut self, tag: &StartTag<()>) {
        let element = String::from_utf8_lossy(&tag.name);
        self.close(&element);
        self.is_in_code = element == "script" || element == "style";
        match &*element {
            "script" => _ = self.notes.insert(HAS_SCRIPT),
            "style" => _ = self.notes.insert(HAS_STYLES),
            "li" => self.write("• "),
            // An empty cell keeps its place, so that no value moves into another column.
            "td" | "th" => self.write(" | "),
            other if is_plain_element(other) => {}
            _ => _ = self.notes.insert(HAS_MORE),
        }
        for (name, value) in &tag.attributes {
            let value = String::from_utf8_lossy(value);
            match &*String::from_utf8_lossy(name) {
                "href" if element == "a" => self.anchor = Some((value.into_owned(), self.text.len())),
                "dir" => self.is_right_to_left |= value.eq_ignore_ascii_case("rtl"),
                "alt" => self.write(&format!(" (image: {value})")),
                "style" | "hidden" => _ = self.notes.insert(HAS_STYLES),
                name if TARGETS.contains(&name) => {
                    self.add(Link::new(if element == "img" { "An image" } else { "An embedded address" }, &value));
                }
                name if name.starts_with("on") => _ = self.notes.insert(HAS_SCRIPT),
                name if HARMLESS_ATTRIBUTES.contains(&name) => {}
                _ => _ = self.notes.insert(HAS_MORE),
            }
        }
    }

    fn close(&mut self, element: &str) {
        self.is_in_code = false;
        if let Some((target, start)) = self.anchor.take_if(|_| element == "a") {
            self.add(Link::new(&self.text[start..].trim().replace('\n', " "), &target));
        }
        let gap = match element {
            _ if PARAGRAPHS.contains(&element) => "\n\n",
            _ if LINES.contains(&element) => "\n",
            _ => "",
        };
        while !self.text.ends_with(gap) {
            self.text.push_str(&gap[..1]);
        }
    }

    fn add(&mut self, link: Link) {
        self.links.push(link);
        self.write(&format!("[{}]", self.links.len()));
    }

    /// Collapses white space, as a browser does.
    fn write(&mut self, text: &str) {
        for c in text.chars() {
            if !c.is_ascii_whitespace() {
                self.text.push(c);
            } else if !self.text.ends_with([' ', '\n']) {
                self.text.push(' ');
            }
        }
    }
}

impl Link {
    fn new(text: &str, target: &str) -> Self {
        let mut link = Self { text: visible(text), ..Self::default() };
        let url = Url::parse(target).ok();
        if let Some(url) = &url {
            url[..Position::BeforeHost].clone_into(&mut link.before);
            url[Position::BeforeHost..Position::AfterHost].clone_into(&mut link.host);
            url[Position::AfterHost..].clone_into(&mut link.after);
        } else {
            link.after = visible(target);
        }
        let mut words = text.split_whitespace().map(|word| word.trim_matches(|c: char| !c.is_alphanumeric()));
        let is_misleading = match url.as_ref().map(|url| (url.scheme(), url.path())) {
            Some(("http" | "https", _)) => {
                words.filter_map(host_in).any(|host| host != link.host.trim_start_matches("www."))
            }
            Some(("mailto", address)) => words.any(|word| word.contains('@') && !word.eq_ignore_ascii_case(address)),
            Some(_) | None => {
                link.hints.push("Not a complete web or mail address");
                false
            }
        };
        link.hints.extend(is_misleading.then_some("Not the address that the text shows"));
        link
    }

    pub fn target(&self) -> String {
        format!("{}{}{}", self.before, self.host, self.after)
    }
}

/// The host without `www.`, if a reader would take the word for an address.
fn host_in(word: &str) -> Option<String> {
    let address = word.split_once("://").map_or(word, |(_, rest)| rest);
    let url = Url::parse(&format!("https://{address}")).ok()?;
    let host = url.domain()?.trim_start_matches("www.");
    host.rsplit_once('.').filter(|(_, top)| top.len() > 1).map(|_| host.to_owned())
}
