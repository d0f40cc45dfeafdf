//! The results of pipelined appends.

use std::collections::VecDeque;
use std::sync::Mutex;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, stream};
use openraft::entry::RaftEntry as _;
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, AppendError};
use quorate_proto::codec;

use super::super::PeerCallError;
use super::super::message::Response;
use super::super::network::{COMMIT_WAIT, PIPELINED_APPENDS_MAX, PeerClient, RpcError};
use super::super::type_config::{AppendResult, LogEntry, LogId, TypeConfig, Vote};
use super::super::wire::AppendResponse;
use super::*;

const SUCCESS: Response = Response::AppendEntries(AppendResponse::Success);

/// Returns prepared responses. Later ones are ready earlier.
struct PreparedResponses {
    calls: Mutex<usize>,
    responses: Mutex<VecDeque<Result<Response, PeerCallError>>>,
}

impl Transport for PreparedResponses {
    fn call(&self, _: u64, _: GroupId, _: Vec<u8>) -> BoxFuture<'static, Result<Vec<u8>, PeerCallError>> {
        *self.calls.lock().unwrap() += 1;
        let response = self.responses.lock().unwrap().pop_front().unwrap();
        let remaining = self.responses.lock().unwrap().len();
        Box::pin(async move {
            for _ in 0..remaining {
                tokio::task::yield_now().await;
            }
            response.map(|response| codec::encode(&response))
        })
    }
}

fn log_id(index: u64) -> LogId {
    LogId::new(Vote::new_committed(1, 1).leader_id, index)
}

/// An append of one blank entry.
fn append(previous: u64) -> AppendEntriesRequest<TypeConfig> {
    let entry = LogEntry::new_blank(log_id(previous + 1));
    let (vote, prev_log_id) = (Vote::new_committed(1, 1), (previous > 0).then(|| log_id(previous)));
    AppendEntriesRequest { vote, prev_log_id, entries: vec![entry], leader_commit: None }
}

fn client(responses: Vec<Result<Response, PeerCallError>>) -> (PeerClient, Arc<PreparedResponses>) {
    let prepared = Arc::new(PreparedResponses { calls: Mutex::new(0), responses: Mutex::new(responses.into()) });
    let transport = Arc::clone(&prepared) as _;
    let (group, shared, metrics) = (GroupId::Catalog, Arc::default(), Arc::default());
    let (engine, has_marks) = (Arc::new(quorate_env::engine::memory::Memory::new()), true.into());
    (
        PeerClient { engine, transport, node: 1, group, target: 2, shared, metrics, last_heartbeat: None, has_marks },
        prepared,
    )
}

/// Sends one append for each response. Returns the results, and the number of calls.
async fn run(responses: Vec<Result<Response, PeerCallError>>) -> (Vec<Result<AppendResult, RpcError>>, usize) {
    let appends: Vec<_> = (0..).map(append).take(responses.len()).collect();
    let (client, prepared) = client(responses);
    let results = client.pipeline_appends(stream::iter(appends), Duration::from_millis(10)).collect().await;
    let calls = *prepared.calls.lock().unwrap();
    (results, calls)
}

#[tokio::test]
async fn results_have_the_order_of_the_appends() {
    let (results, calls) = run((0..20).map(|_| Ok(SUCCESS)).collect()).await;
    let matching: Vec<_> = results.into_iter().map(|result| result.unwrap().unwrap().unwrap().index()).collect();
    assert_eq!((matching, calls), ((1..=20).collect(), 20));
}

