//! The section `inbound`.

use std::collections::BTreeMap;

use agentprocess::json::Value;
use quorate_proto::bindings::{InboundAction, InboundWebhook, KEY_SEPARATOR, Signature};
use quorate_proto::condition::Condition;
use quorate_proto::inbound::{Encoding, HeaderPart, InboundMode, InboundModes, InboundOptions, Scheme};

use super::condition::clause;
use super::inputs::{KEY_INPUTS_MAX, write_key};
use super::order::Weakenings;
use super::reader::{Node, Reader};
use super::triggers::{is_header, secrets};
use super::versions::events;
use super::write::{filled, labels, object};
use crate::inbound::senders::{self, Sender};
use crate::view::shown::AnyFormat;

const INBOUND_MAX: usize = 20;
const FIELDS_MAX: usize = 100;
/// The ways to say how deliveries are verified.
const SIGNATURES: [&str; 4] = ["sender", "signature", "token", "hmac"];
const OTHERS: [&str; 12] = [
    "secret",
    "id",
    "each",
    "if",
    "on_conflict",
    "challenge",
    "event",
    "key",
    "run",
    "fields",
    "mode",
    "test_deliveries",
];
const ID_PLACE: &str = "the name of the header with the delivery id, or a JSON pointer to it";

type Webhooks = BTreeMap<String, InboundWebhook>;

/// RFC 6901. The empty pointer is the whole body. With `each`, a pointer starts at the element, unless `body` stands before it.
pub(super) fn is_pointer(text: &str) -> bool {
    (text.is_empty() || text.starts_with('/') || text.starts_with("body/"))
        && text.split('~').skip(1).all(|rest| rest.starts_with(['0', '1']))
}

fn is_header_or_pointer(text: &str) -> bool {
    is_header(text) || (is_pointer(text) && !text.is_empty())
}

