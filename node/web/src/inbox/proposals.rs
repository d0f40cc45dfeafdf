//! The changes of protected processes that the visitor can confirm as the second person.

use quorate_raft::groups::GroupState;
use quorate_service::api::Names;
use quorate_statemachine::catalog::bindings;
use quorate_statemachine::rights;

use crate::error::PageError;
use crate::visitor::Visitor;

pub(super) struct Row {
    pub(super) process: String,
    pub(super) title: String,
    pub(super) by: String,
}

pub(super) fn read(catalog: &GroupState, visitor: &Visitor, names: &Names) -> Result<Vec<Row>, PageError> {
    if !visitor.owns_any() {
        return Ok(Vec::new());
    }
    let caller = &visitor.caller;
    let mut rows = Vec::new();
    for proposal in bindings::proposals(catalog, &caller.org, catalog.at)? {
        let process = &proposal.set.process;
        let Some(present) = bindings::rules(catalog, &caller.org, process)? else { continue };
        let access = &present.rules.access;
        let is_owner = access.owners.iter().any(|owner| rights::names(owner, caller));
        if rights::manage(caller, access).is_ok() && proposal.is_second(&caller.id, is_owner) {
            let title = names.titles(process).process(process);
            rows.push(Row { process: process.clone(), title, by: names.of(&proposal.set.by) });
        }
    }
    Ok(rows)
}
