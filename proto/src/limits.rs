//! Limits that count the actions of all runs of a process, and what a call needs from outside its shard before it begins.

use std::collections::BTreeMap;

use agentprocess::json::{Object, Value};
use agentprocess::time::{Span, Timestamp};
use serde::{Deserialize, Serialize};

use crate::amount::Amount;
use crate::calendar::Calendar;
use crate::id::RunId;
use crate::money::by_currency_json;

/// One entry of `limits` in the rule of an action.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limit {
    /// A pointer to plain numbers, in the unit of the tool. Without it, the limit [sums money](Self::sums_money) or counts actions.
    pub sum: Option<String>,
    pub from_text: bool,
    /// A pointer to the currency's code.
    pub currency: Option<String>,
    /// The maximum for each currency code, in capitals. A count, or a sum without a currency, has only the empty code.
    pub at_most: BTreeMap<String, Amount>,
    /// The period, or `None` for `once_for`. With a calendar, it is [the longest period](crate::calendar::CalendarUnit::longest).
    pub per: Option<Span>,
    /// Pointers into the arguments, and paths into run data. Each combination of their values has its own counter.
    pub for_each: Vec<String>,
    pub unless_approved: bool,
    /// Whether an action waits for room, instead of going to a person.
    pub waits: bool,
    /// `None`: the escalation group. It is stored with its [`ToolRule`](crate::tools::ToolRule), like the next field.
    #[serde(skip)]
    pub allowed_by: Option<AllowedBy>,
    /// The calendar of the periods. With `None`, the period is a sliding window.
    #[serde(skip)]
    pub calendar: Option<Calendar>,
}

/// Who may let a call go past a limit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AllowedBy {
    Group(String),
    Nobody,
}

/// Formats the value as the bindings write it.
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

    /// Whether it sums the declared amount of its rule. `at_most` is then in major units.
    pub fn sums_money(&self) -> bool {
        self.sum.is_none() && !self.at_most.contains_key("")
    }

    /// Whether nobody may let a call go past it.
    pub fn is_hard(&self) -> bool {
        self.allowed_by == Some(AllowedBy::Nobody)
    }

    /// Whether a call that began at `at` still counts.
    pub fn still_counts(&self, at: Timestamp, now: Timestamp) -> bool {
        match &self.calendar {
            Some(calendar) => now <= at || calendar.period(at) == calendar.period(now),
            None => self.per.is_none_or(|per| now < at.plus(per)),
        }
    }

    /// Names the period at this time, such as `1d` or `2027-01`. `None` for `once_for`.
    pub fn period(&self, at: Timestamp) -> Option<String> {
        self.calendar.as_ref().map(|calendar| calendar.period(at)).or_else(|| self.per.map(period_text))
    }

    /// [`CounterId::limit`] for a call that begins at this time. Money never meets the numbers of a tool, nor one period another.
    pub fn counter_name(&self, name: &str, at: Timestamp) -> String {
        let money = self.sums_money().then(|| format!("money by {}", self.for_each.len()));
        let period = self.calendar.as_ref().map(|calendar| format!("{} {}", calendar.zone, calendar.period(at)));
        [Some(name.to_owned()), money, period].into_iter().flatten().collect::<Vec<_>>().join(" ")
    }

    /// Converts the limit to JSON, as in the bindings.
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
        let mut by_currency = by_currency_json(&self.at_most);
        let calendar = self.calendar.as_ref();
        let refuses = self.is_hard() && !self.waits;
        let all = [
            ("sum", self.sum.as_deref().map(Value::from)),
            ("from_text", self.from_text.then(|| true.into())),
            ("currency", self.currency.as_deref().map(Value::from)),
            ("at_most", Some(by_currency.remove("").unwrap_or_else(|| by_currency.into()))),
            ("per", Some(calendar.map_or_else(|| period_text(per).into(), |calendar| calendar.unit.name().into()))),
            ("zone", calendar.map(|calendar| calendar.zone.as_str().into())),
            ("for_each", values),
            ("unless_approved", self.unless_approved.then(|| true.into())),
            ("when_full", self.waits.then_some("wait").or(refuses.then_some("refuse")).map(Value::from)),
            ("allowed_by", allowed_by.filter(|_| !refuses)),
        ];
        for (name, value) in all.into_iter().filter_map(|(name, value)| Some((name, value?))) {
            fields.set(name, value);
        }
        fields
    }
}

/// Formats a period, such as `90m` or `1d`.
pub fn period_text(Span(ms): Span) -> String {
    let units = [(86_400_000, 'd'), (3_600_000, 'h')];
    let (length, unit) = units.into_iter().find(|(length, _)| ms.is_multiple_of(*length)).unwrap_or((60_000, 'm'));
    format!("{}{unit}", ms / length)
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CounterId {
    pub org: String,
    pub process: String,
    /// The name of the limit. [More](Limit::counter_name) can follow after a space.
    pub limit: String,
    /// The currency code, as in [`Limit::at_most`].
    pub currency: String,
    /// A hash of the values of `for_each`.
    pub values: [u8; 16],
}

/// The name of the limit in a [`CounterId::limit`].
pub fn limit_name(counter_name: &str) -> &str {
    counter_name.split_once(' ').map_or(counter_name, |(name, _)| name)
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
    /// The limit's maximum, or `None` if a person has allowed the action.
    pub at_most: Option<Amount>,
    /// How long it counts. `None`: for ever.
    pub per: Option<Span>,
}

/// What has become of a reservation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Fate {
    /// The call can still begin, or a person can still say that it did not happen.
    Open,
    Counts,
    NotExecuted,
}

/// A call that counts although it has no reservation, such as one that a person has executed by hand.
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
pub struct IntentRecord {
    /// A hash of the call, or of the counter of a `once_for`. See also [`Self::in_step`].
    pub name: String,
    /// The objects with one name are numbered from 0. People have accepted those before this one.
    pub number: u32,
}

impl IntentRecord {
    /// Lists a call among those of its step, so that another cluster finds it without knowing its arguments. `call` is the name of the
    /// call's own object.
    pub fn in_step(step: &str, call: &str) -> Self {
        Self { name: format!("{step}/{call}"), number: 0 }
    }

    /// The step and the call of [`Self::in_step`].
    pub fn step_and_call(&self) -> Option<(&str, &str)> {
        self.name.split_once('/')
    }
}

/// What the proposer must do before a call can begin.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Needs {
    pub reservations: Vec<Reserve>,
    pub intent_records: Vec<IntentRecord>,
}

/// What the proposer of a call knows and has done. The default is that of a cluster without a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clearance {
    /// Whether the cluster has a store for intent records.
    pub records_intents: bool,
    /// The time of a restore after which no owner has confirmed the counters of the process.
    pub restored_at: Option<Timestamp>,
    /// The shard refuses the call if it has other needs by now.
    pub needs: Needs,
    pub obstacles: Vec<Obstacle>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Obstacle {
    /// The limit with this name is used up. Only below feature level 6, where a call has one counter for each limit.
    Full(String, Full),
    /// Another cluster has created this object, at that time if it is readable.
    ForeignIntent(IntentRecord, Option<Timestamp>),
    /// What does not answer, in words for people.
    Unreachable(String),
    /// This counter of a limit is used up.
    FullCounter(CounterId, Full),
}
