//! Reads the runs that wait for an owner after a restore.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_model::admin::{RESTORED_RUNS_MAX, RestoredQuery, RestoredRun, RestoredRuns};
use quorate_proto::ask::{self, for_reader};
use quorate_proto::{Caller, Refusal, RestoredFilter, RunId, WorkKey, WorkListItem, codec};

use super::search::read_position;
use crate::api::Api;
use crate::api::calls::route::group_of;
use crate::api::envelope::unexpected;
use crate::api::lists::list::Position;
use crate::api::lists::page::page_of;

impl Api {
    /// Lists the runs that wait after a restore. An owner gets those of their processes.
    pub async fn restored_runs(&self, reader: &Caller, query: &RestoredQuery) -> Result<RestoredRuns, Refusal> {
        let limit = query.limit.unwrap_or(RESTORED_RUNS_MAX).clamp(1, RESTORED_RUNS_MAX);
        let filter = RestoredFilter { process: query.process.clone(), run: None };
        let ask = |after| {
            for_reader(reader, ask::RestoredRuns { org: reader.org.clone(), filter: filter.clone(), after, limit })
        };
        let from = query.cursor.as_deref().map_or_else(|| Ok(Position::default()), read_position)?;
        let (rows, next) = self.list(ask, &from, page_of(limit)).await?;
        Ok(RestoredRuns { items: read(&rows)?, next: next.map(|next| URL_SAFE_NO_PAD.encode(codec::encode(&next))) })
    }

    /// Returns a run that waits after a restore. `None` if it does not wait, or the reader does not own it.
    pub(crate) async fn restored_run(&self, reader: &Caller, run: RunId) -> Result<Option<RestoredRun>, Refusal> {
        if !self.shard_exists(run.0.shard).await? {
            return Ok(None);
        }
        let filter = RestoredFilter { process: None, run: Some(run) };
        let query = ask::RestoredRuns { org: reader.org.clone(), filter, after: None, limit: 1 };
        let page = self.query(group_of(run), for_reader(reader, query)).await?;
        Ok(read(&page.rows)?.pop())
    }
}

fn read(rows: &[(WorkKey, WorkListItem)]) -> Result<Vec<RestoredRun>, Refusal> {
    let runs = rows.iter().map(|(_, row)| RestoredRun::read(&row.item));
    runs.collect::<Result<_, _>>().map_err(unexpected)
}
