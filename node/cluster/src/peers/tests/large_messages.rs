//! Large requests and responses delay only their own kind.

use std::sync::atomic::{AtomicUsize, Ordering};

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use quorate_env::network::limits::{KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT, QUEUE_BYTES_MAX};
use tokio::time::{sleep, timeout};

use super::proxy::Proxy;
use super::*;

const RUN_BYTES: usize = 900 << 10;

async fn assert_echoes(one: &TestNode, lane: Lane) {
    let response = timeout(TIMEOUT, one.peers.call_in(lane, 2, CATALOG, b"x".to_vec())).await;
    assert_eq!(response.unwrap().unwrap(), b"x", "{lane:?}");
}

/// Node 1 reaches node 2 through the proxy.
async fn send_large_requests_slowly(one: &TestNode, proxy: &Proxy) {
    one.wait_until_connected(2).await;
    proxy.hold_back_after(RUN_BYTES / 2);
    let large = [Lane::Log, Lane::Calls].map(|lane| one.peers.call_in(lane, 2, CATALOG, vec![7; RUN_BYTES]));
    let mut large = join_all(large);
    // A ping behind these requests would time out meanwhile.
    sleep(2 * (KEEP_ALIVE_INTERVAL + KEEP_ALIVE_TIMEOUT)).await;
    assert_echoes(one, Lane::Control).await;
    assert_echoes(one, Lane::Calls).await;
    assert!((&mut large).now_or_never().is_none());
    assert_eq!(one.peers.pending_log_bytes(2), RUN_BYTES);

    proxy.hold_back_after(usize::MAX);
    for response in timeout(TIMEOUT, large).await.unwrap() {
        assert_eq!(response.unwrap().len(), RUN_BYTES);
    }
    assert_eq!((one.stats(2).connects, one.peers.pending_log_bytes(2)), (1, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn large_requests_on_a_slow_link_delay_no_heartbeat_and_break_no_connection() {
    let (one, two) = (TestNode::start(1, echo()).await, TestNode::start(2, echo()).await);
    let proxy = Proxy::start(two.address).await;
    one.put(2, proxy.address);
    send_large_requests_slowly(&one, &proxy).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_requests_behind_a_relay_delay_no_heartbeat_and_break_no_connection() {
    let (listener, address) = bind().await;
    let proxy = Proxy::start(address).await;
    // Its hello names the proxy, so that the relay keeps that address.
    let two = Peers::new(local_node(2, proxy.address));
    let _listener = listen(&two, listener, echo());
    let (one, relay) = (TestNode::start(1, echo()).await, TestNode::start(3, echo()).await);
    relay.put(2, proxy.address);
    two.put(3, &relay.address.to_string());
    one.put(3, relay.address);
    let (_silent, silent_address) = bind().await;
    one.put(2, silent_address);
    send_large_requests_slowly(&one, &proxy).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_large_responses_make_only_their_callers_wait() {
    const QUEUED_MAX: usize = QUEUE_BYTES_MAX / RUN_BYTES;
    const READERS: usize = 2 * QUEUED_MAX;
    let executed = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&executed);
    let handler: RequestHandler = Arc::new(move |_, body| {
        let response = if body == b"read" { vec![7; RUN_BYTES] } else { body };
        counter.fetch_add(1, Ordering::Relaxed);
        Box::pin(std::future::ready(response))
    });
    let (one, two) = (TestNode::start(1, echo()).await, TestNode::start(2, handler).await);
    let proxy = Proxy::start(two.address).await;
    one.put(2, proxy.address);
    one.wait_until_connected(2).await;

    proxy.hold_back_after(RUN_BYTES / 2);
    let reads: Vec<_> = (0..READERS).map(|_| one.peers.call(2, CATALOG, b"read".to_vec())).collect();
    let small_call = one.peers.call(2, CATALOG, b"x".to_vec());
    wait_for("all calls", || (executed.load(Ordering::Relaxed) > READERS).then_some(())).await;
    assert_echoes(&one, Lane::Control).await;
    assert_echoes(&one, Lane::Log).await;

    // Enough for the large responses that have left the queue, but not for those in it.
    proxy.hold_back_after(QUEUE_BYTES_MAX / 4);
    assert_eq!(timeout(TIMEOUT, small_call).await.unwrap().unwrap(), b"x");

    proxy.hold_back_after(usize::MAX);
    let lengths = join_all(reads.into_iter().map(|read| read.map(|response| response.unwrap().len())));
    assert_eq!(timeout(TIMEOUT, lengths).await.unwrap(), [RUN_BYTES; READERS]);
    let repeated = executed.load(Ordering::Relaxed) - READERS - 3;
    assert!((1..=READERS - QUEUED_MAX).contains(&repeated), "{repeated} responses found no room");
    assert_eq!(one.stats(2).connects, 1);
}
