//! JSON objects.

use std::borrow::Cow;
use std::sync::Arc;

use super::Value;
use crate::issue_list::truncate_for_issue;

/// A JSON object with unique keys. It keeps the order of the keys, but equality ignores the order.
///
/// Cloning is cheap: clones share their members, and copy them only before a change.
#[derive(Clone, Debug, Default)]
pub struct Object(Option<Arc<Vec<Member>>>);

pub(crate) type Member = (Cow<'static, str>, Value);

/// Objects with at least this many keys are sorted for comparison. Smaller ones look up each key.
const SORT_LEN_MIN: usize = 16;
/// The room that the first key of an object gets.
const USUAL_LEN: usize = 6;

impl Object {
    /// Creates an empty object.
    pub fn new() -> Self {
        Self::default()
    }
    /// Creates an object from its members. Returns the key if one occurs twice. Sorts the keys to find duplicates,
    /// because untrusted input can have very many.
    pub(crate) fn from_members(members: Vec<Member>) -> Result<Self, String> {
        let object = Self((!members.is_empty()).then(|| Arc::new(members)));
        if object.len() > 1
            && let Some(pair) = object.sorted().windows(2).find(|pair| pair[0].0 == pair[1].0)
        {
            return Err(truncate_for_issue(&pair[0].0).into_owned());
        }
        Ok(object)
    }
    /// The value of `key`. This is a linear search.
    pub fn get(&self, key: &str) -> Option<&Value> {
        self.iter().find(|(k, _)| *k == key).map(|(_, v)| v)
    }
    /// A mutable reference to the value of `key`.
    pub fn get_mut(&mut self, key: &str) -> Option<&mut Value> {
        self.iter_mut().find(|(k, _)| *k == key).map(|(_, v)| v)
    }
    /// Iterates over keys and mutable values in order.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&str, &mut Value)> {
        let members = self.0.as_mut().map_or_default(|members| Arc::make_mut(members).as_mut_slice());
        members.iter_mut().map(|(k, v)| (&**k, v))
    }
    /// Sets the value of `key`. An existing key keeps its position, and a new key is added at the end.
    pub fn set(&mut self, key: impl Into<String>, value: impl Into<Value>) -> &mut Self {
        self.set_member((Cow::Owned(key.into()), value.into()))
    }
    /// Like [`Self::set`], but does not copy the key.
    pub fn set_static(&mut self, key: &'static str, value: impl Into<Value>) -> &mut Self {
        self.set_member((Cow::Borrowed(key), value.into()))
    }
    /// Sets all members of another object, in their order.
    pub fn set_all(&mut self, other: Self) -> &mut Self {
        other.into_members().into_iter().fold(self, Self::set_member)
    }
    /// Removes `key` and returns its value.
    pub fn remove(&mut self, key: &str) -> Option<Value> {
        let index = self.iter().position(|(k, _)| k == key)?;
        Some(Arc::make_mut(self.0.as_mut()?).remove(index).1)
    }
    /// Iterates over keys and values in order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.members().iter().map(|(k, v)| (&**k, v))
    }
    /// The number of keys.
    pub fn len(&self) -> usize {
        self.members().len()
    }
    /// Whether the object has no keys.
    pub fn is_empty(&self) -> bool {
        self.members().is_empty()
    }
    fn members(&self) -> &[Member] {
        self.0.as_deref().map_or_default(Vec::as_slice)
    }
    fn into_members(self) -> Vec<Member> {
        self.0.map_or_default(Arc::unwrap_or_clone)
    }
    fn set_member(&mut self, (key, value): Member) -> &mut Self {
        let members = Arc::make_mut(self.0.get_or_insert_with(|| Arc::new(Vec::with_capacity(USUAL_LEN))));
        match members.iter_mut().find(|(k, _)| *k == key) {
            Some(slot) => slot.1 = value,
            None => members.push((key, value)),
        }
        self
    }
    fn sorted(&self) -> Vec<&Member> {
        let mut members: Vec<_> = self.members().iter().collect();
        members.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        members
    }
}

impl IntoIterator for Object {
    type Item = (String, Value);
    type IntoIter = std::vec::IntoIter<(String, Value)>;
    fn into_iter(self) -> Self::IntoIter {
        self.into_members().into_iter().map(|(k, v)| (k.into_owned(), v)).collect::<Vec<_>>().into_iter()
    }
}

impl PartialEq for Object {
    fn eq(&self, other: &Self) -> bool {
        if self.len() != other.len() {
            return false;
        }
        if self.len() < SORT_LEN_MIN {
            return self.iter().all(|(k, v)| other.get(k) == Some(v));
        }
        self.sorted() == other.sorted()
    }
}
impl Eq for Object {}
