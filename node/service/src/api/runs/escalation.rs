//! Operators give an agent step to people (LEASE-REPEATED), and read the escalated steps.

use quorate_model::admin::StuckStep;
use quorate_proto::ask::{self, for_reader};
use quorate_proto::catalog::ChangeId;
use quorate_proto::shard::WriteAction;
use quorate_proto::{Caller, PageSize, Refusal, RunId, StuckCause, StuckList};
use quorate_statemachine::shard::data::hex;

use super::search::read_items;
use crate::api::Api;
use crate::api::envelope::retry;
use crate::api::lists::list::Position;
use crate::api::lists::page::PAGE_BYTES_MAX;

const PAGE_ITEMS: usize = 500;

impl Api {
    /// Gives the escalated steps to `take`, the oldest first, until it returns `false`. Returns whether it got all of them.
    pub async fn read_escalations(
        &self,
        reader: &Caller,
        mut take: impl FnMut(StuckStep) -> Result<bool, Refusal>,
    ) -> Result<bool, Refusal> {
        let list = StuckList::Cause(StuckCause::Escalated);
        let query = |after| {
            for_reader(reader, ask::Stuck { org: reader.org.clone(), list: list.clone(), after, limit: PAGE_ITEMS })
        };
        let (mut from, size) = (Position::default(), PageSize { items: PAGE_ITEMS, bytes: PAGE_BYTES_MAX });
        loop {
            let (rows, next) = self.list(&query, &from, size).await?;
            // The counts would be wrong, and the order, too.
            if next.as_ref().is_some_and(Position::is_partial) {
                return Err(retry("some shards do not answer"));
            }
            for step in read_items(rows.iter().map(|(_, row)| &row.item))? {
                if !take(step)? {
                    return Ok(false);
                }
            }
            let Some(next) = next else { return Ok(true) };
            from = next;
        }
    }

    /// A repeated change takes effect once.
    pub async fn escalate_step(
        &self,
        caller: &Caller,
        id: ChangeId,
        run: RunId,
        step: String,
        note: String,
    ) -> Result<(), Refusal> {
        let request = format!("{run}:escalation {}", hex(&id.request));
        self.write_change(caller, id, run, request, WriteAction::EscalateByOperator { run, step, note }).await.map(drop)
    }
}
