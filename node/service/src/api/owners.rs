//! Finds the processes that a person owns. Each page asks, so the owners are read only after bindings have changed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use quorate_proto::bindings::Access;
use quorate_proto::{Caller, GroupId, Refusal};
use quorate_statemachine::catalog::bindings;
use quorate_statemachine::rights;
use quorate_statemachine::store::{Fatal, Read};

use super::Api;

#[derive(Default)]
pub(super) struct OwnerCache(Mutex<Owners>);

#[derive(Default)]
struct Owners {
    /// [`bindings::changes`] of the state that was read.
    changes: u64,
    /// The processes that have owners, by organization.
    processes: BTreeMap<String, Vec<(String, Access)>>,
}

impl OwnerCache {
    fn owned(&self, catalog: &dyn Read, caller: &Caller) -> Result<BTreeSet<String>, Fatal> {
        let changes = bindings::changes(catalog)?;
        let mut owners = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if owners.changes != changes {
            *owners = Owners { changes, processes: BTreeMap::new() };
        }
        if !owners.processes.contains_key(&caller.org) {
            let rows = bindings::of_org(catalog, &caller.org)?.into_iter();
            let all = rows.map(|(process, row)| (process, row.bindings.rules.access));
            owners.processes.insert(caller.org.clone(), all.filter(|(_, access)| !access.owners.is_empty()).collect());
        }
        let managed = owners.processes[&caller.org].iter().filter(|(_, access)| rights::manage(caller, access).is_ok());
        Ok(managed.map(|(process, _)| process.clone()).collect())
    }
}

impl Api {
    /// Returns the processes whose bindings name the caller as an owner. It is meant for callers who are not operators.
    pub async fn owned_processes(&self, caller: &Caller) -> Result<BTreeSet<String>, Refusal> {
        self.read(GroupId::Catalog, |catalog| self.owner_cache.owned(catalog, caller)).await
    }
}
