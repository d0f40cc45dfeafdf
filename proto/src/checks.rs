//! Conditions on the arguments of calls (ACTIONS).

use agentprocess::json::{Object, Value};
use serde::{Deserialize, Serialize};

pub use crate::condition::VALUES_MAX;
use crate::condition::{Relation, at};
use crate::money::by_currency;

/// Checks of a call's arguments. In a file: `{ /amount: { above: 100 }, /order: { equals: { path: inputs.order } } }`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checks(pub Vec<Check>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// A JSON pointer into the arguments. `*` stands for each item of a list.
    pub pointer: String,
    pub relation: Relation,
    /// A constant, amounts by currency, or an object whose `path` leads into run data.
    pub operand: Value,
    /// Whether the argument is a number in a text, such as `"48.00"`.
    pub from_text: bool,
}

impl Check {
    /// The path into run data, unless the operand is a constant.
    pub fn path(&self) -> Option<&str> {
        self.operand.as_object()?.get("path")?.as_str()
    }

    /// Whether the operand is money, such as `{ EUR: 100 }`. Only the declared amount of a rule can be compared with that.
    pub fn compares_money(&self) -> bool {
        self.relation.needs_numbers() && by_currency(&self.operand).is_some()
    }
}

impl Checks {
    /// The field of a pointer's comparisons that sets [`Check::from_text`].
    pub const FROM_TEXT: &str = "from_text";

    pub fn to_json(&self) -> Object {
        let mut all = Object::new();
        for Check { pointer, relation, operand, from_text } in &self.0 {
            let mut of_pointer = all.get(pointer).and_then(Value::as_object).cloned().unwrap_or_default();
            of_pointer.set(relation.name(), operand.clone());
            if *from_text {
                of_pointer.set(Self::FROM_TEXT, true);
            }
            all.set(pointer.as_str(), of_pointer);
        }
        all
    }

    /// Parses checks, or returns `None` if they have a part that this release does not know.
    pub fn from_json(json: &Object) -> Option<Self> {
        let mut checks = Vec::new();
        for (pointer, of_pointer) in json.iter() {
            let of_pointer = of_pointer.as_object()?;
            let from_text = of_pointer.get(Self::FROM_TEXT).map_or(Some(false), Value::as_bool)?;
            for (name, operand) in of_pointer.iter().filter(|(name, _)| *name != Self::FROM_TEXT) {
                let relation = Relation::ALL.into_iter().find(|relation| relation.name() == name)?;
                checks.push(Check { pointer: pointer.to_owned(), relation, operand: operand.clone(), from_text });
            }
        }
        Some(Self::sorted(checks))
    }

    pub fn sorted(mut checks: Vec<Check>) -> Self {
        checks.sort_by(|a, b| (&a.pointer, a.relation as u8).cmp(&(&b.pointer, b.relation as u8)));
        Self(checks)
    }
}

/// The values at a pointer with `*`. `None` stands for one that is missing, or for a list that is missing or empty.
pub fn values_at<'a>(value: &'a Value, pointer: &str) -> Vec<Option<&'a Value>> {
    let star = pointer.find("/*/").or_else(|| pointer.strip_suffix("/*").map(str::len));
    let Some(star) = star else { return vec![at(value, pointer)] };
    let rest = &pointer[star + "/*".len()..];
    match at(value, &pointer[..star]).and_then(Value::as_array) {
        Some([]) | None => vec![None],
        Some(items) => items.iter().flat_map(|item| values_at(item, rest)).collect(),
    }
}

/// The pointers without `*` to the values that exist at a pointer with `*`.
pub fn places(value: &Value, pattern: &str) -> Vec<String> {
    let mut found = vec![(String::new(), value)];
    for part in pattern.split('/').skip(1) {
        let mut deeper = Vec::new();
        for (place, value) in found {
            match value.as_array().filter(|_| part == "*") {
                Some(items) => deeper.extend(items.iter().enumerate().map(|(i, item)| (format!("{place}/{i}"), item))),
                None => deeper.extend(at(value, &format!("/{part}")).map(|field| (format!("{place}/{part}"), field))),
            }
        }
        found = deeper;
    }
    found.into_iter().map(|(place, _)| place).collect()
}
