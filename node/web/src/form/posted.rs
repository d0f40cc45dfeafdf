//! What a form has sent.

use std::collections::BTreeMap;

/// The posted texts by the name of their control, in the order of the page.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FormData(BTreeMap<String, Vec<String>>);

impl FormData {
    pub(crate) fn add(&mut self, name: String, text: String) {
        self.0.entry(name).or_default().push(text);
    }

    pub(crate) fn set(&mut self, name: String, text: String) {
        self.0.insert(name, vec![text]);
    }

    pub(super) fn take(&mut self, name: &str) -> Vec<String> {
        self.0.remove(name).unwrap_or_default()
    }

    pub(crate) fn all(&self, name: &str) -> &[String] {
        self.0.get(name).map_or_default(Vec::as_slice)
    }

    pub(crate) fn one(&self, name: &str) -> Option<&str> {
        self.all(name).first().map(String::as_str)
    }

    /// The text if it is not blank.
    pub(crate) fn filled(&self, name: &str) -> Option<&str> {
        self.one(name).filter(|text| !text.trim().is_empty())
    }

    /// Whether the person wants to add or remove a row of a list, without JavaScript. Then the page is shown again.
    pub(crate) fn changes_rows(&self) -> bool {
        self.one("add").or(self.one("remove")).is_some()
    }

    /// Whether the person wants to see the page again with what was typed, and not to send it.
    pub(crate) fn asks_to_show(&self) -> bool {
        self.changes_rows() || self.one("show").is_some()
    }

    /// The index of the row to remove, and its field.
    pub(super) fn removed_row(&self) -> Option<(usize, &str)> {
        let (row, field) = self.one("remove")?.split_once('.')?;
        Some((row.parse().ok()?, field))
    }
}

impl FromIterator<(String, String)> for FormData {
    fn from_iter<T: IntoIterator<Item = (String, String)>>(pairs: T) -> Self {
        let mut posted = Self::default();
        pairs.into_iter().for_each(|(name, text)| posted.add(name, text));
        posted
    }
}
