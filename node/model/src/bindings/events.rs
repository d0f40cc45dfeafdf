//! The section `events`.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::Value;
use quorate_proto::Caller;
use quorate_proto::bindings::{Principal, RunRules};

use super::access::{NAMES_MAX, STEPS_MAX, people, webhook_of};
use super::order::Weakenings;
use super::reader::{Node, Reader};
use super::versions::events;
use super::write::section;

type Senders = BTreeMap<String, BTreeSet<Principal>>;

impl Reader<'_> {
    pub(super) fn senders(&mut self, root: &Node<'_>) -> Senders {
        let mut all = BTreeMap::new();
        for (event, entry) in self.entries(&root.get("events"), STEPS_MAX) {
            self.successors(&entry, "event", event, events);
            let mut senders = BTreeSet::new();
            for item in self.items(&entry, NAMES_MAX) {
                let Some(webhook) = item.value.and_then(|name| name.as_str()?.strip_prefix("webhook:")) else {
                    senders.extend(self.principal(&item));
                    continue;
                };
                let inbound = root.get("inbound").get(webhook);
                // A missing or unknown event of a webhook has an issue of its own.
                let sends_other = match inbound.get("event").value.and_then(Value::as_str) {
                    Some(sent) => sent != event && events(self.context.process).contains(&sent),
                    None => !inbound.has("key") && !inbound.has("run"),
                };
                if sends_other {
                    self.issue(
                        &item,
                        format!("no inbound webhook with this name sends {event}; add it, or correct the name"),
                    );
                }
                senders.insert(Principal::Agent(Caller::trigger("", &self.context.process.name, webhook).id));
            }
            all.insert(event.to_owned(), senders);
        }
        all
    }

    pub(super) fn check_removed_agents(&mut self, section: &Node<'_>, rules: &RunRules) {
        let has_lost_agents = !agents(&self.context.present.bindings.rules).is_subset(&agents(rules));
        if has_lost_agents && !rules.controls.is_strict() && !events(self.context.process).is_empty() {
            let message =
                "an agent that is removed can still send events to its runs; name the senders of each event here";
            self.warn(section, message.to_owned());
        }
    }
}

fn agents(rules: &RunRules) -> BTreeSet<&Principal> {
    rules.access.agents.values().flatten().collect()
}

pub(super) fn write(senders: &Senders) -> Value {
    let name = |who: &Principal| Value::from(webhook_of(who).map_or(who.to_string(), |name| format!("webhook:{name}")));
    section(senders, |senders| senders.iter().map(name).collect::<Vec<_>>().into())
}

pub(super) fn sentences(senders: &Senders) -> Vec<String> {
    senders.iter().map(|(event, senders)| format!("The event “{event}” is sent by {}.", people(senders))).collect()
}

/// `before` has the rules to which `own` belongs. A first entry can allow more: without one, the only people who send are owners and
/// operators.
pub(super) fn restrict(own: &mut Senders, before: &RunRules, limit: &RunRules, weaker: &mut Weakenings) {
    let listed: BTreeMap<_, _> = limit.controls.senders.iter().chain(&before.controls.senders).collect();
    for (event, senders) in listed {
        let mut both = senders.clone();
        both.retain(|who| may_send(before, event, who) && may_send(limit, event, who));
        weaker.report(own.get(event) != Some(&both), &format!("events.{event}: others can send it"));
        own.insert(event.clone(), both);
    }
    let has_new_agent = has_only_named_agents(limit) && !agents(before).is_subset(&agents(limit));
    weaker.report(has_new_agent, "events: a new agent can send the events that have no entry");
}

fn has_only_named_agents(RunRules { access, controls, .. }: &RunRules) -> bool {
    controls.is_strict() && (!access.agents.is_empty() || access.readers.is_some())
}

/// Whether all whom the name stands for may. A group can have people and agents.
fn may_send(rules: &RunRules, event: &str, who: &Principal) -> bool {
    if let Some(senders) = rules.controls.senders.get(event) {
        return senders.contains(who);
    }
    let as_person = rules.access.owners.contains(who);
    let as_agent = !has_only_named_agents(rules) || rules.access.agents.values().any(|agents| agents.contains(who));
    match who {
        Principal::Person(_) | Principal::Identity(_) => as_person,
        Principal::Agent(_) => as_agent || webhook_of(who).is_some(),
        Principal::Through(..) => as_agent,
        Principal::Group(_) => as_person && as_agent,
    }
}
