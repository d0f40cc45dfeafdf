//! The cookies that say who has signed in.

use std::sync::Arc;

use agentprocess::time::{Span, Timestamp};
use axum::http::header::{self, HeaderMap, HeaderValue};
use axum::response::Response;
use quorate_proto::{Caller, CallerKind, GroupId};
use quorate_service::api::Session;
use quorate_statemachine::catalog::names::sessions_ended;

use super::Web;
use super::error::PageError;
use super::path_prefix;

/// A session ends this long after the identity provider has confirmed the person.
const TTL: Span = Span(3_600_000);
/// If a session has less time left, the next page asks the provider again. It usually answers at once, so that nobody notices.
const TIME_LEFT_MIN: Span = Span(45 * 60_000);
/// The lifetime of a session in `quorate dev`.
const DEV_TTL: Span = Span(8 * 3_600_000);
/// Browsers keep cookies of up to 4096 bytes with their names. A session whose groups cannot be in the catalog has several.
const PART_BYTES: usize = 3800;
const PARTS_MAX: usize = 4;

pub(super) fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    cookies(headers).find_map(|(found, value)| (found == name).then_some(value))
}

/// Returns the names and values of the cookies. Browsers send the oldest of a path first.
pub(super) fn cookies(headers: &HeaderMap) -> impl Iterator<Item = (&str, &str)> {
    let lines = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    lines.flat_map(|line| line.split(';')).filter_map(|cookie| cookie.trim().split_once('='))
}

pub(super) fn with_cookies(mut response: Response, cookies: impl IntoIterator<Item = HeaderValue>) -> Response {
    for cookie in cookies {
        response.headers_mut().append(header::SET_COOKIE, cookie);
    }
    response
}

impl Web {
    /// Browsers accept `__Host-` only over HTTPS, from this host itself, and for all its paths. Below a path prefix, other
    /// applications of the host must not get the cookie.
    pub(super) fn cookie_name(&self, name: &str) -> String {
        match (self.public_url.starts_with("https://"), path_prefix::of(&self.public_url)) {
            (true, "") => format!("__Host-{name}"),
            (true, _) => format!("__Secure-{name}"),
            (false, _) => name.to_owned(),
        }
    }

    /// The value of `Set-Cookie`. Another site's forms do not send the cookie, but links do.
    pub(super) fn set_cookie(&self, name: &str, value: &str, seconds: u64) -> HeaderValue {
        self.set_cookie_at("/", name, value, seconds)
    }

    /// The browser sends the cookie only to this path.
    pub(super) fn set_cookie_at(&self, path: &str, name: &str, value: &str, seconds: u64) -> HeaderValue {
        let secure = if self.public_url.starts_with("https://") { "; Secure" } else { "" };
        let prefix = path_prefix::of(&self.public_url);
        let cookie = format!("{name}={value}; Path={prefix}{path}; Max-Age={seconds}; HttpOnly; SameSite=Lax{secure}");
        HeaderValue::from_bytes(cookie.as_bytes()).unwrap_or_else(|_| HeaderValue::from_static(""))
    }

    /// The cookies of a new session. `issuer` is `None` at `quorate dev`.
    pub(super) async fn start_session(
        &self,
        caller: Caller,
        issuer: Option<String>,
    ) -> Result<Vec<HeaderValue>, PageError> {
        let ttl = if issuer.is_some() { TTL } else { DEV_TTL };
        let groups = caller.groups.len();
        let start = self.sessions_ended(&caller).map_or(self.now(), |ended| self.now().max(ended.plus(Span(1))));
        let session = Session { caller, expires: start.plus(ttl), issuer };
        let text = self.api.sign_session(&session).await?;
        self.remember(&session.caller);
        if text.len() > PARTS_MAX * PART_BYTES {
            let message = format!(
                "You are in {groups} groups, which is more than a browser can keep. Ask your administrator to leave groups \
                 that Quorate does not use out of your access tokens."
            );
            return Err(PageError::refused("forbidden", message));
        }
        Ok(self.session_cookies(&text, ttl.0 / 1000))
    }

    /// Stores the person in the catalog, so that she can be told of new work. Signing in does not wait for it.
    fn remember(&self, caller: &Caller) {
        if caller.kind == CallerKind::Human {
            let (api, caller) = (Arc::clone(&self.api), caller.clone());
            tokio::spawn(async move {
                if let Err(refusal) = api.remember_person(&caller, None).await {
                    tracing::warn!(caller.id, reason = refusal.message, "cannot remember a person for notices");
                }
            });
        }
    }

    pub(super) fn end_session(&self) -> Vec<HeaderValue> {
        self.session_cookies("", 0)
    }

    /// Parts of an earlier session are removed.
    fn session_cookies(&self, text: &str, seconds: u64) -> Vec<HeaderValue> {
        let cookie = |number: usize| {
            let part = text.get(number * PART_BYTES..text.len().min((number + 1) * PART_BYTES)).unwrap_or_default();
            self.set_cookie(&self.session_cookie(number), part, if part.is_empty() { 0 } else { seconds })
        };
        (0..PARTS_MAX).map(cookie).collect()
    }

    fn session_cookie(&self, number: usize) -> String {
        let name = self.cookie_name("quorate");
        if number == 0 { name } else { format!("{name}-{number}") }
    }

    /// Reads the session from the cookies. `None` if nobody has signed in, or if people can no longer sign in at its issuer.
    pub(super) async fn session(&self, headers: &HeaderMap) -> Result<Option<Session>, PageError> {
        let parts = (0..PARTS_MAX).map_while(|number| cookie(headers, &self.session_cookie(number)));
        let text: String = parts.collect();
        if text.is_empty() {
            return Ok(None);
        }
        let session = self.api.session(&text).await?.filter(|session| !self.was_ended(session));
        let authenticator = self.authenticator.get();
        let issuers = authenticator.sign_in_issuers();
        Ok(session.filter(|session| {
            session.issuer.as_ref().is_none_or(|issuer| issuers.iter().any(|(known, _)| known == issuer))
        }))
    }

    /// Reads this node's copy of the catalog, so that pages need no leader for it.
    fn sessions_ended(&self, caller: &Caller) -> Option<Timestamp> {
        let catalog = self.api.groups().local_state(GroupId::Catalog).ok()?;
        sessions_ended(&catalog, &caller.org, &caller.id).ok()?
    }

    /// Whether the person has signed out since the session began, or an operator has signed her out.
    fn was_ended(&self, Session { caller, expires, issuer }: &Session) -> bool {
        let ended = self.sessions_ended(caller);
        ended.is_some_and(|ended| *expires <= ended.plus(if issuer.is_some() { TTL } else { DEV_TTL }))
    }

    /// Whether the identity provider should confirm the person again.
    pub(super) fn is_old(&self, session: &Session) -> bool {
        let Timestamp(end) = self.now().plus(TIME_LEFT_MIN);
        session.issuer.is_some() && session.expires.0 < end
    }
}
