//! The person's own page: who the server thinks they are, and which e-mails they get.

use std::sync::Arc;

use askama::Template;
use axum::Router;
use axum::extract::{Form, Query, State};
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use quorate_proto::catalog::{MailChoice, NoticeChoices};
use quorate_statemachine::catalog::read::person;
use serde::{Deserialize, Serialize};

use super::Web;
use super::error::PageError;
use super::frame::{Frame, Section, html};
use super::session::cookie;
use super::time::read_zone;
use super::visitor::Visitor;

pub(super) fn routes() -> Router<Arc<Web>> {
    Router::new().route("/me", get(show).post(save))
}

#[derive(Template)]
#[template(path = "me.html")]
struct Me {
    frame: Frame,
    /// The person's name as others see it.
    name: String,
    address: Option<String>,
    groups: Vec<String>,
    mail: Mail,
    zone: String,
    is_saved: bool,
}

/// [`MailChoice`] in the form.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Mail {
    All,
    Late,
    Nothing,
}

#[derive(Deserialize)]
struct Saved {
    saved: Option<String>,
}

async fn show(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    Query(Saved { saved }): Query<Saved>,
) -> Result<Response, PageError> {
    let caller = &visitor.caller;
    let catalog = web.catalog().await.map_err(|error| PageError::internal(&error.0))?;
    let known = person(&catalog, &caller.org, &caller.id).map_err(|error| PageError::internal(&error.0))?;
    let choices = known.map_or_default(|known| known.choices);
    Ok(html(&Me {
        frame: visitor.frame("You", Section::None),
        name: web.names(&caller.org).await.of(&caller.id),
        address: caller.person.clone(),
        groups: caller.groups.iter().cloned().collect(),
        mail: match choices.mail {
            MailChoice::All => Mail::All,
            MailChoice::RemindersOnly => Mail::Late,
            MailChoice::Nothing => Mail::Nothing,
        },
        zone: choices.zone.unwrap_or_else(|| "UTC".to_owned()),
        is_saved: saved.is_some(),
    }))
}

#[derive(Deserialize)]
struct Choices {
    mail: Mail,
}

async fn save(
    State(web): State<Arc<Web>>,
    visitor: Visitor,
    headers: HeaderMap,
    Form(Choices { mail }): Form<Choices>,
) -> Result<Response, PageError> {
    let mail = match mail {
        Mail::All => MailChoice::All,
        Mail::Late => MailChoice::RemindersOnly,
        Mail::Nothing => MailChoice::Nothing,
    };
    // The time zone of the browser, which the script of the pages keeps in a cookie.
    let zone = cookie(&headers, "zone").and_then(read_zone).and_then(|zone| zone.iana_name().map(str::to_owned));
    web.api.remember_person(&visitor.caller, Some(NoticeChoices { mail, zone })).await?;
    Ok(Redirect::to("/me?saved=yes").into_response())
}
