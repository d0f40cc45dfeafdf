//! Text that people wrote in Markdown, as HTML that can do nothing but show it.
//!
//! HTML in the text is shown as text. Links lead only to web pages and e-mail addresses. Images are replaced by their
//! description, since a page may load nothing from other hosts.

use agentprocess::{Process, StepKind};
use pulldown_cmark::{CodeBlockKind, CowStr, Event, HeadingLevel, LinkType, Tag, TagEnd, html};
use quorate_model::view::instruction::{Part, Values, parse, plain};

const LEVELS: [HeadingLevel; 6] =
    [HeadingLevel::H1, HeadingLevel::H2, HeadingLevel::H3, HeadingLevel::H4, HeadingLevel::H5, HeadingLevel::H6];

/// Starts a value of a run in a text of its process.
pub(crate) const VALUE_START: &str = "<q class=\"value\">";

/// Renders Markdown as safe HTML. Its highest heading has the level `top`.
pub(crate) fn prose(text: &str, top: usize) -> String {
    to_html(safe(parse(text), top))
}

/// Renders Markdown without a title at its start, since the page has one.
pub(crate) fn body(text: &str, top: usize) -> String {
    prose(without_title(text), top)
}

pub(crate) fn without_title(text: &str) -> &str {
    let text = text.trim_start();
    let rest = text.strip_prefix("# ").map(|rest| rest.split_once('\n').map_or("", |(_, rest)| rest));
    rest.unwrap_or(text)
}

/// A text of a process in a section of a page, with the values of a run marked as data.
pub(crate) fn with_values(text: &str, values: Values<'_>) -> String {
    let mut events = Vec::new();
    for event in safe(parse(text), 3) {
        let parts = if let Event::Text(text) | Event::Code(text) = &event { values.parts(text) } else { Vec::new() };
        if parts.len() < 2 {
            events.push(event.clone());
            continue;
        }
        for part in parts {
            match part {
                Part::Text(text) => events.push(Event::Text(text.to_owned().into())),
                Part::Value(value) => events.extend([
                    Event::InlineHtml(VALUE_START.into()),
                    Event::Text(value.into()),
                    Event::InlineHtml("</q>".into()),
                ]),
            }
        }
    }
    to_html(events)
}

/// A plain sentence about a rule, as safe HTML in which its amounts and other numbers stand out.
pub(crate) fn with_bold_numbers(sentence: &str) -> String {
    // The spaces inside an amount do not break, so an amount is one word.
    let events = sentence.split_inclusive(' ').flat_map(|word| {
        let number = word.trim_end_matches([' ', ',', '.']);
        if !number.contains(|c: char| c.is_ascii_digit()) || number.contains(char::is_lowercase) {
            return vec![Event::Text(word.into())];
        }
        let rest = Event::Text(word[number.len()..].into());
        vec![Event::Start(Tag::Strong), Event::Text(number.into()), Event::End(TagEnd::Strong), rest]
    });
    to_html(events.collect())
}

/// What an agent wrote, in a section of a page. Its lines stay, and no link hides where it leads.
pub(crate) fn report(text: &str) -> String {
    let (mut events, mut addresses) = (Vec::new(), Vec::<Option<String>>::new());
    for event in parse(text) {
        if let Event::Start(Tag::Link { link_type, dest_url, .. }) = &event {
            let is_visible = matches!(link_type, LinkType::Autolink | LinkType::Email);
            addresses.push((!is_visible).then(|| format!(" ({dest_url})")));
        }
        let address = if event == Event::End(TagEnd::Link) { addresses.pop().flatten() } else { None };
        events.push(if event == Event::SoftBreak { Event::HardBreak } else { event });
        events.extend(address.map(|address| Event::Text(address.into())));
    }
    to_html(safe(events.into_iter(), 3))
}

/// Removes Markdown from the texts of a process, for its map: the cards show the start of each text, and cannot format it.
pub(crate) fn without_markdown(process: &Process) -> Process {
    let mut process = process.clone();
    for step in &mut process.steps {
        if let StepKind::Approve { text, .. } = &mut step.kind {
            *text = plain(text);
        } else if let StepKind::Agent(work) | StepKind::Task { work, .. } = &mut step.kind {
            work.instructions = plain(&work.instructions);
        }
    }
    process
}

fn safe<'a>(events: impl Iterator<Item = Event<'a>>, top: usize) -> Vec<Event<'a>> {
    Filter { top, above: Vec::new(), links: Vec::new() }.filter(events)
}

fn to_html(events: Vec<Event<'_>>) -> String {
    let mut html = String::new();
    html::push_html(&mut html, events.into_iter());
    html
}

struct Filter {
    top: usize,
    /// The levels in the text of the headings that contain the present place, from the highest.
    above: Vec<HeadingLevel>,
    /// Whether each open link is shown as one.
    links: Vec<bool>,
}

