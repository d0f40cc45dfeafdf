//! Serves the pages below the path of `public_url`, which the proxy strips from requests.
//!
//! Pages and redirects use URLs from the root, such as `/runs`, and this layer adds the prefix. Styles use relative URLs.
//! Scripts read URLs from [`URL_ATTRIBUTES`], or append to `data-base` of the root element.

use std::sync::Arc;

use axum::body::{Body, to_bytes};
use axum::extract::State;
use axum::http::header::{self, HeaderValue};
use axum::response::{IntoResponse, Response};

use super::error::PageError;

const URL_ATTRIBUTES: [&str; 7] = ["href", "src", "action", "formaction", "data-base", "data-news", "data-watch"];

/// The path of the public URL, such as `/quorate`. Empty if it has none.
pub(super) fn of(public_url: &str) -> &str {
    let rest = public_url.split_once("://").map_or(public_url, |(_, rest)| rest);
    rest.find('/').map_or("", |start| rest[start..].trim_end_matches('/'))
}

pub(super) async fn add(State(prefix): State<Arc<str>>, response: Response) -> Response {
    if prefix.is_empty() {
        return response;
    }
    let (mut head, body) = response.into_parts();
    let location = head.headers.get(header::LOCATION).and_then(|location| location.to_str().ok());
    let location =
        location.filter(|url| is_from_root(url)).map(|path| HeaderValue::try_from(format!("{prefix}{path}")));
    if let Some(Ok(location)) = location {
        head.headers.insert(header::LOCATION, location);
    }
    let is_html = head.headers.get(header::CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"text/html"));
    // Uploaded files have a disposition.
    if !is_html || head.headers.contains_key(header::CONTENT_DISPOSITION) {
        return Response::from_parts(head, body);
    }
    // A rendered page is in memory already.
    match to_bytes(body, usize::MAX).await {
        Ok(page) => {
            head.headers.remove(header::CONTENT_LENGTH);
            Response::from_parts(head, Body::from(in_html(&String::from_utf8_lossy(&page), &prefix)))
        }
        Err(error) => PageError::internal(&error.to_string()).into_response(),
    }
}

fn is_from_root(url: &str) -> bool {
    url.starts_with('/') && !url.starts_with("//")
}

/// Adds the prefix to links. It needs our own HTML: `<` in text and `"` in attributes are escaped, and attributes have double quotes.
fn in_html(html: &str, prefix: &str) -> String {
    let mut result = String::with_capacity(html.len() + html.len() / 8);
    let (mut copied, mut in_tag, mut in_value) = (0, false, false);
    for (at, byte) in html.bytes().enumerate() {
        match byte {
            b'<' | b'>' if !in_value => in_tag = byte == b'<',
            b'"' if in_tag => {
                in_value = !in_value;
                if in_value && is_from_root(&html[at + 1..]) && ends_with_url_attribute(&html[..at]) {
                    result.push_str(&html[copied..=at]);
                    result.push_str(prefix);
                    copied = at + 1;
                }
            }
            _ => {}
        }
    }
    result + &html[copied..]
}

fn ends_with_url_attribute(html: &str) -> bool {
    let name = html.strip_suffix('=').and_then(|html| html.rsplit(char::is_whitespace).next());
    name.is_some_and(|name| URL_ATTRIBUTES.contains(&name))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use include_dir::{Dir, include_dir};

    use super::*;

    #[test]
    fn the_prefix_is_the_path_of_the_public_url() {
        for (url, prefix) in [("https://q.example", ""), ("https://q.example:8443/", ""), ("http://[::1]/a/b/", "/a/b")]
        {
            assert_eq!(of(url), prefix, "{url}");
        }
    }

    #[test]
    fn only_urls_of_this_server_get_the_prefix() {
        for (html, expected) in [
            (r#"<a href="/">ü</a><img src="/a">"#, r#"<a href="/q/">ü</a><img src="/q/a">"#),
            ("<form title=\"a > b\"\naction=\"/x?to=/y\">", "<form title=\"a > b\"\naction=\"/q/x?to=/y\">"),
            (r#"<p>5" wide</p><a href="/x">"#, r#"<p>5" wide</p><a href="/q/x">"#),
        ] {
            assert_eq!(in_html(html, "/q"), expected);
        }
        for html in [
            r##"<a href="https://example.com/"><a href="//example.com/"><a href="#top"><a href="?a=/"><a href="">"##,
            r#"<input value="/runs" data-key="/" data-href="/x">"#,
            r#"<code>&lt;a href="/runs"&gt;</code> <textarea> src="/a"</textarea>"#,
            r#"<input value=" href="/>"#,
        ] {
            assert_eq!(in_html(html, "/q"), html);
        }
    }

    #[tokio::test]
    async fn uploaded_html_is_not_changed() {
        let (file, disposition) = (r#"<a href="/x">"#, (header::CONTENT_DISPOSITION, "attachment"));
        let response = ([(header::CONTENT_TYPE, "text/html"), disposition], file).into_response();
        let response = add(State("/q".into()), response).await;
        assert_eq!(to_bytes(response.into_body(), 100).await.unwrap(), file);
    }

    #[test]
    fn templates_scripts_and_styles_have_no_url_that_the_layer_misses() {
        static TEMPLATES: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/src/templates");
        static ASSETS: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/src/assets");
        for file in TEMPLATES.files().chain(ASSETS.files()) {
            let (name, text) = (file.path().display(), file.contents_utf8().unwrap_or_default());
            let is_template = file.path().extension().is_some_and(|extension| extension == "html");
            for start in ["\"/", "'/", "`/", "url(/"] {
                for (at, _) in text.match_indices(start) {
                    let is_path = text[at + start.len()..].starts_with(|c: char| c.is_ascii_lowercase());
                    let before = &text[..at];
                    let is_missed = if is_template {
                        before.ends_with('=') && !before.ends_with(" value=") && !ends_with_url_attribute(before)
                    } else {
                        // A selector can compare the end of a URL.
                        !before.ends_with("$=")
                    };
                    assert!(!(is_path && is_missed), "{name}: {}", text[at..].lines().next().unwrap());
                }
            }
        }
    }
}
