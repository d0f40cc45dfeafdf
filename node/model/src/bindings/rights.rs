//! The sections `access` (ACCESS) and `four_eyes` (FOUR-EYES).

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::Value;
use agentprocess::{Process, StepKind, is_valid_person};
use quorate_proto::bindings::{Access, Exclusion, Principal};

use super::reader::{Node, Reader};

const NAMES_MAX: usize = 100;
const STEPS_MAX: usize = 200;
const PRINCIPAL: &str = "an e-mail address, group:NAME, id:PERSON or agent:ID, without a space after the colon";

fn agent_steps(process: &Process) -> Vec<&str> {
    process.steps.iter().filter(|step| matches!(step.kind, StepKind::Agent(_))).map(|step| step.id.as_str()).collect()
}

fn approvals(process: &Process) -> Vec<&str> {
    process
        .steps
        .iter()
        .filter(|step| matches!(step.kind, StepKind::Approve { .. }))
        .map(|step| step.id.as_str())
        .collect()
}

impl Reader<'_> {
    pub(super) fn access(&mut self, node: &Node<'_>) -> Access {
        self.has_only(node, &["starters", "owners", "readers", "agents"]);
        let access = Access {
            starters: self.principals(&node.get("starters")),
            owners: self.set(&node.get("owners"), NAMES_MAX, Self::owner),
            readers: self.principals(&node.get("readers")),
            agents: self.agents(&node.get("agents")),
        };
        if access.readers.is_some() && !access.agents.contains_key("*") {
            let message =
                "with readers, each agent step needs its agents; add a list such as [agent:ID] for it, or for \"*\"";
            for step in agent_steps(self.context.process).into_iter().filter(|step| !access.agents.contains_key(*step))
            {
                self.issue(&node.get("agents").get(step), message);
            }
        }
        if access.readers.is_none() && self.context.present.bindings.rules.access.readers.is_some() {
            self.warn(
                &node.get("readers"),
                "without it, everybody in the organization reads all runs, also existing ones".to_owned(),
            );
        }
        access
    }

    fn agents(&mut self, node: &Node<'_>) -> BTreeMap<String, BTreeSet<Principal>> {
        let mut agents = BTreeMap::new();
        for (step, entry) in self.entries(node, STEPS_MAX) {
            if step != "*" {
                for new in
                    self.successors(&entry, "agent step", step, agent_steps).into_iter().filter(|new| !node.has(new))
                {
                    self.issue(&node.get(new), format!("missing; this step may replace {step}, so name its agents"));
                }
            }
            agents.insert(step.to_owned(), self.set(&entry, NAMES_MAX, Self::agent));
        }
        for step in self.context.present.bindings.rules.access.agents.keys().filter(|step| !node.has(step)) {
            self.warn_of_older_runs(node, step, agent_steps);
        }
        agents
    }

    fn principals(&mut self, node: &Node<'_>) -> Option<BTreeSet<Principal>> {
        node.value.map(|_| self.set(node, NAMES_MAX, Self::principal))
    }

    fn principal(&mut self, node: &Node<'_>) -> Option<Principal> {
        self.typed(node, PRINCIPAL, Value::as_str)?;
        let text = self.name(node)?;
        let principal = match text.split_once(':') {
            Some((_, name)) if name.is_empty() || name.trim() != name => None,
            Some(("group", name)) => Some(Principal::Group(name.to_owned())),
            Some(("id", name)) => Some(Principal::Identity(name.to_owned())),
            Some(("agent", name)) => Some(Principal::Agent(name.to_owned())),
            Some(_) => None,
            None => is_valid_person(&text).then(|| Principal::Person(text.to_ascii_lowercase())),
        };
        self.accept(node, principal.ok_or_else(|| format!("must be {PRINCIPAL}")))
    }

    fn owner(&mut self, node: &Node<'_>) -> Option<Principal> {
        let owner = self.principal(node)?;
        if matches!(owner, Principal::Agent(_)) {
            self.issue(node, "an agent cannot be an owner; name a person or a group");
        }
        Some(owner)
    }

    fn agent(&mut self, node: &Node<'_>) -> Option<Principal> {
        let agent = self.principal(node)?;
        if matches!(agent, Principal::Person(_) | Principal::Identity(_)) {
            self.issue(node, "a person cannot work an agent step; write agent:ID or group:NAME");
        }
        Some(agent)
    }

    pub(super) fn four_eyes(&mut self, node: &Node<'_>) -> BTreeMap<String, Exclusion> {
        let mut rules = BTreeMap::new();
        for (step, entry) in self.entries(node, STEPS_MAX) {
            for new in self.successors(&entry, "approval", step, approvals).into_iter().filter(|new| !node.has(new)) {
                self.issue(
                    &node.get(new),
                    format!("missing; this approval may replace {step}, so give it a rule, or {{}} to exclude nobody"),
                );
            }
            self.has_only(&entry, &["requester", "approvers_of"]);
            let requester = self.flag(&entry.get("requester")).unwrap_or_default();
            let approvers_of = self.approvers_of(&entry.get("approvers_of"), step, node);
            rules.insert(step.to_owned(), Exclusion { requester, approvers_of });
        }
        for (step, before) in &self.context.present.bindings.rules.four_eyes {
            let now = rules.get(step).cloned().unwrap_or_default();
            let is_weaker = (before.requester && !now.requester) || !before.approvers_of.is_subset(&now.approvers_of);
            if is_weaker && approvals(self.context.process).contains(&step.as_str()) {
                self.warn(
                    &node.get(step),
                    "people who were excluded can give this approval, also in open runs".to_owned(),
                );
            }
            let Some(rule) = rules.get(step) else {
                self.warn_of_older_runs(node, step, approvals);
                continue;
            };
            for other in before.approvers_of.difference(&rule.approvers_of) {
                self.warn_of_older_runs(&node.get(step).get("approvers_of"), other, approvals);
            }
        }
        if let Some((_, previous)) =
            self.context.older.first().filter(|_| self.context.is_unattended && !rules.is_empty())
        {
            let known = approvals(previous);
            for new in approvals(self.context.process).into_iter().filter(|id| !known.contains(id) && !node.has(id)) {
                self.issue(&node.get(new), "this approval is new; have an owner publish the version with its bindings");
            }
        }
        rules
    }

    fn approvers_of(&mut self, node: &Node<'_>, step: &str, section: &Node<'_>) -> BTreeSet<String> {
        let others = self.set(node, NAMES_MAX, Self::text);
        if others.contains(step) {
            self.issue(node, format!("names {step} itself; name other approvals"));
        }
        for other in &others {
            let successors = self.successors(node, "approval", other, approvals);
            if let Some(new) = successors.iter().find(|new| !others.contains(**new) && !section.has(new)) {
                self.issue(
                    node,
                    format!(
                        "{new} may replace {other}; add it to this list, or give it an entry of its own in four_eyes"
                    ),
                );
            }
        }
        others
    }

    /// For a step whose rule the file drops. Renaming it in the file is the obvious edit, but older runs keep the former id.
    fn warn_of_older_runs(&mut self, node: &Node<'_>, step: &str, names: fn(&Process) -> Vec<&str>) {
        let has_step = |process: &Process| names(process).contains(&step);
        if !has_step(self.context.process)
            && let Some((number, _)) = self.context.older.iter().find(|(_, version)| has_step(version))
        {
            self.warn(node, format!("runs of version {number} lose the rule about {step}; keep it until that version is retired and its runs have ended"));
        }
    }
}
