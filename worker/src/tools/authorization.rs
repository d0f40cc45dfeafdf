//! Where the requests to a tool server get their access token.

use std::path::Path;
use std::sync::Arc;

use rmcp::transport::streamable_http_client::AuthRequiredError;

use super::config::ServerConfig;
use super::login::Login;
use super::secrets::Tokens;
use crate::credentials::ClientCredentials;
use crate::transport::{self, HttpError};

pub enum Authorization {
    /// The server is a program, or its entry has the header `Authorization`.
    Fixed,
    Client {
        server: String,
        credentials: Box<ClientCredentials>,
        tokens: Tokens,
    },
    Login(Arc<Login>),
}

impl Authorization {
    /// Returns the authorization of a tool server, whose entry is in `file`.
    pub fn of(server: &str, config: &ServerConfig, file: &Path, http: &reqwest::Client, tokens: &Tokens) -> Self {
        if let Some(grant) = config.grant.clone() {
            let credentials = Box::new(ClientCredentials::new(http, grant));
            return Self::Client { server: server.to_owned(), credentials, tokens: tokens.clone() };
        }
        let has_header = config.headers.keys().any(|name| name.eq_ignore_ascii_case("authorization"));
        match &config.url {
            Some(url) if !has_header => Self::Login(Arc::new(Login::new(server, url, file, http, tokens))),
            Some(_) | None => Self::Fixed,
        }
    }

    pub fn login(&self) -> Option<&Login> {
        if let Self::Login(login) = self { Some(login) } else { None }
    }

    pub async fn token(&self) -> Result<Option<String>, HttpError> {
        match self {
            Self::Fixed => Ok(None),
            Self::Client { server, credentials, tokens } => {
                let refusal = |error| HttpError::AuthRequired(AuthRequiredError::new(format!("{error:#}")));
                let token = credentials.token().await.map_err(refusal)?;
                tokens.remember(server, [token.as_str()]);
                Ok(Some(token))
            }
            Self::Login(login) => login.token().await.map_err(transport::login_error),
        }
    }

    pub async fn explain_missing_scope(&self, scope: &str) -> String {
        let fix = match self {
            Self::Login(login) => format!("run: {}", login.command_with_scope(scope).await),
            Self::Client { .. } => "put it into clientCredentials.parameters.scope".to_owned(),
            Self::Fixed => "use another token".to_owned(),
        };
        format!("the token lacks the scope {scope} (to add it, {fix})")
    }

    /// Handles status 401: forgets the token, and returns the error to report.
    pub async fn refused(&self, token: Option<&str>, error: HttpError) -> HttpError {
        match (self, token) {
            (Self::Client { credentials, .. }, Some(token)) => {
                credentials.discard(token).await;
                error
            }
            (Self::Login(login), Some(token)) => {
                login.discard(token);
                transport::login_error(login.with_advice("the token is refused"))
            }
            (Self::Login(login), None) if asks_for_bearer(&error) => {
                transport::login_error(login.with_advice("nobody has signed in"))
            }
            (Self::Fixed | Self::Client { .. } | Self::Login(_), _) => error,
        }
    }
}

fn asks_for_bearer(error: &HttpError) -> bool {
    matches!(error, HttpError::AuthRequired(cause) if cause.www_authenticate_header.to_lowercase().contains("bearer"))
}
