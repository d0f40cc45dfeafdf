//! The figures of a process, from the counters of all shards.

use std::time::Duration;

use agentprocess::Process;
use agentprocess::time::Timestamp;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_model::admin::{FigureRunsQuery, FiguresQuery, ProcessFigures};
use quorate_model::figures::{Selection, report};
use quorate_proto::figures::{FigureCounts, FigureScope};
use quorate_proto::{Code, FeatureLevels, GroupId, Query, QueryAnswer, Refusal, codec};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::read as catalog;

use super::search::{FoundRuns, read_position};
use crate::api::Api;
use crate::api::envelope::retry;
use crate::api::lists::list::Position;
use crate::api::lists::page::page_of;

/// After this time, the figures are those of the shards that have answered.
const FIGURES_LIMIT: Duration = Duration::from_secs(3);
const RUNS_PER_PAGE: usize = 50;

/// Every caller of `list_runs` may use these.
impl Api {
    pub async fn figures(&self, org: &str, name: &str, query: &FiguresQuery) -> Result<ProcessFigures, Refusal> {
        let (process, scope) = self.figure_scope(org, name, query).await?;
        let shards = self.groups.shards().groups().collect();
        let gathered = self.query_groups(shards, &Query::Figures(scope.clone()), FIGURES_LIMIT).await;
        if gathered.answers.is_empty() {
            return Err(retry("no shard answers"));
        }
        let mut counts = FigureCounts::default();
        for answer in gathered.answers {
            let QueryAnswer::Figures(of_shard) = answer else { return Err(retry("unexpected answer of the shard")) };
            counts.merge(of_shard);
        }
        let missing = gathered.unanswered.into_keys().filter_map(|group| match group {
            GroupId::Shard(shard) => Some(shard),
            GroupId::Catalog => None,
        });
        Ok(report(&process, &scope, &counts, missing.collect()))
    }

    /// The runs behind a figure, newest start first.
    pub async fn figure_runs(&self, org: &str, name: &str, query: &FigureRunsQuery) -> Result<FoundRuns, Refusal> {
        let (process, mut scope) = self.figure_scope(org, name, &query.scope()).await?;
        let selection = Selection::parse(&process, &query.figure)?;
        if !selection.has_period() {
            (scope.since, scope.before) = (Timestamp(i64::MIN), Timestamp(i64::MAX));
        }
        let from = query.cursor.as_deref().map_or_else(|| Ok(Position::default()), read_position)?;
        let page = |after, limit| Query::FigureRuns {
            scope: scope.clone(),
            counters: selection.counters.clone(),
            after,
            limit,
        };
        let (rows, next) = self.read_runs(page, from, page_of(RUNS_PER_PAGE)).await?;
        let next = next.map(|next| URL_SAFE_NO_PAD.encode(codec::encode(&next)));
        Ok(FoundRuns { items: rows.into_iter().map(|(_, row)| row.item).collect(), next })
    }

    async fn figure_scope(
        &self,
        org: &str,
        name: &str,
        query: &FiguresQuery,
    ) -> Result<(Process, FigureScope), Refusal> {
        let (level, needed) = (self.groups.feature_level(), FeatureLevels::FIGURES);
        if level < needed {
            let message = format!(
                "The cluster uses feature level {level}, and has figures from level {needed} on. To see when that starts: quorate \
                 cluster status"
            );
            return Err(Refusal::new(Code::Conflict, message));
        }
        let (since, before) = query.period(self.clock.now())?;
        let read = |state: &GroupState| {
            let Some(head) = catalog::head(state, org, name)? else { return Ok(None) };
            catalog::version(state, org, name, query.version.unwrap_or(head.latest))
        };
        let Some(row) = self.read(GroupId::Catalog, read).await? else {
            let version = query.version.map(|number| format!("version {number} of the ")).unwrap_or_default();
            return Err(Refusal::new(Code::NotFound, format!("There is no {version}published process {name}.")));
        };
        let scope = FigureScope { org: org.to_owned(), process: name.to_owned(), version: row.number, since, before };
        Ok((row.process, scope))
    }
}
