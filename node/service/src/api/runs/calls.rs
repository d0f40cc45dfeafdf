//! Reads the recorded tool calls that people reconcile (TOOL-JOURNAL).

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_model::admin::{RunCalls, StuckStep, UnreconciledQuery};
use quorate_model::view;
use quorate_proto::ask::{self, for_reader};
use quorate_proto::{Caller, Refusal, RunId, StuckList, codec};
use quorate_statemachine::shard::refuse::run_not_found;

use super::search::read_position;
use crate::api::Api;
use crate::api::calls::route::group_of;
use crate::api::envelope::retry;
use crate::api::lists::list::Position;
use crate::api::lists::page::page_of;

const LIMIT_MAX: usize = 100;

impl Api {
    /// Reads a run's tool calls. `only` selects one call by step id and number.
    pub async fn run_calls(
        &self,
        reader: &Caller,
        run: RunId,
        only: Option<(String, u32)>,
    ) -> Result<RunCalls, Refusal> {
        if !self.shard_exists(run.0.shard).await? {
            return Err(run_not_found());
        }
        let query = for_reader(reader, ask::ToolCalls { org: reader.org.clone(), run, only });
        let found = self.query(group_of(run), query).await?;
        RunCalls::read(&found.ok_or_else(run_not_found)?).map_err(unexpected)
    }

    /// The steps with calls that wait for a person, and the cursor of the next page. An owner gets those of their processes.
    pub async fn unreconciled_calls(
        &self,
        reader: &Caller,
        UnreconciledQuery { process, cursor, limit }: &UnreconciledQuery,
    ) -> Result<(Vec<StuckStep>, Option<String>), Refusal> {
        let limit = limit.unwrap_or(LIMIT_MAX).clamp(1, LIMIT_MAX);
        let query = |after| {
            let list = StuckList::UnreconciledCalls { process: process.clone() };
            for_reader(reader, ask::Stuck { org: reader.org.clone(), list, after, limit })
        };
        let from = cursor.as_deref().map_or_else(|| Ok(Position::default()), read_position)?;
        let (rows, next) = self.list(query, &from, page_of(limit)).await?;
        if rows.is_empty() && next.as_ref().is_some_and(Position::is_partial) {
            return Err(retry("some shards do not answer"));
        }
        let steps = rows
            .iter()
            .filter_map(|(_, row)| row.item.as_object())
            .map(view::read)
            .collect::<Result<_, _>>()
            .map_err(unexpected)?;
        Ok((steps, next.map(|next| URL_SAFE_NO_PAD.encode(codec::encode(&next)))))
    }
}

fn unexpected(error: impl std::fmt::Display) -> Refusal {
    retry(&format!("unexpected answer of the shard: {error}"))
}
