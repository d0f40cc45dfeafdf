//! Messages for Microsoft Teams: an Adaptive Card, as the webhook of a workflow takes it.

use quorate_env::delivery::{Item, Letter};
use serde_json::{Value, json};

/// Maximum number of items in a message. With these limits, it stays below the 28 KB that Teams accepts.
const ITEMS_MAX: usize = 10;
const LINE_CHARS_MAX: usize = 400;

pub(super) fn teams_message(letter: &Letter, public_url: &str) -> Value {
    let item = |item: &Item| {
        let until = if item.is_overdue { "overdue since" } else { "until" };
        let due = item.due.as_ref().map_or_default(|due| format!(", {until} {due}"));
        line(&format!("{}. {} ({}{due})", item.title, item.short_ask(), item.process), "Open", &item.url)
    };
    let more = letter.more + letter.items.len().saturating_sub(ITEMS_MAX);
    let more = (more > 0).then(|| line(&format!("{more} more in the"), "inbox", &format!("{public_url}/")));
    let body: Vec<_> = letter.items.iter().take(ITEMS_MAX).map(item).chain(more).collect();
    let card = json!({
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json", "type": "AdaptiveCard", "version": "1.2", "body": body,
    });
    let attachment =
        json!({ "contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": null, "content": card });
    json!({ "type": "message", "attachments": [attachment] })
}

/// A text and a link. Unlike a `TextBlock`, a `TextRun` has no Markdown, so users' text cannot become a link.
fn line(text: &str, label: &str, url: &str) -> Value {
    let mut rest = text.chars().filter(|c| !c.is_control());
    let mut text: String = rest.by_ref().take(LINE_CHARS_MAX).collect();
    if rest.next().is_some() {
        // The start of an amount would read as a smaller one.
        text.truncate(text.trim_end_matches(|c: char| c.is_ascii_digit() || ".,\u{202f}".contains(c)).len());
        text.push('…');
    }
    text.push(' ');
    let link = json!({ "type": "TextRun", "text": label, "selectAction": { "type": "Action.OpenUrl", "url": url } });
    json!({ "type": "RichTextBlock", "inlines": [{ "type": "TextRun", "text": text }, link] })
}
