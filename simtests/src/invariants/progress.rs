//! Approved work is done in the end, and a limit stops nothing for which it has room.
//!
//! The other invariants would accept a server that never pays. In the [story of questions](crate::questions), agents take only the steps
//! of their work list, and people answer each question. So a step that a resume does not wake, or a counter that keeps the calls of an
//! earlier period, fails the seed.

use super::exclusions::Asked;
use super::ledger;
use crate::money::case::Case;

/// `make_move` succeeds once the run has ended.
pub async fn check_ends(make_move: impl AsyncFnMut() -> Result<(), String>) {
    let ended = crate::world::within_every(super::HEALING_LIMIT, 200, make_move).await;
    ended.unwrap_or_else(|why| violated!("{why}"));
}

/// For a run that its agents have ended.
pub fn check_is_done(run: &str, actions: usize) {
    for action in (1..).take(actions) {
        require!(ledger::is_paid_or_skipped(run, action), "{run} has ended without its action {action}");
    }
}

/// The same in the [story of money](crate::money).
pub fn check_has_no_open_action(case: &Case) {
    require!(case.ledger.len() == case.payments.len(), "a run has ended without all its actions: {case:?}");
}

/// At the end of that story, when no limit lets actions wait.
pub fn check_none_is_open(open: &[Case]) {
    require!(open.is_empty(), "these runs still wait: {open:?}");
}

/// For a question about a limit. `has_room` is what the bank knows.
pub fn check_has_no_room(asked: &Asked, has_room: bool) {
    require!(!has_room, "the limits have room for the action of {}, but it is asked: {}", asked.run, asked.note);
}
