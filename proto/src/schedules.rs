//! The progress of schedules, which the catalog stores.

use agentprocess::time::Timestamp;
use serde::{Deserialize, Serialize};

use crate::id::RunId;

const REQUEST_PREFIX: &str = "schedule ";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ScheduleId {
    pub org: String,
    pub process: String,
    pub name: String,
}

/// `by` is the identity id of an operator or an owner.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScheduleCommand {
    /// Chooses the time that starts next. Refused if the schedule has changed since `revision`.
    Begin {
        revision: u64,
        time: Timestamp,
        missed: Option<MissedTimes>,
        shard: u16,
        /// Why the time starts nothing. Then no `Finish` follows.
        skipped: Option<TimeOutcome>,
    },
    /// Records the outcome of the chosen time. Refused if another node has done that.
    Finish {
        time: Timestamp,
        outcome: TimeOutcome,
    },
    SetPaused {
        by: String,
        is_paused: bool,
    },
    /// Records a run that a person has started with "run now".
    RecordManualRun {
        by: String,
        run: RunId,
    },
}

impl ScheduleId {
    /// Returns the request id of a scheduled start. It is longer than those of clients, so that nobody can use it up in advance.
    pub fn request_id(&self, time: Timestamp) -> String {
        let id = format!("{REQUEST_PREFIX}{time} {}/{} ", self.process, self.name);
        format!("{id:.<129}")
    }
}

/// The time in a [`ScheduleId::request_id`].
pub fn scheduled_time(request: &str) -> Option<Timestamp> {
    Timestamp::parse(request.strip_prefix(REQUEST_PREFIX)?.split_once(' ')?.0)
}

/// Consecutive times that started nothing, because a later time was due already.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissedTimes {
    pub first: Timestamp,
    pub last: Timestamp,
    /// The number of missed times, or `None` if there were too many to count.
    pub count: Option<u32>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TimeOutcome {
    Started(RunId),
    /// An earlier try has started a run that is deleted by now.
    StartedBefore,
    /// Runs must not overlap, and this one was open.
    StillOpen(RunId),
    Retired,
    /// The reason that `start_run` gave.
    Refused(String),
}

impl TimeOutcome {
    /// The name in metrics and in the administration API.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Started(_) | Self::StartedBefore => "started",
            Self::StillOpen(_) | Self::Retired => "skipped",
            Self::Refused(_) => "refused",
        }
    }
}
