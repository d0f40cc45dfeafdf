//! Guarantee 4: only an assigned person completes a task, an approval or an escalation, and only with a current snapshot. After a
//! reassignment, that is the new assignee. Only an operator, an owner, the assignee alone, or the server for a deputy reassigns an item.
//! A member can take the item of a group. Only the assignee of an approval amends its actions.

use std::collections::BTreeMap;

use quorate_proto::{Assigned, CallerKind};
use quorate_statemachine::shard::change::SERVER;
use quorate_statemachine::shard::event::Event;

use crate::clients::call::Call;
use crate::clients::{DECIDERS, OPERATOR, caller, payments};
use crate::record::Run;

pub fn check(run: &Run) {
    let id = run.id;
    let is_payment = payments::is_process(&run.started.process);
    let group = |usual: &str| Assigned::Group(if is_payment { payments::TREASURY } else { usual }.to_owned());
    let manages = |id: &str| id == OPERATOR || (is_payment && payments::is_owner(id));
    // Who may decide each step.
    let mut deciders = BTreeMap::new();
    for (row, event) in run.events() {
        if let Event::ItemOpened { step, assigned } = event {
            // The runs of the swarm name a manager, and an amendment keeps the assignee that an item has by then.
            let is_named = run.started.process == crate::swarm::policy::PROCESS;
            deciders.insert(*step, if is_named { assigned.clone() } else { group(DECIDERS) });
        } else if let Event::Escalated { step, .. } = event {
            deciders.insert(*step, group("operators"));
        } else if let Event::Asked { step, to, .. } = event {
            deciders.insert(*step, to.clone());
        } else if let Event::CheckEscalated(escalation) = event {
            deciders.insert(escalation.step, group("operators"));
        } else if let Event::Blocked { step, .. } = event {
            deciders.remove(step);
        } else if let Event::Tool { step, .. } = event
            && event.amendment().is_some()
        {
            require!(
                deciders.get(step).is_some_and(|who| includes(who, &row.by)),
                "{} amended the actions of {id}",
                row.by
            );
        } else if let Event::Reassigned { step, to, .. } = event {
            let before = deciders.insert(*step, to.clone());
            let may = |before: Assigned| {
                let is_personal = !matches!(before, Assigned::Group(_));
                let is_taken = !matches!(to, Assigned::Group(_)) && includes(&before, &row.by) && includes(to, &row.by);
                manages(&row.by) || is_taken || is_personal && (row.by == SERVER || includes(&before, &row.by))
            };
            require!(before.is_some_and(may), "{} reassigned step {step} of {id}", row.by);
        } else if let Event::Completed { step, .. } | Event::Returned { step, .. } | Event::Claimed { step, .. } = event
        {
            let may = deciders.remove(step).is_none_or(|who| includes(&who, &row.by));
            let may = may || (matches!(event, Event::Returned { .. }) && manages(&row.by));
            require!(may, "{} decided step {step} of {id}", row.by);
        }
    }
}

fn includes(assigned: &Assigned, id: &str) -> bool {
    let caller = caller(id);
    caller.kind == CallerKind::Human
        && match assigned {
            Assigned::Group(group) => caller.groups.contains(group),
            Assigned::Person(address) => caller.person.as_ref() == Some(address),
            Assigned::Identity(other) => id == other,
        }
}

/// For a decision with a snapshot that the run never had.
pub async fn check_refused(call: &'static Call) {
    require!(call.send().await.is_none(), "a wrong snapshot was accepted: {call:?}");
}
