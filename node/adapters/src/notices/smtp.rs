//! Sends one e-mail over a connection of its own, within a deadline.
//!
//! The transport of `lettre` limits only the time to connect, and its pool reuses a connection that was left in the middle of a
//! message. So this module uses the connection directly.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use lettre::Message;
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS, Mechanism};
use lettre::transport::smtp::client::{AsyncSmtpConnection, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::transport::smtp::{Error, SMTP_PORT, SUBMISSION_PORT, SUBMISSIONS_PORT};
use quorate_env::delivery::{DeliveryError, LOGIN_FAILED, MAIL_CONNECTIONS_MAX};
use quorate_proto::ANSWER_WITHIN;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, timeout};

use super::oauth::{OAuthClient, Token};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit from resolving the server's name until it has accepted the message. Also the longest wait for a free connection.
const MAIL_TIMEOUT: Duration = Duration::from_secs(30);
const QUIT_TIMEOUT: Duration = Duration::from_secs(1);
/// No login is tried for this long after a refused one, since servers lock accounts.
const LOGIN_PAUSE: Duration = Duration::from_mins(1);
const XOAUTH2: &[Mechanism] = &[Mechanism::Xoauth2];
/// Replies that concern all messages: the server closes, has too many connections, or wants a login.
const SERVER_CODES: [&str; 3] = ["421", "432", "530"];

/// Clones share their connections and their login, so that the limits hold for all shards of a node.
#[derive(Clone)]
pub(super) struct SmtpServer {
    host: String,
    port: u16,
    tls: Tls,
    /// Our name in `EHLO`.
    name: ClientId,
    /// One login at a time, so that a wrong password is sent only once.
    login: Option<Arc<Mutex<Login>>>,
    connections: Arc<Semaphore>,
}

// Keeps the secrets out of logs.
impl fmt::Debug for SmtpServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SmtpServer").field("host", &self.host).field("port", &self.port).finish_non_exhaustive()
    }
}

pub(super) enum Secret {
    Password(String),
    OAuth(Box<OAuthClient>),
}

struct Login {
    user: String,
    secret: Secret,
    /// The token of the last login, if that has succeeded.
    token: Option<Token>,
    /// When and why the last login was refused.
    refused: Option<(Instant, String)>,
}

pub(super) struct LoginError {
    pub(super) reason: String,
    /// Whether the same credentials would fail again.
    pub(super) is_refusal: bool,
}

impl SmtpServer {
    /// Configures the mail server, as [`super::Mail::new`] describes.
    pub(super) fn new(url: &reqwest::Url, is_plain: bool, own_host: &str) -> Result<Self, Error> {
        crate::http_client::install_tls();
        let host = url.host_str().unwrap_or_default().to_owned();
        let (tls, port) = match url.scheme() {
            _ if is_plain => (Tls::None, SMTP_PORT),
            "smtps" => (Tls::Wrapper(TlsParameters::new(host.clone())?), SUBMISSIONS_PORT),
            _ => (Tls::Required(TlsParameters::new(host.clone())?), SUBMISSION_PORT),
        };
        let name = match own_host.trim_matches(['[', ']']).parse::<IpAddr>() {
            Ok(IpAddr::V4(address)) => ClientId::Ipv4(address),
            Ok(IpAddr::V6(address)) => ClientId::Ipv6(address),
            Err(_) => ClientId::Domain(own_host.to_owned()),
        };
        let connections = Arc::new(Semaphore::new(MAIL_CONNECTIONS_MAX));
        Ok(Self { host, port: url.port().unwrap_or(port), tls, name, login: None, connections })
    }

    pub(super) fn set_login(&mut self, user: String, secret: Secret) {
        self.login = Some(Arc::new(Mutex::new(Login { user, secret, token: None, refused: None })));
    }

