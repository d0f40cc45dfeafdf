//! What lists add to their rows. A list does without it if shards do not answer soon, or during an upgrade.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::join_all;
use quorate_model::admin::RunQuery;
use quorate_proto::ask::{self, Ask, for_reader};
use quorate_proto::{Caller, Case, GroupId, RunCount, RunId};

use crate::api::Api;
use crate::api::calls::route::group_of;

const TIME_LIMIT: Duration = Duration::from_secs(1);

impl Api {
    /// The name, requester and first numbers of each run. Omits deleted runs.
    pub async fn cases(&self, reader: &Caller, runs: BTreeSet<RunId>) -> BTreeMap<RunId, Case> {
        self.about_runs(reader, runs, |org, runs| ask::Cases { org, runs }).await.into_iter().flatten().collect()
    }

    /// The runs with a present result that has not passed its advisory check.
    pub async fn failed_checks(&self, reader: &Caller, runs: BTreeSet<RunId>) -> BTreeSet<RunId> {
        self.about_runs(reader, runs, |org, runs| ask::FailedChecks { org, runs }).await.into_iter().flatten().collect()
    }

    /// Asks each shard about its own runs.
    async fn about_runs<Q: Ask>(
        &self,
        reader: &Caller,
        runs: BTreeSet<RunId>,
        query: fn(String, Vec<RunId>) -> Q,
    ) -> Vec<Q::Answer> {
        let mut by_shard: BTreeMap<GroupId, Vec<RunId>> = BTreeMap::new();
        for run in runs {
            by_shard.entry(group_of(run)).or_default().push(run);
        }
        let responses = join_all(by_shard.into_iter().map(async |(shard, runs)| {
            let query = for_reader(reader, query(reader.org.clone(), runs));
            self.query_groups([shard].into(), query, TIME_LIMIT).await
        }));
        responses.await.into_iter().flat_map(|response| response.answers).collect()
    }

    /// How many runs [`Self::search_runs`] finds on all its pages. `None` if that is not known.
    pub async fn count_found_runs(&self, reader: &Caller, given: &RunQuery) -> Option<RunCount> {
        let (search, version) = (given.search().ok()?, given.version_number().ok()?);
        let org = reader.org.clone();
        let query = if given.refused_call {
            ask::CountRefused { org, search, version }.typed()
        } else {
            ask::RunCount { org, search, version }.typed()
        };
        let query = for_reader(reader, query);
        let shards = self.groups.shards().groups().collect();
        let response = self.query_groups(shards, query, TIME_LIMIT).await;
        let mut total = RunCount::default();
        for count in &response.answers {
            total.runs += count.runs;
            total.has_more |= count.has_more;
        }
        response.unanswered.is_empty().then_some(total)
    }
}