impl Filter {
    fn filter<'a>(mut self, events: impl Iterator<Item = Event<'a>>) -> Vec<Event<'a>> {
        events.filter_map(|event| self.event(event)).collect()
    }

    fn event<'a>(&mut self, event: Event<'a>) -> Option<Event<'a>> {
        Some(match event {
            Event::Html(text) | Event::InlineHtml(text) => Event::Text(text),
            Event::Start(tag) => Event::Start(self.start(tag)?),
            Event::End(TagEnd::HtmlBlock) => Event::End(TagEnd::Paragraph),
            Event::End(TagEnd::Heading(_)) => Event::End(TagEnd::Heading(self.level())),
            Event::End(TagEnd::Link) if !self.links.pop().unwrap_or_default() => return None,
            Event::End(TagEnd::Image) => return None,
            other @ (Event::End(_)
            | Event::Text(_)
            | Event::Code(_)
            | Event::SoftBreak
            | Event::HardBreak
            | Event::Rule) => other,
            // These need options that are off.
            Event::InlineMath(_) | Event::DisplayMath(_) | Event::FootnoteReference(_) | Event::TaskListMarker(_) => {
                return None;
            }
        })
    }

    fn start<'a>(&mut self, tag: Tag<'a>) -> Option<Tag<'a>> {
        Some(match tag {
            Tag::HtmlBlock => Tag::Paragraph,
            Tag::Heading { level, .. } => {
                // No level is left out, whatever the text does: screen readers list the headings as a tree.
                self.above.retain(|above| *above < level);
                self.above.push(level);
                Tag::Heading { level: self.level(), id: None, classes: Vec::new(), attrs: Vec::new() }
            }
            Tag::CodeBlock(_) => Tag::CodeBlock(CodeBlockKind::Indented),
            Tag::Table(columns) => Tag::Table(vec![pulldown_cmark::Alignment::None; columns.len()]),
            Tag::Link { link_type, dest_url, .. } => {
                let is_shown = link_type == LinkType::Email || is_web_or_mail(&dest_url);
                self.links.push(is_shown);
                if !is_shown {
                    return None;
                }
                Tag::Link { link_type, dest_url, title: CowStr::Borrowed(""), id: CowStr::Borrowed("") }
            }
            other @ (Tag::Paragraph
            | Tag::BlockQuote(_)
            | Tag::List(_)
            | Tag::Item
            | Tag::TableHead
            | Tag::TableRow
            | Tag::TableCell
            | Tag::Emphasis
            | Tag::Strong
            | Tag::Strikethrough) => other,
            // All but images need options that are off.
            Tag::Image { .. }
            | Tag::FootnoteDefinition(_)
            | Tag::DefinitionList
            | Tag::DefinitionListTitle
            | Tag::DefinitionListDefinition
            | Tag::Superscript
            | Tag::Subscript
            | Tag::MetadataBlock(_) => return None,
        })
    }

    fn level(&self) -> HeadingLevel {
        LEVELS[(self.top + self.above.len()).saturating_sub(2).min(LEVELS.len() - 1)]
    }
}

fn is_web_or_mail(url: &str) -> bool {
    let scheme = url.split_once(':').map(|(scheme, _)| scheme.to_ascii_lowercase());
    matches!(scheme.as_deref(), Some("http" | "https" | "mailto"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_stand_out_and_the_rest_stays_text() {
        assert_eq!(
            with_bold_numbers("s3/put *needs* <b> above €1,000.00, or JPY\u{a0}500, or <1>."),
            "s3/put *needs* &lt;b&gt; above <strong>€1,000.00</strong>, or <strong>JPY\u{a0}500</strong>, or <strong>&lt;1&gt;</strong>."
        );
    }

    #[test]
    fn text_is_shown_with_its_structure() {
        let text = "# Title\n\nIntro.\n\n## Purpose\n`done` means:\n- one\n- two\n\n#### Deep\n[page](https://a.example) <a@b.example>\n\n## Next\n";
        assert_eq!(
            body(text, 3),
            "<p>Intro.</p>\n<h3>Purpose</h3>\n<p><code>done</code> means:</p>\n<ul>\n<li>one</li>\n<li>two</li>\n</ul>\n\
             <h4>Deep</h4>\n<p><a href=\"https://a.example\">page</a> <a href=\"mailto:a@b.example\">a@b.example</a></p>\n\
             <h3>Next</h3>\n"
        );
    }

    #[test]
    fn a_report_keeps_its_lines_and_shows_where_links_lead() {
        assert_eq!(
            report("One\n[the bank](https://a.example)"),
            "<p>One<br />\n<a href=\"https://a.example\">the bank</a> (https://a.example)</p>\n"
        );
    }

    #[test]
    fn nothing_in_a_text_can_act() {
        for text in [
            "<script>alert(1)</script>",
            "a <img src=x onerror=alert(1)> b",
            "<div onclick=\"alert(1)\">\nx\n</div>",
            "[x](javascript:alert(1))",
            "[x](JaVaScRiPt:alert(1))",
            "[x](&#106;avascript:alert(1))",
            "[x](data:text/html,<script>alert(1)</script>)",
            "<javascript:alert(1)>",
            "[x](/sign-out)",
            "[x](//evil.example)",
            "![x](https://evil.example/pixel.png)",
            "[![a [b](javascript:1)](c)](javascript:2)",
            "```\"><script>alert(1)</script>\nx\n```",
            "[x](https://a.example/\"onclick=alert(1) \"t\\\" onclick=alert(2)\")",
            "| a |\n|:-:|\n| <b>x</b> |",
            "# x {#id .class onclick=alert(1)}",
            "<!-- --><iframe src=x>",
            "[x][1]\n\n[1]: javascript:alert(1)",
        ] {
            let html = prose(text, 3);
            let tags = html.split('<').skip(1).map(|tag| tag.split('>').next().unwrap_or_default());
            for tag in tags {
                let is_plain = tag.trim_start_matches('/').chars().all(|c| c.is_ascii_alphanumeric() || c == ' ');
                let link = tag.strip_prefix("a href=\"https://a.example/").and_then(|rest| rest.strip_suffix('"'));
                assert!(is_plain || link.is_some_and(|rest| !rest.contains('"')), "{text}: {html}");
                let name = tag.trim_start_matches('/').split(' ').next().unwrap_or_default();
                assert!(!["script", "img", "iframe", "div", "b"].contains(&name), "{text}: {html}");
            }
        }
    }
}
