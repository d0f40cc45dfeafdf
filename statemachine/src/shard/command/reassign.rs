//! Gives an open work item to another group or person (ITEM-REASSIGN).

use quorate_proto::question::Answer;
use quorate_proto::views::NoticeDetails;
use quorate_proto::{Assigned, Reassign, share_name};

use super::{CommandResult, WriteCall};
use crate::shard::people::assignee::is_assignee;
use crate::shard::people::four_eyes::{ExcludedPeople, ExclusionReason, is_approval};
use crate::shard::people::{choosers, marks, reassign};
use crate::shard::questions::pending::PendingQuestion;
use crate::shard::questions::respondent::Respondent;
use crate::shard::refuse;
use crate::shard::run::notices::Receivers;

pub(super) fn execute(call: &WriteCall, Reassign { item, to, reason, announced }: &Reassign) -> CommandResult {
    let mut change = call.open(item.run)?;
    let (step, open) = change.head.open_item(item.number).ok_or_else(refuse::item_not_open)?;
    let (caller, from) = (call.caller(), open.assigned.clone());
    if from.is_same(to) {
        return Err(refuse::conflict("already_assigned", "This work item has this assignee already.").into());
    }
    let is_own = !matches!(from, Assigned::Group(_)) && is_assignee(call.store, caller, &change.head, step)?;
    let (pending, rules) = (PendingQuestion::of_item(&change, step)?, call.rules(&change.head.process)?);
    Respondent::new(&change, rules, &pending, caller)?.permit(Answer::Reassign)?;
    if !call.manages(&change.head)? && marks::get(call.store, &change.head, step)?.taken_from.is_some() {
        return Err(refuse::taken_item().into());
    }
    if !call.manages(&change.head)? && reassign::widens_readers(&change, to)? {
        return Err(refuse::group_of_restricted_item().into());
    }
    let excluded = ExcludedPeople::with(call.store, &change.head, change.process(), step, false)?;
    let person = (!matches!(to, Assigned::Group(_))).then(|| to.name());
    if let Some(reason) = excluded.reason(person).filter(|reason| **reason != ExclusionReason::Chooser) {
        return Err(refuse::excluded_assignee(&reason.to_string()).into());
    }
    // She gains nothing by passing on an item that is hers alone.
    let gains_nothing = is_own
        && marks::get(call.store, &change.head, step)?.taken_from.is_none()
        && !share_name(&choosers::get(call.store, &change.head, change.process(), step)?, caller.own_names())
        && ExcludedPeople::of(call.store, &change.head, change.process(), step)?.reason(caller.own_names()).is_none();
    let names: Vec<_> = caller.own_names().filter(|_| !gains_nothing).map(str::to_owned).collect();
    let excludes_choosers = is_approval(change.process(), step) || pending.excludes_choosers(&change)?;
    if rules.second_person && excludes_choosers && share_name(&names, person) {
        return Err(refuse::own_approval().into());
    }
    choosers::replace(&mut change, step, &names)?;
    reassign::emit(&mut change, step, (&from, to), reason)?;
    match announced {
        0 => {}
        1 => change.queue_notice("work_opened", step, Receivers::of(to)),
        count => {
            let details = NoticeDetails {
                reason: Some(reason.clone()),
                count: Some(u64::from(*count)),
                ..NoticeDetails::by(caller)
            };
            change.queue_notice_with("work_reassigned", step, Receivers::of(to), details);
        }
    }
    call.catch_up_and_finish(change)
}
