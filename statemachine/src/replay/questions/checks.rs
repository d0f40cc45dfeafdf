//! What 0.4.0 checks before each answer. It is less than the [table](crate::shard::questions::table) demands.

use quorate_proto::question::{Answer, QuestionKind};

use crate::shard::questions::table::Check;

/// Returns the checks for an answer, or `None` if it is not possible. `waits_for_owner`: a person got a restore note for this step.
pub(crate) fn before_answer(
    question: &[QuestionKind],
    answer: Answer,
    is_item: bool,
    waits_for_owner: bool,
) -> Option<Vec<Check>> {
    let asks = |kind| question.contains(&kind);
    let owner = waits_for_owner.then_some(Check::Manager);
    let checks = match answer {
        Answer::Approve => vec![Some(Check::Assignee), Some(Check::Shown)],
        Answer::ApproveSeveral => vec![Some(Check::Assignee), Some(Check::Shown), Some(Check::NotOneByOne)],
        Answer::Reject | Answer::Complete | Answer::Fail => vec![Some(Check::Assignee)],
        Answer::Return => {
            let four_eyes = asks(QuestionKind::Limit).then_some(Check::FourEyes);
            let protection = asks(QuestionKind::IntentRecord).then_some(Check::Protection);
            vec![Some(Check::Assignee), owner, four_eyes, protection]
        }
        Answer::ReturnSeveral if asks(QuestionKind::Limit) || asks(QuestionKind::IntentRecord) => return None,
        Answer::ReturnSeveral | Answer::Confirm => vec![Some(Check::Manager)],
        Answer::Skip if is_item => vec![Some(Check::Assignee), owner, Some(Check::FourEyes), Some(Check::Protection)],
        Answer::Skip | Answer::Happened | Answer::NotHappened | Answer::Again | Answer::Free => {
            let is_second_effect = asks(QuestionKind::DoneCall) && matches!(answer, Answer::Again | Answer::Free);
            vec![Some(Check::Manager), Some(Check::Protection), is_second_effect.then_some(Check::TwoIfSecondPerson)]
        }
        Answer::Reassign => vec![Some(Check::ManagerOrOnlyAssignee)],
        Answer::ExecutedByHand | Answer::LeaveOut | Answer::Correct => return None,
    };
    Some(checks.into_iter().flatten().collect())
}
