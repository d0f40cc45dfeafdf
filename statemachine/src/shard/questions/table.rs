//! Says who may give which answer. Each way of answering asks [`ruling`], and `docs/reference/who-may-answer.md` shows all its results.
//!
//! The rows follow three rules:
//!
//! - An answer that can cause an effect needs what the approval of that effect needs, and shows what the approval shows.
//! - Going past a rule needs at least as many people as changing it.
//! - Only somebody who was shown a question answers it.
//!
//! A return means "judge again". It waives only the limits that name the person, so it is never a dead end.

use quorate_proto::limits::AllowedBy;
use quorate_proto::question::{Answer, QuestionKind};
use quorate_proto::released_texts::NOT_ASSIGNEE;
use quorate_proto::{Code, Refusal};

use self::Check::{
    Assignee, FourEyes, Manager, ManagerOrOnlyAssignee, NotBlind, NotChooser, NotOneByOne, Protection, Shown,
    TwoIfProtected, TwoIfSecondPerson,
};
use crate::shard::people::four_eyes::ExclusionReason;
use crate::shard::refuse;

/// What the shard knows about the caller, for one question. The default is a stranger.
#[derive(Clone, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Person {
    pub is_assignee: bool,
    /// The work item is not that of a group.
    pub is_only_assignee: bool,
    /// Why she may not decide the work item, even as its assignee.
    pub obstacle: Option<Denial>,
    /// She is an operator, or an owner of the process.
    pub manages: bool,
    pub is_requester: bool,
    /// Why she could not give an approval that the calls of the step need.
    pub excluded_from_approval: Option<ExclusionReason>,
    /// She has reassigned the work item.
    pub is_chooser: bool,
    /// None of the limits that have stopped the call names her in its `allowed_by`.
    pub waives_no_limit: bool,
    /// Her client cannot show all calls that the answer allows.
    pub sees_only_a_part: bool,
    pub first_answer: FirstAnswer,
}

/// Who has already given an answer that needs two people.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FirstAnswer {
    #[default]
    Nobody,
    Herself,
    Another,
}

