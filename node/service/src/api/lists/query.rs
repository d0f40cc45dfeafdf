//! Queries to several groups. Each node gets one request for all groups that it leads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use agentprocess::time::Timestamp;
use futures_util::future::{BoxFuture, join_all};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use quorate_proto::ask::{self, Ask, Typed};
use quorate_proto::counters::CounterQuery;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, GroupId, Query, QueryAnswer, Refusal, RunId, codec};
use quorate_raft::groups::{GroupState, Leader, Unavailable, Witness, run_blocking};
use quorate_statemachine::catalog::read as catalog;
use quorate_statemachine::query::answer;
use quorate_statemachine::shard::access::query::lacks_reader;
use quorate_statemachine::shard::due_timers;
use quorate_statemachine::shard::homes::homes_row;
use quorate_statemachine::shard::read::is_timer_due;
use serde::{Deserialize, Serialize};

use super::page::{merge, page_of};
use crate::api::calls::call::{PeerRequest, PeerResponse};
use crate::api::envelope::{retry, storage_error};
use crate::api::people::inbox;
use crate::api::work::backlogs;
use crate::api::{Api, acquire_permit};

pub(crate) const QUERY_LIMIT: Duration = Duration::from_secs(8);
/// Delay before groups that did not answer are asked again.
const RETRY_DELAY: Duration = Duration::from_millis(25);
/// How long a node waits for another one's response as a witness for the groups that it leads itself. Then it confirms them with heartbeats.
const WITNESS_WAIT: Duration = Duration::from_millis(5);
/// Time limit for listing one group. It is shorter than the time that a list waits for a node.
const GROUP_LIST_LIMIT: Duration = Duration::from_secs(1);
/// How many ticks a read proposes at most. One tick fires all due timers of a run, but only some of a shard's.
pub(crate) const TICKS_MAX: usize = 8;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct GroupsQuery {
    pub(crate) groups: Vec<GroupId>,
    pub(crate) query: Query,
}

/// The response to a query, from one node or gathered from several.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct QueryResponse<A = QueryAnswer> {
    /// One answer for each group, or one merged page from each node if the query is a list.
    pub(crate) answers: Vec<A>,
    /// Groups without an answer, with the leader if another node leads the group and is known.
    pub(crate) unanswered: BTreeMap<GroupId, Option<u64>>,
    /// The highest number of shards that one of the groups knows.
    pub(crate) shards: Option<u16>,
}

impl<A> QueryResponse<A> {
    /// The response before any of these groups has answered.
    pub(crate) fn none_of(groups: impl IntoIterator<Item = GroupId>) -> Self {
        Self { answers: Vec::new(), unanswered: groups.into_iter().map(|group| (group, None)).collect(), shards: None }
    }
}

/// One node's part of a query.
struct NodeAnswer {
    asked: Vec<GroupId>,
    response: QueryResponse,
    /// That node's votes for this one.
    witness: Witness,
}

impl Api {
    pub(crate) async fn query<Q: Ask>(&self, group: GroupId, query: Q) -> Result<Q::Answer, Refusal> {
        let gathered = self.query_groups([group].into(), query, QUERY_LIMIT).await;
        gathered.answers.into_iter().next().ok_or_else(|| retry("no node leads the shard"))
    }

    /// The latest clock of all groups.
    pub async fn agreed_time(&self) -> Result<Timestamp, Refusal> {
        let mut latest = self.read(GroupId::Catalog, |state| catalog::clock(state)).await?;
        for group in self.groups.shards().groups() {
            latest = latest.max(self.query(group, ask::Clock {}).await?);
        }
        Ok(latest)
    }

    /// Queries several groups. The result lists those that did not answer in time.
    pub(crate) async fn query_groups<Q: Ask>(
        &self,
        groups: BTreeSet<GroupId>,
        query: Q,
        limit: Duration,
    ) -> QueryResponse<Q::Answer> {
        let Typed { query, read } = query.typed();
        let QueryResponse { answers, unanswered, shards } = self.gather_answers(groups.clone(), &query, limit).await;
        match answers.into_iter().map(read).collect() {
            Some(answers) => QueryResponse { answers, unanswered, shards },
            // An answer of another type is none, and it does not name its group.
            None => QueryResponse::none_of(groups),
        }
    }

