//! The most urgent items of a person: for the navigation and the palette of each page, and to continue after a decision.

use std::time::Duration;

use agentprocess::time::Timestamp;
use quorate_model::admin::{StuckStep, UnreconciledQuery};
use quorate_model::sentence::subject_name;
use quorate_proto::titles::Titles;
use quorate_proto::{Caller, Inbox, InboxItem, InboxQuery};
use quorate_service::api::Names;

use super::Web;
use super::frame::{Frame, UrgentItem};
use super::time::Clock;

/// How long a page waits for the number of its navigation.
pub(super) const NAVIGATION_LIMIT: Duration = Duration::from_millis(300);
/// Maximum number of urgent items in the command palette.
const URGENT_MAX: usize = 5;
/// Maximum number of unreconciled tool calls that an inbox lists and counts.
const CALLS_MAX: usize = 20;

impl Web {
    /// The oldest calls that wait for this owner or operator, and whether there are more. `None` if the shards do not answer.
    pub(super) async fn unreconciled_calls(&self, caller: &Caller) -> Option<(Vec<StuckStep>, bool)> {
        let query = UnreconciledQuery { limit: Some(CALLS_MAX), ..UnreconciledQuery::default() };
        let (steps, next) = self.api.unreconciled_calls(caller, &query).await.ok()?;
        Some((steps, next.is_some()))
    }

    /// The address of the caller's most urgent item except `decided`, which is the id of a work item. `None` if nothing waits, or if
    /// the server cannot tell now: then the person continues in the inbox.
    pub(super) async fn next_item(&self, caller: &Caller, decided: &str) -> Option<String> {
        let inbox = self.api.inbox(most_urgent(caller, 2)).await.ok()?;
        inbox.items.iter().find(|item| item.id.to_string() != decided).map(address)
    }

    /// Returns the count of open items and the most urgent ones. `None` if the shards do not answer soon: the page then omits them.
    pub(super) async fn urgent_items(&self, caller: &Caller, clock: &Clock) -> Option<(u64, Vec<UrgentItem>)> {
        let read = async { tokio::join!(self.api.inbox(most_urgent(caller, URGENT_MAX)), self.names(&caller.org)) };
        let (inbox, names) = tokio::time::timeout(NAVIGATION_LIMIT, read).await.ok()?;
        inbox.ok().map(|inbox| (inbox.open, urgent(&inbox, &names, clock)))
    }
}

impl Frame {
    pub(super) fn set_inbox(&mut self, open: u64, urgent: Vec<UrgentItem>) {
        (self.inbox, self.urgent) = (Some(count(open)), urgent);
    }
}

pub(super) fn urgent(inbox: &Inbox, names: &Names, clock: &Clock) -> Vec<UrgentItem> {
    inbox.items.iter().take(URGENT_MAX).map(|item| urgent_item(item, &names.titles(&item.process), clock)).collect()
}

fn most_urgent(caller: &Caller, limit: usize) -> InboxQuery {
    InboxQuery { caller: caller.clone(), search: String::new(), seen: Timestamp(0), limit }
}

fn urgent_item(item: &InboxItem, titles: &Titles, clock: &Clock) -> UrgentItem {
    let due = item.due.map_or_else(String::new, |due| {
        if clock.is_past(due) { ", overdue".to_owned() } else { format!(", {}", clock.moment(due).text) }
    });
    UrgentItem { address: address(item), text: format!("{}: {}{due}", name(item, titles), titles.step(&item.step)) }
}

/// Where the person decides on the item.
pub(super) fn address(item: &InboxItem) -> String {
    format!("/runs/{}/items/{}", item.id.run, item.id)
}

pub(super) fn name(item: &InboxItem, titles: &Titles) -> String {
    let subject = item.subject.as_ref().map(|(field, value)| subject_name(field, value));
    subject.unwrap_or_else(|| titles.process(&item.process))
}

/// A number of open items. Large ones are not counted to the end.
pub(super) fn count(items: u64) -> String {
    if items < 1000 { items.to_string() } else { "999+".to_owned() }
}