impl Reader<'_> {
    pub(super) fn all_inbound(&mut self, root: &Node<'_>) -> Webhooks {
        let entries = self.named(&root.get("inbound"), INBOUND_MAX, &[&SIGNATURES[..], &OTHERS].concat());
        entries.into_iter().filter_map(|(name, node)| Some((name, self.inbound(&node, root)?))).collect()
    }

    fn inbound(&mut self, node: &Node<'_>, root: &Node<'_>) -> Option<InboundWebhook> {
        let secrets = self.secrets(node);
        let signature = self.signature(node);
        let mut fields = BTreeMap::new();
        for (name, entry) in self.entries(&node.get("fields"), FIELDS_MAX) {
            if !node.has("event") {
                self.input(&entry, name);
            }
            fields.insert(name.to_owned(), self.pointer(&entry).unwrap_or_default());
        }
        let modes = self.modes(node);
        let mut options = InboundOptions {
            second_secret: None,
            id: self.matching(&node.get("id"), is_header_or_pointer, ID_PLACE),
            each: self.matching(
                &node.get("each"),
                is_pointer,
                "a JSON pointer to a list, or \"\" if the body is the list",
            ),
            filter: self.filter(&node.get("if")),
            ignores_conflicts: self.choice(&node.get("on_conflict"), &[("refuse", false), ("ignore", true)])
                == Some(true),
            challenge: self.matching(
                &node.get("challenge"),
                is_header_or_pointer,
                "a JSON pointer, or the name of a query parameter",
            ),
        };
        let action = if node.has("event") { self.event(node, root)? } else { self.start(node) };
        let secret;
        (secret, options.second_secret) = secrets?;
        let webhook = InboundWebhook { secret, signature: signature?, action, fields, options, modes };
        self.check_id(node, &Sender::of(&webhook));
        Some(webhook)
    }

    fn check_id(&mut self, node: &Node<'_>, Sender { scheme, ids, signed_id, .. }: &Sender) {
        if scheme.signed.is_none() && ids.iter().any(|id| id.eq_ignore_ascii_case(&scheme.signature.header)) {
            self.issue(&node.get("id"), "this header has the secret, and delivery ids are shown; choose another");
        }
        if scheme.signed.as_ref().is_some_and(|text| text.contains("{id}")) && !is_header(signed_id) {
            self.issue(&node.get("id"), "must be the name of a header, since the signed text has {id}");
        }
    }

    fn start(&mut self, node: &Node<'_>) -> InboundAction {
        if node.has("key") || node.has("run") {
            self.required(node, "event", "the name of the event, or remove key and run to start a run");
        } else {
            self.check_trigger(node);
            self.require_inputs(&node.get("fields"), "a JSON pointer");
        }
        InboundAction::Start
    }

    fn event(&mut self, node: &Node<'_>, root: &Node<'_>) -> Option<InboundAction> {
        if node.has("key") == node.has("run") {
            self.issue(node, "an event needs either key or run: a JSON pointer to the run's key, or to its id");
        }
        let key = self.one_or_several(&node.get("key"), KEY_INPUTS_MAX, Self::pointer);
        let run = self.pointer(&node.get("run"));
        let parts = root.get("key").value.map(|key| key.as_array().map_or(1, <[Value]>::len));
        match (&key, parts) {
            (Some(_), None) => {
                self.issue(&node.get("key"), "the runs have no key; add key: INPUT at the top of the file");
            }
            (Some(key), Some(parts)) if key.len() != parts => {
                self.issue(
                    &node.get("key"),
                    format!("the key has {parts} inputs; list one pointer for each, in the same order"),
                );
            }
            _ => {}
        }
        let name = self.text(&node.get("event"))?;
        self.successors(&node.get("event"), "event", &name, events);
        Some(match key {
            Some(key) => InboundAction::EventByKey { name, key: key.join(&KEY_SEPARATOR.to_string()) },
            None => InboundAction::EventByRun { name, run: run? },
        })
    }

    fn filter(&mut self, node: &Node<'_>) -> Condition {
        self.condition(node, |reader, entry, path| {
            if !is_pointer(path) && !path.strip_prefix("headers.").is_some_and(is_header) {
                reader.issue(entry, "must be a JSON pointer into the body, such as /type, or headers.NAME");
            }
            None
        })
    }

    fn modes(&mut self, webhook: &Node<'_>) -> InboundModes {
        let choices = [InboundMode::Live, InboundMode::Test].map(|mode| (mode_name(mode), mode));
        InboundModes {
            fixed: self.choice(&webhook.get("mode"), &choices),
            tests_are_live: self.choice(&webhook.get("test_deliveries"), &choices) == Some(InboundMode::Live),
        }
    }

    fn signature(&mut self, webhook: &Node<'_>) -> Option<Signature> {
        let mut given = SIGNATURES.into_iter().filter(|field| webhook.has(field));
        let Some(field) = given.next() else { return Some(Signature::Standard) };
        if let Some(other) = given.next() {
            self.issue(&webhook.get(other), format!("the webhook has {field} already; keep one of the two"));
        }
        let node = webhook.get(field);
        let scheme = match field {
            "sender" => return self.preset(&node),
            "hmac" => return self.hmac(&node),
            "token" => self.header_part(&node, &[]).map(|signature| Scheme { signature, ..Scheme::default() }),
            _ => self.scheme(&node),
        };
        self.required(webhook, "id", ID_PLACE);
        Some(Signature::Scheme(Box::new(scheme?)))
    }

    fn preset(&mut self, node: &Node<'_>) -> Option<Signature> {
        let name = self.text(node)?;
        if !senders::names().contains(&name.as_str()) {
            self.unknown(node, "there is no preset", &name, &senders::names());
            return None;
        }
        Some(if name == "standard" { Signature::Standard } else { Signature::Preset(name) })
    }

    fn hmac(&mut self, node: &Node<'_>) -> Option<Signature> {
        if !self.has_only(node, &["header", "id"]) {
            return None;
        }
        let header = self.header(node);
        let place = self.required(node, "id", ID_PLACE);
        let id = self.matching(&place, is_header_or_pointer, ID_PLACE);
        Some(Signature::Hmac { header: header?, id: id? })
    }

    fn scheme(&mut self, node: &Node<'_>) -> Option<Scheme> {
        let signature = self.header_part(node, &["signed", "timestamp", "encoding"])?;
        let timestamp = self.header_part(&node.get("timestamp"), &[]);
        let signed = self.text(&node.get("signed")).unwrap_or_else(|| "{body}".to_owned());
        let rest =
            ["{body}", "{timestamp}", "{id}"].iter().fold(signed.clone(), |text, part| text.replacen(part, "", 1));
        if !signed.contains("{body}") || rest.contains(['{', '}']) {
            self.issue(&node.get("signed"), "must have {body} once, and may have {timestamp} and {id} once");
        } else if signed.contains("{timestamp}") != node.has("timestamp") {
            self.issue(&node.get("signed"), "write both {timestamp} and timestamp: { header: NAME }, or neither");
        }
        let encoding = self.choice(&node.get("encoding"), &Encoding::ALL.map(|encoding| (encoding.name(), encoding)));
        Some(Scheme { signature, signed: Some(signed), timestamp, encoding })
    }

    fn header_part(&mut self, node: &Node<'_>, others: &[&str]) -> Option<HeaderPart> {
        if !self.has_only(node, &[&["header", "prefix"], others].concat()) {
            return None;
        }
        let prefix = self.text(&node.get("prefix")).unwrap_or_default();
        Some(HeaderPart { header: self.header(node)?, prefix })
    }

    fn header(&mut self, parent: &Node<'_>) -> Option<String> {
        let what = "the name of a header, such as X-Signature";
        let place = self.required(parent, "header", what);
        self.matching(&place, is_header, what)
    }

    fn pointer(&mut self, node: &Node<'_>) -> Option<String> {
        let pointer = self.matching(node, is_pointer, "a JSON pointer into the body, such as /data/id")?;
        if let Some((list, _)) = pointer.split_once("/0/").or(pointer.strip_suffix("/0").map(|list| (list, ""))) {
            self.warn(
                node,
                format!("this reads only the first element of a list; to deliver all of them, write each: \"{list}\""),
            );
        }
        Some(pointer)
    }
}

