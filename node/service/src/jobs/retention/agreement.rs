//! The retention rules of a cluster. Each node reports those in its settings to the catalog, and the longest time counts.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::Span;
use quorate_proto::retention::{OrganizationRules, Rules};
use quorate_statemachine::catalog::read;
use quorate_statemachine::store::{Fatal, Read};

/// The number of a single node. The catalog does not list it.
const SINGLE_NODE: u64 = 1;

pub struct RetentionAgreement {
    /// The retention rules in force.
    pub rules: Rules,
    /// The nodes that have the same rules.
    camps: Vec<Vec<u64>>,
    /// Rules whose names match nothing, in words for operators.
    unknown_names: BTreeSet<String>,
}

impl RetentionAgreement {
    pub fn read(catalog: &dyn Read) -> Result<Self, Fatal> {
        let members = read::nodes(catalog)?.into_iter().filter(|(_, row)| !row.removed);
        let mut nodes: Vec<u64> = members.map(|(node, _)| node).collect();
        if nodes.is_empty() {
            nodes.push(SINGLE_NODE);
        }
        let mut reported: Vec<(Rules, Vec<u64>)> = Vec::new();
        for node in nodes {
            let rules = read::retention_rules(catalog, node)?;
            match reported.iter_mut().find(|(other, _)| *other == rules) {
                Some((_, camp)) => camp.push(node),
                None => reported.push((rules, vec![node])),
            }
        }
        let (mut all, camps): (Vec<Rules>, Vec<Vec<u64>>) = reported.into_iter().unzip();
        let mut unknown_names = BTreeSet::new();
        for rules in &mut all {
            extend_defaults(catalog, rules, &mut unknown_names)?;
        }
        let rules = all.into_iter().reduce(|one, other| longest(&one, &other)).unwrap_or_default();
        Ok(Self { rules, camps, unknown_names })
    }

    /// Whether the nodes have different rules in their settings.
    pub fn differs(&self) -> bool {
        self.camps.len() > 1
    }

    /// Why the rules that count may differ from those in the settings, and what to do.
    pub fn problems(&self) -> Vec<String> {
        let name = |camp: &Vec<u64>| {
            let numbers: Vec<_> = camp.iter().map(u64::to_string).collect();
            format!("{} {}", if camp.len() == 1 { "node" } else { "nodes" }, numbers.join(", "))
        };
        let difference = self.differs().then(|| {
            format!(
                "The retention settings differ between {}. The longest time counts. Give all nodes the same retention, \
                 upload_store and backup settings, and restart them. See quorate retention preview.",
                self.camps.iter().map(name).collect::<Vec<_>>().join(" and ")
            )
        });
        difference.into_iter().chain(self.unknown_names.iter().cloned()).collect()
    }
}

/// A name that matches nothing may be misspelt, so its rule may be meant for any run without a rule. These runs are kept at least
/// as long.
fn extend_defaults(catalog: &dyn Read, rules: &mut Rules, problems: &mut BTreeSet<String>) -> Result<(), Fatal> {
    let mut report = |setting: String, what: &str, others: &str| {
        problems.insert(format!(
            "The setting {setting} names {what}. In case the name is misspelt, runs of {others} without a rule are kept at least \
             as long. Correct the name, or publish the process. See quorate retention preview."
        ));
    };
    let default = rules.default;
    for (org, of_org) in &mut rules.organizations {
        if read::heads(catalog, org, None, 1)?.is_empty() {
            let time = of_org.processes.values().copied().fold(of_org.default, longer);
            if longer(default, time) != default {
                rules.default = longer(rules.default, time);
                report(format!("organizations.{org}.retention"), "an organization without processes", "organizations");
            }
            continue;
        }
        for (process, time) in &of_org.processes {
            if read::head(catalog, org, process)?.is_none() {
                of_org.default = longer(of_org.default, *time);
                let setting = format!("organizations.{org}.retention.processes.{process}");
                report(setting, "a process that was never published", "its organization's processes");
            }
        }
    }
    Ok(())
}

/// Returns the longer of two retention times, where `None` means forever.
fn longer(one: Option<Span>, other: Option<Span>) -> Option<Span> {
    Some(one?.max(other?))
}

/// Keeps everything as long as both do.
fn longest(one: &Rules, other: &Rules) -> Rules {
    let mut organizations: BTreeMap<String, OrganizationRules> = BTreeMap::new();
    for (org, of_org) in one.organizations.iter().chain(&other.organizations) {
        let merged = organizations.entry(org.clone()).or_default();
        merged.default = longer(one.default_of(org), other.default_of(org));
        for process in of_org.processes.keys() {
            let time = longer(one.ended_runs(org, process), other.ended_runs(org, process));
            merged.processes.insert(process.clone(), time);
        }
    }
    Rules {
        default: longer(one.default, other.default),
        organizations,
        unused_uploads: longer(one.unused_uploads, other.unused_uploads),
        backup_window: one.backup_window.max(other.backup_window),
    }
}
