//! The section `outbound`.

use std::collections::BTreeMap;

use agentprocess::json::Value;
use quorate_proto::bindings::{Occasion, OutboundWebhook, RunRules};
use quorate_proto::controls::OutboundSecrets;
use url::Url;

use super::order::Weakenings;
use super::reader::{Node, Reader};
use super::triggers::{is_header, secrets};
use super::write::{filled, labels, object};

const OUTBOUND_MAX: usize = 10;
const HEADERS_MAX: usize = 5;
/// How the names of the headers begin that the server sets itself.
const OWN_HEADERS: [&str; 7] =
    ["webhook-", "x-quorate-", "content-", "host", "connection", "transfer-encoding", "proxy-"];
const OCCASIONS: [Occasion; 3] = [Occasion::RunEnded, Occasion::StepEscalated, Occasion::WorkOpened];

type Webhooks = BTreeMap<String, OutboundWebhook>;
type Secrets = BTreeMap<String, OutboundSecrets>;

pub fn host_of(url: &str) -> Option<String> {
    Url::parse(url).ok()?.host_str().map(str::to_owned)
}

fn is_url(text: &str) -> bool {
    !text.contains(char::is_whitespace)
        && Url::parse(text).is_ok_and(|url| {
            ["http", "https"].contains(&url.scheme()) && url.username().is_empty() && url.password().is_none()
        })
}

impl Reader<'_> {
    pub(super) fn all_outbound(&mut self, section: &Node<'_>) -> (Webhooks, Secrets) {
        let mut webhooks = Webhooks::new();
        let mut secrets = Secrets::new();
        for (name, node) in self.named(section, OUTBOUND_MAX, &["url", "secret", "when", "headers"]) {
            let Some((webhook, more)) = self.outbound(&node) else { continue };
            webhooks.insert(name.clone(), webhook);
            secrets.extend((more != OutboundSecrets::default()).then_some((name, more)));
        }
        (webhooks, secrets)
    }

    fn outbound(&mut self, node: &Node<'_>) -> Option<(OutboundWebhook, OutboundSecrets)> {
        let what = "a URL such as https://example.com/hook, without a user or password";
        let place = self.required(node, "url", what);
        let url = self.matching(&place, is_url, what);
        let secrets = self.secrets(node);
        let when = node.get("when");
        let on =
            if node.has("when") { self.set(&when, usize::MAX, Self::occasion) } else { [Occasion::RunEnded].into() };
        if when.value.and_then(Value::as_array).is_some_and(<[Value]>::is_empty) {
            self.issue(&when, "is empty; add run_ended, step_escalated or work_opened");
        }
        let mut headers = BTreeMap::new();
        for (header, entry) in self.entries(&node.get("headers"), HEADERS_MAX) {
            let lower = header.to_ascii_lowercase();
            if !is_header(header) || OWN_HEADERS.iter().any(|own| lower.starts_with(own)) {
                self.issue(&entry, "must be the name of a header that the server does not set, such as Authorization");
            }
            headers.extend(self.secret(&entry).map(|secret| (header.to_owned(), secret)));
        }
        let (secret, second) = secrets?;
        Some((OutboundWebhook { url: url?, secret, on }, OutboundSecrets { second, headers }))
    }

    fn occasion(&mut self, node: &Node<'_>) -> Option<Occasion> {
        let name = self.text(node)?;
        let found = OCCASIONS.into_iter().find(|occasion| occasion_name(*occasion) == name);
        if found.is_none() {
            self.unknown(node, "a webhook cannot report", &name, &OCCASIONS.map(occasion_name));
        }
        found
    }
}

fn occasion_name(occasion: Occasion) -> &'static str {
    match occasion {
        Occasion::RunEnded => "run_ended",
        Occasion::StepEscalated => "step_escalated",
        Occasion::WorkOpened => "work_opened",
    }
}

pub(super) fn write(webhooks: &Webhooks, more: &Secrets) -> Value {
    let entries = webhooks.iter().map(|(name, OutboundWebhook { url, secret, on })| {
        let OutboundSecrets { second, headers } = more.get(name).cloned().unwrap_or_default();
        let when: Vec<Value> = on.iter().map(|occasion| occasion_name(*occasion).into()).collect();
        let fields = vec![
            ("url", url.as_str().into()),
            ("secret", secrets(secret, second.as_deref())),
            ("when", when.into()),
            ("headers", labels(&headers)),
        ];
        (name.as_str(), object(fields))
    });
    filled(object(entries.collect()))
}

pub(super) fn sentence((name, webhook): (&String, &OutboundWebhook)) -> String {
    format!("The webhook “{name}” reports runs to {}.", host_of(&webhook.url).unwrap_or_default())
}

/// The messages of a webhook are signed, and may make another system act.
pub(super) fn compare(own: &Webhooks, secrets: &Secrets, limit: &RunRules, weaker: &mut Weakenings) {
    for (name, webhook) in own {
        let is_same =
            limit.outbound.get(name) == Some(webhook) && limit.controls.outbound.get(name) == secrets.get(name);
        weaker.report_if_strict(!is_same, &format!("outbound.{name}: a new or changed webhook reports runs"));
    }
}
