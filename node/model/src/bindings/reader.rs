//! Reads the values of a bindings file, and collects their issues. A value that is absent or invalid is `None`.

use std::collections::BTreeSet;

use agentprocess::json::Value;
use agentprocess::{ISSUES_MAX, Issue, Process, ValueSchema, most_similar, truncate_for_issue};

use super::{Context, is_stray};

const TEXT_BYTES_MAX: usize = 2048;
const NAME_BYTES_MAX: usize = 256;
/// How many names an issue offers to choose from.
pub(super) const CHOICES_MAX: usize = 12;

/// A place in the file.
pub(super) struct Node<'v> {
    pub path: String,
    pub value: Option<&'v Value>,
}

impl<'v> Node<'v> {
    pub fn root(value: &'v Value) -> Self {
        Self { path: String::new(), value: Some(value) }
    }

    pub fn get(&self, key: &str) -> Self {
        self.child(key, self.value.and_then(|value| value.as_object()?.get(key)))
    }

    pub fn has(&self, key: &str) -> bool {
        self.get(key).value.is_some()
    }

    fn child(&self, key: &str, value: Option<&'v Value>) -> Self {
        let dot = if self.path.is_empty() { "" } else { "." };
        Self { path: format!("{}{dot}{}", self.path, truncate_for_issue(key)), value }
    }
}

pub(super) struct Reader<'a> {
    pub context: &'a Context<'a>,
    issues: Vec<Issue>,
    warnings: Vec<Issue>,
}

impl<'a> Reader<'a> {
    pub fn new(context: &'a Context<'a>, issues: Vec<Issue>) -> Self {
        Self { context, issues, warnings: Vec::new() }
    }

    /// Returns the warnings, or the issues if there are any.
    pub fn finish(self) -> Result<Vec<Issue>, Vec<Issue>> {
        if self.issues.is_empty() { Ok(self.warnings) } else { Err(self.issues) }
    }

    /// Keeps only the first issue of a place, since others follow from it.
    pub fn issue(&mut self, node: &Node<'_>, message: impl Into<String>) {
        if self.issues.len() < ISSUES_MAX && !self.has_issue_at(node) {
            self.issues.push(Issue { path: node.path.clone(), message: message.into(), line: None });
        }
    }

    pub fn warn(&mut self, node: &Node<'_>, message: String) {
        self.warnings.push(Issue { path: node.path.clone(), message, line: None });
    }

    pub fn accept<T>(&mut self, node: &Node<'_>, result: Result<T, String>) -> Option<T> {
        result.map_err(|message| self.issue(node, message)).ok()
    }

    /// An issue about a name that is none of the `known` ones.
    pub fn unknown(&mut self, node: &Node<'_>, what: &str, name: &str, known: &[&str]) {
        if self.issues.len() >= ISSUES_MAX {
            return;
        }
        let repair = match most_similar(name, known.iter().copied()) {
            Some(similar) => format!("did you mean {similar}?"),
            None if known.is_empty() || known.len() > CHOICES_MAX => "correct or remove it".to_owned(),
            None => format!("remove it, or use one of: {}", known.join(", ")),
        };
        self.issue(node, format!("{what} {}; {repair}", truncate_for_issue(name)));
    }

