//! How stored bindings act differently once the cluster uses the feature level of this release.
//!
//! This reads an export, since it must work with a server of the previous release. There, an absent field has its former default.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{Object, Value};
use agentprocess::{Process, Step};
use quorate_proto::bindings::{Access, is_approval_of_others};
use quorate_proto::views::FourEyesRule;
use quorate_statemachine::gates::avoids_any;
use quorate_views::Lenient as _;
use quorate_views::tool_rule::ToolRuleView;
use serde::Serialize;

use super::reader::Node;
use crate::sentence::list;

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Change {
    /// The field of the bindings.
    pub path: String,
    pub effect: String,
    /// What to add to the bindings.
    pub line: String,
    /// Whether runs wait for a person without the line. Otherwise, it only keeps the former behaviour.
    pub is_required: bool,
}

impl Change {
    fn optional(path: impl Into<String>, effect: impl Into<String>, line: impl Into<String>) -> Self {
        Self { path: path.into(), effect: effect.into(), line: line.into(), is_required: false }
    }

    fn required(path: impl Into<String>, effect: impl Into<String>, line: impl Into<String>) -> Self {
        Self { is_required: true, ..Self::optional(path, effect, line) }
    }
}

/// `versions` has the versions of the process with their numbers, newest first.
pub fn changes(export: &Value, versions: &[(u32, Process)]) -> Vec<Change> {
    let root = Node::root(export);
    let steps: Vec<_> = versions.iter().flat_map(|(_, version)| version.steps.iter().cloned()).collect();
    let has_calls = ["actions", "tools", "receipts"].into_iter().any(|section| root.has(section));
    let mut all = Vec::new();
    if has_calls {
        all.extend(of_access(&root.get("access"), &steps));
        all.extend(of_success(&root.get("actions")));
        all.extend(of_requester(&root.get("four_eyes"), &steps));
    }
    if (has_calls || root.has("protected")) && root.get("second_person").value != Some(&Value::Bool(true)) {
        let effect =
            "the person who chose an approver cannot approve, and the retry of a call that is done needs two people";
        let line = if root.has("protected") { "" } else { "second_person: false, after the upgrade" };
        all.push(Change::optional("second_person", effect, line));
    }
    all.extend(of_events(&root));
    all.extend(of_older_versions(&root, versions));
    all
}

fn entries<'v>(node: &Node<'v>) -> impl Iterator<Item = (&'v str, &'v Value)> + use<'v> {
    node.value.and_then(Value::as_object).into_iter().flat_map(Object::iter)
}

fn four_eyes_rule(section: &Node<'_>, step: &str) -> Option<FourEyesRule> {
    Some(FourEyesRule::read_lenient(section.get(step).value?.as_object()?))
}

fn of_access(access: &Node<'_>, steps: &[Step]) -> Vec<Change> {
    if access.get("readers").value.and_then(Value::as_array).is_some() {
        return Vec::new();
    }
    let effect = "only participants, agents, owners, operators and auditors read the runs";
    let mut all = vec![Change::optional("access.readers", effect, "access: { readers: [group:NAME] }")];
    let lists = entries(&access.get("agents")).filter(|(_, agents)| agents.as_array().is_some());
    let agents: BTreeMap<_, _> = lists.map(|(step, _)| (step.to_owned(), BTreeSet::new())).collect();
    let unnamed = BTreeSet::from_iter(Access { agents, ..Access::default() }.steps_without_agents(steps));
    if !unnamed.is_empty() {
        let effect = format!("no agent gets {}", list(&Vec::from_iter(unnamed.into_iter().map(str::to_owned))));
        all.push(Change::required("access.agents", effect, r#"access: { agents: { "*": [agent:ID] } }"#));
    }
    all
}

fn of_success(actions: &Node<'_>) -> Vec<Change> {
    let lacks_success = |rules: &Value| {
        let mut rules = rules.as_array().unwrap_or(std::slice::from_ref(rules)).iter().filter_map(Value::as_object);
        rules.any(|rule| ToolRuleView::read_lenient(rule).pays_without_success())
    };
    let change = |tool| {
        let effect = "a person must confirm the outcome of each call";
        Change::required(format!("actions.{tool}.success"), effect, "success: { /status: { equals: paid } }")
    };
    entries(actions).filter(|(_, rules)| lacks_success(rules)).map(|(tool, _)| change(tool)).collect()
}

fn of_requester(four_eyes: &Node<'_>, steps: &[Step]) -> Vec<Change> {
    let approvals: BTreeSet<_> = steps.iter().filter(|step| is_approval_of_others(step)).map(|step| &step.id).collect();
    let gets_rule = |id: &&String| {
        four_eyes_rule(four_eyes, id).is_none_or(|rule| !rule.is_empty() && !rule.requester.is_present())
    };
    let change = |id| {
        let effect = "the requester of a live run cannot give this approval";
        Change::optional(format!("four_eyes.{id}"), effect, format!("four_eyes: {{ {id}: {{ requester: false }} }}"))
    };
    approvals.into_iter().filter(gets_rule).map(change).collect()
}

fn of_events(root: &Node<'_>) -> Vec<Change> {
    let mut webhooks = BTreeMap::<&str, Vec<String>>::new();
    for (name, webhook) in entries(&root.get("inbound")) {
        let event = Node::root(webhook).get("event").value.and_then(Value::as_str);
        if let Some(event) = event.filter(|event| !root.get("events").has(event)) {
            webhooks.entry(event).or_default().push(format!("webhook:{name}"));
        }
    }
    let change = |(event, senders): (&str, Vec<String>)| {
        let line = format!("events: {{ {event}: [{}, agent:ID] }}", senders.join(", "));
        Change::optional(format!("events.{event}"), "only its webhooks send this event", line)
    };
    webhooks.into_iter().map(change).collect()
}

fn of_older_versions(root: &Node<'_>, versions: &[(u32, Process)]) -> Option<Change> {
    let four_eyes = root.get("four_eyes");
    let has_controls =
        ["actions", "tools", "receipts", "gates", "events", "protected"].into_iter().any(|it| root.has(it));
    let ((_, latest), older) = versions.split_first().filter(|_| !has_controls)?;
    let steps = || {
        let all = entries(&four_eyes).map(|(step, _)| step);
        all.filter(|step| four_eyes_rule(&four_eyes, step).is_some_and(|rule| !rule.is_empty()))
    };
    let (number, _) = older.iter().find(|(_, version)| avoids_any(steps(), latest, version))?;
    Some(Change::optional(
        "four_eyes",
        format!("versions up to {number} can avoid this rule, so they no longer start"),
        "",
    ))
}
