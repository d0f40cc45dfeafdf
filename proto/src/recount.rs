//! A new or changed limit takes in the calls that the cluster still has.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::call_list::CallKey;
use crate::limits::{Hold, LateUse};
use crate::tools::ToolRules;

/// Asks a shard for its next earlier calls.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecountQuery {
    pub org: String,
    pub process: String,
    pub wanted: Wanted,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Wanted {
    /// Asks for only [`RecountPage::number`] and [`RecountPage::stage`].
    Stage {},
    Uses {},
    /// Asks for the tallies that these rules would give, for a dry run.
    Preview {
        rules: Box<ToolRules>,
        after: Option<CallKey>,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecountPage {
    /// The number of the shard's bindings.
    pub number: u64,
    pub stage: Stage,
    pub uses: Vec<EarlierUse>,
    /// The tally of each limit, by the limit's name.
    pub tallies: BTreeMap<String, CallTally>,
    /// The last call of the page, if more follow.
    pub more: Option<CallKey>,
}

/// How far one shard is. It only moves forward, until the limits change again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Stage {
    /// The counters have its calls down to this one.
    Sending { after: Option<CallKey> },
    /// The counters have all its calls, and it waits for the other shards.
    Sent,
    #[default]
    Done,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EarlierUse {
    /// The earlier call. With an amount of zero, it no longer counts.
    pub call: LateUse,
    /// The hold, set while the call can still turn out not to have happened.
    pub hold: Option<Hold>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallTally {
    pub counted: u64,
    /// The calls that lack a value or an amount that the limit needs.
    pub not_judged: u64,
}

/// A shard refuses it unless its bindings have this number. So a late copy cannot undo the work for newer limits.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecountCommand {
    pub org: String,
    pub process: String,
    pub number: u64,
    pub step: RecountStep,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecountStep {
    /// Makes the shard of their counters count these earlier uses.
    Count(Vec<EarlierUse>),
    /// Moves the recount in the shard of the calls to this stage.
    Advance(Stage),
}
