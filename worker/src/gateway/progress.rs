//! Sends progress to an agent while its request is open. Many clients restart their time limit at each notification.

use std::pin::pin;
use std::time::Duration;

use axum::http::request::Parts;
use rmcp::RoleServer;
use rmcp::model::ProgressNotificationParam;
use rmcp::service::RequestContext;
use tokio::sync::mpsc;
use tokio::time::{Instant, interval};
use tokio_util::sync::CancellationToken;

use super::cluster::Agent;
use crate::tools::{Progress, ProgressSender};

const QUEUE_LENGTH: usize = 64;
/// The interval of progress notifications. One client gives up after five seconds.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(4);

/// Marks a request whose client reads event streams.
#[derive(Clone)]
pub struct AcceptsEvents;

/// Runs `call`, and passes on what it sends to [`Agent::progress`].
pub async fn forward<T>(context: &RequestContext<RoleServer>, agent: &Agent, call: impl Future<Output = T>) -> T {
    let accepts_events =
        context.extensions.get::<Parts>().is_some_and(|parts| parts.extensions.get::<AcceptsEvents>().is_some());
    let Some(token) = context.meta.get_progress_token().filter(|_| accepts_events) else { return call.await };
    let (sender, mut queue) = mpsc::channel(QUEUE_LENGTH);
    drop(agent.progress.set(sender));
    let ended = CancellationToken::new();
    let call = async {
        let _ended = ended.drop_guard_ref();
        call.await
    };
    // Apart from the call, so that a client that stops reading keeps no slot of a tool server.
    let notify = async {
        loop {
            let Progress { done, total, message } = tokio::select! {
                biased;
                Some(progress) = queue.recv() => progress,
                () = ended.cancelled() => return,
            };
            let mut notification = ProgressNotificationParam::new(token.clone(), done);
            notification.total = total;
            notification.message = message;
            drop(context.peer.notify_progress(notification).await);
        }
    };
    tokio::join!(call, notify).0
}

/// Runs `wait`, and reports the seconds that it has taken so far.
pub async fn with_heartbeat<T>(sender: &ProgressSender, wait: impl Future<Output = T>) -> T {
    let start = Instant::now();
    let mut wait = pin!(wait);
    let mut ticks = interval(HEARTBEAT_INTERVAL);
    loop {
        let now = tokio::select! {
            biased;
            result = &mut wait => return result,
            now = ticks.tick() => now,
        };
        let message = Some("The call is not done yet.".to_owned());
        drop(sender.try_send(Progress { done: (now - start).as_secs_f64().round(), total: None, message }));
    }
}
