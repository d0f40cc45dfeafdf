//! Lists the writing calls of all runs. Since feature level 5.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_model::admin::ListedCall;
use quorate_proto::call_list::{CallFacet, CallFilter, CallKey};
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Caller, Command, FeatureLevels, GroupId, Page, Query, QueryAnswer, Refusal, WorkListItem, codec};
use quorate_statemachine::shard::tools::backfill;

use super::search::read_position;
use crate::api::Api;
use crate::api::envelope::{retry, storage_error};
use crate::api::lists::list::Position;
use crate::api::lists::page::{ListRow, page_of};

const INCOMPLETE: &str = "some shards do not answer, or still index the calls from before an upgrade";

/// A call in the list, as JSON.
pub(crate) struct CallItem(pub(crate) WorkListItem);

impl ListRow for CallItem {
    type Key = CallKey;

    fn page(answer: QueryAnswer) -> Option<Page<CallKey, Self>> {
        let QueryAnswer::Calls(page) = answer else { return None };
        Some(Page { rows: page.rows.into_iter().map(|(key, row)| (key, Self(row))).collect(), more: page.more })
    }

    fn bytes(&self) -> u64 {
        self.0.bytes
    }
}

impl Api {
    /// A page of calls, and the cursor of the next one. Fails unless all shards answer, since people add up what it shows.
    pub async fn list_calls(
        &self,
        reader: &Caller,
        filter: &CallFilter,
        cursor: Option<&str>,
        limit: usize,
    ) -> Result<(Vec<ListedCall>, Option<String>), Refusal> {
        let has_terms = filter.facets.iter().any(|facet| matches!(facet, CallFacet::Term(_)));
        self.require_level(if has_terms { FeatureLevels::AMENDMENTS } else { FeatureLevels::OUTCOMES }).await?;
        let query = |after| {
            self.for_reader(reader, Query::Calls { org: reader.org.clone(), filter: filter.clone(), after, limit })
        };
        let from = cursor.map(read_position).transpose()?.map_or_else(Position::default, Position::after);
        let (rows, next) = self.list::<CallItem>(query, &from, page_of(limit)).await?;
        let next = next.map(|next| next.common().ok_or_else(|| retry(INCOMPLETE))).transpose()?;
        let calls = rows.iter().map(|(_, row)| ListedCall::read(&row.0.item)).collect::<Result<_, _>>();
        let calls = calls.map_err(|error| retry(&format!("unexpected answer of the shard: {error}")))?;
        Ok((calls, next.map(|next| URL_SAFE_NO_PAD.encode(codec::encode(&next)))))
    }

    /// Fails while a shard lacks the calls from before feature level 5. A quiet shard gets the entry that starts their indexing.
    pub(crate) async fn check_call_index(&self, shard: GroupId) -> Result<(), Refusal> {
        let state = self.groups.state_with_own_writes(shard).await?;
        if backfill::needs_entry(&state).map_err(|e| storage_error(&e))? {
            self.groups.propose(shard, Command::Shard(ShardCommand::Tick { run: None })).await??;
            return Err(retry(INCOMPLETE));
        }
        if backfill::is_running(&state).map_err(|e| storage_error(&e))? { Err(retry(INCOMPLETE)) } else { Ok(()) }
    }
}
