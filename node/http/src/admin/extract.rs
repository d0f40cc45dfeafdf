//! Extractors of request data. Unlike those of axum, they return the error responses of this API.

use std::sync::Arc;
use std::time::Duration;

use agentprocess::json;
use axum::body::{Body, Bytes};
use axum::extract::{FromRequest, FromRequestParts, Path, Query, RawPathParams, Request};
use axum::http::StatusCode;
use axum::http::request::Parts;
use futures_util::StreamExt;
use quorate_proto::catalog::ChangeId;
use quorate_proto::{Caller, Code};
use quorate_service::api::random_bytes;
use quorate_service::operations::{
    Auditor, BackupStarter, Human, Inspector, OperationError, Operator, Owner, Publisher, ServerOperator, StatusReader,
    Viewer,
};
use serde::de::DeserializeOwned;
use sha2::{Digest, Sha256};

use super::Admin;
use super::error::AdminError;

/// The part of a file that is kept. It is larger than a valid document, whose parser reports the size limit.
const FILE_BYTES_MAX: usize = 2 << 20;
/// The rest of a larger file is read and discarded up to this size: a client that is disconnected while sending would
/// not see the error response.
const DISCARDED_BYTES_MAX: usize = 64 << 20;
/// axum's default limit for request bodies.
const BODY_BYTES_MAX: usize = 2 << 20;
const BODY_TIMEOUT: Duration = Duration::from_mins(1);

/// A caller who has the rights of `T`. Put it before the other extractors, so that other callers are refused whatever they send,
/// and their body is not read.
pub(super) struct Allowed<T>(pub(super) T);

macro_rules! allowed {
    ($role:ty: |$operations:pat_param, $caller:ident| $check:expr) => {
        impl FromRequestParts<Arc<Admin>> for Allowed<$role> {
            type Rejection = AdminError;

            async fn from_request_parts(parts: &mut Parts, admin: &Arc<Admin>) -> Result<Self, AdminError> {
                let $operations = &admin.operations;
                let $caller = caller(parts)?;
                Ok(Self($check?))
            }
        }
    };
}

/// Defines an extractor that also checks the process in the path, so that its refusal comes before that of the body.
macro_rules! allowed_for_process {
    ($($role:ty),+) => {$(
        impl FromRequestParts<Arc<Admin>> for Allowed<$role> {
            type Rejection = AdminError;

            async fn from_request_parts(parts: &mut Parts, admin: &Arc<Admin>) -> Result<Self, AdminError> {
                let role: $role = admin.operations.allow(caller(parts)?).await?;
                let path = RawPathParams::from_request_parts(parts, admin).await;
                if let Some((_, process)) = path.iter().flatten().find(|(name, _)| *name == "process") {
                    role.check(process)?;
                }
                Ok(Self(role))
            }
        }
    )+};
}

allowed_for_process!(Owner, Publisher, Inspector, Viewer);
allowed!(Human: |_, caller| Human::new(caller));
allowed!(Auditor: |_, caller| Auditor::new(caller));
allowed!(Operator: |_, caller| Operator::new(caller));
allowed!(ServerOperator: |operations, caller| operations.server_operator(caller));
allowed!(StatusReader: |operations, caller| operations.status_reader(caller));
allowed!(BackupStarter: |operations, caller| operations.backup_starter(caller));

fn caller(parts: &Parts) -> Result<&Arc<Caller>, AdminError> {
    parts.extensions.get().ok_or_else(|| AdminError::new(Code::Forbidden, "The request is not authenticated."))
}

pub(crate) const IDEMPOTENCY_KEY: &str = "Idempotency-Key";
const KEY_BYTES_MAX: usize = 255;

fn change_id(parts: &Parts, body: &[u8]) -> Result<ChangeId, AdminError> {
    let mut values = parts.headers.get_all(IDEMPOTENCY_KEY).iter();
    let (Some(value), Some(caller)) = (values.next(), parts.extensions.get::<Arc<Caller>>()) else {
        return Ok(ChangeId { request: random_bytes().map_err(OperationError::from)?, body: hash(body) });
    };
    let key = value.to_str().ok().filter(|key| key.len() <= KEY_BYTES_MAX && values.next().is_none());
    // The draft standard puts the key in quotes, but many clients do not.
    let key = key.map(|key| key.trim_matches('"')).filter(|key| !key.is_empty()).ok_or_else(|| {
        let message = format!("{IDEMPOTENCY_KEY}: must be one text of 1 to {KEY_BYTES_MAX} ASCII characters");
        AdminError::new(Code::Invalid, message)
    })?;
    // Another node, maybe of another version, must get the same id.
    let request = serde_json::json!([caller.org, caller.id, parts.method.as_str(), parts.uri.path(), key]);
    Ok(ChangeId { request: hash(request.to_string().as_bytes()), body: hash(body) })
}