    fn gather_answers<'a>(
        &'a self,
        groups: BTreeSet<GroupId>,
        query: &'a Query,
        limit: Duration,
    ) -> BoxFuture<'a, QueryResponse> {
        Box::pin(async move {
            let mut gathered = QueryResponse::none_of(groups);
            // After a timeout, `gathered` contains the answers so far.
            let _ = tokio::time::timeout(limit, self.query_until_answered(&mut gathered, query)).await;
            gathered
        })
    }

    async fn query_until_answered(&self, gathered: &mut QueryResponse, query: &Query) {
        loop {
            let (mut led_here, mut by_leader) = (Vec::new(), BTreeMap::<u64, Vec<GroupId>>::new());
            for group in gathered.unanswered.keys() {
                match self.groups.leader(*group) {
                    Leader::Here => led_here.push(*group),
                    Leader::Node(node) => by_leader.entry(node).or_default().push(*group),
                    Leader::Unknown => {}
                }
            }
            let ask = |(node, groups)| self.query_node(node, groups, query).boxed();
            let mut requests: FuturesUnordered<_> = by_leader.into_iter().map(ask).collect();
            if !led_here.is_empty() {
                let mut witness = Witness::default();
                if let Ok(Some(Ok(first))) = tokio::time::timeout(WITNESS_WAIT, requests.next()).await {
                    witness = self.gather(gathered, first);
                }
                requests.push(self.query_here(led_here, query, witness).map(Ok).boxed());
            }
            while let Some(answer) = requests.next().await {
                if let Ok(answer) = answer {
                    self.gather(gathered, answer);
                }
            }
            if gathered.unanswered.is_empty() {
                return;
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Adds a node's answer to the others, and returns its witness.
    fn gather(&self, gathered: &mut QueryResponse, NodeAnswer { asked, response, witness }: NodeAnswer) -> Witness {
        for (group, leader) in &response.unanswered {
            self.groups.learn_leader(*group, *leader);
        }
        gathered.unanswered.retain(|group, _| !asked.contains(group) || response.unanswered.contains_key(group));
        gathered.answers.extend(response.answers);
        gathered.shards = gathered.shards.max(response.shards);
        witness
    }

    async fn query_here(&self, asked: Vec<GroupId>, query: &Query, witness: Witness) -> NodeAnswer {
        let response = self.answer_query(GroupsQuery { groups: asked.clone(), query: query.clone() }, &witness).await;
        NodeAnswer { asked, response, witness }
    }

    async fn query_node(&self, node: u64, asked: Vec<GroupId>, query: &Query) -> Result<NodeAnswer, Unavailable> {
        let query = Box::new(GroupsQuery { groups: asked.clone(), query: query.clone() });
        let request = PeerRequest::WitnessedQuery(query, self.groups.witness(node));
        let PeerResponse::WitnessedQuery(response, witness) =
            self.ask_peer(node, asked[0], codec::encode(&request)).await?
        else {
            return Err(Unavailable(format!("node {node} does not answer queries")));
        };
        Ok(NodeAnswer { asked, response: *response, witness })
    }

    pub(crate) async fn answer_query(
        &self,
        GroupsQuery { groups, query }: GroupsQuery,
        witness: &Witness,
    ) -> QueryResponse {
        let query = Arc::new(query);
        // A group without a majority must not delay the others of a list.
        let limit = if query.cost().is_list { GROUP_LIST_LIMIT } else { QUERY_LIMIT };
        let answers = join_all(groups.into_iter().map(async |group| match self.groups.leader(group) {
            Leader::Here => {
                let answer = tokio::time::timeout(limit, self.answer_for_group(group, &query, witness)).await;
                (group, answer.map_or(Err(None), |answer| answer.map_err(|_| None)))
            }
            Leader::Node(node) => (group, Err(Some(node))),
            Leader::Unknown => (group, Err(None)),
        }));
        let (answers, mut response) = (answers.await, QueryResponse::none_of([]));
        for (group, answer) in answers {
            match answer {
                Ok(GroupAnswer { answer, shards }) => {
                    response.answers.push(answer);
                    response.shards = response.shards.max(shards);
                }
                Err(leader) => drop(response.unanswered.insert(group, leader)),
            }
        }
        response.answers = merge_pages(std::mem::take(&mut response.answers), &query);
        response
    }

    async fn answer_for_group(
        &self,
        group: GroupId,
        query: &Arc<Query>,
        witness: &Witness,
    ) -> Result<GroupAnswer, Refusal> {
        let mut has_due_timers = false;
        let is_recount = matches!(&**query, Query::Counters { query } if matches!(**query, CounterQuery::Recount(_)));
        if is_recount || matches!(without_reader(query), Query::Calls { .. }) {
            self.check_call_index(group).await?;
        }
        let state = if backlogs::is_first_look(query) {
            self.groups.state_with_own_writes(group).await?
        } else if query.cost().is_list {
            let state;
            (state, has_due_timers) = self.state_for_list(group, witness).await?;
            state
        } else if matches!(**query, Query::Usage { .. }) {
            // The leader has counted all runs. It need not ask other nodes whether it still leads.
            self.groups.state_with_own_writes(group).await?
        } else {
            self.groups.state_with_witness(group, witness).await?
        };
        let shards = homes_row(&state).map_err(|e| storage_error(&e))?.map(|row| row.homes.to);
        if lacks_reader(&state, query).map_err(|e| storage_error(&e))? {
            return Err(retry("the query names no reader"));
        }
        let _permit = if query.cost().is_heavy { Some(acquire_permit(&self.heavy_reads).await?) } else { None };
        let (definitions, shared_query) = (Arc::clone(&self.definitions), Arc::clone(query));
        let answer = if has_due_timers { due_timers::answer } else { answer };
        let read = move || answer(&state, &definitions, state.at, &shared_query);
        let answer = if query.cost().is_heavy { run_blocking(read).await? } else { read() };
        Ok(GroupAnswer { answer: answer.map_err(|e| storage_error(&e))?, shards })
    }

    /// The state of a shard after its due timers have fired, or only those of `run`. A view must not show, for example,
    /// a claim whose lease has ended (LEASE-EDGE, TIMER-LATE).
    pub(crate) async fn state_after_timers(&self, group: GroupId, run: Option<RunId>) -> Result<GroupState, Refusal> {
        for _ in 0..TICKS_MAX {
            let state = self.groups.state(group).await?;
            if !is_timer_due(&state, run, state.at).map_err(|e| storage_error(&e))? {
                return Ok(state);
            }
            self.groups.propose(group, Command::Shard(ShardCommand::Tick { run })).await??;
        }
        Ok(self.groups.state(group).await?)
    }
}

struct GroupAnswer {
    answer: QueryAnswer,
    shards: Option<u16>,
}

fn without_reader(query: &Query) -> &Query {
    if let Query::ForReader { query, .. } = query { query } else { query }
}

/// Merges the pages of a list, so that a node with many groups sends only one page.
#[expect(clippy::wildcard_enum_match_arm, reason = "the node that asks merges again, so other answers can stay apart")]
fn merge_pages(answers: Vec<QueryAnswer>, query: &Query) -> Vec<QueryAnswer> {
    let work = |answer| if let QueryAnswer::Work(page) = answer { Some(page) } else { None };
    let runs = |answer| if let QueryAnswer::Runs(page) = answer { Some(page) } else { None };
    let calls = |answer| if let QueryAnswer::Calls(page) = answer { Some(page) } else { None };
    let inboxes = |answer| if let QueryAnswer::Inbox(inbox) = answer { Some(inbox) } else { None };
    let answers = answers.into_iter();
    let merged = match without_reader(query) {
        Query::Work { size, .. } => QueryAnswer::Work(merge(answers.filter_map(work), *size)),
        Query::Stuck { limit, .. } | Query::RestoredRuns { limit, .. } => {
            QueryAnswer::Work(merge(answers.filter_map(work), page_of(*limit)))
        }
        Query::Runs { limit, .. }
        | Query::Search { limit, .. }
        | Query::SearchVersion { limit, .. }
        | Query::SearchRefused { limit, .. }
        | Query::ProcessFigureRuns { limit, .. } => QueryAnswer::Runs(merge(answers.filter_map(runs), page_of(*limit))),
        Query::Calls { limit, .. } => QueryAnswer::Calls(merge(answers.filter_map(calls), page_of(*limit))),
        Query::Inbox { query } => QueryAnswer::Inbox(inbox::merge(answers.filter_map(inboxes), query.limit)),
        _ => return answers.collect(),
    };
    vec![merged]
}
