//! Limits the number of requests between nodes for one API call.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use agentprocess::json::{self, Value};
use futures_util::future::BoxFuture;
use quorate_env::clock::Clock;
use quorate_env::engine::memory::Memory;
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::{Caller, CallerKind, Command, GroupId, RunId};
use quorate_raft::direct_calls::TestNetwork;
use quorate_raft::groups::Groups as _;
use quorate_raft::raft::{Options, PeerCallError, RaftGroups, Transport, request_kind};
use quorate_testing::drafts::import_draft;

use crate::api::{Api, Settings};
use crate::standing::ServiceState;

const SHARDS: u16 = 5;

/// Sender, receiver and kind.
type SentRequest = (u64, u64, &'static str);

/// Records the requests that a call waits for.
struct RecordingTransport {
    from: u64,
    network: TestNetwork,
    sent: Arc<Mutex<Vec<SentRequest>>>,
}

impl Transport for RecordingTransport {
    fn call(&self, peer: u64, group: GroupId, request: Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, PeerCallError>> {
        let kind = request_kind(&request).filter(|kind| ["api", "propose", "read"].contains(kind));
        self.sent.lock().unwrap().extend(kind.map(|kind| (self.from, peer, kind)));
        self.network.call(peer, group, request)
    }
}

/// Five nodes with five shards. Each shard has three replicas.
struct Cluster {
    nodes: Vec<(Arc<RaftGroups>, Arc<Api>)>,
    sent: Arc<Mutex<Vec<SentRequest>>>,
}

fn caller() -> Caller {
    Caller::new("o", CallerKind::Agent, "a1")
}

impl Cluster {
    async fn start() -> Self {
        let (network, sent) = (TestNetwork::default(), Arc::default());
        let hosts: BTreeMap<_, BTreeSet<u64>> = (0..SHARDS)
            .map(|shard| (GroupId::Shard(shard), (0..3).map(|n| u64::from((shard + n) % 5) + 1).collect()))
            .collect();
        let mut nodes = Vec::new();
        for node in 1..=5 {
            let transport = Arc::new(RecordingTransport {
                from: node,
                network: network.transport_of(node),
                sent: Arc::clone(&sent),
            });
            let clock = Arc::new(Clock::system());
            let alone = Options::alone(SHARDS, Arc::clone(&clock), Arc::new(Memory::new()));
            let groups = network.start_placed(&hosts, Options { node, transport, ..alone }).await;
            let api = Arc::new(Api::new(Arc::clone(&groups) as _, Settings::new("https://q.example"), clock));
            let served = Arc::downgrade(&api);
            groups.set_api(Box::new(move |request| {
                let api = served.upgrade().unwrap();
                Box::pin(async move { api.serve(&request).await })
            }));
            nodes.push((groups, api));
        }
        let cluster = Self { nodes, sent };
        cluster.publish().await;
        // The first calls send more requests: each node has to find the leaders and the signing key.
        for node in 0..5 {
            // A node answers `retry` until it has got the catalog.
            let has_catalog = async {
                while ServiceState::read(&*cluster.nodes[node].0).is_err() {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
            };
            tokio::time::timeout(Duration::from_mins(1), has_catalog).await.unwrap();
            for _ in 0..200 {
                cluster.call(node, "get_work", "{}").await;
                if cluster.take_sent().len() <= 4 {
                    break;
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        }
        cluster
    }

    async fn publish(&self) {
        let (org, process, roles, by) = ("o".to_owned(), "p".to_owned(), BTreeMap::new(), "u".to_owned());
        let publish = CatalogCommand::Publish { org, process, roles, escalations: None, by, hash: None };
        for command in [import_draft(), publish] {
            self.nodes[0].0.propose(GroupId::Catalog, Command::Catalog(command)).await.unwrap().unwrap();
        }
    }

    async fn call(&self, node: usize, tool: &str, arguments: &str) -> Value {
        let envelope = self.nodes[node].1.call(&caller(), tool, arguments).await.unwrap();
        let envelope = json::parse(envelope.text.as_bytes(), 100).unwrap();
        envelope.as_object().unwrap().get("data").unwrap_or_else(|| panic!("{tool}: {envelope}")).clone()
    }

    /// The requests since the last call of this function.
    fn take_sent(&self) -> Vec<SentRequest> {
        std::mem::take(&mut *self.sent.lock().unwrap())
    }
}

fn text(value: &Value, path: &[&str]) -> String {
    let found = path.iter().try_fold(value, |value, key| value.as_object()?.get(key));
    found.and_then(Value::as_str).unwrap_or_else(|| panic!("no {path:?} in {value}")).to_owned()
}

/// A list asks each other node at most once. A call about a run is forwarded at most once. Its request id may need one
/// more request, and each shard with cited files one.
#[tokio::test(flavor = "multi_thread")]
async fn api_calls_send_few_requests() {
    let cluster = Cluster::start().await;
    let mut forwarded = false;
    for node in 0..5 {
        let start = format!(r#"{{"process":"p","inputs":{{}},"requestId":"s{node}"}}"#);
        let run = text(&cluster.call(node, "start_run", &start).await, &["run", "id"]);
        cluster.take_sent();
        let work = cluster.call(node, "get_work", "{}").await;
        assert_eq!(work.as_object().unwrap().get("items").unwrap().as_array().unwrap().len(), 1);
        let sent = cluster.take_sent();
        let to: BTreeSet<_> = sent.iter().map(|(from, to, _)| (from, to)).collect();
        assert!(to.len() == sent.len() && sent.iter().all(|(from, ..)| *from == node as u64 + 1), "{sent:?}");

        let claim = format!(r#"{{"runId":"{run}","stepId":"a","requestId":"c{node}"}}"#);
        let token = text(&cluster.call((node + 2) % 5, "claim", &claim).await, &["token"]);
        check_sent(&cluster.take_sent(), 0);
        let hello = format!(r#"{{"fileName":"f","contentType":"t","contentBase64":"aGVsbG8=","requestId":"u{node}"}}"#);
        let uploaded = text(&cluster.call(node, "upload", &hello).await, &["id"]);
        cluster.take_sent();
        let submit = format!(
            r#"{{"token":"{token}","output":{{}},"evidence":[{{"kind":"file","ref":"{uploaded}"}}],"summary":"s","requestId":"w{node}"}}"#
        );
        let view = cluster.call((node + 3) % 5, "submit", &submit).await;
        assert_eq!(text(&view, &["run", "state"]), "ended");
        forwarded |= check_sent(&cluster.take_sent(), 1);
        assert!(run.parse::<RunId>().is_ok());
    }
    assert!(forwarded);
    for (groups, _) in &cluster.nodes {
        groups.shutdown().await;
    }
}

/// `files` is the number of shards with cited files. Returns whether the call was forwarded.
fn check_sent(sent: &[SentRequest], files: usize) -> bool {
    let api = sent.iter().filter(|(.., kind)| *kind == "api").count();
    let proposed = sent.iter().filter(|(.., kind)| *kind == "propose").count();
    assert!(api <= 1 + files && proposed <= 1 && api + proposed == sent.len(), "{sent:?}");
    api > 0
}
