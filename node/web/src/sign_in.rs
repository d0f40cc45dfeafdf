//! Signing in and out. The browser keeps the state of a sign-in, so any node can complete it.

use std::net::IpAddr;
use std::sync::Arc;

use agentprocess::time::{Span, Timestamp};
use askama::Template;
use axum::Router;
use axum::extract::{ConnectInfo, Form, Query, State};
use axum::http::header::{self, HeaderMap, HeaderValue};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{get, post};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_http::auth::AuthError;
use quorate_http::auth::sign_in::{IssuerRedirect, PendingSignIn, SignedIn};
use quorate_proto::{Caller, codec};
use serde::{Deserialize, Serialize};

use super::backend::{DevPerson, Web};
use super::error::{PATH_BYTES_MAX, PageError};
use super::frame::{Frame, Section, html};
use super::session::{cookie, cookies, with_cookies};

/// The identity provider sends people back to this path.
const CALLBACK: &str = "/sign-in/callback";
/// Time to sign in at the identity provider.
const ATTEMPT_TTL: Span = Span(10 * 60_000);
/// Each sign-in that is not complete has a cookie whose name begins with this, since several tabs can sign in at once.
const ATTEMPT_COOKIE: &str = "quorate-sign-in";
/// Maximum size of the cookies of sign-in attempts. Older ones are dropped, since nginx refuses more than 8 KB of cookies.
const ATTEMPTS_BYTES_MAX: usize = 3000;
/// Maximum size of the location and the cookies of one response. nginx accepts 4 KB with all other headers.
const HEADER_BYTES_MAX: usize = 3000;
/// The cookie with the ID token, which the identity provider wants back at sign-out. Only `/sign-out` gets it.
const ID_COOKIE: &str = "quorate-id";
const ID_BYTES_MAX: usize = 2200;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new()
        .route("/sign-in", get(show).post(choose))
        .route(CALLBACK, get(finish))
        .route("/sign-out", post(sign_out))
}

#[derive(Default, Deserialize)]
struct Destination {
    #[serde(default)]
    to: String,
}

impl Destination {
    /// Returns the path to go to after signing in. It is always a page of this server, to prevent an open redirect.
    fn path(&self) -> &str {
        let is_here = self.to.starts_with('/')
            && !self.to.starts_with("//")
            && self.to.len() <= PATH_BYTES_MAX
            && self.to.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\');
        if is_here { &self.to } else { "/" }
    }
}

/// A sign-in that is not complete.
#[derive(Serialize, Deserialize)]
struct Pending {
    attempt: PendingSignIn,
    /// The page to return to after signing in.
    path: String,
    expires: Timestamp,
}

#[derive(Template)]
#[template(path = "sign_in.html")]
struct SignIn<'a> {
    frame: Frame,
    to: &'a str,
    people: &'a [DevPerson],
    issuers: Vec<Issuer<'a>>,
    /// Who has signed in already.
    person: Option<String>,
}

struct Issuer<'a> {
    name: &'a str,
    href: String,
}

#[derive(Deserialize)]
struct Question {
    /// The issuer that the person has chosen.
    with: Option<String>,
    #[serde(flatten)]
    destination: Destination,
}

/// Asks where to sign in. Somebody who wanted to see another page goes on at once if there is no choice.
async fn show(
    State(web): State<Arc<Web>>,
    headers: HeaderMap,
    Query(question): Query<Question>,
) -> Result<Response, PageError> {
    let (authenticator, path) = (web.authenticator.get(), question.destination.path());
    let issuers = authenticator.sign_in_issuers();
    let session = web.session(&headers).await?;
    let is_sent_here = !question.destination.to.is_empty();
    let earlier = session.as_ref().and_then(|session| session.issuer.clone());
    let only = issuers.first().filter(|_| issuers.len() == 1 && web.dev_people.is_empty());
    let known = earlier.or_else(|| only.map(|(issuer, _)| (*issuer).to_owned())).filter(|_| is_sent_here);
    if let Some(issuer) = question.with.or(known) {
        return start(&web, &headers, &issuer, path).await;
    }
    let encode = |text: &str| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
    let href = |issuer: &str| format!("/sign-in?with={}&to={}", encode(issuer), encode(path));
    Ok(html(&SignIn {
        frame: Frame { has_sample: web.has_sample(), ..Frame::without_person("Sign in", Section::None) },
        to: path,
        people: &web.dev_people,
        issuers: issuers.iter().map(|(issuer, name)| Issuer { name, href: href(issuer) }).collect(),
        person: session.map(|session| session.caller.person.unwrap_or(session.caller.id)),
    }))
}

