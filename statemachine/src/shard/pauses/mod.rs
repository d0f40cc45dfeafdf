//! A shard's copy of the pauses of writes, and what they stop (WRITE-PAUSE, `docs/contributors/adr/pauses.md`).
//!
//! A pause acts in two places. A step that the bindings mark as writing is neither listed nor claimed. And no call that may write begins:
//! its claim ends, and its step is *parked*, which means that it is in no work list until the resume wakes it.

pub mod install;

use std::collections::BTreeSet;

use quorate_proto::bindings::RunRules;
use quorate_proto::pauses::PauseScope;
use quorate_proto::{Caller, Refusal, codec};
use serde::{Deserialize, Serialize};

use super::storage::keys::{Key, KeyRef, Tag};
use super::storage::read;
use super::{refuse, rules};
use crate::store::{Fatal, Read};

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardPauses {
    /// The number of the pauses in the catalog.
    pub number: u64,
    pub scopes: BTreeSet<PauseScope>,
    /// Pauses that have ended, and may still have parked steps.
    resumed: BTreeSet<PauseScope>,
}

pub fn get(store: &dyn Read, org: &str) -> Result<ShardPauses, Fatal> {
    Ok(read::row(store, &KeyRef::WritePauses { org })?.unwrap_or_default())
}

/// Returns the shard's pauses, by organization.
pub fn all(store: &dyn Read) -> Result<Vec<(String, ShardPauses)>, Fatal> {
    let decode = |(key, row): (Vec<u8>, Vec<u8>)| match Key::decode(&key) {
        Some(Key::WritePauses { org }) => Ok((org, codec::decode(&row)?)),
        Some(_) | None => Err(Fatal("pauses without a key of them".to_owned())),
    };
    store.scan(Tag::WritePauses.all(), false, usize::MAX)?.into_iter().map(decode).collect()
}

/// Builds the refusal of a paused write. `advice` is a sentence.
pub fn refusal(scope: &PauseScope, advice: &str) -> Refusal {
    refuse::conflict("writes_paused", &format!("{} {advice}", scope.sentence()))
}

impl ShardPauses {
    pub fn has_steps_to_wake(&self) -> bool {
        !self.resumed.is_empty()
    }

    /// The pause of the agent, or of the gateway that it comes through. Such a caller gets no step at all: without rules, nobody
    /// knows which steps write, and it would take each one again and again.
    pub(crate) fn of_caller(&self, caller: &Caller) -> Option<&PauseScope> {
        let is_of_gateway = |scope: &PauseScope| caller.gateway().is_some_and(|gateway| scope.is_of_agent(gateway));
        self.scopes.iter().find(|scope| scope.is_of_agent(&caller.id) || is_of_gateway(scope))
    }

    /// The pause that stops this call, whoever makes it. `agents` are the run's starter, and the proposer of an action.
    pub(crate) fn of_call(&self, process: &str, tool: &str, agents: &[&str]) -> Option<&PauseScope> {
        self.scopes.iter().find(|scope| {
            scope.covers_process(process) || scope.is_of_tool(tool) || agents.iter().any(|id| scope.is_of_agent(id))
        })
    }

    /// The pause that keeps this caller from a claim of a step, and from its receipts.
    pub(crate) fn of_claim(&self, caller: &Caller, process: &str, step: &str, rules: &RunRules) -> Option<&PauseScope> {
        self.of_caller(caller).or_else(|| self.of_step(process, step, rules))
    }

    /// A step with several writing tools goes on unless all are paused, since its run may not need the paused one. A receipt allows
    /// calls that the server never sees, so one paused tool is enough there.
    fn of_step(&self, process: &str, step: &str, rules: &RunRules) -> Option<&PauseScope> {
        let tools = &rules.controls.tools;
        if self.scopes.is_empty() || !tools.may_write(step) {
            return None;
        }
        if let Some(scope) = self.scopes.iter().find(|scope| scope.covers_process(process)) {
            return Some(scope);
        }
        let of_tool = |tool: &String| self.scopes.iter().find(|scope| scope.is_of_tool(tool));
        let listed = tools.steps.get(step).into_iter().flat_map(|tools| tools.keys());
        let writing = listed.filter(|tool| tools.writes(tool) != Some(false));
        if tools.receipts.contains_key(step) {
            return writing.chain(rules.receipt_tools.get(step).into_iter().flatten()).find_map(of_tool);
        }
        writing.map(of_tool).collect::<Option<Vec<_>>>()?.pop()
    }

    /// The process and the id of each step that no agent gets.
    pub(crate) fn stopped_steps(&self, store: &dyn Read, org: &str) -> Result<Vec<(String, String)>, Fatal> {
        let is_wide = |scope: &PauseScope| matches!(scope, PauseScope::Organization | PauseScope::Tool(_));
        let processes = if self.scopes.iter().any(is_wide) {
            rules::of_org(store, org)?
        } else {
            let named = self.scopes.iter().filter_map(PauseScope::process);
            named.map(|name| Ok((name.to_owned(), rules::get(store, org, name)?))).collect::<Result<_, Fatal>>()?
        };
        let mut found = Vec::new();
        for (process, rules) in &processes {
            let tools = &rules.controls.tools;
            let steps = tools.steps.keys().chain(tools.receipts.keys());
            let stopped = steps.filter(|step| self.of_step(process, step, rules).is_some());
            found.extend(stopped.map(|step| (process.clone(), step.clone())));
        }
        Ok(found)
    }
}
