//! Limits that count the actions of all runs of a process, and what a call needs from outside its shard before it begins. Since feature
//! level 5.

use std::collections::BTreeMap;

use agentprocess::json::{Object, Value};
use agentprocess::time::{Span, Timestamp};
use serde::{Deserialize, Serialize};

use crate::amount::Amount;
use crate::codec::Named;
use crate::id::RunId;

/// One entry of `limits` in the rule of an action.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limit {
    /// A pointer to the amounts. `None` counts actions.
    pub sum: Option<String>,
    pub from_text: bool,
    /// A pointer to the currency's code.
    pub currency: Option<String>,
    /// By the code in capitals. Without `currency`, the only code is empty.
    pub at_most: BTreeMap<String, Amount>,
    /// `None` for `once_for`.
    pub per: Option<Span>,
    /// Pointers into the arguments, and paths into run data. Each combination of their values has its own counter.
    pub for_each: Vec<String>,
    pub unless_approved: bool,
    /// Whether an action waits for room, instead of going to a person.
    pub waits: bool,
    /// `None`: the escalation group. Since feature level 6, and stored with its [`ToolRule`](crate::tools::ToolRule).
    #[serde(skip)]
    pub allowed_by: Option<AllowedBy>,
}

/// Who may let a call go past a limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AllowedBy {
    Group(String),
    Nobody,
}

/// As in the bindings.
impl std::fmt::Display for AllowedBy {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Group(group) => write!(f, "group:{group}"),
            Self::Nobody => f.write_str("nobody"),
        }
    }
}

impl Limit {
    pub fn once_for(values: Vec<String>) -> Self {
        Self { at_most: [(String::new(), Amount::ONE)].into(), for_each: values, ..Self::default() }
    }

    /// As in the bindings.
    pub fn to_json(&self) -> Object {
        let mut fields = Object::new();
        let values = match &self.for_each[..] {
            [] => None,
            [only] => Some(Value::from(only.as_str())),
            several => Some(several.iter().cloned().map(Value::from).collect::<Vec<_>>().into()),
        };
        let allowed_by = self.allowed_by.as_ref().map(|who| Value::from(who.to_string()));
        let Some(per) = self.per else {
            fields.set("once_for", values);
            if let Some(allowed_by) = allowed_by {
                fields.set("allowed_by", allowed_by);
            }
            return fields;
        };
        let mut by_currency = Object::new();
        for (code, amount) in &self.at_most {
            by_currency.set(code.as_str(), Value::Number(amount.to_number()));
        }
        let all = [
            ("sum", self.sum.as_deref().map(Value::from)),
            ("from_text", self.from_text.then(|| true.into())),
            ("currency", self.currency.as_deref().map(Value::from)),
            ("at_most", Some(by_currency.remove("").unwrap_or_else(|| by_currency.into()))),
            ("per", Some(period_text(per).into())),
            ("for_each", values),
            ("unless_approved", self.unless_approved.then(|| true.into())),
            ("when_full", self.waits.then(|| "wait".into())),
            ("allowed_by", allowed_by),
        ];
        for (name, value) in all.into_iter().filter_map(|(name, value)| Some((name, value?))) {
            fields.set(name, value);
        }
        fields
    }
}

/// Such as `90m` or `1d`.
pub fn period_text(Span(ms): Span) -> String {
    let units = [(86_400_000, 'd'), (3_600_000, 'h')];
    let (length, unit) = units.into_iter().find(|(length, _)| ms.is_multiple_of(*length)).unwrap_or((60_000, 'm'));
    format!("{}{unit}", ms / length)
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CounterId {
    pub org: String,
    pub process: String,
    /// The name of the limit.
    pub limit: String,
    /// As in [`Limit::at_most`].
    pub currency: String,
    /// A hash of the values of `for_each`.
    pub values: [u8; 16],
}

/// One call in one counter.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UseId {
    pub counter: CounterId,
    /// A hash of the idempotency key.
    pub call: [u8; 16],
}

/// The claim that may make the call of a reservation. Once it has ended without that call, the reservation can go.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    pub run: RunId,
    pub action: u32,
    /// The claim's number.
    pub claim: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reserve {
    pub id: UseId,
    pub hold: Hold,
    pub amount: Amount,
    /// `None`: a person has allowed the action.
    pub at_most: Option<Amount>,
    /// How long it counts. `None`: for ever.
    pub per: Option<Span>,
}

/// What has become of a reservation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fate {
    /// Its call can still begin, or a person can still say that it did not happen.
    Open,
    Counts,
    NotMade,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CounterCommand {
    /// The reply is `Done` or `CounterFull`.
    Reserve(Reserve),
    /// Ends these reservations, unless a later claim has them now. Each command also deletes some uses whose period is over.
    Resolve(Vec<(UseId, Hold, Fate)>),
    /// Adds a use, whether or not the counter has room. Since feature level 6, like the next one.
    Count(Named<LateUse>),
    /// To the shard of their runs: the counters have these late uses.
    Counted(Vec<UseId>),
}

/// A call that counts although it has no reservation, such as one that a person has made by hand.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LateUse {
    pub id: UseId,
    pub run: RunId,
    pub amount: Amount,
    /// When the call began.
    pub at: Timestamp,
    pub per: Option<Span>,
}

/// Why a counter has no room.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Full {
    pub used: Amount,
    /// One of the actions that count: its run, and when it began.
    pub other: Option<(RunId, Timestamp)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CounterQuery {
    Place(CounterId),
    /// To the shard of these runs.
    Fates(Vec<Hold>),
    Usage {
        org: String,
        process: String,
        limits: Vec<String>,
    },
    /// The first uses that this shard still has to send to their counters. Since feature level 6.
    Late,
}

/// The answer to the [`CounterQuery`] of the same name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CounterAnswer {
    Place(CounterPlace),
    Fates(Vec<Fate>),
    Usage(Vec<LimitUse>),
    Late(Vec<Named<LateUse>>),
}

/// What a present or earlier home of a counter knows about it, like [`KeyHolder`](crate::KeyHolder).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CounterPlace {
    pub is_here: bool,
    pub earlier_home: Option<u16>,
    pub later_home: Option<u16>,
}

/// The counters of one limit and currency in one shard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LimitUse {
    pub limit: String,
    pub currency: String,
    pub counters: u64,
    pub highest: Amount,
    /// Whether the shard has more counters of the limit than it has read.
    pub has_more: bool,
}

/// An object that must be created in the backup's store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    /// A hash of the call's idempotency key, or of the counter of a `once_for`.
    pub name: String,
    /// The objects with one name are numbered from 0. People have accepted those before this one.
    pub number: u32,
}

/// What the proposer must do before a call can begin.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Needs {
    pub reservations: Vec<Reserve>,
    pub announcements: Vec<Announcement>,
}

/// What the proposer of a call knows and has done. The default is that of a cluster without a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clearance {
    /// Whether the cluster has a store for announcements.
    pub announces: bool,
    /// The time of a restore after which no owner has confirmed the counters of the process.
    pub restored_at: Option<Timestamp>,
    /// The shard refuses the call if it has other needs by now.
    pub needs: Needs,
    pub obstacles: Vec<Obstacle>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Obstacle {
    /// With the name of the limit.
    Full(String, Full),
    /// Another cluster has created this object, at that time if it is readable.
    Announced(Announcement, Option<Timestamp>),
    /// What does not answer, in words for people.
    Unreachable(String),
}
