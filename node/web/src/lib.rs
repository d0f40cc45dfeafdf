//! The pages for people and operators, at `/` of the public listener.
//!
//! A page calls the tools and the operations of the service, and has no rules of its own. It works without
//! JavaScript. No node remembers who has signed in: the browser's cookie says it ([`session`]).

mod actions;
mod agent_keys;
mod assets;
mod audit;
mod backend;
#[cfg(test)]
mod browser;
mod call_list;
mod cluster;
mod decide;
mod error;
mod form;
mod frame;
mod inbox;
mod item;
mod lists;
mod me;
mod next_item;
mod palette;
mod path_prefix;
mod processes;
mod prose;
mod runs;
mod same_origin;
mod session;
mod sign_in;
mod story;
mod table;
#[cfg(test)]
mod test_support;
#[cfg(test)]
mod tests;
mod time;
mod tour;
mod visible;
mod visitor;
mod writes;

use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::http::header::{self, HeaderName, HeaderValue};
use axum::middleware::{from_fn, map_request, map_response, map_response_with_state};
use axum::response::Response;
use quorate_http::http::transfer::require_pace;

pub use backend::{DevPerson, SAMPLE_OWNER, Web};
pub use processes::EXAMPLES;
pub use tour::{TOUR_AGENT, TOUR_PROCESS};

/// The policy that lets a page run and show only what this server sends.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; style-src 'self'; script-src 'self'; font-src 'self'; img-src 'self'; connect-src 'self'; \
     frame-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

pub fn pages(web: Web) -> Router {
    let stall_timeout = web.stall_timeout;
    let prefix: Arc<str> = path_prefix::of(&web.public_url).into();
    let slow = move |request: Request| std::future::ready(request.map(|body| require_pace(body, stall_timeout)));
    Router::new()
        .merge(inbox::routes())
        .merge(me::routes())
        .merge(palette::routes())
        .merge(processes::routes())
        .merge(runs::routes())
        .merge(call_list::routes())
        .merge(cluster::routes())
        .merge(audit::routes())
        .merge(agent_keys::routes())
        .merge(writes::routes())
        .merge(decide::routes())
        .merge(sign_in::routes())
        .merge(tour::routes())
        .fallback(error::no_page)
        .with_state(Arc::new(web))
        .layer(map_request(slow))
        .layer(from_fn(same_origin::check))
        .layer(map_response_with_state(prefix, path_prefix::add))
        .merge(assets::routes())
        .layer(map_response(secure))
}

async fn secure(mut response: Response) -> Response {
    let headers = response.headers_mut();
    for (name, value) in [
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "same-origin"),
        (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    // Files have their own.
    headers.entry(header::X_FRAME_OPTIONS).or_insert(HeaderValue::from_static("DENY"));
    let policy = HeaderValue::from_static(CONTENT_SECURITY_POLICY);
    headers.entry(header::CONTENT_SECURITY_POLICY).or_insert(policy);
    // A page is for one person, at one moment.
    headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    response
}
