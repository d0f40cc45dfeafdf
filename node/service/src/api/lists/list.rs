//! Lists that merge the rows of all shards (WORK-ORDER, RUNS-LIST, PAGE-CURSOR, LIST-PARTIAL).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use futures_util::future::join_all;
use quorate_proto::Page;
use quorate_proto::ask::Ask;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Command, GroupId, PageSize, Refusal};
use quorate_raft::groups::{GroupState, Witness};
use quorate_statemachine::shard::due_timers;
use quorate_statemachine::shard::tick::TIMERS_PER_ENTRY_MAX;
use serde::{Deserialize, Serialize};

use super::page::{ListRow, merge};
use super::query::TICKS_MAX;
use crate::api::Api;
use crate::api::envelope::{retry, storage_error};

/// After this time, a list shows the rows of the shards that have answered (LIST-PARTIAL).
pub(crate) const LIST_LIMIT: Duration = Duration::from_millis(1700);

/// If more timers are due, a list leaves them to the leader's timer task. The ticks of many lists would queue up in the log, and
/// each list would wait for all of them.
const DUE_TIMERS_MAX: usize = TICKS_MAX * TIMERS_PER_ENTRY_MAX;

/// The position after a page, which a cursor stores.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Position<K> {
    /// The next page shows rows after this key. `None` is the start of the list.
    after: Option<K>,
    /// Shards with another position, mostly because they did not answer for an earlier page.
    lagging: BTreeMap<u16, Option<K>>,
}

impl<K> Default for Position<K> {
    fn default() -> Self {
        Self { after: None, lagging: BTreeMap::new() }
    }
}

impl<K: Copy + Ord> Position<K> {
    /// Returns the position after this key in all shards.
    pub(crate) fn after(key: K) -> Self {
        Self { after: Some(key), lagging: BTreeMap::new() }
    }

    /// Returns the position after this key in one shard, and at the start of all others.
    pub(crate) fn in_shard(shard: u16, key: K) -> Self {
        Self { after: None, lagging: [(shard, Some(key))].into() }
    }

    /// Whether some shards did not answer for an earlier page.
    pub(crate) fn is_partial(&self) -> bool {
        !self.lagging.is_empty()
    }

    /// The key that all shards have reached. `None` if some did not answer.
    pub(crate) fn common(&self) -> Option<K> {
        self.after.filter(|_| !self.is_partial())
    }

    fn for_shard(&self, shard: u16) -> Option<K> {
        self.lagging.get(&shard).copied().unwrap_or(self.after)
    }

    /// Groups the shards that have the same position, so that one query serves them.
    fn group_by_position(&self, shards: Range<u16>) -> BTreeMap<Option<K>, BTreeSet<GroupId>> {
        let mut by_position: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for shard in shards {
            by_position.entry(self.for_shard(shard)).or_default().insert(GroupId::Shard(shard));
        }
        by_position
    }

    /// The position after a page that ended at `end` and contains no rows of the `missing` shards.
    fn advance(&self, end: Option<K>, missing: &BTreeSet<GroupId>, shards: u16) -> Self {
        let after = self.after.max(end);
        let of = |shard| {
            let is_missing = missing.contains(&GroupId::Shard(shard));
            if is_missing { self.for_shard(shard) } else { self.for_shard(shard).max(end) }
        };
        let behind = (0..shards).map(|shard| (shard, of(shard))).filter(|(_, position)| *position != after);
        Self { after, lagging: behind.collect() }
    }
}

/// The rows of a page, and the position after it unless it is the last page.
pub(crate) type ListPage<K, R> = (Vec<(K, R)>, Option<Position<K>>);

impl Api {
    /// The rows after `from`. `query` asks a shard for the rows after a key. A later page shows the rows of shards that do
    /// not answer in time.
    pub(crate) async fn list<K: Copy + Ord, R: ListRow, Q: Ask<Answer = Page<K, R>>>(
        &self,
        query: impl Fn(Option<K>) -> Q,
        from: &Position<K>,
        size: PageSize,
    ) -> Result<ListPage<K, R>, Refusal> {
        self.list_within(LIST_LIMIT, query, from, size).await
    }

    pub(crate) async fn list_within<K: Copy + Ord, R: ListRow, Q: Ask<Answer = Page<K, R>>>(
        &self,
        limit: Duration,
        query: impl Fn(Option<K>) -> Q,
        from: &Position<K>,
        size: PageSize,
    ) -> Result<ListPage<K, R>, Refusal> {
        let (mut pages, mut missing) = (Vec::new(), BTreeSet::new());
        let (mut asked, mut shards) = (0, self.groups.shards().total);
        // Shards may have been added a moment ago. Each old shard knows their number before a run starts in them, and answers with it. If
        // there are more than this node knows, they are asked next.
        while asked < shards {
            let by_position = from.group_by_position(asked..shards);
            asked = shards;
            let responses = by_position
                .into_iter()
                .map(async |(after, groups)| self.query_groups(groups, query(after), limit).await);
            for response in join_all(responses).await {
                pages.extend(response.answers);
                missing.extend(response.unanswered.into_keys());
                shards = shards.max(response.shards.unwrap_or(0));
            }
        }
        let page = merge(pages, size);
        if page.rows.is_empty() && page.more.is_none() && !missing.is_empty() {
            return Err(retry("some shards do not answer"));
        }
        let last_row = page.rows.last().map(|(key, _)| *key);
        let more = page.more.is_some() || !missing.is_empty();
        let next = more.then(|| from.advance(page.more.max(last_row), &missing, shards));
        Ok((page.rows, next))
    }

    /// The state of a shard after its due timers have fired, unless there are too many. Also returns whether some are still due.
    pub(crate) async fn state_for_list(
        &self,
        shard: GroupId,
        witness: &Witness,
    ) -> Result<(GroupState, bool), Refusal> {
        let mut ticks = 0;
        loop {
            let state = self.groups.state_with_witness(shard, witness).await?;
            let due = due_timers::count(&state, state.at, DUE_TIMERS_MAX + 1).map_err(|e| storage_error(&e))?;
            if due == 0 || due > DUE_TIMERS_MAX || ticks == TICKS_MAX {
                return Ok((state, due > 0));
            }
            self.groups.propose(shard, Command::Shard(ShardCommand::Tick { run: None })).await??;
            ticks += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_shard_continues_at_its_old_position() {
        let missing = |shards: &[u16]| shards.iter().copied().map(GroupId::Shard).collect::<BTreeSet<_>>();
        let first = Position::default().advance(Some(10), &missing(&[1]), 3);
        assert_eq!(first, Position { after: Some(10), lagging: [(1, None)].into() });
        assert_eq!(first.group_by_position(0..3), [(None, missing(&[1])), (Some(10), missing(&[0, 2]))].into());
        // Shard 1 answers again. Its rows come before the first page, and the second page ends among them.
        let second = first.advance(Some(4), &missing(&[]), 3);
        assert_eq!(second, Position { after: Some(10), lagging: [(1, Some(4))].into() });
        let third = second.advance(Some(12), &missing(&[]), 3);
        assert_eq!(third, Position { after: Some(12), lagging: BTreeMap::new() });
        // An empty page does not change the position.
        assert_eq!(third.advance(None, &missing(&[2]), 3), third);
    }
}