async fn start(web: &Web, headers: &HeaderMap, issuer: &str, path: &str) -> Result<Response, PageError> {
    let started = web.authenticator.get().start_sign_in(issuer, &web.callback()).await;
    let (attempt, url) = started.map_err(|error| web.refused(&error))?;
    let pending = Pending { attempt, path: path.to_owned(), expires: web.now().plus(ATTEMPT_TTL) };
    let text = web.api.sign_attempt(&codec::encode(&pending)).await?;
    let own = web.attempt_cookie(&pending.attempt.state);
    let mut cookies = vec![web.set_cookie(&own, &text, ATTEMPT_TTL.0 / 1000)];
    let dropped =
        old_attempts(headers, &web.cookie_name(ATTEMPT_COOKIE)).into_iter().map(|name| web.set_cookie(name, "", 0));
    add_if_room(&mut cookies, url.as_str(), dropped);
    Ok(with_cookies(Redirect::to(url.as_str()).into_response(), cookies))
}

/// The names of the cookies that exceed [`ATTEMPTS_BYTES_MAX`].
fn old_attempts<'a>(headers: &'a HeaderMap, prefix: &str) -> Vec<&'a str> {
    let attempts: Vec<_> = cookies(headers).filter(|(name, _)| name.starts_with(prefix)).collect();
    let (mut bytes, mut old) = (0, Vec::new());
    for (name, value) in attempts.into_iter().rev() {
        bytes += name.len() + value.len();
        if bytes > ATTEMPTS_BYTES_MAX {
            old.push(name);
        }
    }
    old
}

/// Adds cookies that a redirect can do without, as long as its headers pass a proxy.
fn add_if_room(cookies: &mut Vec<HeaderValue>, location: &str, optional: impl IntoIterator<Item = HeaderValue>) {
    let line = |cookie: &HeaderValue| "set-cookie: \r\n".len() + cookie.len();
    for cookie in optional {
        if location.len() + cookies.iter().map(line).sum::<usize>() + line(&cookie) <= HEADER_BYTES_MAX {
            cookies.push(cookie);
        }
    }
}

/// The identity provider has sent the person back.
async fn finish(
    State(web): State<Arc<Web>>,
    address: Option<axum::Extension<ConnectInfo<IpAddr>>>,
    headers: HeaderMap,
    Query(answer): Query<IssuerRedirect>,
) -> Result<Response, PageError> {
    web.rate_limit.wait_for_address(address.map(|address| address.0.0)).await;
    let name = web.attempt_cookie(&answer.state);
    let pending = match cookie(&headers, &name) {
        Some(text) => web.api.attempt(text).await?.and_then(|bytes| codec::decode::<Pending>(&bytes).ok()),
        None => None,
    };
    let is_current = |pending: &Pending| pending.attempt.state == answer.state && web.now() < pending.expires;
    let Some(Pending { attempt, path, .. }) = pending.filter(is_current) else {
        let message = format!(
            "This sign-in is too old, or was started in another browser. Open {} and sign in again.",
            web.public_url
        );
        return Err(PageError::refused("signed_out", message));
    };
    let signed_in = web.authenticator.get().finish_sign_in(&attempt, &answer, &web.callback()).await;
    let SignedIn { caller, id_token } = signed_in.map_err(|error| web.refused(&error))?;
    let mut cookies = web.start_session(caller, Some(attempt.issuer)).await?;
    cookies.push(web.set_cookie(&name, "", 0));
    let id_cookie = |token: &str| web.set_cookie_at("/sign-out", ID_COOKIE, token, 24 * 3600);
    let required = cookies.len();
    add_if_room(&mut cookies, &path, (id_token.len() <= ID_BYTES_MAX).then(|| id_cookie(&id_token)));
    if cookies.len() == required {
        // The browser may still have the token of an earlier session.
        cookies.push(id_cookie(""));
    }
    Ok(with_cookies(Redirect::to(&path).into_response(), cookies))
}

#[derive(Deserialize)]
struct Choice {
    person: String,
    #[serde(flatten)]
    destination: Destination,
}

