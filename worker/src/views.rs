//! Reads the views of the server, which `quorate-views` defines, from the JSON of `serde_json`.
//!
//! Scripts and models get the server's JSON as it came, with unknown fields and all digits. Such JSON stays raw, and the worker finds
//! its parts by the keys that the views declare. A [marked number](crate::exact) passes all conversions as a string.

use std::collections::BTreeMap;

use agentprocess::json::{self, DEPTH_MAX};
use quorate_views::{Lenient, Mismatch, View};
use serde::Deserialize;
use serde::de::{DeserializeOwned, Error as _};
use serde_json::Value;
use serde_json::value::RawValue;

fn parse(text: &str) -> json::Value {
    json::parse(text.as_bytes(), DEPTH_MAX).unwrap_or(json::Value::Null)
}

pub fn strict<T: View>(value: &Value) -> Result<T, Mismatch> {
    T::from_json(&parse(&value.to_string()))
}

/// Any JSON but an object counts as an empty object.
pub fn lenient<T: Lenient>(value: &Value) -> T {
    T::read_lenient(&parse(&value.to_string()).as_object().cloned().unwrap_or_default())
}

pub fn to_value(view: impl View) -> Value {
    serde_json::from_str(&view.into_json().to_string()).unwrap_or_default()
}

/// An object whose fields are parsed only on request.
#[derive(Deserialize)]
pub struct RawFields(BTreeMap<String, Box<RawValue>>);

impl RawFields {
    pub fn required<T: DeserializeOwned>(&self, key: &'static str) -> serde_json::Result<T> {
        serde_json::from_str(self.0.get(key).ok_or_else(|| serde_json::Error::missing_field(key))?.get())
    }

    pub fn or_default<T: DeserializeOwned + Default>(&self, key: &'static str) -> serde_json::Result<T> {
        if self.0.contains_key(key) { self.required(key) } else { Ok(T::default()) }
    }

    /// Reads a field leniently. `None` if it is missing, or does not fit.
    pub fn view<T: View>(&self, key: &str) -> Option<T> {
        T::from_json_lenient(&parse(self.0.get(key)?.get())).ok()
    }
}
