//! Converts views to and from JSON values.

use std::collections::BTreeMap;
use std::fmt;

use agentprocess::json::{self, DEPTH_MAX, Number, Object, Value};
use agentprocess::time::Timestamp;

/// A type with a JSON form. Derive it.
pub trait View: Sized {
    fn into_json(self) -> Value;

    fn from_json(json: &Value) -> Result<Self, Mismatch>;

    /// Leaves out the items of a list or a map that do not fit, and reads a [`Lenient`] view as such.
    fn from_json_lenient(json: &Value) -> Result<Self, Mismatch> {
        Self::from_json(json)
    }

    fn from_json_text(text: &[u8]) -> Result<Self, Mismatch> {
        Self::from_json(&json::parse(text, DEPTH_MAX).map_err(|_| Mismatch::expected("valid JSON"))?)
    }
}

/// A view that is an object. Its fields can also be part of a larger object.
pub trait Fields: Sized {
    fn write_fields(self, object: &mut Object);

    fn read_fields(object: &Object) -> Result<Self, Mismatch>;

    fn has_field(name: &str) -> bool;

    fn into_object(self) -> Object {
        let mut object = Object::new();
        self.write_fields(&mut object);
        object
    }
}

/// A view that any object fits, since a missing or mistyped field gets its default. Derive it with `#[view(lenient)]`.
pub trait Lenient {
    fn read_lenient(object: &Object) -> Self;
}

/// A type whose default value `#[view(optional)]` leaves out.
pub trait IsUnset: Default {
    fn is_unset(&self) -> bool;
}

/// JSON does not fit a view. The error quotes no value and no key of users, so it can go to the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mismatch {
    /// The names of the fields that lead to the place, the innermost first.
    path: Vec<&'static str>,
    /// The expected type, or `None` if the field is missing.
    expected: Option<&'static str>,
}

impl Mismatch {
    /// The words before the name of a missing field. The errors of serde have the same.
    pub const MISSING_FIELD: &str = "missing field `";

    /// `what` is a phrase such as "a string".
    pub fn expected(what: &'static str) -> Self {
        Self { path: Vec::new(), expected: Some(what) }
    }

    pub fn missing(field: &'static str) -> Self {
        Self { path: vec![field], expected: None }
    }

    #[must_use]
    pub fn within(mut self, field: &'static str) -> Self {
        self.path.push(field);
        self
    }
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let join = |path: &[&str]| path.iter().rev().copied().collect::<Vec<_>>().join(".");
        match (self.expected, &self.path[..]) {
            (None, [field, outer @ ..]) if !outer.is_empty() => {
                write!(f, "{}: {}{field}`", join(outer), Self::MISSING_FIELD)
            }
            (None, path) => write!(f, "{}{}`", Self::MISSING_FIELD, join(path)),
            (Some(what), []) => write!(f, "expected {what}"),
            (Some(what), path) => write!(f, "field `{}` is not {what}", join(path)),
        }
    }
}

impl std::error::Error for Mismatch {}

/// An object whose keys are data, such as the names of steps. It keeps their order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrderedMap<T>(pub Vec<(String, T)>);

impl<T> OrderedMap<T> {
    /// This is a linear search.
    pub fn get(&self, key: &str) -> Option<&T> {
        self.iter().find_map(|(other, value)| (other == key).then_some(value))
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &T)> {
        self.0.iter().map(|(key, value)| (key.as_str(), value))
    }
}

impl<T> Default for OrderedMap<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> FromIterator<(String, T)> for OrderedMap<T> {
    fn from_iter<I: IntoIterator<Item = (String, T)>>(entries: I) -> Self {
        Self(entries.into_iter().collect())
    }
}

/// Implements [`View`] with a conversion for each direction. The second one returns `None` if the JSON is not `$expected`.
macro_rules! scalar {
    ($type:ty, $expected:literal, $write:expr, $read:expr) => {
        impl View for $type {
            fn into_json(self) -> Value {
                Value::from($write(self))
            }

            fn from_json(json: &Value) -> Result<Self, Mismatch> {
                $read(json).ok_or_else(|| Mismatch::expected($expected))
            }
        }
    };
}

fn unsigned<T: TryFrom<u64>>(json: &Value) -> Option<T> {
    json.as_u64()?.try_into().ok()
}

scalar!(Value, "JSON", Value::from, |json: &Value| Some(json.clone()));
scalar!(Object, "an object", Value::Object, |json: &Value| json.as_object().cloned());
scalar!(Number, "a number", Value::Number, |json: &Value| json.as_number().cloned());
scalar!(String, "a string", Value::String, |json: &Value| json.as_str().map(str::to_owned));
scalar!(bool, "a boolean", Value::Bool, Value::as_bool);
scalar!(u32, "a whole number", u64::from, unsigned);
scalar!(u64, "a whole number", u64::from, unsigned);
scalar!(usize, "a whole number", |count| count as u64, unsigned);
scalar!(Timestamp, "a time", |time: Timestamp| time.to_string(), |json: &Value| Timestamp::parse(json.as_str()?));

impl<T: View> View for Option<T> {
    fn into_json(self) -> Value {
        self.map_or(Value::Null, T::into_json)
    }

    fn from_json(json: &Value) -> Result<Self, Mismatch> {
        if json.is_null() { Ok(None) } else { T::from_json(json).map(Some) }
    }

    fn from_json_lenient(json: &Value) -> Result<Self, Mismatch> {
        T::from_json_lenient(json).map(Some)
    }
}

impl<T: View> View for Box<T> {
    fn into_json(self) -> Value {
        (*self).into_json()
    }

