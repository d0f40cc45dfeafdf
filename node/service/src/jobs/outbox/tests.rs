#![expect(clippy::unwrap_used, reason = "tests")]

use std::sync::{Arc, Mutex};

use agentprocess::json::Value;
use agentprocess::time::Timestamp;
use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use quorate_adapters::outbox::{Destination, Webhook};
use quorate_env::backoff::Backoff;
use quorate_env::clock::Clock;
use quorate_proto::{RunId, ShardedId};
use quorate_raft::memory::MemoryGroups;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::store::{MemoryStore, Store};
use sha2::Sha256;
use tokio::time::Instant;

use super::*;
use crate::api::tests::logs::log_of;

const SECRET: &[u8] = b"0123456789abcdef";

/// Headers and body of each request.
type Requests = Arc<Mutex<Vec<(HeaderMap, String)>>>;

/// A webhook that fails the first `failures` requests.
async fn receiver(failures: usize) -> (String, Requests) {
    let answer = move |count, _: &str| {
        if count <= failures { StatusCode::INTERNAL_SERVER_ERROR } else { StatusCode::NO_CONTENT }
    };
    receiver_with(answer).await
}

/// A webhook. `answer` gets the number of the request, starting at 1, and its body.
async fn receiver_with(
    answer: impl Fn(usize, &str) -> StatusCode + Clone + Send + Sync + 'static,
) -> (String, Requests) {
    let requests = Requests::default();
    let handler = async move |State(requests): State<Requests>, headers: HeaderMap, body: String| {
        let mut requests = requests.lock().unwrap();
        let status = answer(requests.len() + 1, &body);
        requests.push((headers, body));
        status
    };
    let router = Router::new().route("/hook", post(handler)).with_state(Arc::clone(&requests));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/hook", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, router).await });
    (url, requests)
}

/// `count` notifications in shard 0.
fn groups(count: u64) -> MemoryGroups {
    let groups = MemoryGroups::new(1, Arc::new(Clock::system()));
    let mut store = MemoryStore::default();
    for sequence in 1..=count {
        let notification = Notification {
            kind: "step_overdue".to_owned(),
            at: Timestamp(1_700_000_000_000),
            org: "demo".to_owned(),
            run: RunId(ShardedId { shard: 0, random: [7; 10] }),
            process: "p".to_owned(),
            step: format!("s{sequence}"),
            groups: vec!["g_ops".to_owned()],
            people: vec![],
            details: Value::Null,
        };
        store.put(Key::Outbox { sequence }.encode(), quorate_proto::codec::encode(&notification));
    }
    store.put(Key::OutboxNext.encode(), quorate_proto::codec::encode(&(count + 1)));
    groups.set_store(GroupId::Shard(0), store);
    groups
}

fn waiting(groups: &MemoryGroups) -> usize {
    read::outbox(&groups.store(GroupId::Shard(0)), 0, 20_000).unwrap().len()
}

fn webhook(url: &str) -> Live<dyn NotificationSender> {
    Live::fixed(Destination::Webhook(Webhook::new(url, SECRET, true).unwrap()))
        .map(|destination| Arc::new(destination.clone()) as _)
}

const SHORT: Backoff = Backoff::new(Duration::from_millis(5), Duration::from_millis(10));
const MINUTE: Backoff = Backoff::new(Duration::from_mins(1), Duration::from_mins(1));

fn sender<'a>(
    groups: &'a MemoryGroups,
    destination: &'a Live<dyn NotificationSender>,
    metrics: &'a OutboxMetrics,
    backoff: Backoff,
) -> Sender<'a, Notifications<'a>> {
    let shard = GroupId::Shard(0);
    let mut sender = Sender::new(groups, shard, Notifications { groups, shard, destination, metrics }, backoff);
    sender.pause = backoff;
    sender
}

