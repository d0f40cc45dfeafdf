//! Refuses changes that another web site sends through a person's browser (CSRF).

use axum::extract::Request;
use axum::http::StatusCode;
use axum::http::header::{self, HeaderMap};
use axum::http::uri::{Authority, Uri};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

/// Browsers say with each form where it came from. Programs that are not browsers say nothing, and have no cookie that another
/// site could use.
pub(super) async fn check(request: Request, next: Next) -> Response {
    if request.method().is_safe() || is_from_here(request.headers(), request.uri()) {
        return next.run(request).await;
    }
    (StatusCode::FORBIDDEN, "This form was sent from another site. Open the page here, and send it again.\n")
        .into_response()
}

fn is_from_here(headers: &HeaderMap, uri: &Uri) -> bool {
    if let Some(site) = headers.get("sec-fetch-site") {
        return site == "same-origin" || site == "none";
    }
    let Some(origin) = headers.get(header::ORIGIN) else { return true };
    let host = headers
        .get(header::HOST)
        .and_then(|host| host.to_str().ok())
        .or_else(|| uri.authority().map(Authority::as_str));
    let origin = origin.to_str().ok().and_then(|origin| origin.split_once("://"));
    matches!((origin, host), (Some((_, origin)), Some(host)) if origin.eq_ignore_ascii_case(host))
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    #[test]
    fn only_forms_of_this_site_are_accepted() {
        for (headers, accepted) in [
            (&[("sec-fetch-site", "same-origin"), ("origin", "https://other.example")][..], true),
            (&[("sec-fetch-site", "cross-site"), ("origin", "https://quorate.example")], false),
            (&[("sec-fetch-site", "same-site")], false),
            (&[("origin", "https://quorate.example")], true),
            (&[("origin", "https://quorate.example.evil.example")], false),
            (&[("origin", "null")], false),
            (&[], true),
        ] {
            let mut map = HeaderMap::from_iter([(header::HOST, HeaderValue::from_static("quorate.example"))]);
            map.extend(
                headers
                    .iter()
                    .map(|(name, value)| (header::HeaderName::from_static(name), HeaderValue::from_static(value))),
            );
            assert_eq!(is_from_here(&map, &Uri::from_static("/")), accepted, "{headers:?}");
        }
    }
}
