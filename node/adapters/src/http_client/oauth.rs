//! Lets the crate `oauth2` use our HTTP clients, with their CAs, proxies and time limits.

use std::io;

use futures_util::future::BoxFuture;
use oauth2::{AsyncHttpClient, ErrorResponse, HttpRequest, HttpResponse, RequestTokenError};
use reqwest::{Client, Response, StatusCode};

use super::rejection::printable;
use super::root_cause;

const RESPONSE_BYTES_MAX: usize = 1 << 20;

pub struct OAuthHttp<'a>(pub &'a Client);

impl<'c> AsyncHttpClient<'c> for OAuthHttp<'_> {
    type Error = io::Error;
    type Future = BoxFuture<'c, io::Result<HttpResponse>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(async move {
            let response =
                read_limited(self.0.execute(request.try_into().map_err(cause)?).await.map_err(cause)?).await?;
            // The library would not name the status of an outage, or of an error page.
            let (status, is_json) = (response.status(), response.body().trim_ascii_start().starts_with(b"{"));
            if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS || !is_json {
                let kind =
                    if status.is_client_error() { io::ErrorKind::PermissionDenied } else { io::ErrorKind::Other };
                return Err(io::Error::new(kind, format!("the response has status {status}, and is not one of OAuth")));
            }
            Ok(response)
        })
    }
}

/// Reads the whole response of a token issuer.
pub async fn read_limited(mut response: Response) -> io::Result<HttpResponse> {
    let mut whole = HttpResponse::default();
    *whole.status_mut() = response.status();
    while let Some(chunk) = response.chunk().await.map_err(cause)? {
        whole.body_mut().extend_from_slice(&chunk);
        if whole.body().len() > RESPONSE_BYTES_MAX {
            return Err(io::Error::other(format!("the response is larger than {RESPONSE_BYTES_MAX} bytes")));
        }
    }
    Ok(whole)
}

fn cause(error: reqwest::Error) -> io::Error {
    io::Error::other(root_cause(&error.without_url()))
}

/// Whether the issuer has answered a grant, and is not just down.
pub fn is_refusal(error: &RequestTokenError<io::Error, impl ErrorResponse>) -> bool {
    !matches!(error, RequestTokenError::Request(cause) if cause.kind() != io::ErrorKind::PermissionDenied)
}

/// Why a grant has failed, on one line. It has neither the `secret` of the request nor a token of the response.
pub fn explain(error: &RequestTokenError<io::Error, impl ErrorResponse>, secret: Option<&str>) -> String {
    let reason = match error {
        RequestTokenError::ServerResponse(refusal) => refusal.to_string(),
        RequestTokenError::Request(cause) => cause.to_string(),
        RequestTokenError::Parse(..) => {
            "the response lacks a field such as token_type, or has one of a wrong type".into()
        }
        RequestTokenError::Other(reason) => reason.clone(),
    };
    printable(reason, secret, [])
}
