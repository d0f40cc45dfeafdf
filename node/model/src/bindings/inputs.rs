//! The sections `key` (RUN-KEY) and `files` (FILE-INPUT).

use std::collections::BTreeSet;

use agentprocess::FieldType;
use agentprocess::json::Value;
use quorate_proto::bindings::{KEY_SEPARATOR, RunRules};
use quorate_proto::titles::Titles;

use super::order::Weakenings;
use super::reader::{Node, Reader};
use super::write::one_or_several;
use crate::sentence::list;

const FILES_MAX: usize = 20;
pub(super) const KEY_INPUTS_MAX: usize = 5;

impl Reader<'_> {
    pub(super) fn key(&mut self, node: &Node<'_>, files: &BTreeSet<String>) -> Option<String> {
        let inputs = self.one_or_several(node, KEY_INPUTS_MAX, Self::key_input)?;
        if inputs.iter().any(|input| files.contains(input)) {
            self.issue(node, "this input is a file; choose one that names the case, such as its number");
        }
        Some(inputs.join(&KEY_SEPARATOR.to_string()))
    }

    pub(super) fn files(&mut self, node: &Node<'_>) -> BTreeSet<String> {
        self.set(node, FILES_MAX, Self::file_input)
    }

    fn key_input(&mut self, node: &Node<'_>) -> Option<String> {
        let name = self.text(node)?;
        let schema = self.input(node, &name)?;
        if schema.optional || ![FieldType::String, FieldType::Number, FieldType::Date].contains(&schema.kind) {
            self.issue(
                node,
                format!("{name} must be a required input of type string, number or date; change it, or choose another"),
            );
        }
        Some(name)
    }

    fn file_input(&mut self, node: &Node<'_>) -> Option<String> {
        let name = self.text(node)?;
        let schema = self.input(node, &name)?;
        if schema.kind != FieldType::String || schema.one_of.is_some() {
            self.issue(node, format!("{name} holds the id of an upload; give it the type string, without one_of"));
        }
        Some(name)
    }
}

pub(super) fn write_key(key: &str) -> Value {
    one_or_several(key.split(KEY_SEPARATOR))
}

pub(super) fn sentences(rules: &RunRules, titles: &Titles) -> Vec<String> {
    let key: Vec<_> = rules.key_inputs().map(|input| titles.field(input)).collect();
    let key = (!key.is_empty()).then(|| format!("Only one run is open for each {}.", list(&key)));
    key.into_iter().chain(rules.files.iter().map(|input| format!("{} is a file.", titles.field(input)))).collect()
}

pub(super) fn compare(key: Option<&str>, files: &BTreeSet<String>, limit: &RunRules, weaker: &mut Weakenings) {
    weaker.report(limit.key.is_some() && limit.key.as_deref() != key, "key: one case can have several open runs");
    weaker.report(!limit.files.is_subset(files), "files: a run can start with a text in place of a file");
}
