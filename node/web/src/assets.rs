//! Style, script and fonts, embedded in the binary. Their address changes with their content, so that browsers can keep
//! them for ever.

use std::sync::LazyLock;

use axum::Router;
use axum::extract::Path;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use include_dir::{Dir, include_dir};
use quorate_statemachine::shard::data::hex;
use sha2::{Digest, Sha256};

static FILES: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/src/assets");

/// The folder of the files, as in `/assets/1a2b3c4d/style.css`.
static FOLDER: LazyLock<String> = LazyLock::new(|| {
    let mut hash = Sha256::new();
    for file in FILES.files().chain(FILES.dirs().flat_map(Dir::files)) {
        hash.update(file.contents());
    }
    format!("/assets/{}", hex(&hash.finalize()[..4]))
});

pub(super) fn folder() -> &'static str {
    &FOLDER
}

pub(super) fn routes() -> Router {
    Router::new().route("/assets/{version}/{*file}", get(file))
}

/// Serves the present files for the address of another version, too: during an upgrade, a page of one release can ask a node
/// of the other. Browsers then ask again later.
async fn file(Path((version, name)): Path<(String, String)>) -> Response {
    let Some(file) = FILES.get_file(&name) else { return StatusCode::NOT_FOUND.into_response() };
    let content_type = match name.rsplit('.').next() {
        Some("css") => "text/css; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("svg") => "image/svg+xml",
        Some("woff2") => "font/woff2",
        _ => "text/plain; charset=utf-8",
    };
    let is_present = folder().ends_with(&version);
    let keep = if is_present { "public, max-age=31536000, immutable" } else { "no-cache" };
    ([(header::CONTENT_TYPE, content_type), (header::CACHE_CONTROL, keep)], file.contents()).into_response()
}
