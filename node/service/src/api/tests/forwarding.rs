//! A write whose first copy went to a former leader.

use std::sync::{Arc, Mutex};

use futures_util::FutureExt as _;
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::{Code, Command, GroupId, Outcome};
use quorate_raft::groups::{GroupState, Groups, LateAnswer, Leader, NoAnswer, Shards, Unavailable, async_trait};
use quorate_raft::memory::MemoryGroups;

use super::server::{TestServer, caller, page, simple};
use crate::api::{Api, Settings};

const START: &str = r#"{"process":"p1","inputs":{},"requestId":"r1"}"#;

/// Node 2 leads until it has failed to answer one request.
struct NewLeader(Arc<MemoryGroups>, Mutex<Option<NoAnswer>>);

#[async_trait]
impl Groups for NewLeader {
    fn shards(&self) -> Shards {
        self.0.shards()
    }

    async fn propose(&self, group: GroupId, command: Command) -> Result<Outcome, Unavailable> {
        self.0.propose(group, command).await
    }

    async fn state(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        self.0.state(group).await
    }

    fn leader(&self, _: GroupId) -> Leader {
        if self.1.lock().unwrap().is_some() { Leader::Node(2) } else { Leader::Here }
    }

    async fn send(&self, _: u64, _: GroupId, _: Vec<u8>) -> Result<Vec<u8>, NoAnswer> {
        Err(self.1.lock().unwrap().take().unwrap())
    }
}

fn retire(retired: bool) -> CatalogCommand {
    CatalogCommand::Retire { org: "demo".to_owned(), process: "p1".to_owned(), retired, by: "u_olga".to_owned() }
}

fn api(server: &TestServer, groups: Arc<dyn Groups>) -> Api {
    Api::new(groups, Settings::new("https://q.example"), Arc::clone(&server.clock))
}

#[test]
fn a_refusal_is_final_only_when_the_copy_at_the_former_leader_has_ended() {
    let server = TestServer::new();
    server.publish(&simple("p1"));
    server.catalog(retire(true));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    let start = |late: Option<LateAnswer>| {
        let no_answer = Mutex::new(Some(NoAnswer { why: "gone".to_owned(), late }));
        let api = api(&server, Arc::new(NewLeader(Arc::clone(&server.groups), no_answer)));
        runtime.block_on(api.call(&caller("a1"), "start_run", START)).unwrap().error_code
    };
    assert_eq!(start(None), Some(Code::NotFound), "the copy was never sent");
    assert_eq!(start(Some(async { true }.boxed())), Some(Code::NotFound), "the copy has ended");
    assert_eq!(start(Some(async { false }.boxed())), Some(Code::Retry), "the connection broke");
    assert_eq!(start(Some(std::future::pending().boxed())), Some(Code::Retry), "the former leader is silent");

    let (groups, former) = (Arc::clone(&server.groups), api(&server, Arc::clone(&server.groups) as _));
    let succeeds = async move {
        groups.propose(GroupId::Catalog, Command::Catalog(retire(false))).await.unwrap().unwrap();
        former.call(&caller("a1"), "start_run", START).await.unwrap().error_code.is_none()
    };
    assert_eq!(start(Some(succeeds.boxed())), None, "the copy took effect after the refusal");
    assert_eq!(page(&server.ok("a1", "list_runs", "{}")).0, 1);
}
