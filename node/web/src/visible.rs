//! Pages on which people judge run data show its invisible characters, wherever it stands.

use askama::Template;
use axum::response::{Html, IntoResponse as _, Response};
use quorate_model::view::visible::visible_but;

use crate::error::PageError;

/// Renders a page like [`html`](crate::frame::html), and makes the invisible characters in its texts visible.
pub(crate) fn visible_html(page: &impl Template) -> Response {
    match page.render() {
        Ok(html) => Html(in_texts(&html)).into_response(),
        Err(error) => PageError::internal(&format!("cannot render a page: {error}")).into_response(),
    }
}

/// Marks invisible characters in our own HTML, which escapes `<` and `>`. Attributes and text areas stay, since forms send them back.
fn in_texts(html: &str) -> String {
    let mut shown = String::with_capacity(html.len());
    for part in html.split_inclusive('<') {
        match part.split_once('>') {
            Some((tag, text)) if !tag.starts_with("textarea") => {
                shown.extend([tag, ">", &visible_but(text, |c| matches!(c, '\n' | '\r' | '\t'))]);
            }
            Some(_) | None => shown.push_str(part),
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::in_texts;

    #[test]
    fn what_a_form_sends_back_stays_as_it_is() {
        let controls = "<input value=\"\u{202e}\"><textarea>\u{202e}</textarea>";
        assert_eq!(
            in_texts(&format!("<p>\u{202e}1\r\n{controls}\u{ad}")),
            format!("<p>[U+202E]1\r\n{controls}[U+00AD]")
        );
    }
}
