//! Reads the caller, the body and the id of a change from a request.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::{FromRequest, FromRequestParts, RawPathParams, Request};
use axum::http::StatusCode;
use axum::http::request::Parts;
use futures_util::StreamExt;
use quorate_model::routes::{BodyKind, Received};
use quorate_proto::catalog::ChangeId;
use quorate_proto::{Caller, Code, Refusal};
use quorate_service::api::random_bytes;
use quorate_service::operations::{
    Auditor, BackupStarter, Human, Inspector, OperationError, Operations, Operator, Owner, Publisher, ServerOperator,
    StatusReader, Viewer,
};
use sha2::{Digest, Sha256};

/// The part of a file that is kept. It is larger than a valid document, whose parser reports the size limit.
const FILE_BYTES_MAX: usize = 2 << 20;
/// The rest of a larger file is read and discarded up to this size: a client that is disconnected while sending would
/// not see the error response.
const DISCARDED_BYTES_MAX: usize = 64 << 20;
/// axum's default limit for request bodies.
const BODY_BYTES_MAX: usize = 2 << 20;
const BODY_TIMEOUT: Duration = Duration::from_mins(1);

/// A kind of caller, such as an [`Operator`].
pub(super) trait Role: Sized + Send + 'static {
    /// Refuses other callers. `process` is the one in the path, so that its refusal comes before that of the body.
    fn admit(
        operations: &Operations,
        caller: &Arc<Caller>,
        process: Option<&str>,
    ) -> impl Future<Output = Result<Self, Refusal>> + Send;
}

macro_rules! role {
    ($role:ty: |$operations:pat_param, $caller:ident| $check:expr) => {
        impl Role for $role {
            async fn admit($operations: &Operations, $caller: &Arc<Caller>, _: Option<&str>) -> Result<Self, Refusal> {
                $check
            }
        }
    };
}

/// The roles whose rights may be for only some processes.
macro_rules! process_roles {
    ($($role:ty),+) => {$(
        impl Role for $role {
            async fn admit(operations: &Operations, caller: &Arc<Caller>, process: Option<&str>) -> Result<Self, Refusal> {
                let role: Self = operations.allow(caller).await?;
                process.map_or(Ok(()), |process| role.check(process))?;
                Ok(role)
            }
        }
    )+};
}

process_roles!(Owner, Publisher, Inspector, Viewer);
role!(Arc<Caller>: |_, caller| Ok(Arc::clone(caller)));
role!(Human: |_, caller| Human::new(caller));
role!(Auditor: |_, caller| Auditor::new(caller));
role!(Operator: |_, caller| Operator::new(caller));
role!(ServerOperator: |operations, caller| operations.server_operator(caller));
role!(StatusReader: |operations, caller| operations.status_reader(caller));
role!(BackupStarter: |operations, caller| operations.backup_starter(caller));

pub(super) async fn caller<C: Role>(operations: &Operations, parts: &mut Parts) -> Result<C, Refusal> {
    let path = RawPathParams::from_request_parts(parts, &()).await;
    let process = path.iter().flatten().find_map(|(name, value)| (name == "process").then_some(value));
    let caller =
        parts.extensions.get().ok_or_else(|| Refusal::new(Code::Forbidden, "The request is not authenticated."))?;
    C::admit(operations, caller, process).await
}

pub(super) async fn receive(parts: &mut Parts, body: Body, kind: Option<BodyKind>) -> Result<Received, Refusal> {
    let path = RawPathParams::from_request_parts(parts, &()).await;
    let path = path.map_err(|error| Refusal::new(Code::NotFound, error.body_text()))?;
    let parameters = path.iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    let query = parts.uri.query().unwrap_or_default().to_owned();
    Ok(Received { parameters, query, body: read_body(body, kind).await? })
}

pub(crate) const IDEMPOTENCY_KEY: &str = "Idempotency-Key";
const KEY_BYTES_MAX: usize = 255;

pub(super) fn change_id(parts: &Parts, body: &[u8]) -> Result<ChangeId, OperationError> {
    let mut values = parts.headers.get_all(IDEMPOTENCY_KEY).iter();
    let (Some(value), Some(caller)) = (values.next(), parts.extensions.get::<Arc<Caller>>()) else {
        return Ok(ChangeId { request: random_bytes()?, body: hash(body) });
    };
    let key = value.to_str().ok().filter(|key| key.len() <= KEY_BYTES_MAX && values.next().is_none());
    // The draft standard puts the key in quotes, but many clients do not.
    let key = key.map(|key| key.trim_matches('"')).filter(|key| !key.is_empty()).ok_or_else(|| {
        let message = format!("{IDEMPOTENCY_KEY}: must be one text of 1 to {KEY_BYTES_MAX} ASCII characters");
        Refusal::new(Code::Invalid, message)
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

async fn read_body(body: Body, kind: Option<BodyKind>) -> Result<Vec<u8>, Refusal> {
    let read = async {
        match kind {
            None => Ok(Vec::new()),
            Some(BodyKind::Json) => read_json(body).await,
            Some(BodyKind::File) => read_file(body).await,
        }
    };
    let timeout = |_| Refusal::new(Code::Invalid, format!("The request body did not arrive within {BODY_TIMEOUT:?}."));
    tokio::time::timeout(BODY_TIMEOUT, read).await.map_err(timeout)?
}

async fn read_json(body: Body) -> Result<Vec<u8>, Refusal> {
    Bytes::from_request(Request::new(body), &()).await.map(Vec::from).map_err(|error| match error.status() {
        StatusCode::PAYLOAD_TOO_LARGE => BodyKind::invalid(format!("body: larger than {BODY_BYTES_MAX} bytes")),
        _ => Refusal::new(Code::Invalid, error.body_text()),
    })
}

async fn read_file(body: Body) -> Result<Vec<u8>, Refusal> {
    let mut body = body.into_data_stream();
    let (mut file, mut discarded) = (Vec::new(), 0);
    while let Some(part) = body.next().await {
        let part = part
            .map_err(|e| Refusal::new(Code::Invalid, format!("The connection broke while the file was sent: {e}")))?;
        let (kept, rest) = part.split_at(part.len().min(FILE_BYTES_MAX - file.len()));
        file.extend_from_slice(kept);
        discarded += rest.len();
        if discarded > DISCARDED_BYTES_MAX {
            break;
        }
    }
    Ok(file)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_endless_body_times_out() {
        for kind in [BodyKind::File, BodyKind::Json] {
            let never = Body::from_stream(futures_util::stream::pending::<Result<Bytes, std::io::Error>>());
            assert_eq!(read_body(never, Some(kind)).await.unwrap_err().code, Code::Invalid);
        }
    }

    #[tokio::test]
    async fn the_size_limit_is_in_the_error() {
        let large = Body::from(vec![b' '; BODY_BYTES_MAX + 1]);
        let error = read_body(large, Some(BodyKind::Json)).await.unwrap_err();
        assert!(format!("{error:?}").contains("body: larger than 2097152 bytes"), "{error:?}");
    }
}