    fn from_json(json: &Value) -> Result<Self, Mismatch> {
        T::from_json(json).map(Box::new)
    }

    fn from_json_lenient(json: &Value) -> Result<Self, Mismatch> {
        T::from_json_lenient(json).map(Box::new)
    }
}

impl<T: View> View for Vec<T> {
    fn into_json(self) -> Value {
        Value::Array(self.into_iter().map(T::into_json).collect())
    }

    fn from_json(json: &Value) -> Result<Self, Mismatch> {
        json.as_array().ok_or_else(|| Mismatch::expected("a list"))?.iter().map(T::from_json).collect()
    }

    fn from_json_lenient(json: &Value) -> Result<Self, Mismatch> {
        let items = json.as_array().ok_or_else(|| Mismatch::expected("a list"))?;
        Ok(items.iter().filter_map(|item| T::from_json_lenient(item).ok()).collect())
    }
}

impl<T: View> View for OrderedMap<T> {
    fn into_json(self) -> Value {
        let mut object = Object::new();
        for (key, value) in self.0 {
            object.set(key, value.into_json());
        }
        object.into()
    }

    fn from_json(json: &Value) -> Result<Self, Mismatch> {
        derived::object(json)?.iter().map(|(key, value)| Ok((key.to_owned(), T::from_json(value)?))).collect()
    }

    fn from_json_lenient(json: &Value) -> Result<Self, Mismatch> {
        let entries = derived::object(json)?.iter();
        Ok(entries.filter_map(|(key, value)| Some((key.to_owned(), T::from_json_lenient(value).ok()?))).collect())
    }
}

impl<T: View> View for BTreeMap<String, T> {
    fn into_json(self) -> Value {
        self.into_iter().collect::<OrderedMap<T>>().into_json()
    }

    fn from_json(json: &Value) -> Result<Self, Mismatch> {
        Ok(OrderedMap::from_json(json)?.0.into_iter().collect())
    }
}

impl Fields for Object {
    fn write_fields(self, object: &mut Object) {
        object.set_all(self);
    }

    fn read_fields(object: &Object) -> Result<Self, Mismatch> {
        Ok(object.clone())
    }

    fn has_field(_: &str) -> bool {
        false
    }
}

impl Lenient for Object {
    fn read_lenient(object: &Object) -> Self {
        object.clone()
    }
}

impl<T: Fields> Fields for Box<T> {
    fn write_fields(self, object: &mut Object) {
        (*self).write_fields(object);
    }

    fn read_fields(object: &Object) -> Result<Self, Mismatch> {
        T::read_fields(object).map(Box::new)
    }

    fn has_field(name: &str) -> bool {
        T::has_field(name)
    }
}

impl<T: Lenient> Lenient for Box<T> {
    fn read_lenient(object: &Object) -> Self {
        Box::new(T::read_lenient(object))
    }
}

impl<T: Fields> Fields for Option<T> {
    fn write_fields(self, object: &mut Object) {
        if let Some(fields) = self {
            fields.write_fields(object);
        }
    }

    fn read_fields(object: &Object) -> Result<Self, Mismatch> {
        object.iter().any(|(name, _)| T::has_field(name)).then(|| T::read_fields(object)).transpose()
    }

    fn has_field(name: &str) -> bool {
        T::has_field(name)
    }
}

macro_rules! unset_if {
    ($type:ty $(, $parameter:ident)?; $is_unset:expr) => {
        impl<$($parameter)?> IsUnset for $type {
            fn is_unset(&self) -> bool {
                $is_unset(self)
            }
        }
    };
}

unset_if!(Option<T>, T; Option::is_none);
unset_if!(Vec<T>, T; Vec::is_empty);
unset_if!(BTreeMap<String, T>, T; BTreeMap::is_empty);
unset_if!(OrderedMap<T>, T; |map: &Self| map.0.is_empty());
unset_if!(Object; Object::is_empty);
unset_if!(String; String::is_empty);
unset_if!(bool; |flag: &Self| !flag);
unset_if!(u32; |number: &Self| *number == 0);
unset_if!(u64; |number: &Self| *number == 0);

/// The functions that derived code calls.
#[doc(hidden)]
pub mod derived {
    pub use agentprocess::json::{Object, Value};

    use super::{Fields, IsUnset, Mismatch, View};

    pub fn object(json: &Value) -> Result<&Object, Mismatch> {
        json.as_object().ok_or_else(|| Mismatch::expected("an object"))
    }

    pub fn required<T: View>(object: &Object, name: &'static str) -> Result<T, Mismatch> {
        let json = object.get(name).ok_or_else(|| Mismatch::missing(name))?;
        T::from_json(json).map_err(|mismatch| mismatch.within(name))
    }

    /// Reads a field, or returns its default if it is missing or `null`.
    pub fn or_default<T: View + Default>(object: &Object, name: &'static str) -> Result<T, Mismatch> {
        if object.get(name).is_none_or(Value::is_null) { Ok(T::default()) } else { required(object, name) }
    }

    pub fn lenient<T: View + Default>(object: &Object, name: &str) -> T {
        object.get(name).and_then(|json| T::from_json_lenient(json).ok()).unwrap_or_default()
    }

    pub fn write_optional<T: View + IsUnset>(object: &mut Object, name: &'static str, value: T) {
        if !value.is_unset() {
            object.set_static(name, value.into_json());
        }
    }

    pub fn unknown_fields<T: Fields>(object: &Object) -> Object {
        let mut unknown = Object::new();
        for (name, value) in object.iter().filter(|(name, _)| !T::has_field(name)) {
            unknown.set(name, value.clone());
        }
        unknown
    }
}
