//! Settings of notices: the mail server, and the addresses of groups.

use std::collections::BTreeMap;

use agentprocess::is_valid_person;
use anyhow::Context;
use lettre::message::Mailbox;
use quorate_adapters::notices::{Delivery, Mail, OAuthClient};
use quorate_env::delivery::{ChannelFormat, parse_channel};
use quorate_statemachine::catalog::roles::is_group;
use reqwest::Url;
use serde::Deserialize;

use super::validate::{invalid_group, validate_service_url};
use super::{Config, Errors};

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct NoticesConfig {
    /// `None`: people get no e-mails.
    pub email: Option<EmailConfig>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct EmailConfig {
    /// The mail server: `smtp://HOST` for STARTTLS, or `smtps://HOST` for TLS from the start.
    pub server: String,
    /// Whether to use no TLS.
    pub insecure: bool,
    pub user: Option<String>,
    /// Name of the environment variable with the password of `user`.
    pub password_env: Option<String>,
    /// Instead of a password: `user` logs in with access tokens (XOAUTH2).
    pub oauth: Option<OAuthConfig>,
    /// The sender, such as `Quorate <quorate@example.com>`.
    pub from: String,
    /// People in these domains get e-mails even if they have never signed in. Default: the domain of `from`.
    pub domains: Option<Vec<String>>,
}

/// A client of an identity provider that gets tokens by client credentials.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct OAuthConfig {
    pub token_url: String,
    pub client_id: String,
    /// Name of the environment variable with the client secret.
    pub client_secret_env: String,
    pub scope: String,
}

impl OAuthConfig {
    fn validate(&self, environment: &BTreeMap<String, String>, errors: &mut Errors) {
        let path = |name: &str| format!("notices.email.oauth.{name}");
        let is_safe =
            |url: Url| url.scheme() == "https" || matches!(url.host_str(), Some("localhost" | "127.0.0.1" | "[::1]"));
        if let Err(error) = validate_service_url(&self.token_url) {
            errors.add(path("token_url"), error);
        } else if !Url::parse(&self.token_url).is_ok_and(is_safe) {
            errors.add(path("token_url"), "gets the client secret; use https, or http on this machine");
        }
        if self.client_id.is_empty() {
            errors.add(path("client_id"), "required; set the id of the application at your identity provider");
        }
        if environment.get(&self.client_secret_env).is_none_or(String::is_empty) {
            errors.add(path("client_secret_env"), "must name an environment variable that holds the client secret");
        }
        if self.scope.is_empty() {
            errors.add(path("scope"), "required; for Microsoft 365, set https://outlook.office365.com/.default");
        }
    }
}

impl EmailConfig {
    fn server(&self) -> Result<Url, String> {
        let url =
            Url::parse(&self.server).ok().filter(|url| matches!(url.scheme(), "smtp" | "smtps") && url.has_host());
        let is_bare =
            |url: &Url| url.username().is_empty() && url.path().trim_matches('/').is_empty() && url.query().is_none();
        url.filter(is_bare).ok_or_else(|| {
            "set the mail server, such as smtp://mail.example.com:587 or smtps://mail.example.com".to_owned()
        })
    }

    fn from(&self) -> Result<Mailbox, String> {
        let hint = "set the sender, such as Quorate <quorate@example.com>";
        self.from.parse().map_err(|error| format!("{error}; {hint}"))
    }

    fn login(&self, environment: impl Fn(&str) -> Option<String>) -> Result<Option<(String, String)>, String> {
        match (&self.user, &self.password_env) {
            (Some(_), None) if self.oauth.is_some() => Ok(None),
            _ if self.oauth.is_some() => Err("with oauth, set user and leave out password_env".to_owned()),
            (None, None) => Ok(None),
            (Some(user), Some(name)) => {
                let password = environment(name).filter(|password| !password.is_empty());
                let password =
                    password.ok_or_else(|| format!("the environment variable {name} must hold the password"))?;
                Ok(Some((user.clone(), password)))
            }
            (Some(_), None) | (None, Some(_)) => {
                Err("user and password_env belong together; set both or none".to_owned())
            }
        }
    }
}

impl Config {
    pub(super) fn validate_notices(&self, environment: &BTreeMap<String, String>, errors: &mut Errors) {
        if let Some(email) = &self.notices.email {
            if let Some(oauth) = &email.oauth {
                oauth.validate(environment, errors);
            }
            let login = email.login(|name| environment.get(name).cloned()).map(|_| ());
            for (name, result) in
                [("server", email.server().map(|_| ())), ("from", email.from().map(|_| ())), ("password_env", login)]
            {
                if let Err(error) = result {
                    errors.add(format!("notices.email.{name}"), error);
                }
            }
        }
        for (name, organization) in &self.organizations {
            for (group, addresses) in &organization.members {
                let path = format!("organizations.{name}.members.{group}");
                if !is_group(group) {
                    errors.add(&path, invalid_group(group));
                }
                for (index, address) in addresses.iter().enumerate() {
                    if let Err(error) = self.check_address(address) {
                        errors.add(format!("{path}[{index}]"), error);
                    }
                }
            }
        }
    }

    fn check_address(&self, address: &str) -> Result<(), String> {
        let Some((url, format)) = parse_channel(address) else {
            let is_valid = is_valid_person(address) && address.parse::<lettre::Address>().is_ok();
            let hint =
                "write an e-mail address, or the URL of a channel such as slack+https://hooks.slack.com/services/…";
            return if is_valid { Ok(()) } else { Err(format!("{address:?} is no address; {hint}")) };
        };
        // The URL can be a secret.
        if !Url::parse(url).is_ok_and(|url| matches!(url.scheme(), "http" | "https") && url.has_host()) {
            return Err("the URL of a channel must start with slack+https://, teams+https:// or https://".to_owned());
        }
        if format == ChannelFormat::Json && self.notifications.secret_env.is_none() {
            return Err("set notifications.secret_env, which signs the messages to this URL".to_owned());
        }
        Ok(())
    }

    /// Where notices go, according to valid settings. `secret` signs messages to channels.
    pub fn delivery(&self, environment: impl Fn(&str) -> Option<String>, secret: &[u8]) -> anyhow::Result<Delivery> {
        let mail = self.notices.email.as_ref().map(|email| {
            let error = anyhow::Error::msg::<String>;
            let (server, from) = (email.server().map_err(error)?, email.from().map_err(error)?);
            let own_domain = || vec![from.email.domain().to_owned()];
            let domains = email.domains.clone().unwrap_or_else(own_domain);
            let public = Url::parse(&self.public_url).context("public_url")?;
            let host = public.host_str().unwrap_or("localhost").to_owned();
            let login = email.login(&environment).map_err(error)?;
            let mail = Mail::new(&server, email.insecure, login, (from, domains), host).context("email.server")?;
            let (Some(user), Some(oauth)) = (&email.user, &email.oauth) else { return anyhow::Ok(mail) };
            let secret = environment(&oauth.client_secret_env).unwrap_or_default();
            let client = OAuthClient::new(&oauth.token_url, &oauth.client_id, &secret, &oauth.scope);
            Ok(mail.with_oauth(user.clone(), client.context("email.oauth")?))
        });
        let addresses = self.organizations.values().flat_map(|organization| organization.members.values()).flatten();
        Ok(Delivery::new(mail.transpose()?, addresses, secret, self.notifications.private_addresses)?)
    }
}
