//! Stores new rules of a process, and tells each subject that keeps rows about them.

use quorate_proto::bindings::InstallRules;
use quorate_proto::{Code, Outcome, Refusal, Reply, codec};

use super::rules::{RulesRow, row};
use super::storage::keys::Key;
use super::{access, gate_review, limits, people, tools};
use crate::store::{Fatal, Store};

/// Refuses with `conflict` if the shard has newer rules.
pub fn install_rules(store: &mut dyn Store, install: &InstallRules) -> Result<Outcome, Fatal> {
    let InstallRules { org, process, number, rules } = install;
    let before = row(store, org, process)?;
    if before.number > *number {
        let message = format!("A shard has newer bindings of {process}. Look at them in a few seconds, and try again.");
        return Ok(Err(Refusal::new(Code::Conflict, message)));
    }
    let key = Key::Rules { org: org.clone(), process: process.clone() };
    store.put(key.encode(), codec::encode(&RulesRow { number: *number, rules: rules.clone() }));
    access::readers::rules_changed(store, org, process, &before.rules.access, &rules.access)?;
    let (old, new) = (&before.rules.controls, &rules.controls);
    let gates = new.all_gates();
    // Another threshold opens or closes the same gate.
    let has_other_actions = new.tools.actions().next().is_some() && old.tools != new.tools;
    if old.all_gates() != gates || has_other_actions {
        gate_review::start(store, org, process, &gates)?;
    }
    people::four_eyes::rules_changed(store, org, process, rules)?;
    tools::rules_changed(store, org, process, &before.rules, rules);
    let has_missed_rules = *number > before.number + 1;
    limits::recount::rules_changed(store, org, process, &old.tools, &new.tools, has_missed_rules)?;
    Ok(Ok(Reply::Done))
}