/// Runs the outbox until only `rows` notifications wait.
async fn run_until(groups: &MemoryGroups, outbox: &mut Sender<'_, Notifications<'_>>, rows: usize) {
    tokio::time::timeout(Duration::from_secs(20), async {
        while waiting(groups) > rows {
            outbox.poll().await.unwrap();
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    })
    .await
    .unwrap();
}

/// The metrics in text format, as in `/metrics`.
fn encode(metrics: &OutboxMetrics) -> String {
    let mut registry = prometheus_client::registry::Registry::default();
    registry.register_collector(Box::new(metrics.clone()));
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
    text
}

#[tokio::test]
async fn requests_are_signed_and_retried() {
    let (url, requests) = receiver(2).await;
    let groups = groups(2);
    let (destination, metrics) = (webhook(&url), OutboxMetrics::default());
    run_until(&groups, &mut sender(&groups, &destination, &metrics, SHORT), 0).await;

    let requests = requests.lock().unwrap();
    let ids: Vec<_> = requests.iter().map(|(headers, _)| headers["x-quorate-id"].to_str().unwrap()).collect();
    assert_eq!(ids, ["n_0_1", "n_0_2", "n_0_1", "n_0_2"], "retries have the same id");
    for (headers, body) in requests.iter() {
        let mut mac = Hmac::<Sha256>::new_from_slice(SECRET).unwrap();
        mac.update(format!("{}.{body}", headers["x-quorate-timestamp"].to_str().unwrap()).as_bytes());
        let sent = headers["x-quorate-signature"].to_str().unwrap().strip_prefix("sha256=").unwrap();
        let byte = |at: usize| u8::from_str_radix(&sent[at..at + 2], 16).unwrap();
        let sent: Vec<u8> = (0..sent.len()).step_by(2).map(byte).collect();
        mac.verify_slice(&sent).unwrap();
        let header = |name: &str| headers[name].to_str().unwrap();
        assert_eq!(header("webhook-id"), header("x-quorate-id"));
        let mut mac = Hmac::<Sha256>::new_from_slice(SECRET).unwrap();
        mac.update(format!("{}.{}.{body}", header("webhook-id"), header("webhook-timestamp")).as_bytes());
        mac.verify_slice(&STANDARD.decode(header("webhook-signature").strip_prefix("v1,").unwrap()).unwrap()).unwrap();
        assert!(body.contains(r#""kind":"step_overdue""#) && body.contains(r#""organization":"demo""#), "{body}");
    }
}

#[tokio::test]
async fn accepted_notifications_are_removed_when_another_fails() {
    let (url, _) = receiver(1).await;
    let (groups, destination, metrics) = (groups(3), webhook(&url), OutboxMetrics::default());
    let mut outbox = sender(&groups, &destination, &metrics, Backoff::new(Duration::ZERO, Duration::ZERO));
    assert_eq!(outbox.poll().await, Ok(true));
    assert_eq!(waiting(&groups), 1);
    assert_eq!(outbox.poll().await, Ok(true));
    assert_eq!((waiting(&groups), outbox.poll().await), (0, Ok(false)));
}

/// 60 refused notifications, more than a batch, do not block the last one.
#[tokio::test]
async fn refused_notifications_do_not_block_others() {
    let is_accepted = |body: &str| body.contains(r#""step":"s61""#);
    let answer = move |_, body: &str| if is_accepted(body) { StatusCode::NO_CONTENT } else { StatusCode::BAD_REQUEST };
    let (url, requests) = receiver_with(answer).await;
    let (groups, destination, metrics) = (groups(61), webhook(&url), OutboxMetrics::default());
    let mut outbox = sender(&groups, &destination, &metrics, MINUTE);
    run_until(&groups, &mut outbox, 60).await;
    assert_eq!(requests.lock().unwrap().len(), 61, "one attempt each: the retries are not due yet");
    let text = encode(&metrics);
    for line in ["notifications_sent_total 1", "notifications_failed_total 60"] {
        assert!(text.contains(line), "{line} is not in {text}");
    }
}

#[tokio::test]
async fn an_unavailable_receiver_gets_one_request_per_pause() {
    let status = |count| if count > 3 { StatusCode::NO_CONTENT } else { StatusCode::SERVICE_UNAVAILABLE };
    let (url, requests) = receiver_with(move |count, _| status(count)).await;
    let (groups, destination, metrics) = (groups(40), webhook(&url), OutboxMetrics::default());
    let mut outbox = sender(&groups, &destination, &metrics, SHORT);
    assert_eq!(outbox.poll().await, Ok(false));
    assert_eq!(requests.lock().unwrap().len(), 1, "the first 503 ends the batch");
    run_until(&groups, &mut outbox, 0).await;
    assert_eq!(requests.lock().unwrap().len(), 43);
}

#[tokio::test]
async fn notifications_wait_for_an_unreachable_receiver() {
    // Nothing listens on port 9.
    let (groups, destination, metrics) = (groups(1), webhook("http://127.0.0.1:9/"), OutboxMetrics::default());
    let mut outbox = sender(&groups, &destination, &metrics, SHORT);
    assert_eq!(outbox.poll().await, Ok(false));
    assert_eq!(waiting(&groups), 1);
}

#[tokio::test]
async fn a_full_outbox_drops_the_oldest_notifications() {
    let rows = u64::try_from(ROWS_MAX).unwrap() + 3;
    let (groups, destination, metrics) = (groups(rows), webhook("http://127.0.0.1:9/"), OutboxMetrics::default());
    let mut outbox = sender(&groups, &destination, &metrics, MINUTE);
    for _ in 0..=rows / u64::try_from(READ_ROWS_MAX).unwrap() {
        outbox.poll().await.unwrap();
    }
    let first = read::outbox(&groups.store(GroupId::Shard(0)), 0, 1).unwrap()[0].0;
    assert_eq!((waiting(&groups), first), (ROWS_MAX, 4));
    assert!(encode(&metrics).contains("notifications_dropped_total 3"), "{}", encode(&metrics));
}

#[tokio::test]
async fn a_webhook_gets_the_pause_that_it_asks_for() {
    let busy = post(async || (StatusCode::TOO_MANY_REQUESTS, [("retry-after", "30")], "slow down"));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/hook?code=1", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, Router::new().route("/hook", busy)).await });
    let (groups, destination, metrics) = (groups(2), webhook(&url), OutboxMetrics::default());
    let (mut outbox, start) = (sender(&groups, &destination, &metrics, SHORT), Instant::now());
    assert_eq!(outbox.poll().await, Ok(false));
    assert!(outbox.paused_until >= start + Duration::from_secs(30));
}

#[tokio::test]
async fn a_logged_or_dropped_notification_shows_ids_and_no_run_data() {
    let groups = groups(1);
    let shard = GroupId::Shard(0);
    let destination = Live::fixed(Destination::Log).map(|destination| Arc::new(destination.clone()) as _);
    let metrics = OutboxMetrics::default();
    let outbox = Notifications { groups: &groups, shard, destination: &destination, metrics: &metrics };
    let (sequence, mut notification) = read::outbox(&groups.store(shard), 0, 1).unwrap().remove(0);
    notification.details = "canary".into();
    notification.people = vec!["canary@example.com".to_owned()];
    let run = notification.run.to_string();
    let log = log_of(async {
        Destination::Log.send("n", &notification).await.unwrap();
        outbox.discard(vec![(sequence, ("n".to_owned(), notification))]).await.unwrap();
    })
    .await;
    assert!(log.matches(&run).count() == 2 && !log.contains("canary"), "{log}");
}
