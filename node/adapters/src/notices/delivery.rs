//! Sends messages to the mail server, and to channels such as those of Slack.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use lettre::message::header::{HeaderName, HeaderValue};
use lettre::message::{Mailbox, MultiPart};
use lettre::{Address, Message};
use quorate_env::delivery::{
    ChannelFormat, DeliveryError, Item, Letter, NoticeSender, WebhookError, channel_name, is_channel, parse_channel,
};
use serde_json::json;

use super::oauth::OAuthClient;
use super::slack::slack_message;
use super::smtp::{Secret, SmtpServer};
use super::teams::teams_message;
use crate::outbox::Webhook;

/// Where messages go. The default sends none.
#[derive(Clone, Debug, Default)]
pub struct Delivery {
    /// The mail settings, or `None` if no e-mails are sent.
    pub mail: Option<Mail>,
    /// The webhook and format of each chat channel, by name.
    channels: Arc<BTreeMap<String, (Webhook, ChannelFormat)>>,
}

#[derive(Clone, Debug)]
pub struct Mail {
    server: SmtpServer,
    from: Mailbox,
    /// People in these domains get mail even if they have never signed in.
    domains: Vec<String>,
    /// Host name of `public_url`.
    host: String,
}

impl Mail {
    /// `url` is `smtps://HOST` for TLS from the start, or `smtp://HOST` for STARTTLS. `login` has a user name and a password.
    pub fn new(
        url: &reqwest::Url,
        is_plain: bool,
        login: Option<(String, String)>,
        (from, domains): (Mailbox, Vec<String>),
        host: String,
    ) -> Result<Self, lettre::transport::smtp::Error> {
        let mut server = SmtpServer::new(url, is_plain, &host)?;
        if let Some((user, password)) = login {
            server.set_login(user, Secret::Password(password));
        }
        Ok(Self { server, from, domains, host })
    }

    /// Logs in as `user` with the tokens of `client` (XOAUTH2).
    #[must_use]
    pub fn with_oauth(mut self, user: String, client: OAuthClient) -> Self {
        self.server.set_login(user, Secret::OAuth(Box::new(client)));
        self
    }

    pub(super) fn is_for_domain(&self, domain: &str) -> bool {
        self.domains.iter().any(|own| own.eq_ignore_ascii_case(domain))
    }

    /// Connects and logs in, but sends no message.
    pub fn try_login(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(self.server.try_login())
    }

    pub fn message(
        &self,
        address: &str,
        id: &str,
        letter: &Letter,
        public_url: &str,
    ) -> Result<Message, DeliveryError> {
        let address: Address = address.parse().map_err(|e| DeliveryError::Failed(format!("{address}: {e}")))?;
        let header = |name, value: String| HeaderValue::new(HeaderName::new_from_ascii_str(name), value);
        let message = Message::builder()
            .from(self.from.clone())
            .to(Mailbox::new(None, address))
            .subject(letter.subject.clone())
            .message_id(Some(format!("<{id}@{}>", self.host)))
            .raw_header(header("List-Unsubscribe", format!("<{public_url}/me>")))
            // No automatic answers.
            .raw_header(header("Auto-Submitted", "auto-generated".to_owned()))
            .multipart(MultiPart::alternative_plain_html(letter.text.clone(), letter.html.clone()));
        message.map_err(|e| DeliveryError::Failed(e.to_string()))
    }
}

impl Delivery {
    /// `secret` signs what channels get. `private_addresses`: whether they may be in the private network.
    pub fn new<'a>(
        mail: Option<Mail>,
        addresses: impl Iterator<Item = &'a String>,
        secret: &[u8],
        private_addresses: bool,
    ) -> Result<Self, reqwest::Error> {
        let channels = addresses.filter_map(|address| Some((channel_name(address), parse_channel(address)?)));
        let channels =
            channels.map(|(name, (url, format))| Ok((name, (Webhook::new(url, secret, private_addresses)?, format))));
        Ok(Self { mail, channels: Arc::new(channels.collect::<Result<_, reqwest::Error>>()?) })
    }

    async fn deliver(&self, address: &str, id: &str, letter: &Letter, public_url: &str) -> Result<(), DeliveryError> {
        if is_channel(address) {
            let channel = self.channels.get(address);
            let (channel, format) =
                channel.ok_or_else(|| DeliveryError::Failed("the channel is not in the settings".to_owned()))?;
            let body = match format {
                ChannelFormat::Json => channel_message(id, letter),
                ChannelFormat::Slack => slack_message(letter, public_url),
                ChannelFormat::Teams => teams_message(letter, public_url),
            };
            return channel.post(id, body.to_string()).await.map_err(|error| channel_error(error, *format));
        }
        let mail = self.mail.as_ref();
        let mail = mail.ok_or_else(|| DeliveryError::Failed("the settings have no mail server".to_owned()))?;
        mail.server.send(&mail.message(address, id, letter, public_url)?).await
    }
}

impl NoticeSender for Delivery {
    fn has_mail(&self) -> bool {
        self.mail.is_some()
    }

    fn is_mail_domain(&self, domain: &str) -> bool {
        self.mail.as_ref().is_some_and(|mail| mail.is_for_domain(domain))
    }

    fn send<'a>(
        &'a self,
        address: &'a str,
        id: &'a str,
        letter: &'a Letter,
        public_url: &'a str,
    ) -> BoxFuture<'a, Result<(), DeliveryError>> {
        Box::pin(self.deliver(address, id, letter, public_url))
    }
}

/// Slack, Mattermost and Teams say with these codes that the channel or its webhook is gone, or that they will never take the
/// message. Another receiver may only be in the middle of a deployment.
fn channel_error(error: WebhookError, format: ChannelFormat) -> DeliveryError {
    let WebhookError::Refused(rejection) = &error else { return error.into() };
    let is_permanent = match rejection.status.as_u16() {
        410 => true,
        400 | 401 | 403 | 404 | 413 => format != ChannelFormat::Json,
        _ => false,
    };
    if is_permanent { DeliveryError::Permanent(error) } else { error.into() }
}

fn channel_message(id: &str, letter: &Letter) -> serde_json::Value {
    let item = |item: &Item| {
        json!({
            "run": item.run, "process": item.process, "ask": item.short_ask(), "waitsFor": item.waits_for, "due": item.due,
            "overdue": item.is_overdue, "url": item.url, "title": item.title,
        })
    };
    json!({
        "id": id, "subject": letter.subject, "text": letter.text, "more": letter.more,
        "items": letter.items.iter().map(item).collect::<Vec<_>>(),
    })
}