async fn choose(State(web): State<Arc<Web>>, Form(choice): Form<Choice>) -> Result<Response, PageError> {
    let cookies = web.start_session(web.dev_person(&choice.person).await?, None).await?;
    Ok(with_cookies(Redirect::to(choice.destination.path()).into_response(), cookies))
}

#[derive(Template)]
#[template(path = "signed_out.html")]
struct SignedOut {
    frame: Frame,
    href: String,
}

async fn sign_out(State(web): State<Arc<Web>>, headers: HeaderMap) -> Result<Response, PageError> {
    let mut cookies = web.end_session();
    cookies.push(web.set_cookie_at("/sign-out", ID_COOKIE, "", 0));
    let session = web.session(&headers).await?;
    if let Some(session) = &session
        && web.api.sign_out(&session.caller).await.is_err()
    {
        let message =
            "This browser is signed out, but the server could not end your session. Sign in and out again later.";
        return Ok(with_cookies(PageError::refused("conflict", message).into_response(), cookies));
    }
    let issuer = session.and_then(|session| session.issuer);
    let id_token = cookie(&headers, ID_COOKIE).filter(|token| !token.is_empty());
    let url = match &issuer {
        Some(issuer) => {
            web.authenticator.get().sign_out_url(issuer, id_token, &format!("{}/sign-in", web.public_url)).await
        }
        None => None,
    };
    let Some(url) = url else { return Ok(with_cookies(Redirect::to("/sign-in").into_response(), cookies)) };
    // Not a redirect: the policy of the pages forbids that a form leads to another site.
    let frame = Frame::without_person("You are signed out", Section::None);
    let mut response = html(&SignedOut { frame, href: url.to_string() });
    if let Ok(refresh) = format!("0; url={url}").parse() {
        response.headers_mut().insert(header::REFRESH, refresh);
    }
    Ok(with_cookies(response, cookies))
}

impl Web {
    pub(super) async fn dev_person(&self, name: &str) -> Result<Caller, PageError> {
        let person = self.dev_people.iter().find(|person| person.name == name);
        let person = person.ok_or_else(|| PageError::not_found("There is no such person here."))?;
        let caller = self.authenticator.get().authenticate(&person.token).await;
        caller.map_err(|error| PageError::internal(&error.to_string()))
    }

    /// The name of the cookie of one sign-in attempt.
    fn attempt_cookie(&self, state: &str) -> String {
        let id: String = state.chars().filter(char::is_ascii_alphanumeric).take(8).collect();
        format!("{}-{id}", self.cookie_name(ATTEMPT_COOKIE))
    }

    /// The redirect address that operators register at the identity provider.
    fn callback(&self) -> String {
        format!("{}{CALLBACK}", self.public_url)
    }

    /// Counts the refusal, as for bearer tokens.
    fn refused(&self, error: &AuthError) -> PageError {
        let (code, message) = match error {
            AuthError::Invalid(reason) => {
                let message =
                    format!("The identity provider's answer is not valid: {reason}. The server's log says more.");
                ("signed_out", message)
            }
            AuthError::NoIdentity | AuthError::Machine | AuthError::Gateway | AuthError::PersonAtGateway => {
                let message =
                    "The identity provider knows you, but this server gives you no access. Ask its operators.";
                ("forbidden", message.to_owned())
            }
            AuthError::GroupOverage => ("forbidden", format!("You cannot sign in: {error}.")),
            AuthError::Unavailable | AuthError::CatalogUnavailable => {
                let message = "The identity provider does not confirm who you are. Try again in a moment.";
                ("unavailable", message.to_owned())
            }
        };
        self.metrics.count_auth_refusal(error.reason());
        PageError::refused(code, message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signing_in_leads_to_a_page_of_this_server() {
        let long = format!("/{}", "x".repeat(PATH_BYTES_MAX));
        for (to, path) in [
            ("/runs/r_1?tab=data", "/runs/r_1?tab=data"),
            ("", "/"),
            ("//evil.example", "/"),
            ("/\\evil.example", "/"),
            ("/\t/evil.example", "/"),
            ("/\r\nSet-Cookie: a=b", "/"),
            ("/\u{7f}", "/"),
            ("/ü", "/"),
            ("https://evil.example", "/"),
            ("javascript:alert(1)", "/"),
            (&long, "/"),
        ] {
            assert_eq!(Destination { to: to.to_owned() }.path(), path, "{to}");
        }
    }
}
