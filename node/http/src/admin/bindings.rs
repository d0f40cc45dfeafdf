//! The bindings of processes (BINDINGS). Their revision is the `ETag`.

use std::sync::Arc;

use axum::http::header;
use axum::response::IntoResponse;
use quorate_model::routes::{Route, SetBindings, ShowBindings};
use quorate_service::operations::{Owner, Viewer};

use super::router::{AdminRouter, change_id, respond};

pub(super) fn add_routes(router: &mut AdminRouter) {
    router.raw(async |ops, caller: Viewer, ShowBindings { process, query }| {
        let present = ops.show_bindings(&caller, &process).await?;
        let etag = [(header::ETAG, format!("\"{}\"", present.revision()))];
        let content_type = if query.yaml { "application/yaml" } else { "application/json" };
        let body = if query.yaml { present.file.to_yaml() } else { present.file.to_json().to_string() };
        Ok((etag, [(header::CONTENT_TYPE, content_type)], body).into_response())
    });
    router.add::<Owner, SetBindings>(Arc::new(|ops, caller, parts, received| {
        Box::pin(async move {
            let SetBindings { process, mut query, body } = SetBindings::read(&received)?;
            if let Some(seen) = parts.headers.get(header::IF_MATCH).filter(|seen| *seen != "*") {
                // A proxy that compresses the answer marks its tag as weak.
                query.revision = Some(seen.to_str().unwrap_or_default().trim_start_matches("W/").to_owned());
            }
            let id = change_id::<SetBindings>(&parts, &received)?;
            respond::<<SetBindings as Route>::Answer>(ops.set_bindings(&caller, id, &process, &query, &body.0).await?)
        })
    }));
}
