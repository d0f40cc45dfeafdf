//! Rehearses a process: plays a list of moves with the state machine, on rows in memory that nothing else reads.
//!
//! Nothing is kept between calls. To go on, a caller sends all moves again with one more. To undo, it sends one less.

mod actions;
mod play;
mod shard;
#[cfg(all(test, not(madsim)))]
mod tests;
mod turns;
mod verdicts;

use std::time::Duration;

use agentprocess::Document;
use agentprocess::time::Timestamp;
use quorate_model::rehearsal::{ExactObject, Move, PlayedMove, RefusedMove, Rehearsal};
use quorate_model::view::{Change, RunView};
use quorate_proto::controls::Controls;
use quorate_proto::{Code, GroupId, Refusal};
use quorate_raft::groups::Groups;
use quorate_statemachine::catalog::{bindings, read};
use quorate_statemachine::store::Fatal;

use play::Player;

pub const MOVES_MAX: usize = 200;
/// Maximum size of all moves together, as JSON.
pub const MOVES_BYTES_MAX: usize = 256 << 10;
/// Callers of [`rehearse`] report [`IsLate`] after this time.
pub const TIME_LIMIT: Duration = Duration::from_secs(5);

/// Whether the time of a rehearsal is over. It is asked before each move and each timer.
pub type IsLate<'a> = &'a dyn Fn() -> bool;

pub struct RehearsalResult {
    pub report: Rehearsal,
    /// The run and its journal. `None` before the start.
    pub run: Option<(RunView, Vec<Change>)>,
}

/// Why a move was not played.
enum MoveError {
    Refused(Refusal),
    Fatal(Fatal),
}

impl From<Refusal> for MoveError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<Fatal> for MoveError {
    fn from(fatal: Fatal) -> Self {
        Self::Fatal(fatal)
    }
}

fn invalid(issue: impl Into<String>) -> MoveError {
    Refusal::new(Code::Invalid, "This move is not possible.").with_issues(vec![issue.into()]).into()
}

/// The rules of the published process with this name, from this node's replica of the catalog. A rehearsal needs no leader.
pub fn published_rules(groups: &dyn Groups, org: &str, process: &str) -> Result<Controls, Fatal> {
    let catalog = groups.local_state(GroupId::Catalog).map_err(|unavailable| Fatal(unavailable.0))?;
    if read::head(&catalog, org, process)?.is_none() {
        return Ok(Controls::default());
    }
    Ok(bindings::rules(&catalog, org, process)?.map_or_default(|row| row.rules.controls))
}

/// Plays the moves up to the first one that is refused. The clock starts at `now`, unless the first move says otherwise.
/// Of the rules, only gates and actions apply.
pub fn rehearse(
    document: &Document,
    rules: &Controls,
    moves: &[Move],
    now: Timestamp,
    is_late: IsLate<'_>,
) -> Result<RehearsalResult, Fatal> {
    let rules = actions::rehearsed_rules(rules);
    let mut player = Player::new(document, &rules, now, is_late);
    let (mut history, mut refused, mut bytes) = (Vec::new(), None, 0);
    for (number, next) in (1..).zip(moves) {
        bytes += serde_json::to_vec(next).map_err(|error| Fatal(error.to_string()))?.len();
        let result = if number > MOVES_MAX || bytes > MOVES_BYTES_MAX {
            Err(invalid(format!(
                "moves: more than {MOVES_MAX} moves or {MOVES_BYTES_MAX} bytes; rehearse a shorter path or less data"
            )))
        } else {
            player.play(next)
        };
        match result {
            Ok(text) => history.push(PlayedMove { at: player.now.to_string(), text }),
            Err(MoveError::Refused(Refusal { message, issues, .. })) => {
                refused = Some(RefusedMove { number, message, issues });
                break;
            }
            Err(MoveError::Fatal(fatal)) => return Err(fatal),
        }
    }
    let (now, turns) = (player.now.to_string(), player.turns());
    let run = player.into_run()?;
    let view = run.as_ref().map(|(view, _)| view);
    let report = Rehearsal {
        process: document.process.name.clone(),
        hash: document.hash.clone(),
        warnings: document.warnings.iter().map(ToString::to_string).collect(),
        now,
        outcome: view.and_then(|view| view.run.outcome.clone()),
        history,
        refused,
        turns,
        data: ExactObject(view.and_then(|view| view.data.json.as_object().cloned()).unwrap_or_default()),
    };
    Ok(RehearsalResult { report, run })
}
