//! A person comments on an open run, or asks somebody about a work item (RUN-COMMENT).

use quorate_proto::comment::{COMMENTS_PER_RUN_MAX, Comment, Question};
use quorate_proto::views::NoticeDetails;
use quorate_proto::{Assigned, CallerKind, Reply, RunId};

use super::{CommandResult, WriteCall};
use crate::rights;
use crate::shard::access::readers;
use crate::shard::change::Change;
use crate::shard::deletion::attached_files;
use crate::shard::event::Event;
use crate::shard::people::assignee::is_assignee;
use crate::shard::people::follow_up::{self, ANSWER, OpenQuestion, QUESTION};
use crate::shard::refuse::{self, CommandError};
use crate::shard::run::notices::Receivers;
use crate::shard::submission::submit_checks::can_decide;

/// Any comment of a person who was asked is the answer.
pub(super) fn execute(call: &WriteCall, run: RunId, comment: &Comment) -> CommandResult {
    let mut change = call.open(run)?;
    let caller = call.caller();
    let takes_part = readers::present(call.store, &change.head)?.iter().any(|who| rights::names(who, caller));
    if caller.kind != CallerKind::Human || !(takes_part || call.manages(&change.head)?) {
        return Err(
            refuse::forbidden("Only people who take part in a run, its owners and operators comment on it.").into()
        );
    }
    let mut row = follow_up::get(call.store, run)?;
    if row.comments as usize >= COMMENTS_PER_RUN_MAX {
        let message =
            format!("A run has at most {COMMENTS_PER_RUN_MAX} comments. Put the rest into the note of a decision.");
        return Err(refuse::conflict("too_many_comments", &message).into());
    }
    if let Some(question) = &comment.question {
        check_question(call, &change, question)?;
    }
    change.emit(Event::Commented(Box::new(comment.clone())))?;
    let details = NoticeDetails { revision: Some(change.head.revision), ..NoticeDetails::default() };
    let (answered, open): (Vec<_>, Vec<_>) =
        row.questions.into_iter().partition(|open| is_caller(call, &change, &open.question.to));
    (row.questions, row.comments) = (open, row.comments + 1);
    for OpenQuestion { question, by } in answered {
        let Some((step, _)) = change.head.open_item(question.item) else { continue };
        change.queue_notice_with(ANSWER, step, Receivers::of(&by), details.clone());
    }
    if let Some(question) = &comment.question {
        let by = caller.person.clone().map_or_else(|| Assigned::Identity(caller.id.clone()), Assigned::Person);
        let open = OpenQuestion { question: question.clone(), by };
        row.questions.retain(|earlier| *earlier != open);
        row.questions.push(open);
        change.queue_notice_with(QUESTION, 0, Receivers::of(&question.to), details);
    }
    row.store(&mut change);
    let reply = Reply::Run(change.run_revision());
    let (mut writes, reply) = call.finish(change, reply)?;
    if let Some(file) = &comment.file {
        attached_files::attach_always(call.store, run, file.id, &mut writes)?;
    }
    Ok((writes, reply))
}

/// A question lets another person read the run, so not everybody may ask.
fn check_question(call: &WriteCall, change: &Change, question: &Question) -> Result<(), CommandError> {
    let (step, _) = change.head.open_item(question.item).ok_or_else(refuse::item_not_open)?;
    if !is_assignee(call.store, call.caller(), &change.head, step)? && !call.manages(&change.head)? {
        return Err(
            refuse::forbidden("Only those who may decide a work item, owners and operators ask about it.").into()
        );
    }
    if matches!(question.to, Assigned::Group(_)) || is_caller(call, change, &question.to) {
        return Err(refuse::invalid(vec!["to: name one other person".to_owned()]).into());
    }
    Ok(())
}

/// The requester counts by the identity id, because an address can pass to a new employee.
fn is_caller(call: &WriteCall, change: &Change, person: &Assigned) -> bool {
    if change.head.initiator.as_ref().is_some_and(|requester| requester.is_same(person)) {
        return call.caller().id == change.head.started_by;
    }
    can_decide(call.caller(), person)
}
