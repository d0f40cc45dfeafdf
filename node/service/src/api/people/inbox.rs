//! The inbox of a person, for the pages: their most urgent work items in all shards.

use quorate_proto::ask;
use quorate_proto::{Inbox, InboxItem, InboxQuery, Refusal};

use crate::api::Api;
use crate::api::envelope::retry;
use crate::api::lists::list::LIST_LIMIT;

impl Api {
    /// Each node that leads shards gets one request. If some shards do not answer in time, the result is partial.
    pub async fn inbox(&self, query: InboxQuery) -> Result<Inbox, Refusal> {
        let limit = query.limit;
        let groups = self.groups.shards().groups().collect();
        let query = ask::Inbox { query };
        let gathered = self.unless_removed(self.query_groups(groups, query, LIST_LIMIT)).await?;
        if gathered.answers.is_empty() {
            return Err(retry("the shards do not answer"));
        }
        Ok(Inbox { is_partial: !gathered.unanswered.is_empty(), ..merge(gathered.answers, limit) })
    }
}

pub(crate) fn merge(inboxes: impl IntoIterator<Item = Inbox>, limit: usize) -> Inbox {
    let mut merged = Inbox::default();
    for inbox in inboxes {
        merged.items.extend(inbox.items);
        merged.open += inbox.open;
        merged.new += inbox.new;
        merged.latest = merged.latest.max(inbox.latest);
    }
    merged.items.sort_by_key(InboxItem::urgency);
    merged.items.truncate(limit);
    merged
}
