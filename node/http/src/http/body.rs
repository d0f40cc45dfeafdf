//! Reads the body of a request within limits of size and time.

use std::time::Duration;

use axum::body::{Body, Bytes, HttpBody};
use axum::http::StatusCode;
use http_body_util::BodyExt as _;
use quorate_proto::Caller;
use tokio::time::timeout_at;

use super::argument_filter::ArgumentFilter;
use super::memory_budget::{MemoryBudget, MemoryPermit, SMALL_BYTES};
use super::transfer::TransferDeadline;

/// Up to this multiple of the limit, a body that is too large is read and dropped: most clients read no response before
/// they have sent the whole request.
const DRAIN_FACTOR: usize = 4;

pub enum RequestBody {
    Complete(Bytes, MemoryPermit),
    /// A body over the size limit: the message without the arguments of its call.
    WithoutArguments(Bytes),
    TooLarge,
}

pub struct BodyReader {
    /// Maximum size of a body. Longer ones are not kept.
    pub bytes_max: usize,
    /// How long a transfer may stall. See [`TransferDeadline::new`].
    pub stall_timeout: Duration,
    pub memory: MemoryBudget,
}

impl BodyReader {
    pub fn new(bytes_max: usize, stall_timeout: Duration) -> Self {
        Self { bytes_max, stall_timeout, memory: MemoryBudget::default() }
    }

    /// Reads a body, once there is memory for it. Fails with 408 if the client is too slow.
    pub async fn read(&self, mut body: Body, caller: &Caller) -> Result<RequestBody, StatusCode> {
        let (max, mut pace) = (self.bytes_max, TransferDeadline::new(self.stall_timeout));
        let drained_max = max.saturating_mul(DRAIN_FACTOR);
        // The stated length, or 0.
        let stated = usize::try_from(body.size_hint().lower()).unwrap_or(usize::MAX);
        if stated > drained_max {
            return Ok(RequestBody::TooLarge);
        }
        let (mut complete, mut permit) = (Vec::new(), None);
        let mut filter = (stated > max).then(ArgumentFilter::default);
        let mut length = 0usize;
        while let Some(frame) =
            timeout_at(pace.deadline, body.frame()).await.map_err(|_| StatusCode::REQUEST_TIMEOUT)?
        {
            let Ok(data) = frame.map_err(|_| StatusCode::BAD_REQUEST)?.into_data() else { continue };
            pace.add(data.len());
            length = length.saturating_add(data.len());
            if length > drained_max {
                return Ok(RequestBody::TooLarge);
            }
            if filter.is_none() && length > max {
                filter.insert(ArgumentFilter::default()).push(&std::mem::take(&mut complete));
                permit = None;
            }
            if let Some(filter) = &mut filter {
                filter.push(&data);
                continue;
            }
            if permit.is_none() && length > SMALL_BYTES {
                // A body without a stated length may have any length up to the limit.
                let reserved = self.memory.reserve_body(caller, if stated > 0 { stated } else { max });
                permit = pace.pause(reserved).await.map_err(|_| StatusCode::SERVICE_UNAVAILABLE)?;
                complete.reserve_exact(stated.saturating_sub(complete.len()));
            }
            complete.extend_from_slice(&data);
        }
        let Some(filter) = filter else { return Ok(RequestBody::Complete(complete.into(), permit)) };
        Ok(filter.finish().map_or(RequestBody::TooLarge, |message| RequestBody::WithoutArguments(message.into())))
    }
}
