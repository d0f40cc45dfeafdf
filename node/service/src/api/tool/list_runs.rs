//! `list_runs`: the runs of all shards, newest first (RUNS-LIST, RUNS-MATCH).

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::Object;
use quorate_proto::ask::{self, Ask, for_reader};
use quorate_proto::{Caller, GroupId, PageSize, Refusal, RunFilter, RunId, RunListItem, RunState, RunsKey};
use quorate_views::run::ListedRun;

use crate::api::Api;
use crate::api::calls::call::ApiCall;
use crate::api::envelope::ToolResult;
use crate::api::lists::list::{ListPage, Position};

/// Each query reads a limited number of index rows, so common values that rarely occur together need several queries. After
/// this many, the call returns the runs it has found, and a cursor for the rest.
const QUERIES_MAX: usize = 10;

impl Api {
    pub(crate) async fn list_runs(&self, call: &ApiCall) -> ToolResult {
        let a = &call.arguments;
        let filter = RunFilter {
            process: a.string("process"),
            state: a.str("state").and_then(RunState::parse),
            inputs: a.object("inputs"),
        };
        let from = self.cursor(call).await?.unwrap_or_default();
        let (items, next) = self.listed_runs(&call.caller, &filter, from, a.page_size()).await?;
        self.page(call, items.into_iter().map(Into::into).collect(), next).await
    }

    /// The items of a page, each with all its inputs, and the position after them unless they are the last ones.
    pub(crate) async fn listed_runs(
        &self,
        reader: &Caller,
        filter: &RunFilter,
        from: Position<RunsKey>,
        size: PageSize,
    ) -> Result<(Vec<Object>, Option<Position<RunsKey>>), Refusal> {
        let query = |after, limit| {
            for_reader(reader, ask::Runs { org: reader.org.clone(), filter: filter.clone(), after, limit })
        };
        let (rows, next) = self.read_runs(query, from, size).await?;
        let mut inputs = self.large_inputs(&rows).await?;
        let items = rows.into_iter().map(|(key, row)| {
            let mut item = row.item;
            if let Some(inputs) = inputs.remove(&key.run) {
                item.set(ListedRun::INPUTS, inputs);
            }
            item
        });
        Ok((items.collect(), next))
    }

    /// A page of runs after `from`, and the position after them unless they are the last ones.
    pub(crate) async fn read_runs<Q: Ask<Answer = ask::RunsPage>>(
        &self,
        query: impl Fn(Option<RunsKey>, usize) -> Q,
        from: Position<RunsKey>,
        size: PageSize,
    ) -> Result<ListPage<RunsKey, RunListItem>, Refusal> {
        let mut next = Some(from);
        let (mut rows, mut bytes) = (Vec::new(), 0);
        for _ in 0..QUERIES_MAX {
            let (items, left) = (size.items - rows.len(), size.bytes.saturating_sub(bytes));
            let Some(from) = next.as_ref().filter(|_| items > 0 && left > 0) else { break };
            match self.list(|after| query(after, items), from, PageSize { items, bytes: left }).await {
                Ok((found, after)) => {
                    bytes += found.iter().map(|(_, row)| row.input_bytes).sum::<u64>();
                    // Only the first row may exceed the size of a page.
                    if bytes > size.bytes && !rows.is_empty() {
                        break;
                    }
                    rows.extend(found);
                    next = after;
                    // Do not wait for a missing shard again.
                    if next.as_ref().is_some_and(Position::is_partial) {
                        break;
                    }
                }
                // Return the rows so far, with a cursor for the rest.
                Err(_) if !rows.is_empty() => break,
                Err(refusal) => return Err(refusal),
            }
        }
        Ok((rows, next))
    }

    /// Reads the inputs that the rows lack because of their size.
    async fn large_inputs(&self, rows: &[(RunsKey, RunListItem)]) -> Result<BTreeMap<RunId, Object>, Refusal> {
        let runs_without_inputs = || rows.iter().filter(|(_, row)| row.lacks_inputs()).map(|(key, _)| key.run);
        let mut inputs = BTreeMap::new();
        for shard in runs_without_inputs().map(|run| run.0.shard).collect::<BTreeSet<_>>() {
            let runs = runs_without_inputs().filter(|run| run.0.shard == shard).collect();
            let found = self.query(GroupId::Shard(shard), ask::Inputs { runs }).await?;
            inputs.extend(found);
        }
        Ok(inputs)
    }
}
