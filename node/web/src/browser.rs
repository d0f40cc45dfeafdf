//! Uses pages as a browser does, for tests.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::sync::Arc;
use std::time::Duration;

use quorate_env::live::Live;
use quorate_http::auth::Authenticator;
use quorate_proto::Caller;
use quorate_service::operations::Operations;
use tokio_util::task::TaskTracker;

use super::Web;

/// The pages of a server in memory.
pub fn web(operations: Arc<Operations>, authenticator: Live<Authenticator>) -> Web {
    Web {
        api: Arc::clone(&operations.api),
        operations,
        authenticator,
        public_url: "http://127.0.0.1:8080".to_owned(),
        dev_people: Vec::new(),
        rate_limit: Arc::default(),
        metrics: Arc::default(),
        stall_timeout: Duration::from_secs(5),
        tracker: TaskTracker::new(),
    }
}

/// The cookie of a new session.
pub async fn sign_in(web: &Web, caller: Caller) -> String {
    let cookies = web.start_session(caller, None).await.ok().unwrap();
    cookies[0].to_str().unwrap().split(';').next().unwrap().to_owned()
}

/// The names and values that the form sends if nobody changes it.
pub fn controls(html: &str) -> Vec<(String, String)> {
    let (mut controls, mut rest) = (Vec::new(), without_templates(html));
    while let Some((tag, after)) = next_tag(&rest) {
        let attribute = |name: &str| attribute(&tag, name);
        let name = attribute("name").unwrap_or_default();
        let mut after = after.to_owned();
        let value = match tag.split([' ', '>']).next() {
            Some("input") => input_value(&tag),
            Some("textarea") => {
                let (text, left) = after.split_once("</textarea>").expect("an end tag");
                let text = text.strip_prefix('\n').unwrap_or(text).to_owned();
                after = left.to_owned();
                Some(unescape(&text).replace("\r\n", "\n").replace('\r', "\n").replace('\n', "\r\n"))
            }
            Some("select") => {
                let (options, left) = after.split_once("</select>").expect("an end tag");
                let options: Vec<_> = options.split("<option").skip(1).map(|o| o.split('>').next().unwrap()).collect();
                let chosen = options.iter().find(|option| option.ends_with(" selected")).or(options.first());
                let value = chosen.map(|option| self::attribute(option, "value").unwrap());
                after = left.to_owned();
                value
            }
            _ => None,
        };
        if let Some(value) = value.filter(|_| !name.is_empty()) {
            controls.push((name, value));
        }
        rest = after;
    }
    controls
}

fn input_value(tag: &str) -> Option<String> {
    let value = attribute(tag, "value").unwrap_or_else(|| "on".to_owned());
    match attribute(tag, "type").as_deref() {
        Some("radio" | "checkbox") => tag.ends_with(" checked").then_some(value),
        Some("file") => None,
        _ => Some(value.replace(['\r', '\n'], "")),
    }
}

/// The content of a `<template>` is not part of the page.
fn without_templates(html: &str) -> String {
    let parts = html.split("<template>").enumerate();
    parts.map(|(index, part)| if index == 0 { part } else { part.split_once("</template>").unwrap().1 }).collect()
}

/// The next tag without its angle brackets, and the text after it.
fn next_tag(html: &str) -> Option<(String, &str)> {
    let start = html.find('<')?;
    let length = html[start..].find('>')?;
    Some((html[start + 1..start + length].to_owned(), &html[start + length + 1..]))
}

pub fn attribute(tag: &str, name: &str) -> Option<String> {
    let value = tag.split_once(&format!(" {name}=\""))?.1;
    Some(unescape(value.split('"').next()?))
}

pub fn unescape(text: &str) -> String {
    let mut out = String::new();
    let mut parts = text.split("&#");
    out.push_str(parts.next().unwrap_or_default());
    for part in parts {
        let (code, rest) = part.split_once(';').expect("a character reference");
        out.push(char::from_u32(code.parse().expect("a number")).expect("a character"));
        out.push_str(rest);
    }
    out
}
