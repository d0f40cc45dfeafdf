//! Whether the cluster may delete something because of its age, and what operators are told if not.

use agentprocess::time::{Span, Timestamp};
use quorate_env::clock::{Clock, JUMP_MAX};
use quorate_proto::GroupId;
use quorate_raft::blocker::Blocker;
use quorate_raft::groups::Groups;
use quorate_raft::raft::RaftGroups;
use quorate_statemachine::catalog::held::is_held;
use quorate_statemachine::catalog::read::{self, DeletionRow};
use quorate_statemachine::catalog::rows::Pause;
use quorate_statemachine::store::{Fatal, Read};

use super::RetentionAgreement;
use super::watch::{CONFIRM_INTERVAL, clocks_ahead};

/// How far ahead of the confirmed time a deletion may be. So a clock jump deletes nothing, even before it is noticed.
const UNCONFIRMED_MAX: Span = Span(2 * CONFIRM_INTERVAL.0);

/// Whether something may be deleted because it is old at the time `at`.
pub(super) fn allows(row: &DeletionRow, clock: &Clock, at: Timestamp) -> bool {
    // Nobody confirms a test clock.
    let is_confirmed = clock.is_test() || row.confirmed.is_some_and(|confirmed| at <= confirmed.plus(UNCONFIRMED_MAX));
    row.pause.is_none() && is_confirmed
}

/// Whether the current catalog allows deleting at this time. `false` if it does not answer.
pub async fn may_delete(groups: &dyn Groups, clock: &Clock, at: Timestamp) -> bool {
    let Ok(catalog) = groups.state(GroupId::Catalog).await else { return false };
    read::deletion(&catalog).is_ok_and(|row| allows(&row, clock, at))
}

/// Why deletion is paused, and what to do. `None` if it is not.
pub fn explain(catalog: &dyn Read) -> Result<Option<String>, Fatal> {
    let why = match read::deletion(catalog)?.pause {
        None => return Ok(None),
        Some(_) if is_held(catalog)? => {
            return Ok(Some(format!("Deletion is paused after a restore, and {}", Blocker::HELD)));
        }
        Some(Pause::Restore) => {
            "after a restore. Repeat the legal holds, erasures and withdrawals of keys that it has undone".to_owned()
        }
        Some(Pause::ClockJump { from, to }) => format!(
            "because the clock jumped from {from} to {to}, or the cluster did not run in between. Check the clocks of all nodes"
        ),
        Some(Pause::Operator { at, by, reason }) => {
            format!("by {by} since {at}: {reason:?}. Wait until this is resolved")
        }
    };
    Ok(Some(format!("Deletion is paused {why}, and then run: quorate retention resume")))
}

/// Explains why deletion is paused, without the operator and the reason, which can name people and legal cases.
fn explain_in_public(catalog: &dyn Read) -> Result<Option<String>, Fatal> {
    let Some(Pause::Operator { at, .. }) = read::deletion(catalog)?.pause else { return explain(catalog) };
    Ok(Some(format!("Deletion is paused by an operator since {at}. For the reason, run: quorate cluster status")))
}

/// What is wrong with retention and the clocks of the groups, according to the replicas on this node.
pub fn problems(groups: &RaftGroups, clock: &Clock) -> Vec<String> {
    find_problems(groups, clock, explain)
}

/// Returns the problems of retention in words that callers without a token may see.
pub fn public_problems(groups: &RaftGroups, clock: &Clock) -> Vec<String> {
    find_problems(groups, clock, explain_in_public)
}

fn find_problems(
    groups: &RaftGroups,
    clock: &Clock,
    explain: fn(&dyn Read) -> Result<Option<String>, Fatal>,
) -> Vec<String> {
    if groups.is_refused() {
        return Vec::new();
    }
    let of_catalog = |catalog| -> Result<Vec<String>, Fatal> {
        Ok(explain(&catalog)?.into_iter().chain(RetentionAgreement::read(&catalog)?.problems()).collect())
    };
    // A replica that cannot be read is another problem.
    let mut problems =
        groups.local_state(GroupId::Catalog).ok().and_then(|state| of_catalog(state).ok()).unwrap_or_default();
    if clock.set_by_ms().unsigned_abs() > JUMP_MAX.0 {
        problems.push(format!(
            "The system clock has jumped to {}. This node keeps its own time, which is {}. Correct the clock. If it is right, run: \
             quorate retention resume",
            clock.system_now(),
            clock.now()
        ));
    }
    let repair = "Its leader sets it back. If this takes more than a minute, run: quorate retention resume";
    problems.extend(clocks_ahead(groups, clock).into_iter().map(|(group, at)| {
        let name = match group {
            GroupId::Catalog => "the catalog group".to_owned(),
            GroupId::Shard(shard) => format!("shard {shard}"),
        };
        format!(
            "The clock of {name} is in the future, at {at}, so leases and waits last too long. Check the clocks of all nodes. {repair}"
        )
    }));
    problems
}