fn hash(bytes: &[u8]) -> [u8; 16] {
    let mut hash = [0; 16];
    hash.copy_from_slice(&Sha256::digest(bytes)[..16]);
    hash
}

/// A change without a body. Its options are in the query.
pub(super) struct EmptyChange(pub ChangeId);

impl<S: Send + Sync> FromRequestParts<S> for EmptyChange {
    type Rejection = AdminError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, AdminError> {
        change_id(parts, parts.uri.query().unwrap_or_default().as_bytes()).map(Self)
    }
}

pub(super) struct QueryParams<T>(pub T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequestParts<S> for QueryParams<T> {
    type Rejection = AdminError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, AdminError> {
        let query = Query::from_request_parts(parts, state).await;
        query.map(|Query(value)| Self(value)).map_err(|e| AdminError::new(Code::Invalid, e.body_text()))
    }
}

pub(super) struct PathParams<T>(pub T);

impl<T: DeserializeOwned + Send, S: Send + Sync> FromRequestParts<S> for PathParams<T> {
    type Rejection = AdminError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, AdminError> {
        let path = Path::from_request_parts(parts, state).await;
        path.map(|Path(value)| Self(value)).map_err(|e| AdminError::new(Code::NotFound, e.body_text()))
    }
}

const DEPTH_MAX: usize = 16;

/// A change with a JSON body. An empty body means `{}`. Duplicate keys are an error, for example two groups for one role.
pub(super) struct JsonChange<T>(pub ChangeId, pub T);

impl<T: DeserializeOwned, S: Send + Sync> FromRequest<S> for JsonChange<T> {
    type Rejection = AdminError;

    async fn from_request(request: Request, state: &S) -> Result<Self, AdminError> {
        let error = |issue| AdminError::invalid("The request body is invalid.", vec![issue]);
        let (parts, body) = request.into_parts();
        let bytes = in_time(Bytes::from_request(Request::from_parts(parts.clone(), body), state)).await?;
        let bytes = bytes.map_err(|e| match e.status() {
            StatusCode::PAYLOAD_TOO_LARGE => error(format!("body: larger than {BODY_BYTES_MAX} bytes")),
            _ => AdminError::new(Code::Invalid, e.body_text()),
        })?;
        let text: &[u8] = if bytes.is_empty() { b"{}" } else { &bytes };
        json::parse(text, DEPTH_MAX).map_err(|e| error(e.to_string()))?;
        let read = serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_slice(text));
        Ok(Self(change_id(&parts, &bytes)?, read.map_err(|e| error(e.to_string()))?))
    }
}

/// A change with a file as its body. If the file is too large, only its start.
pub(super) struct FileChange(pub ChangeId, pub Vec<u8>);

impl<S: Send + Sync> FromRequest<S> for FileChange {
    type Rejection = AdminError;

    async fn from_request(request: Request, _: &S) -> Result<Self, AdminError> {
        let (parts, body) = request.into_parts();
        let file = in_time(read_file(body)).await??;
        Ok(Self(change_id(&parts, &file)?, file))
    }
}

async fn read_file(body: Body) -> Result<Vec<u8>, AdminError> {
    let mut body = body.into_data_stream();
    let (mut file, mut discarded) = (Vec::new(), 0);
    while let Some(part) = body.next().await {
        let part = part.map_err(|e| {
            AdminError::new(Code::Invalid, format!("The connection broke while the file was sent: {e}"))
        })?;
        let (kept, rest) = part.split_at(part.len().min(FILE_BYTES_MAX - file.len()));
        file.extend_from_slice(kept);
        discarded += rest.len();
        if discarded > DISCARDED_BYTES_MAX {
            break;
        }
    }
    Ok(file)
}

async fn in_time<T>(body: impl Future<Output = T>) -> Result<T, AdminError> {
    let timeout =
        |_| AdminError::new(Code::Invalid, format!("The request body did not arrive within {BODY_TIMEOUT:?}."));
    tokio::time::timeout(BODY_TIMEOUT, body).await.map_err(timeout)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use axum::response::IntoResponse;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_endless_body_times_out() {
        let never = || {
            let stream = futures_util::stream::pending::<Result<Bytes, std::io::Error>>();
            Request::new(Body::from_stream(stream))
        };
        let errors = [
            FileChange::from_request(never(), &()).await.map(|_| ()).unwrap_err(),
            JsonChange::<serde_json::Value>::from_request(never(), &()).await.map(|_| ()).unwrap_err(),
        ];
        for error in errors {
            assert_eq!(error.into_response().status(), StatusCode::UNPROCESSABLE_ENTITY);
        }
    }

    #[tokio::test]
    async fn the_size_limit_is_in_the_error() {
        let large = Request::new(Body::from(vec![b' '; BODY_BYTES_MAX + 1]));
        let error = JsonChange::<serde_json::Value>::from_request(large, &()).await.map(|_| ()).unwrap_err();
        assert!(format!("{error:?}").contains("body: larger than 2097152 bytes"), "{error:?}");
    }
}
