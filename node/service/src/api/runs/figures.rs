//! The figures of a process, from the counters of all shards.

use std::time::Duration;

use agentprocess::time::Timestamp;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_model::admin::{FigureRunsQuery, FiguresQuery, ProcessFigures};
use quorate_model::figures::{Selection, VERSIONS_MAX, Versions, report};
use quorate_proto::ask::{self, for_reader};
use quorate_proto::figures::{FigureScope, ProcessCounts};
use quorate_proto::{Caller, Code, GroupId, Refusal, codec};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::{bindings, read as catalog};
use quorate_statemachine::rights;

use super::search::{FoundRuns, read_items, read_position};
use crate::api::Api;
use crate::api::envelope::{invalid, retry};
use crate::api::lists::list::Position;
use crate::api::lists::page::page_of;

/// After this time, the figures are those of the shards that have answered.
const FIGURES_LIMIT: Duration = Duration::from_secs(3);
const RUNS_PER_PAGE: usize = 50;

/// The figures of a process, which are only for those who may read all its runs.
impl Api {
    pub async fn figures(&self, reader: &Caller, name: &str, query: &FiguresQuery) -> Result<ProcessFigures, Refusal> {
        let (versions, scope) = self.figure_scope(reader, name, query).await?;
        let oldest = versions.keys().next().copied().unwrap_or(scope.version);
        let shard_query = for_reader(reader, ask::ProcessFigures { scope: scope.clone(), oldest });
        let gathered = self.query_groups(self.groups.shards().groups().collect(), shard_query, FIGURES_LIMIT).await;
        if gathered.answers.is_empty() {
            return Err(retry("no shard answers"));
        }
        let mut counts = ProcessCounts::default();
        for of_shard in gathered.answers {
            counts.merge(of_shard);
        }
        let missing = gathered.unanswered.into_keys().filter_map(|group| match group {
            GroupId::Shard(shard) => Some(shard),
            GroupId::Catalog => None,
        });
        let figures = report(&versions, &scope, counts.versions, &counts.open, missing.collect());
        let currency = self.prices(&reader.org).map(|prices| prices.currency);
        let mut figures = ProcessFigures {
            all_versions: query.all_versions,
            currency,
            time_zone: self.time_zone(&reader.org),
            ..figures
        };
        figures.add_bindings(self.bindings(&reader.org, name).await?.rules.controls);
        Ok(figures)
    }

    /// The runs behind a figure, newest start first, and what selects them.
    pub async fn figure_runs(
        &self,
        reader: &Caller,
        name: &str,
        query: &FigureRunsQuery,
    ) -> Result<(FoundRuns, Selection), Refusal> {
        let (versions, mut scope) = self.figure_scope(reader, name, &query.scope()).await?;
        let selection = Selection::parse(&versions, &query.figure)?;
        if !selection.has_period() {
            (scope.since, scope.before) = (Timestamp(i64::MIN), Timestamp(i64::MAX));
        }
        let from = query.cursor.as_deref().map_or_else(|| Ok(Position::default()), read_position)?;
        let page = |after, limit| {
            let (scope, filter) = (scope.clone(), selection.filter.clone());
            for_reader(reader, ask::ProcessFigureRuns { scope, filter, after, limit })
        };
        let (rows, next) = self.read_runs(page, from, page_of(RUNS_PER_PAGE)).await?;
        let next = next.map(|next| URL_SAFE_NO_PAD.encode(codec::encode(&next)));
        Ok((FoundRuns { items: read_items(rows.iter().map(|(_, row)| &row.item))?, next }, selection))
    }

    /// Returns the time zone of the days in the figures. `None` means UTC.
    pub fn time_zone(&self, org: &str) -> Option<String> {
        self.organizations.get().get(org)?.time_zone.clone()
    }

    /// The scope names the newest of the versions.
    async fn figure_scope(
        &self,
        reader: &Caller,
        name: &str,
        query: &FiguresQuery,
    ) -> Result<(Versions, FigureScope), Refusal> {
        if query.all_versions && query.version.is_some() {
            return Err(invalid(vec!["version: leave it out, or leave out allVersions".to_owned()]));
        }
        let now = self.clock.now();
        let days = self.time_zone(&reader.org).and_then(|_| Some(self.organizations.get().get(&reader.org)?.days(now)));
        let (since, before) = query.period(days.unwrap_or_default().day_of(now))?;
        let limit = if query.all_versions { VERSIONS_MAX } else { 1 };
        let read = |state: &GroupState| match query.version {
            Some(number) => catalog::version(state, &reader.org, name, number).map(Vec::from_iter),
            None => catalog::versions(state, &reader.org, name, None, limit),
        };
        let with_rules = |state: &GroupState| Ok((read(state)?, bindings::rules(state, &reader.org, name)?));
        let (rows, rules) = self.read(GroupId::Catalog, with_rules).await?;
        let Some(row) = rows.first() else {
            let version = query.version.map_or_default(|number| format!("version {number} of the "));
            return Err(Refusal::new(Code::NotFound, format!("There is no {version}published process {name}.")));
        };
        rights::read_all(reader, name, &rules.map_or_default(|found| found.rules.access))?;
        let scope =
            FigureScope { org: reader.org.clone(), process: name.to_owned(), version: row.number, since, before };
        Ok((rows.into_iter().map(|row| (row.number, row.process)).collect(), scope))
    }
}
