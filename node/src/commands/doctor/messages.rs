//! The checks of mail, channels and the webhook.

use std::collections::BTreeMap;

use agentprocess::json::Object;
use lettre::Address;
use quorate_adapters::notices::Delivery;
use quorate_adapters::outbox::{Destination, Webhook};
use quorate_env::clock::system_time;
use quorate_env::delivery::{
    DeliveryError, Item, LOGIN_FAILED, Letter, NoticeSender as _, NotificationSender as _, WebhookError, channel_name,
    parse_channel,
};
use quorate_model::outcome::Outcome;
use quorate_proto::shard::Notification;
use quorate_proto::{RunId, ShardedId};
use reqwest::Url;

use super::{Check, environment, with_causes};
use crate::config::{Config, EmailConfig};

const TEST: &str = "Test message from quorate doctor";
const NO_RUN: RunId = RunId(ShardedId { shard: 0, random: [0; 10] });

pub(super) fn mail<'a>(config: &'a Config, recipient: Option<&'a Address>) -> Vec<Check<'a>> {
    let Some(email) = &config.notices.email else {
        let outcome = match recipient {
            Some(_) => Outcome::failed("--send-mail needs a mail server", "Set notices.email."),
            None => Outcome::not_configured("notices.email"),
        };
        return vec![Check::known("mail", "connection", outcome)];
    };
    let service = format!("mail {}", email.server);
    // One connection in either case: wrong passwords can lock the account.
    match recipient {
        Some(recipient) => vec![Check::new(&service, "message", try_mail(config, email, Some(recipient)))],
        None => vec![
            Check::new(&service, "connection", try_mail(config, email, None)),
            Check::known(&service, "message", Outcome::not_tried("add --send-mail ADDRESS")),
        ],
    }
}

async fn try_mail(config: &Config, email: &EmailConfig, recipient: Option<&Address>) -> Outcome {
    let delivery = match delivery(config) {
        Ok(delivery) => delivery,
        Err(outcome) => return outcome,
    };
    let Some(mail) = &delivery.mail else { return Outcome::not_configured("notices.email") };
    let tls = if email.insecure { "without TLS" } else { "with TLS" };
    let login = email.user.as_ref().map_or_else(|| "without a login".to_owned(), |user| format!("logged in as {user}"));
    let result = if let Some(recipient) = recipient {
        let sent = delivery.send(recipient.as_ref(), &test_id(), &letter(config), &config.public_url).await;
        let done = format!("connected {tls}, {login}; the server accepted a message for {recipient}");
        sent.map(|()| done).map_err(|error| error.to_string())
    } else {
        mail.try_login().await.map(|()| format!("connected {tls}, {login}"))
    };
    result.map_or_else(mail_failed, Outcome::works)
}

fn mail_failed(error: String) -> Outcome {
    let lowercase = error.to_lowercase();
    let has = |words: &[&str]| words.iter().any(|word| lowercase.contains(word));
    let repair = if has(&["starttls", "corrupt message"]) {
        "Use smtp:// for a port with STARTTLS (587), and smtps:// for one with TLS from the start (465). A server without TLS needs insecure: true."
    } else if has(&["(530)", "(534)", "(535)", LOGIN_FAILED]) {
        "Check user and its password or the oauth settings, and that this mailbox may log in over SMTP in this way."
    } else if has(&["(550)", "(551)", "(553)", "(554)"]) {
        "Check the recipient, and that this user or machine may send as notices.email.from."
    } else {
        "Check notices.email, and read the mail server's log."
    };
    Outcome::call_failed(error, repair)
}

/// A channel that several groups use is tried once, under the first setting that names it.
pub(super) fn channels(config: &Config, sends: bool) -> Vec<Check<'_>> {
    let mut settings = BTreeMap::new();
    for (name, organization) in &config.organizations {
        for (group, addresses) in &organization.members {
            for (index, address) in addresses.iter().enumerate() {
                settings.entry(address).or_insert_with(|| format!("organizations.{name}.members.{group}[{index}]"));
            }
        }
    }
    let mut checks = Vec::new();
    for (address, setting) in settings {
        let Some((url, _)) = parse_channel(address) else { continue };
        let service = format!("channel {setting} at {}", host(url));
        if sends {
            checks.push(Check::new(&service, "message", post_to_channel(config, address)));
        } else {
            checks.extend(without_message(config, &service, url));
        }
    }
    if checks.is_empty() {
        checks.push(Check::known("channels", "connection", Outcome::not_configured("a channel in members")));
    }
    checks
}

async fn post_to_channel(config: &Config, address: &str) -> Outcome {
    match delivery(config) {
        Ok(delivery) => {
            let sent = delivery.send(&channel_name(address), &test_id(), &letter(config), &config.public_url).await;
            posted(sent)
        }
        Err(outcome) => outcome,
    }
}

