//! A value of a document together with its path.

use crate::issue_list::truncate_for_issue;
use crate::issues::child_path;
use crate::json::Value;

/// Paths stop growing at this length, because each value has a copy of its path. Issues show no more.
const PATH_BYTES_MAX: usize = 1000;

#[derive(Clone)]
pub(super) struct Place<'a> {
    pub value: &'a Value,
    pub path: String,
}

impl<'a> Place<'a> {
    pub fn root(value: &'a Value) -> Self {
        Self { value, path: String::new() }
    }

    fn member(&self, key: &str, value: &'a Value) -> Self {
        let is_long = self.path.len() > PATH_BYTES_MAX;
        Self { value, path: if is_long { self.path.clone() } else { child_path(&self.path, &truncate_for_issue(key)) } }
    }

    fn value_of(&self, key: &str) -> Option<&'a Value> {
        self.value.as_object()?.get(key)
    }

    pub fn get(&self, key: &str) -> Option<Self> {
        Some(self.member(key, self.value_of(key)?))
    }

    pub fn has(&self, key: &str) -> bool {
        self.value_of(key).is_some()
    }

    /// The value of `key`, if it is text.
    pub fn text(&self, key: &str) -> Option<&'a str> {
        self.value_of(key)?.as_str()
    }

    /// Empty if this is no mapping.
    pub fn members(&self) -> Vec<(&'a str, Self)> {
        let members = self.value.as_object().into_iter().flat_map(crate::json::Object::iter);
        members.map(|(key, value)| (key, self.member(key, value))).collect()
    }

    pub fn members_of(&self, key: &str) -> Vec<(&'a str, Self)> {
        self.get(key).map_or_default(|mapping| mapping.members())
    }

    /// Empty if this is no list.
    pub fn items(&self) -> Vec<Self> {
        let items = self.value.as_array().unwrap_or_default().iter().enumerate();
        items.map(|(index, value)| Self { value, path: format!("{}[{index}]", self.path) }).collect()
    }

    /// Visits each text at any depth.
    pub fn for_each_text(&self, visit: &mut dyn FnMut(&'a str, &str)) {
        if let Some(text) = self.value.as_str() {
            visit(text, &self.path);
        }
        for inner in self.items().into_iter().chain(self.members().into_iter().map(|(_, member)| member)) {
            inner.for_each_text(visit);
        }
    }
}
