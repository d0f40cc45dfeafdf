//! Passes on a stream between two nodes that cannot connect to each other.
//!
//! For example, the link between nodes 1 and 2 is broken. Node 1 opens a second stream to node 3, with a hello for node 2 inside. Node 3
//! opens a second stream to node 2, and copies the batches in both directions. So the order of requests, the comparison of clocks and the
//! pings work as on a direct stream. Each lane is relayed by itself, over its own connections.
//!
//! A relay sends the stream along its own route, which can have a relay, too. So all nodes reach each other as long as some chain of links
//! joins them. Each node checks the signature of its neighbour.

use std::future::ready;

use futures_util::{StreamExt as _, stream};
use quorate_env::network::Frames;
use quorate_proto::peers::{Hello, RequestBatch, ResponseBatch};

use super::Peers;
use super::exchange::open_stream;

impl Peers {
    /// `relayed`: the hellos of all nodes that the stream has passed. `answer`: this node's hello for the last of them.
    pub(super) async fn relay(
        &self,
        receiver: u64,
        relayed: Vec<Hello>,
        answer: Hello,
        requests: Frames<RequestBatch>,
    ) -> Result<Frames<ResponseBatch>, String> {
        let route = self.route(receiver)?;
        // Routes change at different moments, so they can form a circle for a moment.
        if relayed.iter().any(|hello| hello.node == route.first_hop.node) {
            return Err("its route leads back".to_owned());
        }
        // If the link has begun to drop large packets, its idle stream lives on, but no new one opens. Only a failure finds another route.
        route.lanes.control.send_padding();
        let (first, responses) = open_stream(&self.local, &route.first_hop, relayed, requests).await?;
        let first = ResponseBatch { hello: Some(answer), ..first };
        Ok(stream::once(ready(Ok(first))).chain(responses).boxed())
    }
}