pub(super) fn webhook(config: &Config, sends: bool) -> Vec<Check<'_>> {
    let Some(url) = &config.notifications.webhook_url else {
        return vec![Check::known("webhook", "connection", Outcome::not_configured("notifications.webhook_url"))];
    };
    let service = format!("webhook at {}", host(url));
    if sends {
        vec![Check::new(&service, "message", post_to_webhook(config, url))]
    } else {
        without_message(config, &service, url).into()
    }
}

async fn post_to_webhook(config: &Config, url: &str) -> Outcome {
    let notification = Notification {
        kind: "test".to_owned(),
        at: system_time(),
        org: String::new(),
        run: NO_RUN,
        process: String::new(),
        step: String::new(),
        groups: Vec::new(),
        people: Vec::new(),
        details: Object::new().into(),
    };
    match receiver(config, url) {
        Ok(webhook) => {
            let sent = Destination::Webhook(webhook).send(&test_id(), &notification).await;
            posted(sent.map_err(DeliveryError::Channel))
        }
        Err(outcome) => outcome,
    }
}

fn without_message<'a>(config: &'a Config, service: &str, url: &'a str) -> [Check<'a>; 2] {
    let reason = "only a message proves the rest of the URL; add --send-test";
    [
        Check::new(service, "connection", connect(config, url)),
        Check::known(service, "message", Outcome::not_tried(reason)),
    ]
}

async fn connect(config: &Config, url: &str) -> Outcome {
    let webhook = match receiver(config, url) {
        Ok(webhook) => webhook,
        Err(outcome) => return outcome,
    };
    match webhook.try_connection().await {
        Ok(()) => Outcome::works("an HTTP request for the host got an answer"),
        Err(error) => Outcome::call_failed(error.to_string(), "Check the URL, the receiver and the forward proxy."),
    }
}

fn posted(result: Result<(), DeliveryError>) -> Outcome {
    let Err(error) = result else { return Outcome::works("the receiver accepted a test message") };
    let status = match &error {
        DeliveryError::Channel(WebhookError::Refused(rejection))
        | DeliveryError::Permanent(WebhookError::Refused(rejection)) => Some(rejection.status.as_u16()),
        DeliveryError::Channel(_)
        | DeliveryError::Permanent(_)
        | DeliveryError::Failed(_)
        | DeliveryError::Refused(_)
        | DeliveryError::ServerUnavailable(_) => None,
    };
    let repair = match status {
        Some(401 | 403) => {
            "Check that the URL is still valid. A receiver that checks signatures needs the secret in notifications.secret_env."
        }
        Some(404 | 410 | 300..310) => "The URL is wrong, moved or revoked. Copy the present one from the receiver.",
        Some(400 | 415 | 422) => {
            "The receiver expects another format. Check the prefix of a channel's URL, such as slack+ or teams+."
        }
        _ => "Read the receiver's log, or try again later.",
    };
    Outcome::call_failed(error.to_string(), repair)
}

fn delivery(config: &Config) -> Result<Delivery, Outcome> {
    let delivery = config.delivery(environment, secret(config).as_bytes());
    delivery
        .map_err(|error| Outcome::call_failed(with_causes(error), "Check notices, and this machine's CA certificates."))
}

fn receiver(config: &Config, url: &str) -> Result<Webhook, Outcome> {
    let webhook = Webhook::new(url, secret(config).as_bytes(), config.notifications.private_addresses);
    webhook.map_err(|error| Outcome::call_failed(with_causes(error), "Check this machine's CA certificates."))
}

fn secret(config: &Config) -> String {
    config.notifications.secret_env.as_deref().and_then(environment).unwrap_or_default()
}

/// The rest of the URL can be a secret.
fn host(url: &str) -> String {
    Url::parse(url).ok().and_then(|url| url.host_str().map(str::to_owned)).unwrap_or_default()
}

fn test_id() -> String {
    format!("test-{}", uuid::Uuid::new_v4())
}

/// Builds the test message. It has an item, because messages for chat programs show only the items.
fn letter(config: &Config) -> Letter {
    let item = Item {
        title: TEST.to_owned(),
        ask: TEST.to_owned(),
        process: "nothing to do".to_owned(),
        run: NO_RUN.to_string(),
        url: format!("{}/", config.public_url.trim_end_matches('/')),
        waits_for: "nobody".to_owned(),
        due: None,
        is_overdue: false,
        facts: Vec::new(),
        notes: Vec::new(),
        then: Vec::new(),
        allows: None,
    };
    let text = format!("{TEST}. There is nothing to do.");
    Letter { subject: TEST.to_owned(), html: format!("<p>{text}</p>"), text, items: vec![item], more: 0 }
}
