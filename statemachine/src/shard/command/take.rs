//! A member takes a work item of a group, so that two people do not do the same work, and can release it again.
//!
//! Both are reassignments. The item remembers its group: the member cannot pass it on, and decides only while being a member.

use quorate_proto::question::Answer;
use quorate_proto::released_texts::TAKEN_REASON;
use quorate_proto::{Assigned, Reply, WorkItemId};

use super::{CommandResult, WriteCall};
use crate::shard::people::assignee::is_assignee;
use crate::shard::people::marks::{self, Marks};
use crate::shard::people::reassign;
use crate::shard::questions::respondent::obstacle;
use crate::shard::refuse;
use crate::shard::submission::submit_checks::can_decide;

pub(super) fn take(call: &WriteCall, item: WorkItemId) -> CommandResult {
    let mut change = call.open(item.run)?;
    let (step, open) = change.head.open_item(item.number).ok_or_else(refuse::item_not_open)?;
    let (caller, from) = (call.caller(), open.assigned.clone());
    let Assigned::Group(group) = &from else {
        let message = format!("{} has this work item. Only the item of a group can be taken.", from.name());
        return Err(refuse::conflict("already_assigned", &message).into());
    };
    if !can_decide(caller, &from) {
        return Err(refuse::forbidden("Only a member of its group can take this work item.").into());
    }
    if let Some(denial) = obstacle(&change, step, caller)? {
        return Err(denial.refusal(Answer::Reassign).into());
    }
    let marks = marks::get(call.store, &change.head, step)?;
    call.check_evaluation(&change.head.steps[step])?;
    let member = caller.person.clone().map_or_else(|| Assigned::Identity(caller.id.clone()), Assigned::Person);
    reassign::emit(&mut change, step, (&from, &member), TAKEN_REASON)?;
    let (head, reply) = (change.head.clone(), Reply::Run(change.run_revision()));
    let (mut writes, reply) = call.finish(change, reply)?;
    marks::set(&mut writes, &head, step, &Marks { taken_from: Some(group.clone()), has_no_approver: false, ..marks })?;
    Ok((writes, reply))
}

pub(super) fn release(call: &WriteCall, item: WorkItemId) -> CommandResult {
    let mut change = call.open(item.run)?;
    let (step, open) = change.head.open_item(item.number).ok_or_else(refuse::item_not_open)?;
    let from = open.assigned.clone();
    let Some(group) = marks::get(call.store, &change.head, step)?.taken_from else {
        return Err(refuse::conflict("not_taken", "Nobody has taken this work item from a group.").into());
    };
    if !is_assignee(call.store, call.caller(), &change.head, step)? && !call.manages(&change.head)? {
        let message = "Only the person who took this work item, an owner or an operator can release it.";
        return Err(refuse::forbidden(message).into());
    }
    reassign::release(&mut change, step, &from, group)?;
    call.catch_up_and_finish(change)
}
