//! The most urgent items of a person: for the navigation and the palette of each page, and to continue after a decision.

use std::time::Duration;

use agentprocess::time::Timestamp;
use quorate_model::sentence::{subject_name, title};
use quorate_proto::{Caller, Inbox, InboxItem, InboxQuery};

use super::Web;
use super::frame::{Frame, UrgentItem};
use super::time::Clock;

/// How long a page waits for the number of its navigation.
pub(super) const NAVIGATION_LIMIT: Duration = Duration::from_millis(300);
/// In the palette.
const URGENT_MAX: usize = 5;

impl Web {
    /// The address of the caller's most urgent item except `decided`, which is the id of a work item. `None` if nothing waits, or if
    /// the server cannot tell now: then the person continues in the inbox.
    pub(super) async fn next_item(&self, caller: &Caller, decided: &str) -> Option<String> {
        let inbox = self.api.inbox(most_urgent(caller, 2)).await.ok()?;
        inbox.items.iter().find(|item| item.id.to_string() != decided).map(address)
    }

    /// `None` if the shards do not answer soon. Then the page does without.
    pub(super) async fn urgent_items(&self, caller: &Caller) -> Option<Inbox> {
        let inbox = tokio::time::timeout(NAVIGATION_LIMIT, self.api.inbox(most_urgent(caller, URGENT_MAX)));
        inbox.await.ok()?.ok()
    }
}

impl Frame {
    pub(super) fn set_inbox(&mut self, inbox: &Inbox, clock: &Clock) {
        self.inbox = Some(count(inbox.open));
        self.urgent = inbox.items.iter().take(URGENT_MAX).map(|item| urgent_item(item, clock)).collect();
    }
}

fn most_urgent(caller: &Caller, limit: usize) -> InboxQuery {
    InboxQuery { caller: caller.clone(), search: String::new(), seen: Timestamp(0), limit }
}

fn urgent_item(item: &InboxItem, clock: &Clock) -> UrgentItem {
    let due = item.due.map_or_else(String::new, |due| {
        if clock.is_past(due) { ", overdue".to_owned() } else { format!(", {}", clock.moment(due).text) }
    });
    UrgentItem { address: address(item), text: format!("{}: {}{due}", name(item), title(&item.step)) }
}

/// Where the person decides on the item.
pub(super) fn address(item: &InboxItem) -> String {
    format!("/runs/{}/items/{}", item.id.run, item.id)
}

/// The name of the item's run.
pub(super) fn name(item: &InboxItem) -> String {
    let subject = item.subject.as_ref().map(|(field, value)| subject_name(field, value));
    subject.unwrap_or_else(|| title(&item.process))
}

/// A number of open items. Large ones are not counted to the end.
pub(super) fn count(items: u64) -> String {
    if items < 1000 { items.to_string() } else { "999+".to_owned() }
}