#[tokio::test]
async fn the_stream_ends_after_an_append_without_complete_success() {
    let conflict = || Ok(Response::AppendEntries(AppendResponse::Conflict));
    let (results, calls) = run(vec![Ok(SUCCESS), conflict(), Ok(SUCCESS), Ok(SUCCESS)]).await;
    assert_eq!(calls, 4, "they were sent together");
    let [Ok(Ok(first)), Ok(Err(AppendError::Conflict { log_id: at, .. }))] = results.as_slice() else {
        panic!("{results:?}");
    };
    assert_eq!((*first, *at), (Some(log_id(1)), log_id(1)));

    let higher = Vote::new(7, 3);
    let rejected = Ok(Response::AppendEntries(AppendResponse::HigherVote(higher.into())));
    let (results, _) = run(vec![rejected, Ok(SUCCESS)]).await;
    assert!(matches!(results.as_slice(), [Ok(Err(AppendError::HigherVote(vote)))] if *vote == higher));

    let matching = Some(log_id(0));
    let partial = Ok(Response::AppendEntries(AppendResponse::PartialSuccess(matching.map(Into::into))));
    let (results, _) = run(vec![partial, Ok(SUCCESS)]).await;
    assert!(matches!(results.as_slice(), [Ok(Ok(matched))] if *matched == matching), "{results:?}");

    let error = Err(PeerCallError { peer: 2, may_have_run: true, why: "gone".to_owned() });
    let failed = Ok(Response::Failed("stopped".to_owned()));
    for response in [error, failed] {
        let (results, _) = run(vec![Ok(SUCCESS), response, Ok(SUCCESS)]).await;
        assert!(matches!(results.as_slice(), [Ok(Ok(_)), Err(RPCError::Unreachable(_))]), "{results:?}");
    }
}

#[tokio::test]
async fn invalid_responses_are_errors() {
    let conflict_at_start = Response::AppendEntries(AppendResponse::Conflict);
    for response in [conflict_at_start, Response::Done] {
        let (results, _) = run(vec![Ok(response)]).await;
        assert!(matches!(results.as_slice(), [Err(RPCError::Network(_))]), "{results:?}");
    }
}

#[tokio::test]
async fn the_number_of_pipelined_appends_is_limited() {
    let (client, prepared) = client((0..20).map(|_| Ok(SUCCESS)).collect());
    let mut results = client.pipeline_appends(stream::iter((0..20).map(append)), Duration::from_millis(10));
    assert!(results.next().now_or_never().is_none());
    assert_eq!(*prepared.calls.lock().unwrap(), PIPELINED_APPENDS_MAX);
}

#[tokio::test(start_paused = true)]
async fn a_commit_of_the_catalog_waits_for_the_next_append_only_after_several_entries() {
    let with = |previous: u64, count: u64| {
        let entries = (1..=count).map(|n| LogEntry::new_blank(log_id(previous + n))).collect();
        AppendEntriesRequest { entries, ..append(previous) }
    };
    let appends = [with(1, 1), with(2, 0), with(2, 2), with(4, 0), with(4, 2), with(6, 0)];
    let (client, _) = client((0..6).map(|_| Ok(SUCCESS)).collect());
    let results = client.pipeline_appends(stream::iter(appends).chain(stream::pending()), Duration::from_secs(1));
    let matching: Vec<_> = results.take(5).map(|result| result.unwrap().unwrap().unwrap().index()).collect().await;
    assert_eq!(matching, [2, 2, 4, 6, 6], "only the commit of 4 is left out");
}

#[tokio::test(start_paused = true)]
async fn a_commit_of_a_shard_travels_with_the_next_entry_or_a_moment_later() {
    let commit = |previous| AppendEntriesRequest { entries: Vec::new(), ..append(previous) };
    let appends = [commit(1), append(1), commit(2), append(2), commit(3)];
    let client = PeerClient { group: SHARD, ..client((0..5).map(|_| Ok(SUCCESS)).collect()).0 };
    let start = tokio::time::Instant::now();
    let results = client.pipeline_appends(stream::iter(appends).chain(stream::pending()), Duration::from_secs(1));
    let timed = results.take(4).map(|result| (result.unwrap().unwrap().unwrap().index(), start.elapsed()));
    let at_once = Duration::ZERO;
    assert_eq!(timed.collect::<Vec<_>>().await, [(1, at_once), (2, at_once), (3, at_once), (3, COMMIT_WAIT)]);
}