/// The rules of the process, as far as they concern one question.
#[derive(Clone, Copy, Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent rules")]
pub struct Rules {
    pub protected: bool,
    pub second_person: bool,
    pub one_by_one: bool,
    pub is_blind_sample: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ruling {
    Allowed,
    /// Her answer is recorded, and takes effect when another person gives it, too.
    NeedsSecondPerson,
    Refused(Denial),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Denial {
    /// The question does not take this answer from anybody.
    NotOffered,
    NotAssignee,
    NotManager,
    /// She took the work item from this group.
    LeftGroup(String),
    Excluded(ExclusionReason),
    ExcludedFromApproval(ExclusionReason),
    Requester,
    Chooser,
    /// The limit does not name the person. Only below feature level 7.
    NotNamed(AllowedBy),
    NotShown,
    OneByOne,
    BlindSample,
    SamePerson,
}

/// One thing that an answer needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    Assignee,
    Manager,
    /// A member of a group must not widen who decides for the group.
    ManagerOrOnlyAssignee,
    FourEyes,
    /// In a protected process, the person must not be the requester.
    Protection,
    /// With `second_person`, the person must not have chosen the assignee.
    NotChooser,
    Shown,
    NotOneByOne,
    NotBlind,
    TwoIfProtected,
    TwoIfSecondPerson,
}

type Row = (Answer, &'static [Check]);

/// The checks for an answer that ends the step with other calls than the approved ones.
const CHANGE: &[Check] = &[Assignee, FourEyes, Protection, NotChooser];
/// The checks for an answer that lets the agents make a call.
const RELEASE: &[Check] = &[Assignee, FourEyes, Protection, NotChooser, Shown];
/// The checks for an answer that lets a call be made again, or the later ones without it.
const REPAIR: &[Check] = &[Manager, FourEyes, Protection, NotChooser];
const SECOND_EFFECT: &[Check] = &[Manager, FourEyes, Protection, NotChooser, TwoIfProtected, TwoIfSecondPerson];

const FAIL: Row = (Answer::Fail, &[Assignee]);
const REASSIGN: Row = (Answer::Reassign, &[ManagerOrOnlyAssignee]);
/// The shard checks the rules again before the next call, so these returns allow nothing.
const RETRY: Row = (Answer::Return, &[Assignee]);
const RETRY_SEVERAL: Row = (Answer::ReturnSeveral, &[Manager]);
const SKIP: Row = (Answer::Skip, CHANGE);
const BY_HAND: Row = (Answer::ExecutedByHand, CHANGE);
const COMPLETE: Row = (Answer::Complete, CHANGE);
const HAPPENED: Row = (Answer::Happened, &[Manager, Protection]);
const RETURN_RESTORED: Row = (Answer::Return, &[Assignee, Manager, FourEyes, Protection, NotChooser, Shown]);

/// The answers that a question takes, each with what it needs. It takes no other.
pub fn rows(question: QuestionKind) -> &'static [Row] {
    match question {
        QuestionKind::Approval => &[
            (Answer::Approve, &[Assignee, Shown]),
            (Answer::ApproveSeveral, &[Assignee, Shown, NotOneByOne, NotBlind]),
            (Answer::LeaveOut, &[Assignee, Shown]),
            (Answer::Correct, &[Assignee, Protection, Shown]),
            (Answer::Reject, &[Assignee]),
            FAIL,
            REASSIGN,
        ],
        QuestionKind::Task => &[(Answer::Complete, &[Assignee]), FAIL, REASSIGN],
        QuestionKind::UnsureCheck | QuestionKind::Escalation => {
            &[RETRY, RETRY_SEVERAL, (Answer::Complete, &[Assignee]), FAIL, REASSIGN]
        }
        QuestionKind::EscalatedActions | QuestionKind::ImpossibleAction => {
            &[RETRY, RETRY_SEVERAL, COMPLETE, FAIL, REASSIGN]
        }
        QuestionKind::MissingResult => &[RETRY, RETRY_SEVERAL, SKIP, BY_HAND, COMPLETE, FAIL, REASSIGN],
        QuestionKind::UnknownCall | QuestionKind::FailedCall => &[
            HAPPENED,
            (Answer::NotHappened, REPAIR),
            (Answer::Skip, REPAIR),
            (Answer::Free, REPAIR),
            (Answer::Return, RELEASE),
            COMPLETE,
            FAIL,
            REASSIGN,
        ],
        QuestionKind::DoneCall => &[HAPPENED, (Answer::Again, SECOND_EFFECT), (Answer::Free, SECOND_EFFECT)],
        QuestionKind::CallsBeforeBlock => &[(Answer::Return, RELEASE), COMPLETE, FAIL, REASSIGN],
        QuestionKind::Limit => &[
            (Answer::Return, &[Assignee, FourEyes, Protection, NotChooser, Shown, TwoIfProtected]),
            SKIP,
            BY_HAND,
            COMPLETE,
            FAIL,
            REASSIGN,
        ],
        QuestionKind::IntentRecord
        | QuestionKind::ChangedTool
        | QuestionKind::PassedOverAction
        | QuestionKind::ExpiredApproval => &[(Answer::Return, RELEASE), SKIP, BY_HAND, COMPLETE, FAIL, REASSIGN],
        QuestionKind::RestoredRun => &[(Answer::Confirm, REPAIR), RETURN_RESTORED, COMPLETE, FAIL, REASSIGN],
        QuestionKind::RestoredStep => &[RETURN_RESTORED, COMPLETE, FAIL, REASSIGN],
    }
}

pub(super) fn return_needs(question: &[QuestionKind], check: Check) -> bool {
    let mut all = question.iter().flat_map(|kind| rows(*kind));
    all.any(|(answer, checks)| *answer == Answer::Return && checks.contains(&check))
}

/// Whether the answer can cause a call, or ends a step with other calls than the approved ones. Such an answer needs four eyes.
pub(super) fn changes_calls(question: &[QuestionKind], answer: Answer) -> bool {
    let mut all = question.iter().flat_map(|kind| rows(*kind));
    all.any(|(own, checks)| *own == answer && checks.contains(&FourEyes))
}

/// An answer to a question of several kinds needs what each of them needs.
pub fn ruling(question: &[QuestionKind], answer: Answer, person: &Person, rules: Rules) -> Ruling {
    let row = |kind: &QuestionKind| rows(*kind).iter().find(|(own, _)| *own == answer).map(|(_, checks)| *checks);
    let checks = question.iter().map(row).collect::<Option<Vec<_>>>().filter(|checks| !checks.is_empty());
    apply(checks.map(|checks| checks.concat()).as_deref(), person, rules)
}

/// The first refusal counts. `None` stands for an answer that is not offered.
pub(super) fn apply(checks: Option<&[Check]>, person: &Person, rules: Rules) -> Ruling {
    let Some(checks) = checks else { return Ruling::Refused(Denial::NotOffered) };
    if let Some(denial) = checks.iter().find_map(|check| check.denial(person, rules)) {
        return Ruling::Refused(denial);
    }
    let needs_two = (rules.protected && checks.contains(&TwoIfProtected) && !person.waives_no_limit)
        || (rules.second_person && checks.contains(&TwoIfSecondPerson));
    match person.first_answer {
        FirstAnswer::Nobody if needs_two => Ruling::NeedsSecondPerson,
        FirstAnswer::Herself if needs_two => Ruling::Refused(Denial::SamePerson),
        FirstAnswer::Nobody | FirstAnswer::Herself | FirstAnswer::Another => Ruling::Allowed,
    }
}

impl Check {
    fn denial(self, person: &Person, rules: Rules) -> Option<Denial> {
        match self {
            Assignee if !person.is_assignee => Some(Denial::NotAssignee),
            ManagerOrOnlyAssignee if person.manages => None,
            ManagerOrOnlyAssignee if !person.is_only_assignee => Some(Denial::NotManager),
            Assignee | ManagerOrOnlyAssignee => person.obstacle.clone(),
            Manager => (!person.manages).then_some(Denial::NotManager),
            FourEyes => person.excluded_from_approval.clone().map(Denial::ExcludedFromApproval),
            Protection => (rules.protected && person.is_requester).then_some(Denial::Requester),
            NotChooser => (rules.second_person && person.is_chooser).then_some(Denial::Chooser),
            Shown => person.sees_only_a_part.then_some(Denial::NotShown),
            NotOneByOne => rules.one_by_one.then_some(Denial::OneByOne),
            NotBlind => rules.is_blind_sample.then_some(Denial::BlindSample),
            TwoIfProtected | TwoIfSecondPerson => None,
        }
    }
}

impl Denial {
    /// Converts the denial into the refusal that the person reads.
    pub fn refusal(&self, answer: Answer) -> Refusal {
        let message = match self {
            Self::NotOffered if answer == Answer::ReturnSeveral => {
                let message = "Its return can cause a call, so it needs a decision of its own. Open its work item.";
                return refuse::conflict("needs_decision", message);
            }
            Self::NotOffered => return refuse::conflict("not_offered", "The question does not take this answer."),
            Self::NotManager if answer == Answer::Reassign => return refuse::not_own_item(),
            Self::NotManager => {
                format!("Only an owner of the process or an operator {}. Ask one of them.", act(answer))
            }
            Self::NotAssignee => format!("Only the people this work item {NOT_ASSIGNEE}, never an agent."),
            Self::LeftGroup(group) => {
                format!("You took this work item from {group}, and are no longer a member. Release it.")
            }
            Self::Excluded(reason) => format!("{reason} Somebody else has to decide it."),
            Self::ExcludedFromApproval(reason) => {
                format!("This answer changes what was approved, or lets a call be made. {reason} Ask another person.")
            }
            Self::Requester => {
                "You have started this run, and its process is protected. Ask another person.".to_owned()
            }
            Self::Chooser => {
                "You have reassigned this work item, and the bindings demand a second person. Ask another person."
                    .to_owned()
            }
            Self::NotNamed(AllowedBy::Group(group)) => {
                format!("Only a member of {group} may let a call go past this limit.")
            }
            Self::NotNamed(AllowedBy::Nobody) => {
                "Nobody may let a call go past this limit. An owner can change the limit in the bindings.".to_owned()
            }
            Self::NotShown => {
                "This client cannot show all actions that you would approve. Decide on the page of the work item."
                    .to_owned()
            }
            Self::OneByOne => "The bindings want this approval to be given one by one.".to_owned(),
            Self::BlindSample => "It is a blind sample, so it needs its own page.".to_owned(),
            Self::SamePerson => "You have given this answer already. Two different people must give it.".to_owned(),
        };
        Refusal::new(Code::Forbidden, message)
    }
}

/// Continues "Only an owner of the process or an operator".
fn act(answer: Answer) -> &'static str {
    match answer {
        Answer::Return | Answer::Skip => "lets this step go on",
        Answer::ReturnSeveral => "returns the work item of others",
        Answer::Happened | Answer::NotHappened | Answer::Again => "settles a call",
        Answer::Free => "frees a call",
        Answer::Confirm => "confirms a restored run",
        Answer::Approve
        | Answer::ApproveSeveral
        | Answer::Reject
        | Answer::LeaveOut
        | Answer::Correct
        | Answer::ExecutedByHand
        | Answer::Complete
        | Answer::Fail
        | Answer::Reassign => "gives this answer",
    }
}
