//! Requests over slow, overloaded and broken connections.

use std::sync::Mutex;
use std::time::Instant;

use futures_util::future::join_all;
use quorate_env::network::limits::{BODY_BYTES_MAX, PENDING_GROUP_REQUESTS_MAX};

use super::proxy::Proxy;
use super::*;

const SLOW: GroupId = GroupId::Shard(0);
const FAST: GroupId = GroupId::Shard(1);

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_group_does_not_block_another() {
    let (one, _two) = connected_pair(echo_or_hang()).await;
    let hanging: Vec<_> = (0..PENDING_GROUP_REQUESTS_MAX).map(|_| one.peers.call(2, SLOW, b"!".to_vec())).collect();
    let error = one.call(2, SLOW, b"!").await.unwrap_err();
    assert!(
        !error.may_have_run
            && error.why == "4096 requests to its replica of this group are already waiting for a response",
        "{error}"
    );
    let numbers = (0..1000_u32).map(|n| echo_number(&one, n));
    assert_eq!(join_all(numbers).await, (0..1000).collect::<Vec<_>>());
    assert_eq!(one.stats(2).pending_requests, PENDING_GROUP_REQUESTS_MAX);
    // Cancelled requests do not count.
    drop(hanging);
    assert_eq!(one.stats(2).pending_requests, 0);
    assert_eq!(one.call(2, SLOW, b"x").await.unwrap(), b"x");
    let stats = one.stats(2);
    assert!(stats.sent_bytes > 4000 && stats.queued_bytes == 0, "{stats:?}");
}

async fn echo_number(node: &TestNode, number: u32) -> u32 {
    let response = node.call(2, FAST, &number.to_be_bytes()).await.unwrap();
    u32::from_be_bytes(response.try_into().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_arrive_in_the_order_of_the_calls() {
    let received = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&received);
    let (one, _two) = connected_pair(Arc::new(move |_, body: Vec<u8>| {
        log.lock().unwrap().push(u32::from_be_bytes(body.clone().try_into().unwrap()));
        Box::pin(std::future::ready(body))
    }))
    .await;
    for round in 0..5 {
        let calls: Vec<_> =
            (0..3000_u32).map(|n| one.peers.call_in(Lane::Log, 2, FAST, n.to_be_bytes().to_vec())).collect();
        assert!(join_all(calls).await.iter().all(Result::is_ok), "round {round}");
        let mut received = received.lock().unwrap();
        assert!(received.iter().copied().eq(0..3000), "round {round}");
        received.clear();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn pending_requests_fail_when_the_connection_breaks() {
    let (one, two) = connected_pair(echo_or_hang()).await;
    let pending = one.peers.call(2, SLOW, b"!".to_vec());
    assert_eq!(one.call(2, FAST, b"x").await.unwrap(), b"x");
    let (address, start) = (two.address, Instant::now());
    drop(two);
    let error = pending.await.unwrap_err();
    assert!(error.may_have_run && error.peer == 2, "{error}");
    assert!(start.elapsed() < Duration::from_secs(5), "{:?}", start.elapsed());
    let error = one.call(2, SLOW, b"x").await.unwrap_err();
    assert!(!error.may_have_run, "{error}");

    // The node reconnects when the peer is back.
    let listener = TcpListener::bind(address).await.unwrap();
    let peers = Peers::new(local_node(2, address));
    let _listener = listen(&peers, listener, echo());
    one.wait_until_connected(2).await;
    assert_eq!(one.call(2, SLOW, b"!").await.unwrap(), b"!");
    assert_eq!(one.stats(2).connects, 2);
}

/// The network drops all packets in one or both directions. The connection to another peer is not affected.
#[tokio::test(flavor = "multi_thread")]
async fn a_connection_without_traffic_is_closed() {
    let (one, two, three) =
        (TestNode::start(1, echo()).await, TestNode::start(2, echo()).await, TestNode::start(3, echo()).await);
    let proxy = Proxy::start(two.address).await;
    one.put(2, proxy.address);
    one.put(3, three.address);
    one.wait_until_connected(3).await;
    for (requests, responses) in [(false, false), (false, true), (true, false)] {
        one.wait_until_connected(2).await;
        assert_eq!(one.call(2, FAST, b"x").await.unwrap(), b"x");
        proxy.forward(requests, responses);
        let start = Instant::now();
        let lost = one.peers.call(2, FAST, vec![7; 1 << 20]);
        for _ in 0..100 {
            assert_eq!(one.call(3, FAST, b"y").await.unwrap(), b"y");
        }
        let error = tokio::time::timeout(TIMEOUT, lost).await.unwrap().unwrap_err();
        assert!(error.may_have_run, "{error}");
        let duration = start.elapsed();
        assert!(duration < Duration::from_secs(4), "requests {requests}, responses {responses}: {duration:?}");
        proxy.forward(true, true);
    }
    one.wait_until_connected(2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn too_large_bodies_are_refused() {
    let (one, _two) = connected_pair(Arc::new(|_, body: Vec<u8>| {
        // The response to a single byte is too large.
        Box::pin(async move { if body.len() == 1 { vec![0; BODY_BYTES_MAX + 1] } else { body } })
    }))
    .await;
    let largest = vec![3; BODY_BYTES_MAX];
    assert!(one.call(2, FAST, &largest).await.unwrap() == largest);
    let error = one.call(2, FAST, &vec![3; BODY_BYTES_MAX + 1]).await.unwrap_err();
    assert!(!error.may_have_run, "{error}");
    assert_eq!(error.why, "the request has 18874369 bytes, more than the maximum of 18874368");
    let error = one.call(2, FAST, b"x").await.unwrap_err();
    assert!(
        error.may_have_run && error.why == "the response has 18874369 bytes, more than the maximum of 18874368",
        "{error}"
    );
    // The connection is still open.
    assert_eq!(one.call(2, FAST, b"xy").await.unwrap(), b"xy");
    assert_eq!(one.stats(2).connects, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_panic_of_the_peer_is_an_unknown_outcome() {
    let (one, _two) = connected_pair(Arc::new(|_, body: Vec<u8>| {
        Box::pin(async move {
            assert!(body != b"!", "this panic is part of the test");
            body
        })
    }))
    .await;
    let error = one.call(2, FAST, b"!").await.unwrap_err();
    assert!(error.may_have_run && error.why.contains("caused a panic"), "{error}");
    assert_eq!(one.call(2, FAST, b"x").await.unwrap(), b"x");
}

/// A node that has just started refuses other nodes for a moment, but already connects to them.
#[tokio::test(flavor = "multi_thread")]
async fn a_peer_that_connects_during_a_failing_attempt_is_tried_again_at_once() {
    let (one, (listener, address)) = (TestNode::start(1, echo()).await, bind().await);
    one.put(2, address);
    for _ in 0..5 {
        drop(listener.accept().await.unwrap());
    }
    let attempt = listener.accept().await.unwrap();
    super::super::lock(&one.peers.address_book)[&2].link.on_hello(&address.to_string()).unwrap();
    drop(attempt);
    let start = Instant::now();
    listener.accept().await.unwrap();
    // Otherwise it would wait for 0.8 seconds or more.
    assert!(start.elapsed() < Duration::from_millis(500), "{:?}", start.elapsed());
}