    /// A field that must be there. `what` describes its value.
    pub fn required<'v>(&mut self, parent: &Node<'v>, key: &str, what: &str) -> Node<'v> {
        let node = parent.get(key);
        if node.value.is_none() {
            self.issue(&node, format!("missing; add {what}"));
        }
        node
    }

    pub fn typed<'v, T>(&mut self, node: &Node<'v>, what: &str, read: fn(&'v Value) -> Option<T>) -> Option<T> {
        let value = node.value?;
        let typed = read(value);
        if value.is_null() {
            self.issue(node, format!("has no value; remove it, or write {what}"));
        } else if typed.is_none() {
            self.issue(node, format!("must be {what}"));
        }
        typed
    }

    pub fn flag(&mut self, node: &Node<'_>) -> Option<bool> {
        self.typed(node, "true or false", Value::as_bool)
    }

    pub fn text(&mut self, node: &Node<'_>) -> Option<String> {
        let text = self.typed(node, "one text, in quotes if it looks like a number", Value::as_str)?;
        if text.len() > TEXT_BYTES_MAX || text.contains(char::is_control) {
            self.issue(node, format!("must be one line of at most {TEXT_BYTES_MAX} bytes"));
            return None;
        }
        Some(text.to_owned())
    }

    pub fn matching(&mut self, node: &Node<'_>, is_valid: fn(&str) -> bool, what: &str) -> Option<String> {
        let text = self.text(node)?;
        self.accept(node, is_valid(&text).then_some(text).ok_or_else(|| format!("must be {what}")))
    }

    /// One of a few words, each with its meaning.
    pub fn choice<T: Copy>(&mut self, node: &Node<'_>, choices: &[(&str, T)]) -> Option<T> {
        let text = self.text(node)?;
        let found = choices.iter().find(|(word, _)| *word == text).map(|(_, meaning)| *meaning);
        let words: Vec<_> = choices.iter().map(|(word, _)| *word).collect();
        self.accept(node, found.ok_or_else(|| format!("must be {}", words.join(" or "))))
    }

    /// A name from the identity provider. It cannot be looked up, so this refuses what was copied with it.
    pub fn name(&mut self, node: &Node<'_>) -> Option<String> {
        let name = self.text(node)?;
        if name.is_empty() || name.len() > NAME_BYTES_MAX || name.trim_matches(is_stray) != name {
            self.issue(
                node,
                format!("must have 1 to {NAME_BYTES_MAX} bytes, without spaces or curly quotes at the ends"),
            );
            return None;
        }
        Some(name)
    }

    pub fn entries<'v>(&mut self, node: &Node<'v>, max: usize) -> Vec<(&'v str, Node<'v>)> {
        let Some(object) = self.typed(node, "a mapping, such as { name: value }", Value::as_object) else {
            return Vec::new();
        };
        self.limit(node, object.len(), max);
        object.iter().take(max).map(|(key, value)| (key, node.child(key, Some(value)))).collect()
    }

    /// Reports all other fields. Returns whether the node is a mapping.
    pub fn has_only(&mut self, node: &Node<'_>, fields: &[&str]) -> bool {
        for (key, entry) in self.entries(node, usize::MAX) {
            if !fields.contains(&key) {
                self.unknown(&entry, "there is no field", key, fields);
            }
        }
        node.value.and_then(Value::as_object).is_some()
    }

    pub fn set<T: Ord>(
        &mut self,
        node: &Node<'_>,
        max: usize,
        read: fn(&mut Self, &Node<'_>) -> Option<T>,
    ) -> BTreeSet<T> {
        self.items(node, max).iter().filter_map(|item| read(self, item)).collect()
    }

    pub fn items<'v>(&mut self, node: &Node<'v>, max: usize) -> Vec<Node<'v>> {
        let items = self.typed(node, "a list, such as [a, b]", Value::as_array).unwrap_or_default();
        self.limit(node, items.len(), max);
        let item = |(index, value)| Node { path: format!("{}[{index}]", node.path), value: Some(value) };
        items.iter().take(max).enumerate().map(item).collect()
    }

    /// One value, or a list of different ones.
    pub fn one_or_several(
        &mut self,
        node: &Node<'_>,
        max: usize,
        read: fn(&mut Self, &Node<'_>) -> Option<String>,
    ) -> Option<Vec<String>> {
        if node.value?.as_array().is_none() {
            return Some(vec![read(self, node)?]);
        }
        let all: Vec<_> = self.items(node, max).iter().map(|item| read(self, item)).collect();
        let all: Vec<_> = all.into_iter().collect::<Option<_>>()?;
        if all.is_empty() || all.iter().collect::<BTreeSet<_>>().len() < all.len() {
            self.issue(node, format!("must have 1 to {max} different entries"));
            return None;
        }
        Some(all)
    }

    pub fn has_issues(&self) -> bool {
        !self.issues.is_empty()
    }

    pub fn has_issue_at(&self, node: &Node<'_>) -> bool {
        self.issues.iter().any(|issue| issue.path == node.path)
    }

    fn limit(&mut self, node: &Node<'_>, count: usize, max: usize) {
        if count > max {
            self.issue(node, format!("has {count} entries; keep at most {max}"));
        }
    }

    pub fn input(&mut self, node: &Node<'_>, name: &str) -> Option<&'a ValueSchema> {
        let inputs = &self.context.process.inputs.declared;
        let found = inputs.iter().find(|input| input.name == name);
        if found.is_none() {
            let names: Vec<_> = inputs.iter().map(|input| input.name.as_str()).collect();
            self.unknown(node, "the process has no input", name, &names);
        }
        found.map(|input| &input.schema)
    }

    /// Checks the name of a step or an event. `names` lists those of a version. If only an older version has it, returns the names
    /// that were added since: it may have been renamed to one of them.
    pub fn successors(
        &mut self,
        node: &Node<'_>,
        kind: &str,
        name: &str,
        names: fn(&Process) -> Vec<&str>,
    ) -> Vec<&'a str> {
        let Context { process, older, is_unattended, .. } = *self.context;
        let mut present = names(process);
        if present.contains(&name) || self.issues.len() >= ISSUES_MAX {
            return Vec::new();
        }
        if self.context.is_offline {
            self.warn(
                node,
                format!("the process has no {kind} {name}; a server accepts that only if an older version has it"),
            );
            return Vec::new();
        }
        let Some(age) = older.iter().position(|(_, version)| names(version).contains(&name)) else {
            self.unknown(node, &format!("the process has no {kind}"), name, &present);
            return Vec::new();
        };
        let (number, version) = &older[age];
        if is_unattended && age == 0 {
            self.issue(node, format!("the new version has no {kind} {name}; keep it, or have an owner publish the version with its bindings"));
        }
        self.warn(node, format!("only versions up to {number} have the {kind} {name}"));
        let former = names(version);
        present.retain(|name| !former.contains(name));
        present
    }
}