pub(super) fn write(InboundWebhook { secret, signature, action, fields, options, modes }: &InboundWebhook) -> Value {
    let InboundModes { fixed, tests_are_live } = modes;
    let InboundOptions { second_secret, id, each, filter, ignores_conflicts, challenge } = options;
    let field = |name: &'static str, text: &str| (name, Value::from(text));
    let mut all = vec![("secret", secrets(secret, second_secret.as_deref()))];
    match signature {
        Signature::Standard => {}
        Signature::Hmac { header, id } => all.push(("hmac", object(vec![field("header", header), field("id", id)]))),
        Signature::Preset(name) => all.push(field("sender", name)),
        Signature::Scheme(parts) => {
            all.push((if parts.signed.is_some() { "signature" } else { "token" }, scheme(parts)));
        }
    }
    all.extend([
        ("id", id.as_deref().into()),
        ("challenge", challenge.as_deref().into()),
        ("each", each.as_deref().into()),
        ("if", filled(filter.to_json().into())),
        ("on_conflict", ignores_conflicts.then_some("ignore").into()),
        ("mode", fixed.map(mode_name).into()),
        ("test_deliveries", tests_are_live.then_some("live").into()),
    ]);
    match action {
        InboundAction::Start => {}
        InboundAction::EventByKey { name, key } => {
            all.extend([field("event", name), ("key", write_key(key))]);
        }
        InboundAction::EventByRun { name, run } => all.extend([field("event", name), field("run", run)]),
    }
    all.push(("fields", labels(fields)));
    object(all)
}

fn scheme(Scheme { signature, signed, timestamp, encoding }: &Scheme) -> Value {
    let part = |HeaderPart { header, prefix }: &HeaderPart| {
        vec![("header", header.as_str().into()), ("prefix", (!prefix.is_empty()).then_some(prefix.as_str()).into())]
    };
    let mut all = part(signature);
    all.extend([
        ("signed", signed.as_deref().into()),
        ("timestamp", timestamp.as_ref().map(|timestamp| object(part(timestamp))).into()),
        ("encoding", encoding.map(Encoding::name).into()),
    ]);
    object(all)
}

pub(super) fn sentence(name: &str, webhook: &InboundWebhook, format: AnyFormat<'_>) -> String {
    let InboundModes { fixed, tests_are_live } = webhook.modes;
    let mode = fixed.map_or_default(|mode| format!(" It reaches only {} runs.", mode_name(mode)));
    let tests = if tests_are_live { " Test deliveries count as live ones." } else { "" };
    format!("The webhook “{name}” {}{}.{mode}{tests}", effect(webhook), clause(&webhook.options.filter, format))
}

fn effect(webhook: &InboundWebhook) -> &'static str {
    if webhook.action == InboundAction::Start { "starts runs" } else { "sends events" }
}

fn mode_name(mode: InboundMode) -> &'static str {
    match mode {
        InboundMode::Live => "live",
        InboundMode::Test => "test",
    }
}

pub(super) fn compare(own: &Webhooks, limit: &Webhooks, weaker: &mut Weakenings) {
    for (name, webhook) in own {
        let line = format!("inbound.{name}: a new or changed webhook {}", effect(webhook));
        weaker.report_if_strict(limit.get(name) != Some(webhook), &line);
    }
}
