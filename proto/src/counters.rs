//! What nodes tell and ask the shards about the counters of [limits](crate::limits).

use serde::{Deserialize, Serialize};

use crate::caller::Caller;
use crate::codec::Named;
use crate::forecast::Probe;
use crate::id::WorkItemId;
use crate::limits::{CounterId, CounterPlace, Fate, Full, Hold, LateUse, LimitUse, Reserve, UseId};
use crate::recount::{RecountCommand, RecountPage, RecountQuery};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CounterCommand {
    /// The reply is `Done` or `CounterFull`.
    Reserve(Reserve),
    /// Ends these reservations, unless a later claim has them now. Each command also deletes some uses whose period is over.
    Resolve(Vec<(UseId, Hold, Fate)>),
    /// Adds a use, whether or not the counter has room.
    Count(Named<LateUse>),
    /// Tells the shard of their runs that the counters have these late uses.
    Counted(Vec<UseId>),
    Recount(Named<RecountCommand>),
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CounterQuery {
    Place(CounterId),
    /// Asks the shard of these runs what became of the holds.
    Fates(Vec<Hold>),
    Usage {
        org: String,
        process: String,
        limits: Vec<String>,
    },
    /// The first uses that this shard still has to send to their counters.
    Late,
    Recount(Named<RecountQuery>),
    /// What the actions of these open approvals would add to their counters.
    Probes {
        reader: Box<Caller>,
        items: Vec<WorkItemId>,
    },
    /// Asks for the used amounts of these counters. A shard answers for those that it has.
    Used(Vec<CounterId>),
}

impl CounterQuery {
    pub(crate) fn is_heavy(&self) -> bool {
        matches!(self, Self::Recount(_) | Self::Probes { .. } | Self::Used(_))
    }
}

/// The answer to the [`CounterQuery`] of the same name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CounterAnswer {
    Place(CounterPlace),
    Fates(Vec<Fate>),
    Usage(Vec<LimitUse>),
    Late(Vec<Named<LateUse>>),
    Recount(Named<RecountPage>),
    Probes(Named<Vec<Probe>>),
    Used(Vec<(CounterId, Full)>),
}
