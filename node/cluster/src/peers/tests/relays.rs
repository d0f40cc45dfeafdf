use super::proxy::Proxy;
use super::*;

/// Each node responds with its number. Node 1 reaches each other node through a proxy.
async fn cluster(size: u8) -> (Vec<TestNode>, Vec<Proxy>) {
    let (mut nodes, mut proxies) = (Vec::new(), Vec::new());
    for number in 1..=size {
        let handler: RequestHandler = Arc::new(move |_, _| Box::pin(std::future::ready(vec![number])));
        nodes.push(TestNode::start(number.into(), handler).await);
    }
    for (number, node) in (1..).zip(&nodes) {
        proxies.push(Proxy::start(node.address).await);
        nodes[0].put(number, proxies.last().unwrap().address);
    }
    (nodes, proxies)
}

/// Lets a node know a peer that it cannot connect to.
fn put_unreachable(node: &TestNode, peer: u64) {
    node.peers.put(peer, "127.0.0.1:1");
}

async fn wait_for_relay(node: &TestNode, peer: u64) -> u64 {
    wait_for("a relay", || node.stats(peer).broken_link).await.relay
}

#[tokio::test(flavor = "multi_thread")]
async fn a_third_node_relays_while_a_link_is_broken() {
    for (forwards_requests, forwards_responses) in [(false, true), (true, false)] {
        let (nodes, proxies) = cluster(3).await;
        nodes[2].put(2, nodes[1].address);
        nodes[1].put(3, nodes[2].address);
        nodes[0].wait_until_connected(2).await;
        proxies[1].forward(forwards_requests, forwards_responses);
        assert_eq!(wait_for_relay(&nodes[0], 2).await, 3);
        assert_eq!(nodes[0].call(2, CATALOG, b"x").await, Ok(vec![2]));
        assert!(nodes[0].peers.disconnected().is_empty() && nodes[0].peers.releases().contains_key(&2));

        // A link that has just come back may flap, so the relay stays. Without the relay, the link is used at once.
        let connects = nodes[0].stats(2).connects;
        proxies[1].forward(true, true);
        wait_for("the direct connection", || (nodes[0].stats(2).connects > connects).then_some(())).await;
        assert!(nodes[0].stats(2).broken_link.is_some());
        proxies[2].forward(false, false);
        wait_for("the end of the relay", || nodes[0].stats(2).broken_link.is_none().then_some(())).await;
        assert_eq!(nodes[0].call(2, CATALOG, b"x").await, Ok(vec![2]));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_passes_several_relays_and_ends_when_its_sender_is_removed() {
    let (nodes, _proxies) = cluster(4).await;
    for (node, peer) in [(0, 3), (0, 4), (1, 4)] {
        put_unreachable(&nodes[node], peer);
    }
    for (node, peer) in [(1, 3), (2, 2), (2, 4), (3, 3)] {
        nodes[node].put(peer, nodes[usize::try_from(peer).unwrap() - 1].address);
    }
    for peer in [3, 4] {
        assert_eq!(wait_for_relay(&nodes[0], peer).await, 2);
    }
    assert_eq!(nodes[0].call(4, CATALOG, b"x").await, Ok(vec![4]));
    assert!(nodes[0].peers.exited().is_empty(), "a firewall can refuse the connections to a node that runs");

    nodes[3].peers.remove(1);
    wait_for("the refusal", || nodes[0].stats(4).disconnected).await;
    assert!(!nodes[0].call(4, CATALOG, b"x").await.unwrap_err().may_have_run);
}

#[tokio::test(flavor = "multi_thread")]
async fn relays_are_asked_again_while_one_is_still_silent() {
    let (nodes, proxies) = cluster(4).await;
    for peer in 2..=4 {
        nodes[0].wait_until_connected(peer).await;
    }
    nodes[1].put(4, nodes[3].address);
    // Node 3 is silent, and node 4 refuses until it knows node 2.
    proxies[2].ignore_new_connections();
    put_unreachable(&nodes[0], 2);
    wait_for("a second request beside the first", || (proxies[2].waiting_connections() > 1).then_some(())).await;
    nodes[3].put(2, nodes[1].address);
    assert_eq!(wait_for_relay(&nodes[0], 2).await, 4);
    assert_eq!(nodes[0].call(2, CATALOG, b"x").await, Ok(vec![2]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_relay_does_not_make_its_client_think_that_it_was_removed() {
    let (nodes, _proxies) = cluster(3).await;
    put_unreachable(&nodes[0], 2);
    nodes[2].put(2, nodes[1].address);
    nodes[1].put(3, nodes[2].address);
    wait_for_relay(&nodes[0], 2).await;
    nodes[1].peers.remove(3);
    wait_for("the refusal", || nodes[0].stats(2).disconnected).await;
    wait_for("the removal", || nodes[2].peers.is_refused().then_some(())).await;
    assert!(!nodes[0].peers.is_refused());
}
