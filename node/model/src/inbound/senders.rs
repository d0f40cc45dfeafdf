//! The known senders of webhooks, and how each signs.

use quorate_proto::bindings::{InboundWebhook, Signature};
use quorate_proto::inbound::Encoding::{Base64, Hex};
use quorate_proto::inbound::{Encoding, HeaderPart, Scheme};

/// A header, and the prefix of the value in it.
type Place = (&'static str, &'static str);

struct Preset {
    name: &'static str,
    signature: Place,
    /// How the sender signs, or `None` if it sends a fixed token.
    signed: Option<(&'static str, Encoding)>,
    timestamp: Option<Place>,
    ids: &'static [&'static str],
}

const STANDARD_TEXT: &str = "{id}.{timestamp}.{body}";

#[rustfmt::skip]
const PRESETS: [Preset; 9] = [
    Preset { name: "standard", signature: ("webhook-signature", "v1,"), signed: Some((STANDARD_TEXT, Base64)),
        timestamp: Some(("webhook-timestamp", "")), ids: &["webhook-id"] },
    Preset { name: "svix", signature: ("svix-signature", "v1,"), signed: Some((STANDARD_TEXT, Base64)),
        timestamp: Some(("svix-timestamp", "")), ids: &["svix-id"] },
    Preset { name: "github", signature: ("X-Hub-Signature-256", "sha256="), signed: Some(("{body}", Hex)),
        timestamp: None, ids: &["X-GitHub-Delivery"] },
    Preset { name: "gitlab", signature: ("X-Gitlab-Token", ""), signed: None,
        timestamp: None, ids: &["webhook-id", "Idempotency-Key", "X-Gitlab-Event-UUID"] },
    Preset { name: "jira", signature: ("X-Hub-Signature", "sha256="), signed: Some(("{body}", Hex)),
        timestamp: None, ids: &["X-Atlassian-Webhook-Identifier"] },
    Preset { name: "shopify", signature: ("X-Shopify-Hmac-SHA256", ""), signed: Some(("{body}", Base64)),
        timestamp: None, ids: &["X-Shopify-Webhook-Id", "Shopify-Webhook-Id"] },
    Preset { name: "slack", signature: ("X-Slack-Signature", "v0="), signed: Some(("v0:{timestamp}:{body}", Hex)),
        timestamp: Some(("X-Slack-Request-Timestamp", "")), ids: &["body/event_id", "body/trigger_id"] },
    Preset { name: "stripe", signature: ("Stripe-Signature", "v1="), signed: Some(("{timestamp}.{body}", Hex)),
        timestamp: Some(("Stripe-Signature", "t=")), ids: &["body/id"] },
    Preset { name: "zendesk", signature: ("X-Zendesk-Webhook-Signature", ""), signed: Some(("{timestamp}{body}", Base64)),
        timestamp: Some(("X-Zendesk-Webhook-Signature-Timestamp", "")), ids: &["X-Zendesk-Webhook-Invocation-Id"] },
];

/// How senders mark a test: the preset, a place as in a filter, and the start of its value. The other presets have no such flag.
const TEST_FLAGS: [(&str, &str, &str); 6] = [
    ("github", "headers.X-GitHub-Event", "ping"),
    ("shopify", "headers.X-Shopify-Test", "true"),
    ("shopify", "body/test", "true"),
    // A refund has no flag of its own.
    ("shopify", "body/transactions/0/test", "true"),
    ("stripe", "body/livemode", "false"),
    ("zendesk", "headers.X-Zendesk-Webhook-Id", "test_webhook:"),
];

pub fn names() -> Vec<&'static str> {
    PRESETS.iter().map(|preset| preset.name).collect()
}

/// Slack sends a submitted form, and each other interaction, in the field `payload`. It closes the form only after an empty answer.
pub fn wants_empty_answer(webhook: &InboundWebhook, body: &[u8]) -> bool {
    matches!(&webhook.signature, Signature::Preset(name) if name == "slack") && body.starts_with(b"payload=")
}

/// How the sender of a webhook signs and names its deliveries.
#[derive(Default)]
pub struct Sender {
    pub scheme: Scheme,
    /// The header whose value is `{id}` in the signed text.
    pub signed_id: String,
    /// The places of the delivery id. The first one with a value counts.
    pub ids: Vec<String>,
    pub challenge: Option<String>,
    /// A delivery is a test if the value at one of these places starts with the text.
    pub test_flags: Vec<(&'static str, &'static str)>,
}

impl Sender {
    /// A preset that only a later release knows gives a scheme that no request fits.
    pub fn of(InboundWebhook { signature, options, .. }: &InboundWebhook) -> Self {
        let mut sender = match signature {
            Signature::Standard => Self::preset("standard"),
            Signature::Preset(name) => Self::preset(name),
            Signature::Hmac { header, id } => {
                let scheme =
                    Scheme { signature: part((header, "")), signed: Some("{body}".to_owned()), ..Scheme::default() };
                Self { scheme, ids: vec![id.clone()], ..Self::default() }
            }
            Signature::Scheme(scheme) => Self {
                scheme: (**scheme).clone(),
                signed_id: options.id.clone().unwrap_or_default(),
                ..Self::default()
            },
        };
        if let Some(id) = &options.id {
            sender.ids = vec![id.clone()];
        }
        sender.challenge = options.challenge.clone().or(sender.challenge);
        sender
    }

    /// The other way in which a sender signs: GitLab with a signing token, and Shopify for its Events.
    pub fn second_form(webhook: &InboundWebhook) -> Option<Self> {
        let Signature::Preset(name) = &webhook.signature else { return None };
        let scheme = match name.as_str() {
            "gitlab" => Self::preset("standard").scheme,
            "shopify" => Scheme { signature: part(("Shopify-Hmac-Sha256", "")), ..Self::preset(name).scheme },
            _ => return None,
        };
        Some(Self { scheme, ..Self::of(webhook) })
    }

    fn preset(name: &str) -> Self {
        let Some(preset) = PRESETS.iter().find(|preset| preset.name == name) else { return Self::default() };
        let scheme = Scheme {
            signature: part(preset.signature),
            signed: preset.signed.map(|(text, _)| text.to_owned()),
            timestamp: preset.timestamp.map(part),
            encoding: preset.signed.map(|(_, encoding)| encoding),
        };
        let ids: Vec<_> = preset.ids.iter().map(|id| (*id).to_owned()).collect();
        let challenge = (name == "slack").then(|| "/challenge".to_owned());
        let flags = TEST_FLAGS.into_iter().filter(|(preset, ..)| *preset == name);
        let test_flags = flags.map(|(_, place, start)| (place, start)).collect();
        Self { scheme, signed_id: ids[0].clone(), ids, challenge, test_flags }
    }

    /// Whether it follows Standard Webhooks, whose secrets are base64.
    pub fn is_standard(&self) -> bool {
        self.scheme.signed.as_deref() == Some(STANDARD_TEXT)
    }
}

fn part((header, prefix): (&str, &str)) -> HeaderPart {
    HeaderPart { header: header.to_owned(), prefix: prefix.to_owned() }
}
