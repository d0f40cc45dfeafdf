//! Chooses the first page of an agent's work. It leaves out steps that are offered to other agents (WORK-SPREAD), and deferred steps
//! (LEASE-REPEATED), but never all steps.

use std::time::Duration;

use quorate_env::backoff::Backoff;
use quorate_proto::ask;
use quorate_proto::{Caller, GroupId, Page, PageSize, Refusal, WorkKey, WorkListItem};
use quorate_views::work_item::ReadyItem;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

use super::free_steps::OfferedStep;
use super::offers::{ASK_LIMIT, OFFER_LIFE};
use crate::api::Api;
use crate::api::lists::list::{LIST_LIMIT, ListPage, Position};
use crate::api::lists::page::{merge, page_of};

/// If the first page has no step for the caller, this many more are read.
const MORE_PAGES_MAX: usize = 4;
const MORE_PAGE_ITEMS: usize = 100;
/// If all steps are offered to others, the list is read again after this time. It doubles each time.
const FIRST_PAUSE: Duration = Duration::from_millis(20);

/// The work of a caller, in one process or in all.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct WorkList {
    pub(crate) caller: Caller,
    pub(crate) process: Option<String>,
}

impl WorkList {
    fn query(&self, size: PageSize) -> impl Fn(Option<WorkKey>) -> ask::Work {
        move |after| ask::Work { caller: self.caller.clone(), process: self.process.clone(), after, size }
    }
}

pub(crate) type WorkPage = ListPage<WorkKey, WorkListItem>;

impl Api {
    /// Returns a page of the work list that leaves no step out.
    pub(crate) async fn work_page(
        &self,
        list: &WorkList,
        from: &Position<WorkKey>,
        size: PageSize,
    ) -> Result<WorkPage, Refusal> {
        self.list(list.query(size), from, size).await
    }

    pub(crate) async fn first_agent_page(&self, list: &WorkList, size: PageSize) -> Result<WorkPage, Refusal> {
        let is_competing = self.settings.spread_work && self.offers.is_competing(&list.caller);
        let start = Instant::now();
        let deadline = start + OFFER_LIFE;
        let mut pause = Backoff::new(FIRST_PAUSE, OFFER_LIFE);
        let is_batched = is_competing && self.should_batch(&list.caller.org);
        loop {
            if is_batched && let Some(step) = self.step_from_batch(list, deadline).await {
                return Ok(self.page_from(list, step, size).await);
            }
            // The batch may have waited for a silent leader already (LIST-PARTIAL).
            let limit = if is_batched { LIST_LIMIT.saturating_sub(start.elapsed()).max(ASK_LIMIT) } else { LIST_LIMIT };
            let mut page = self.list_within(limit, list.query(size), &Position::default(), size).await?;
            let first = Box::pin(self.choose_first(list, &mut page, is_competing)).await;
            let remaining = deadline.saturating_duration_since(Instant::now());
            if first.is_some() || page.0.is_empty() || remaining.is_zero() {
                return Ok(start_at(page, first, size));
            }
            // All steps are offered to others. They will be claimed in a moment, or their offers end.
            tokio::time::sleep(pause.next_delay().min(remaining)).await;
        }
    }

    /// Builds a page with only the offered step. If an earlier offer of this step went unused, adds more steps of its shard.
    async fn page_from(&self, list: &WorkList, step: OfferedStep, size: PageSize) -> WorkPage {
        let (shard, mut rows) = (step.key.run.0.shard, vec![(step.key, step.item)]);
        if step.is_repeated && size.items > 1 {
            let query = list.query(size)(Some(step.key));
            let more = self.query_groups([GroupId::Shard(shard)].into(), query, ASK_LIMIT).await.answers;
            rows.extend(merge(more, size).rows.into_iter().filter(|(_, row)| !is_deferred(row)));
            (rows, _) = start_at((rows, None), None, size);
        }
        // Other shards can have older steps that are free.
        let next = rows.last().map(|(last, _)| Position::in_shard(shard, *last));
        (rows, next)
    }

    /// Adds further pages until there is a step for the caller. Removes the deferred steps if there are others.
    async fn choose_first(&self, list: &WorkList, (rows, next): &mut WorkPage, is_competing: bool) -> Option<WorkKey> {
        let (mut first, mut checked) = (None, 0usize);
        for read in 0..=MORE_PAGES_MAX {
            let steps: Vec<_> =
                rows[checked..].iter().filter(|(_, row)| !is_deferred(row)).map(|(key, _)| *key).collect();
            first = self.choose(steps, is_competing).await;
            checked = rows.len();
            // Each page would wait for the shards that do not answer.
            let from = next.clone().filter(|next| first.is_none() && read < MORE_PAGES_MAX && !next.is_partial());
            let Some(from) = from else { break };
            let Ok((more, after)) = self.work_page(list, &from, page_of(MORE_PAGE_ITEMS)).await else { break };
            rows.extend(more);
            *next = after;
        }
        if rows.iter().all(|(_, row)| is_deferred(row)) {
            let steps: Vec<_> = rows.iter().map(|(key, _)| *key).collect();
            return self.choose(steps, is_competing).await;
        }
        rows.retain(|(_, row)| !is_deferred(row));
        first
    }

    async fn choose(&self, steps: Vec<WorkKey>, is_competing: bool) -> Option<WorkKey> {
        if is_competing { self.get_offer(steps).await } else { steps.first().copied() }
    }
}

pub(super) fn is_deferred(row: &WorkListItem) -> bool {
    row.item.as_object().is_some_and(|item| item.get(ReadyItem::DEFERRED).is_some())
}

/// One page of these rows, without those before `first`.
fn start_at((mut rows, next): WorkPage, first: Option<WorkKey>, size: PageSize) -> WorkPage {
    rows.retain(|(key, _)| first.is_none_or(|first| *key >= first));
    let page = merge([Page { rows, more: None }], size);
    (page.rows, page.more.map(Position::after).or(next))
}
