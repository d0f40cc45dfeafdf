//! What the server says about runs, as types for pages, mail and commands.
//!
//! A field that the server always sends is required, even if it can be `null`: `Option::deserialize` marks those. Unknown fields
//! are ignored, since a newer node may have sent them. Times are RFC 3339 in one form, so that their texts have their order.
//!
//! Do not use serde's `flatten`, `tag` or `untagged` here. They convert the numbers of users to doubles.

pub mod actions;
mod admin_bodies;
pub mod allowed;
mod context;
mod data;
mod input_files;
pub mod instruction;
mod journal;
pub(crate) mod locale;
pub mod money;
pub mod pending_call;
pub mod report;
mod run;
pub mod shown;
pub(crate) mod tool_calls;
pub mod visible;

use std::fmt::Display;

use agentprocess::json::{self, DEPTH_MAX, Object, Value};
use quorate_views::{Mismatch, View};
use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;

pub use actions::Actions;
pub use context::{ACTIONS_SCHEME, INPUTS_SCHEME, RunContext, own_part};
pub use data::{RunData, StepData};
pub use input_files::{FILE_INPUTS_SCHEME, InputFiles, with_file_names};
pub use journal::Journal;
pub use locale::Locale;
pub use quorate_proto::views::{Change, ClosedItem, Comment, Event, EventKind};
pub use quorate_views::input_file::InputFile;
pub use quorate_views::record::{Evidence, Record, StepDecision, Verdict};
pub use quorate_views::run::{Ended, Run, Step};
pub use quorate_views::work_item::{Decide, Escalation, Handoff, Note, Route, WorkItem};
pub use report::Reports;
pub use run::{RunView, offer_of, with_text_of_author};

/// Reads a view from anything that writes itself as JSON. The error quotes no value, since it goes to the log.
pub fn read<T: DeserializeOwned>(json: &impl Display) -> serde_json::Result<T> {
    serde_json::from_str(&json.to_string()).map_err(|error| {
        // The name of a missing field is ours. So are the places before it, such as `step pay: `.
        let text = error.to_string();
        if text.split_once(Mismatch::MISSING_FIELD).is_some_and(|(places, _)| !places.contains(['"', '`'])) {
            return error;
        }
        serde_json::Error::custom(format!("byte {} does not fit {}", error.column(), std::any::type_name::<T>()))
    })
}

/// Deserializes a user's object with all digits of its numbers and the order of its fields. `null` gives an empty object.
pub fn exact_object<'de, D: Deserializer<'de>>(json: D) -> Result<Object, D::Error> {
    match exact(json)? {
        Value::Null => Ok(Object::new()),
        Value::Object(object) => Ok(object),
        Value::Bool(_) | Value::Number(_) | Value::String(_) | Value::Array(_) => {
            Err(D::Error::custom("expected an object"))
        }
    }
}

fn exact<'de, D: Deserializer<'de>>(json: D) -> Result<Value, D::Error> {
    json::parse(Box::<RawValue>::deserialize(json)?.get().as_bytes(), DEPTH_MAX).map_err(D::Error::custom)
}

/// A [`View`] for code that reads with serde.
pub struct AsView<T>(pub T);

impl<'de, T: View> Deserialize<'de> for AsView<T> {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<Self, D::Error> {
        shared(json).map(Self)
    }
}

/// Deserializes a field that is a [`View`].
fn shared<'de, D: Deserializer<'de>, T: View>(json: D) -> Result<T, D::Error> {
    T::from_json(&exact(json)?).map_err(D::Error::custom)
}
