//! Fields that stay JSON until a reader asks for their value.

use std::marker::PhantomData;

use agentprocess::json::{Object, Value};

use crate::{IsUnset, Mismatch, View};

/// A field that should be a `T`, but can be any JSON, or missing.
///
/// Use it for stored JSON that must keep its bytes, for a name that a newer release may add to, and for a field whose presence counts.
#[derive(Clone, Debug)]
pub struct Raw<T>(Option<Value>, PhantomData<T>);

impl<T: View> Raw<T> {
    pub fn new(value: T) -> Self {
        Self(Some(value.into_json()), PhantomData)
    }

    /// Wraps JSON that a `T` has written earlier.
    pub fn stored(object: Option<&Object>) -> Self {
        Self(object.cloned().map(Value::Object), PhantomData)
    }

    /// Reads the field leniently. `None` if it is missing, or does not fit.
    pub fn get(&self) -> Option<T> {
        T::from_json_lenient(self.json()?).ok()
    }

    pub fn is_present(&self) -> bool {
        self.0.is_some()
    }

    pub fn json(&self) -> Option<&Value> {
        self.0.as_ref()
    }

    pub fn as_str(&self) -> Option<&str> {
        self.json()?.as_str()
    }

    /// The strings of a list, or a single string.
    pub fn texts(&self) -> impl Iterator<Item = &str> {
        let values = self.json().map(|json| json.as_array().unwrap_or(std::slice::from_ref(json)));
        values.unwrap_or_default().iter().filter_map(Value::as_str)
    }
}

impl<T> Default for Raw<T> {
    fn default() -> Self {
        Self(None, PhantomData)
    }
}

impl<T: View> From<Option<T>> for Raw<T> {
    fn from(value: Option<T>) -> Self {
        value.map_or_default(Self::new)
    }
}

impl<T> IsUnset for Raw<T> {
    fn is_unset(&self) -> bool {
        self.0.is_none()
    }
}

impl<T> View for Raw<T> {
    fn into_json(self) -> Value {
        self.0.into()
    }

    fn from_json(json: &Value) -> Result<Self, Mismatch> {
        Ok(Self(Some(json.clone()), PhantomData))
    }
}
