//! The section `access` (ACCESS).

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::Value;
use quorate_proto::bindings::{Access, Principal};
use quorate_proto::titles::Titles;

use super::order::{Weakenings, common};
use super::reader::{Node, Reader};
use super::versions::agent_steps;
use super::write::{filled, object};
use crate::sentence::list;

pub(super) const NAMES_MAX: usize = 100;
pub(super) const STEPS_MAX: usize = 200;
/// In place of the list of `readers`, or of the agents of `"*"`.
const EVERYBODY: &str = "everybody";
const PRINCIPAL: &str =
    "an e-mail address, group:NAME, id:PERSON, agent:ID or through:GATEWAY, without a space after the colon";

impl Reader<'_> {
    /// A process with calls is restricted unless its file says `readers: everybody`, and names the agents of each step.
    pub(super) fn access(&mut self, node: &Node<'_>, has_calls: bool) -> Access {
        self.has_only(node, &["starters", "owners", "readers", "agents"]);
        let readers = node.get("readers");
        let mut access = Access {
            starters: self.principals(&node.get("starters")),
            owners: self.set(&node.get("owners"), NAMES_MAX, Self::owner),
            readers: if is_everybody(&readers) {
                None
            } else {
                self.principals(&readers).or(has_calls.then(BTreeSet::new))
            },
            agents: self.agents(&node.get("agents")),
        };
        let others = node.get("agents").get("*");
        if is_everybody(&others) {
            if access.readers.is_some() {
                self.issue(
                    &others,
                    "an agent reads the runs that it works on; name the agents, or add readers: everybody",
                );
            }
        } else if has_calls || access.readers.is_some() {
            self.require_agents(&node.get("agents"), &access);
            // Otherwise the steps of older versions would be open.
            if access.readers.is_none() {
                access.agents.entry("*".to_owned()).or_default();
            }
        }
        access
    }

    fn require_agents(&mut self, node: &Node<'_>, access: &Access) {
        let steps = access.steps_without_agents(&self.context.process.steps);
        if access.agents.is_empty() && !steps.is_empty() {
            let message = "missing; name the agents that may work on this process, as in access: { agents: { \"*\": [agent:ID] } }";
            return self.issue(node, message);
        }
        for step in steps {
            self.issue(
                &node.get(step),
                "each agent step needs its agents; add a list such as [agent:ID] for it, or for \"*\"",
            );
        }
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
            } else if is_everybody(&entry) {
                continue;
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

    pub(super) fn principal(&mut self, node: &Node<'_>) -> Option<Principal> {
        self.typed(node, PRINCIPAL, Value::as_str)?;
        let text = self.name(node)?;
        if text.ends_with(":*") {
            self.warn(node, format!("{text} does not stand for everybody; name each one, or their group"));
        }
        let principal = Principal::parse(&text);
        self.accept(node, principal.ok_or_else(|| format!("must be {PRINCIPAL}")))
    }

    fn owner(&mut self, node: &Node<'_>) -> Option<Principal> {
        let owner = self.principal(node)?;
        if matches!(owner, Principal::Agent(_) | Principal::Through(..)) {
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
}

fn is_everybody(node: &Node<'_>) -> bool {
    node.value.and_then(Value::as_str) == Some(EVERYBODY)
}

pub(super) fn write(Access { starters, owners, readers, agents }: &Access, has_calls: bool) -> Value {
    let mut by_step: Vec<_> = agents.iter().map(|(step, agents)| (step.as_str(), principals(agents))).collect();
    if has_calls && readers.is_none() && !agents.contains_key("*") {
        by_step.insert(0, ("*", EVERYBODY.into()));
    }
    filled(object(vec![
        ("starters", starters.as_ref().map(principals).into()),
        ("owners", filled(principals(owners))),
        ("readers", readers.as_ref().map(principals).or(has_calls.then(|| EVERYBODY.into())).into()),
        ("agents", filled(object(by_step))),
    ]))
}

fn principals(principals: &BTreeSet<Principal>) -> Value {
    principals.iter().map(|principal| Value::from(principal.to_string())).collect::<Vec<_>>().into()
}

pub(super) fn sentences(Access { starters, owners, readers, agents }: &Access, titles: &Titles) -> Vec<String> {
    let mut lines = vec![
        match starters {
            Some(starters) => format!("Runs are started by {}.", people(starters)),
            None => "Everybody except auditors can start runs.".to_owned(),
        },
        match readers {
            Some(readers) if readers.is_empty() => {
                "Runs are read only by those who take part, owners, operators and auditors.".to_owned()
            }
            Some(readers) => {
                format!("Besides those who take part, owners and auditors, runs are read by {}.", people(readers))
            }
            None => "Everybody can read all runs.".to_owned(),
        },
        if owners.is_empty() {
            "Only the operators own the process.".to_owned()
        } else {
            format!("Besides the operators, the process is owned by {}.", people(owners))
        },
    ];
    for (step, agents) in agents {
        let step = if step == "*" { "Each step for agents without its own list".to_owned() } else { titles.step(step) };
        lines.push(format!("{step} is done by {}.", people(agents)));
    }
    lines
}

pub(super) fn people(all: &BTreeSet<Principal>) -> String {
    let name = |who: &Principal| match who {
        Principal::Group(group) => format!("the group {group}"),
        Principal::Person(name) | Principal::Identity(name) => name.clone(),
        Principal::Agent(id) => {
            webhook_of(who).map_or(format!("the agent {id}"), |name| format!("the webhook “{name}”"))
        }
        Principal::Through(gateway, only) => {
            let who = only.as_ref().map_or("any agent".to_owned(), |only| people(&BTreeSet::from([(**only).clone()])));
            format!("{who} through the gateway {gateway}")
        }
    };
    if all.is_empty() { "nobody".to_owned() } else { list(&all.iter().map(name).collect::<Vec<_>>()) }
}

/// The name of the inbound webhook that this sender stands for.
pub(super) fn webhook_of(sender: &Principal) -> Option<&str> {
    let Principal::Agent(id) = sender else { return None };
    Some(id.strip_prefix("trigger:")?.split_once('/')?.1)
}

pub(super) fn restrict(own: &mut Access, limit: &Access, is_protected: bool, weaker: &mut Weakenings) {
    let before = own.clone();
    let Access { starters, owners, readers, agents } = own;
    let both = common(readers.as_ref(), limit.readers.as_ref());
    weaker.narrow(readers, both, "access.readers: others can read all runs");
    let both = common(starters.as_ref(), limit.starters.as_ref());
    weaker.narrow(starters, both, "access.starters: others can start runs");
    for step in before.agents.keys().chain(limit.agents.keys()).collect::<BTreeSet<_>>() {
        let allowed = agents_of(&before, step);
        let both = common(allowed, agents_of(limit, step));
        weaker.report(both.as_ref() != allowed, &format!("access.agents.{step}: other agents can work"));
        agents.insert(step.clone(), both.unwrap_or_default());
    }
    // With fewer owners, fewer people are told of the next change.
    weaker.report_if_strict(*owners != limit.owners, "access.owners: the owners change");
    weaker.report(!owners.is_subset(&limit.owners), "access.owners: the owners change");
    if !limit.owners.is_empty() {
        let both = &*owners & &limit.owners;
        // A protected process needs an owner for each change.
        *owners = if both.is_empty() && is_protected { limit.owners.clone() } else { both };
    }
}

/// Returns the agents that may work on a step. `None` means all agents.
fn agents_of<'a>(access: &'a Access, step: &str) -> Option<&'a BTreeSet<Principal>> {
    static NOBODY: BTreeSet<Principal> = BTreeSet::new();
    access.agents.get(step).or(access.agents.get("*")).or(access.readers.as_ref().map(|_| &NOBODY))
}
