//! Why the server refuses a call, or asks for an approval. Pages make sentences of these parts.

use agentprocess::json::{Object, Value};

use crate::{Raw, View};

/// Why a call was refused. Each kind uses some of the fields.
#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient)]
pub struct Objection {
    #[view(default)]
    pub kind: ObjectionKind,
    /// The broken checks of `require`.
    pub checks: Vec<Reason>,
    /// The bound values that the call lacks.
    pub expected: Option<Object>,
    /// The arguments that the rule does not name.
    pub unknown: Option<Vec<String>>,
    pub max: Option<u32>,
    /// The call that it repeats.
    pub call: Option<u32>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, View)]
pub enum ObjectionKind {
    Require,
    NoTool,
    OnlyActions,
    WrongArguments,
    TooMany,
    NotApproved,
    Repeat,
    Malformed,
    TooLarge,
    /// The kind of an older or a newer release.
    #[default]
    #[view(other)]
    Unknown,
}

/// What a check has found: why actions need an approval, or break their rule. Only a comparison has more than the last two fields.
#[derive(Clone, Debug, Default, View)]
#[view(optional, lenient, keys)]
pub struct Reason {
    pub tool: Option<String>,
    pub pointer: Option<String>,
    pub relation: Option<String>,
    pub limit: Raw<Value>,
    pub value: Raw<Value>,
    /// How many values `value` sums up.
    pub count: Option<u64>,
    /// False if the value is missing, negative or of another type.
    pub is_known: Option<bool>,
    /// The value as money. An older record lacks it.
    pub money: Option<MoneyText>,
    /// The limit in the same currency.
    pub bound: Option<MoneyText>,
    pub approval: String,
    pub text: String,
}

/// An amount of money in the major unit of its currency.
#[derive(Clone, Debug, View)]
pub struct MoneyText {
    pub amount: String,
    pub currency: String,
}
