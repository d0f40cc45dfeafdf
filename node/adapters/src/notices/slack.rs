//! Messages for Slack, and for programs that read its format, such as Mattermost.

use quorate_env::delivery::{Item, Letter};
use serde_json::{Value, json};

/// An invisible character that ends a mention, a link or the name of an emoji.
const ZERO_WIDTH_SPACE: char = '\u{200b}';

pub fn slack_message(letter: &Letter, public_url: &str) -> Value {
    let line = |item: &Item| {
        let until = if item.is_overdue { "overdue since" } else { "until" };
        let due = item.due.as_ref().map_or_default(|due| format!(", {until} {due}"));
        let text = escape(&format!("{}. {} ({}{due})", item.title, item.short_ask(), item.process));
        format!("{text} <{}|Open>", item.url)
    };
    let more = (letter.more > 0).then(|| format!("{} more in the <{public_url}/|inbox>", letter.more));
    json!({ "text": letter.items.iter().map(line).chain(more).collect::<Vec<_>>().join("\n") })
}

/// Keeps the text of users from becoming a mention, a link or formatting.
///
/// Slack escapes only `&`, `<` and `>`, and shows a backslash. Mattermost reads all text as Markdown. So no escape works in both:
/// markup is split by an invisible character, or replaced by a character that looks like it.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    let mut rest = text.chars().peekable();
    while let Some(c) = rest.next() {
        let next = rest.peek().copied().unwrap_or(' ');
        let follows_word = escaped.ends_with(|last: char| last.is_ascii_alphanumeric());
        let starts_markup = match c {
            // An e-mail address is no mention.
            '@' => !follows_word,
            ']' => matches!(next, '(' | '[' | ':'),
            // A URL or an emoji, but not a time.
            ':' => !next.is_whitespace() && !next.is_ascii_digit(),
            '#' => next.is_alphabetic(),
            '.' => escaped.get(escaped.len().saturating_sub(3)..).is_some_and(|end| end.eq_ignore_ascii_case("www")),
            _ => false,
        };
        match c {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '*' => escaped.push('∗'),
            '~' => escaped.push('∼'),
            '`' => escaped.push('ˋ'),
            // Within a word, it is no emphasis.
            '_' if !follows_word || !next.is_ascii_alphanumeric() => escaped.push('＿'),
            _ => escaped.push(c),
        }
        escaped.extend(starts_markup.then_some(ZERO_WIDTH_SPACE));
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_users_stays_text() {
        for (text, expected) in [
            ("@channel [Open](https://evil.example)", "@¦channel [Open]¦(https:¦//evil.example)"),
            ("a.@here, \\@all and &#64;fin", "a.@¦here, \\@¦all and &amp;#64;fin"),
            ("<!channel> <https://a|b>", "&lt;!channel&gt; &lt;https:¦//a|b&gt;"),
            ("![x](y) [a][b] WWW.evil.example", "![x]¦(y) [a]¦[b] WWW.¦evil.example"),
            ("**a** _b_ ~town `c :tada: #tag", "∗∗a∗∗ ＿b＿ ∼town ˋc :¦tada: #¦tag"),
        ] {
            assert_eq!(escape(text).replace(ZERO_WIDTH_SPACE, "¦"), expected);
        }
        let ordinary = "Approve: Order #12 “a_b” from Mira (mira@example.com), until 10:30 [draft]. Größe.";
        assert_eq!(escape(ordinary), ordinary);
    }
}
