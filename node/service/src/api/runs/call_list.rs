//! Lists the writing calls of all runs.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_model::admin::ListedCall;
use quorate_proto::ask::{self, for_reader};
use quorate_proto::call_list::CallFilter;
use quorate_proto::{Caller, GroupId, Refusal, codec};
use quorate_statemachine::replay::backfill;

use super::search::read_position;
use crate::api::Api;
use crate::api::envelope::{retry, storage_error};
use crate::api::lists::list::Position;
use crate::api::lists::page::page_of;

const INCOMPLETE: &str = "some shards do not answer, or still index the calls from before an upgrade";

impl Api {
    /// A page of calls, and the cursor of the next one. Fails unless all shards answer, since people add up what it shows.
    pub async fn list_calls(
        &self,
        reader: &Caller,
        filter: &CallFilter,
        cursor: Option<&str>,
        limit: usize,
    ) -> Result<(Vec<ListedCall>, Option<String>), Refusal> {
        let query =
            |after| for_reader(reader, ask::Calls { org: reader.org.clone(), filter: filter.clone(), after, limit });
        let from = cursor.map(read_position).transpose()?.map_or_else(Position::default, Position::after);
        let (rows, next) = self.list(query, &from, page_of(limit)).await?;
        let next = next.map(|next| next.common().ok_or_else(|| retry(INCOMPLETE))).transpose()?;
        let calls = rows.iter().map(|(_, row)| ListedCall::read(&row.item)).collect::<Result<_, _>>();
        let calls = calls.map_err(|error| retry(&format!("unexpected answer of the shard: {error}")))?;
        Ok((calls, next.map(|next| URL_SAFE_NO_PAD.encode(codec::encode(&next)))))
    }

    /// Fails while a shard is still indexing the calls of an earlier release.
    pub(crate) async fn check_call_index(&self, shard: GroupId) -> Result<(), Refusal> {
        let state = self.groups.state_with_own_writes(shard).await?;
        if backfill::is_running(&state).map_err(|e| storage_error(&e))? { Err(retry(INCOMPLETE)) } else { Ok(()) }
    }
}
