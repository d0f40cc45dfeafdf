//! Where messages go: notifications for programs to a webhook, and notices for people to a mail server and to channels.

use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_proto::shard::Notification;
use quorate_statemachine::shard::data::hex;
use sha2::{Digest as _, Sha256};

use crate::rejection::Rejection;

/// Connections of a node to the mail server. Microsoft 365 allows three for a mailbox.
pub const MAIL_CONNECTIONS_MAX: usize = 3;
/// The start of the error of a failed login at the mail server. `quorate doctor` chooses its repair by these lower-case words.
pub const LOGIN_FAILED: &str = "cannot log in";

pub trait NotificationSender: Send + Sync {
    /// Makes one attempt, within a deadline.
    fn send<'a>(&'a self, id: &'a str, notification: &'a Notification) -> BoxFuture<'a, Result<(), WebhookError>>;
}

/// The values of the secrets of an outbound webhook.
#[derive(Default)]
pub struct Credentials {
    pub secret: String,
    /// A second secret that also signs, during a rotation.
    pub second_secret: Option<String>,
    /// The names and values of extra HTTP headers.
    pub headers: Vec<(String, String)>,
}

/// Sends the messages of the outbound webhooks of processes.
pub trait WebhookSender: Send + Sync {
    /// Signs the message and makes one attempt, within a deadline.
    fn post<'a>(
        &'a self,
        url: &'a str,
        credentials: &'a Credentials,
        id: &'a str,
        body: String,
    ) -> BoxFuture<'a, Result<(), WebhookError>>;
}

pub trait NoticeSender: Send + Sync {
    fn has_mail(&self) -> bool;

    /// Whether people in this domain get mail even if they have never signed in.
    fn is_mail_domain(&self, domain: &str) -> bool;

    /// Makes one attempt, within a deadline. `address`: an e-mail address, or the [`channel_name`] of a channel.
    fn send<'a>(
        &'a self,
        address: &'a str,
        id: &'a str,
        letter: &'a Letter,
        public_url: &'a str,
    ) -> BoxFuture<'a, Result<(), DeliveryError>>;
}

pub struct Letter {
    pub subject: String,
    pub text: String,
    pub html: String,
    pub items: Vec<Item>,
    /// How many further items wait.
    pub more: usize,
}

/// Something that a person should do.
pub struct Item {
    /// Names the act, the run and the requester: `Approve: Payment “Acme” from Mira Lee (mira@example.com)`.
    pub title: String,
    /// The request to the person, such as `Approve: Pay the supplier`.
    pub ask: String,
    pub process: String,
    pub run: String,
    /// Leads to the page with the decision, and changes nothing.
    pub url: String,
    /// A group or a person.
    pub waits_for: String,
    /// When it is due, as people read it.
    pub due: Option<String>,
    pub is_overdue: bool,
    /// The inputs of the run.
    pub facts: Vec<(String, String)>,
    /// What others have said about it, latest last.
    pub notes: Vec<String>,
    /// What happens after each decision.
    pub then: Vec<String>,
    /// The tool calls that approving allows, if any.
    pub allows: Option<ApprovalEffects>,
}

/// The tool calls that approving a work item allows.
pub struct ApprovalEffects {
    /// One line, which says that it is not all.
    pub summary: String,
    /// Each call with each argument, or why the message lacks them.
    pub text: String,
}

impl Item {
    /// Returns the item's text for a message with one line per item. The question can quote other amounts than those that approving pays.
    pub fn short_ask(&self) -> &str {
        self.allows.as_ref().map_or(&self.ask, |allows| &allows.summary)
    }
}

#[derive(Debug, thiserror::Error)]
pub enum WebhookError {
    #[error("no response: {0}")]
    NoResponse(String),
    /// A status other than 2xx.
    #[error("the receiver responded with status {0}")]
    Refused(Rejection),
}

impl WebhookError {
    /// Returns the error in the form for the log. See [`Rejection::for_log`].
    #[must_use]
    pub fn for_log(self) -> Self {
        if let Self::Refused(rejection) = self { Self::Refused(rejection.for_log()) } else { self }
    }

    /// Whether the receiver is unavailable, so that other notifications would fail too.
    pub fn is_receiver_unavailable(&self) -> bool {
        match self {
            Self::NoResponse(_) => true,
            Self::Refused(rejection) => matches!(rejection.status.as_u16(), 429 | 502 | 503 | 504),
        }
    }

    /// How long the receiver asks us to wait. Zero if it does not say.
    pub fn retry_after(&self) -> Duration {
        match self {
            Self::NoResponse(_) => Duration::ZERO,
            Self::Refused(rejection) => rejection.retry_after.unwrap_or_default(),
        }
    }
}

#[derive(Debug, thiserror::Error)]
pub enum DeliveryError {
    #[error("{0}")]
    Failed(String),
    #[error("{0}")]
    Channel(#[from] WebhookError),
    /// The mail server does not accept this message, and probably never will.
    #[error("{0}")]
    Refused(String),
    /// The channel will never accept this message, for example because it is archived.
    #[error("{0}")]
    Permanent(WebhookError),
    /// The mail server is unavailable, so other e-mails would fail, too.
    #[error("{0}")]
    ServerUnavailable(String),
}

impl DeliveryError {
    /// Returns the error in the form for the log. See [`Rejection::for_log`].
    #[must_use]
    pub fn for_log(self) -> Self {
        match self {
            Self::Channel(error) => Self::Channel(error.for_log()),
            Self::Permanent(error) => Self::Permanent(error.for_log()),
            Self::Failed(_) | Self::Refused(_) | Self::ServerUnavailable(_) => self,
        }
    }

    pub fn is_refusal(&self) -> bool {
        matches!(self, Self::Refused(_))
    }

    pub fn is_server_unavailable(&self) -> bool {
        matches!(self, Self::ServerUnavailable(_))
    }

    /// Returns how long the receiver asks to wait. See [`WebhookError::retry_after`].
    pub fn retry_after(&self) -> Duration {
        if let Self::Channel(error) = self { error.retry_after() } else { Duration::ZERO }
    }
}

/// The messages that a channel takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChannelFormat {
    /// Our own JSON, which the receiver authenticates by its signature.
    Json,
    Slack,
    Teams,
}

/// The prefixes of the URLs of channels.
const FORMATS: [(&str, ChannelFormat); 2] = [("slack+", ChannelFormat::Slack), ("teams+", ChannelFormat::Teams)];

/// The prefix of the names of channels.
const CHANNEL: &str = "channel:";

/// The URL and the format of a channel. `None` if this is no URL.
pub fn parse_channel(address: &str) -> Option<(&str, ChannelFormat)> {
    let prefixed = FORMATS.iter().find_map(|(prefix, format)| Some((address.strip_prefix(*prefix)?, *format)));
    address.contains("://").then_some(prefixed.unwrap_or((address, ChannelFormat::Json)))
}

/// The name of a channel in the state of a shard, which must not contain the secret in its URL.
pub fn channel_name(url: &str) -> String {
    format!("{CHANNEL}{}", hex(&Sha256::digest(url)[..16]))
}

/// Whether messages to this address go to a channel, not to the mail server.
pub fn is_channel(address: &str) -> bool {
    address.starts_with(CHANNEL)
}
