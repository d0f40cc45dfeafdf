//! The section `receipts` (RECEIPT).

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::Value;
use quorate_proto::bindings::RunRules;
use quorate_proto::tools::Approved;

use super::order::{Weakenings, common};
use super::reader::{Node, Reader};
use super::tools::{ENTRIES_MAX, TOOL_NAME, approved_clause, is_tool};
use super::versions::agent_steps;
use super::write::{filled, object, one_or_several};
use crate::sentence::list;
use crate::view::shown::AnyFormat;

type Receipts = BTreeMap<String, Approved>;
type Tools = BTreeMap<String, BTreeSet<String>>;

impl Reader<'_> {
    pub(super) fn receipts(&mut self, root: &Node<'_>) -> (Receipts, Tools) {
        let mut receipts = Receipts::new();
        let mut tools = Tools::new();
        for (step, node) in self.entries(&root.get("receipts"), ENTRIES_MAX) {
            self.successors(&node, "agent step", step, agent_steps);
            if self.has_only(&node, &["approval", "values", "tool"]) {
                self.required(&node, "approval", "the id of an approval");
                receipts.insert(step.to_owned(), self.approved(step, &node, "values"));
            }
            let place = node.get("tool");
            let named = self.one_or_several(&place, ENTRIES_MAX, |reader, it| reader.matching(it, is_tool, TOOL_NAME));
            for tool in named.iter().flatten().filter(|it| root.has("tools") && !root.get("tools").get(step).has(it)) {
                self.warn(&place, format!("tools.{step} does not have {tool}; is the name correct?"));
            }
            tools.extend(named.map(|named| (step.to_owned(), BTreeSet::from_iter(named))));
        }
        (receipts, tools)
    }
}

pub(super) fn write(receipts: &Receipts, tools: &Tools) -> Value {
    let entries = receipts.iter().map(|(step, receipt)| {
        let mut fields = receipt.to_json();
        if let Some(tools) = tools.get(step) {
            fields.set("tool", one_or_several(tools.iter().map(String::as_str)));
        }
        (step.as_str(), fields.into())
    });
    filled(object(entries.collect()))
}

pub(super) fn sentences(rules: &RunRules, format: AnyFormat<'_>) -> Vec<String> {
    let sentence = |(step, receipt): (&String, _)| {
        let tools = rules.receipt_tools.get(step).map(|tools| format!(" for {}", list(&Vec::from_iter(tools.clone()))));
        let step = format.titles().step(step);
        format!("{step} gets a receipt{}{}.", tools.unwrap_or_default(), approved_clause(receipt, format))
    };
    rules.controls.tools.receipts.iter().map(sentence).collect()
}

/// Restricts the receipts to what `limit` allows, since another system pays on the strength of a receipt.
pub(super) fn restrict(own: &mut Receipts, tools: &mut Tools, limit: &RunRules, weaker: &mut Weakenings) {
    for (step, receipt) in own {
        let allowed = limit.controls.tools.receipts.get(step);
        let line = format!("receipts.{step}: a new or changed receipt vouches for runs");
        weaker.report_if_strict(allowed != Some(receipt), &line);
        receipt.approvals.extend(allowed.into_iter().flat_map(|allowed| allowed.approvals.clone()));
        let both = common(tools.get(step), limit.receipt_tools.get(step));
        weaker.report(both.as_ref() != tools.get(step), &format!("receipts.{step}: other tools get the receipt"));
        tools.extend(both.filter(|both| !both.is_empty()).map(|both| (step.clone(), both)));
    }
}