    /// Does what `submit` does before the message.
    pub(super) async fn try_login(&self) -> Result<(), String> {
        let log_in = async {
            let mut connection = self.connect().await.map_err(|error| error.to_string())?;
            if let Some(login) = &self.login {
                login.lock().await.log_in(&mut connection).await?;
            }
            Ok::<_, String>(connection)
        };
        let silent = |_| format!("the mail server {} did not {ANSWER_WITHIN} {MAIL_TIMEOUT:?}", self.host);
        let mut connection = timeout(MAIL_TIMEOUT, Box::pin(log_in)).await.map_err(silent)??;
        let _ = timeout(QUIT_TIMEOUT, connection.abort()).await;
        Ok(())
    }

    pub(super) async fn send(&self, message: &Message) -> Result<(), DeliveryError> {
        let silent = |_| {
            DeliveryError::Failed(format!("the mail server {} did not {ANSWER_WITHIN} {MAIL_TIMEOUT:?}", self.host))
        };
        let _permit = timeout(MAIL_TIMEOUT, self.connections.acquire()).await.map_err(silent)?;
        let mut connection = timeout(MAIL_TIMEOUT, Box::pin(self.submit(message))).await.map_err(silent)??;
        // The message is accepted, whatever happens now.
        let _ = timeout(QUIT_TIMEOUT, connection.abort()).await;
        Ok(())
    }

    async fn submit(&self, message: &Message) -> Result<AsyncSmtpConnection, DeliveryError> {
        let connected = self.connect().await;
        let mut connection = connected.map_err(|error| DeliveryError::ServerUnavailable(error.to_string()))?;
        if let Some(login) = &self.login {
            login.lock().await.log_in(&mut connection).await.map_err(DeliveryError::ServerUnavailable)?;
        }
        connection.send(message.envelope(), &message.formatted()).await.map_err(|error| classify(&error))?;
        Ok(connection)
    }

    async fn connect(&self) -> Result<AsyncSmtpConnection, Error> {
        let address = (self.host.as_str(), self.port);
        let tls = if let Tls::Wrapper(tls) = &self.tls { Some(tls.clone()) } else { None };
        let mut connection =
            AsyncSmtpConnection::connect_tokio1(address, Some(CONNECT_TIMEOUT), &self.name, tls, None).await?;
        if let Tls::Required(tls) = &self.tls {
            // Fails if the server does not offer it.
            connection.starttls(tls.clone(), &self.name).await?;
        }
        Ok(connection)
    }
}

impl Login {
    async fn log_in(&mut self, connection: &mut AsyncSmtpConnection) -> Result<(), String> {
        if let Some((at, reason)) = &self.refused
            && at.elapsed() < LOGIN_PAUSE
        {
            return Err(reason.clone());
        }
        let Err(LoginError { reason, is_refusal }) = self.authenticate(connection).await else { return Ok(()) };
        let reason = format!("{LOGIN_FAILED} as {}: {reason}", self.user);
        self.refused = is_refusal.then(|| (Instant::now(), reason.clone()));
        Err(reason)
    }

    async fn authenticate(&mut self, connection: &mut AsyncSmtpConnection) -> Result<(), LoginError> {
        let (mechanisms, secret, token) = match &self.secret {
            Secret::Password(password) => (DEFAULT_MECHANISMS, password.clone(), None),
            Secret::OAuth(client) => {
                let token = match self.token.take().filter(|token| Instant::now() < token.renew_at) {
                    Some(token) => token,
                    None => client.token().await?,
                };
                (XOAUTH2, token.text.clone(), Some(token))
            }
        };
        let failed = |error: Error| LoginError {
            reason: error.to_string(),
            is_refusal: error.is_permanent() || error.is_client(),
        };
        connection.auth(mechanisms, &Credentials::new(self.user.clone(), secret)).await.map_err(failed)?;
        self.token = token;
        Ok(())
    }
}

fn classify(error: &Error) -> DeliveryError {
    if error.status().is_none_or(|code| SERVER_CODES.contains(&code.to_string().as_str())) {
        DeliveryError::ServerUnavailable(error.to_string())
    } else if error.is_permanent() {
        DeliveryError::Refused(error.to_string())
    } else {
        DeliveryError::Failed(error.to_string())
    }
}
