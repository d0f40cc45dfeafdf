//! Errors as pages. Each says what happened and what to do next.

use askama::Template;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Redirect, Response};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_model::admin::ErrorDetails;
use quorate_proto::Refusal;
use quorate_proto::released_texts::ServerRefusal;
use quorate_service::operations::OperationError;
use quorate_statemachine::store::Fatal;

use super::frame::{Frame, Section, html};

/// Maximum length of the path to return to. Longer ones do not fit into the cookie of a sign-in.
pub(super) const PATH_BYTES_MAX: usize = 1024;

#[derive(Debug)]
pub(super) enum PageError {
    /// The person continues at this path after signing in.
    SignedOut { path: String },
    /// The person was signed out before they sent a form.
    NotSent,
    /// A tool or an operation refused the call.
    Refused(ErrorDetails),
    /// The log has the reason.
    Internal,
}

impl PageError {
    pub(super) fn internal(reason: &str) -> Self {
        tracing::error!(reason, "cannot show a page");
        Self::Internal
    }

    pub(super) fn not_found(message: &str) -> Self {
        Self::refused("not_found", message)
    }

    pub(super) fn refused(code: &str, message: impl Into<String>) -> Self {
        Self::Refused(ErrorDetails { code: code.to_owned(), message: message.into(), issues: Vec::new() })
    }
}

impl From<Refusal> for PageError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal.into())
    }
}

impl From<Fatal> for PageError {
    fn from(error: Fatal) -> Self {
        Self::internal(&error.0)
    }
}

impl From<OperationError> for PageError {
    fn from(error: OperationError) -> Self {
        Self::Refused(error.into())
    }
}

#[derive(Template)]
#[template(path = "error.html")]
struct ErrorPage {
    frame: Frame,
    message: String,
    issues: Vec<String>,
    /// Whether the same request can succeed later.
    is_temporary: bool,
}

#[derive(Template)]
#[template(path = "not_sent.html")]
struct NotSentPage {
    frame: Frame,
}

impl IntoResponse for PageError {
    fn into_response(self) -> Response {
        let details = match self {
            Self::SignedOut { path } => return Redirect::to(&sign_in_address(&path)).into_response(),
            Self::NotSent => {
                let frame = Frame::without_person("Sign in to send this form", Section::None);
                return (StatusCode::FORBIDDEN, html(&NotSentPage { frame })).into_response();
            }
            // Its advice is for agents.
            Self::Refused(details) if ServerRefusal::RunNotFound.is_in(&details.message) => {
                ErrorDetails { message: "No such run exists, or you may not read it.".to_owned(), ..details }
            }
            Self::Refused(details) => details,
            Self::Internal => {
                let message = "This page cannot be shown. The server's log says why.".to_owned();
                ErrorDetails { code: "internal".to_owned(), message, issues: Vec::new() }
            }
        };
        let (status, title) = match &*details.code {
            "not_found" => (StatusCode::NOT_FOUND, "There is nothing here"),
            "forbidden" => (StatusCode::FORBIDDEN, "You may not do this"),
            "conflict" | "stale" => (StatusCode::CONFLICT, "Something has changed"),
            "signed_out" => (StatusCode::FORBIDDEN, "You are not signed in"),
            "unavailable" => (StatusCode::SERVICE_UNAVAILABLE, "You are not signed in"),
            "too_many_requests" => (StatusCode::TOO_MANY_REQUESTS, "Too many requests"),
            "retry" => (StatusCode::SERVICE_UNAVAILABLE, "The server is busy"),
            "invalid" | "not_accepted" => (StatusCode::UNPROCESSABLE_ENTITY, "Something is missing or wrong"),
            _ => (StatusCode::INTERNAL_SERVER_ERROR, "Something went wrong"),
        };
        let page = ErrorPage {
            frame: Frame::without_person(title, Section::None),
            message: details.message,
            issues: details.issues,
            is_temporary: details.code == "retry",
        };
        (status, html(&page)).into_response()
    }
}

pub(super) async fn no_page() -> PageError {
    PageError::not_found("There is no page at this address. It may belong to another organization, or have ended.")
}

/// The address of the sign-in page. The person continues at `path`.
fn sign_in_address(path: &str) -> String {
    let path = if path.len() <= PATH_BYTES_MAX { path } else { "/" };
    format!("/sign-in?to={}", utf8_percent_encode(path, NON_ALPHANUMERIC))
}
