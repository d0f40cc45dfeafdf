//! The ledger of a run equals the last page that each of its approvers has approved, without the actions that she has left out.
//!
//! For example, a director approves three payments, and then finance leaves out one. If the bank gets the other two before the director
//! has approved a page with exactly those, the seed fails. The pages are those that clients have read. Nothing here reads a journal.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::money::case::Case;
use crate::money::page::Page;
use crate::money::payment::PIN;
use crate::report;
use crate::shared::Shared;

/// By run, in the [story with several clusters](crate::succession). An approval can take effect there without an answer, and a restore can
/// bring back an earlier one. So this has the orders of all approvals that were sent.
static SENT: Shared<BTreeMap<&str, Vec<Value>>> = Shared::new(BTreeMap::new());

/// A page shows the proposals with all accepted amendments, and no secret.
pub fn check_page(case: &Case, page: &Page) {
    require!(page.orders() == case.arguments, "a page shows {}: {case:?}", page.content["actions"]);
    for shown in [&page.content, page.item] {
        require!(!shown.to_string().contains(PIN), "{} reads a secret in {shown}", page.reader);
    }
    if case.has_secret() {
        report::count("event", "MaskedSecret");
    }
}

/// For the decisions of people who have read the same state of a run.
pub fn check_race(case: &Case, are_accepted: &[bool]) {
    require!(are_accepted != [true, true], "two approvers have won one race: {case:?}");
    if are_accepted.len() > 1 {
        report::count("event", "RacingApprovers");
    }
}

/// After each payment, and at the end of the run. [`tiers`](super::tiers) checks that no needed approval is missing.
pub fn check_ledger(case: &Case) {
    for (approval, orders) in &case.approved_pages {
        let is_shown = |(index, line): (usize, &Option<Value>)| line.is_none() || line.as_ref() == orders.get(index);
        let lacks_orders = case.has_ended && case.ledger.len() != orders.len();
        require!(
            case.ledger.iter().enumerate().all(is_shown) && !lacks_orders,
            "{} pays {:?}, but the last page of {approval} had {orders:?}",
            case.run,
            case.ledger
        );
    }
}

/// Before a person tells one of several clusters.
pub fn send_approval(run: &'static str, order: Value) {
    SENT.with(|sent| sent.entry(run).or_default().push(order));
}

/// One of several clusters has allowed an order that needs an approval.
pub fn check_was_approved(run: &str, order: &Value) {
    let approved = SENT.with(|sent| sent.get(run).cloned().unwrap_or_default());
    require!(approved.contains(order), "{run} pays {order}, but its approved pages had {approved:?}");
}
