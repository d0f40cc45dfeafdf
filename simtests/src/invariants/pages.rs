//! In the [story with several clusters](crate::succession), each payment was on a page that a person has approved.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::shared::Shared;

/// By run. An approval can take effect without an answer, and a restore can bring back an earlier one. So this has the orders of all
/// approvals that were sent.
static SENT: Shared<BTreeMap<&str, Vec<Value>>> = Shared::new(BTreeMap::new());

/// Before a person tells one of several clusters.
pub fn send_approval(run: &'static str, order: Value) {
    SENT.with(|sent| sent.entry(run).or_default().push(order));
}

/// One of several clusters has allowed an order that needs an approval.
pub fn check_was_approved(run: &str, order: &Value) {
    let approved = SENT.with(|sent| sent.get(run).cloned().unwrap_or_default());
    require!(approved.contains(order), "{run} pays {order}, but its approved pages had {approved:?}");
}
