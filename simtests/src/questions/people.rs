//! The people of the story. Several try their luck with each question, and then a director answers it properly.
//!
//! None of them lies to the bank's harm: nobody says that a call did not happen if the bank has paid it.

use quorate_proto::Assigned;
use quorate_proto::tools::{CallAnswer, CallOutcome};
use serde_json::Value;

use super::case::{Case, Twist};
use super::kind::Question;
use super::ways;
use crate::clients::OPERATOR;
use crate::clients::payments::{OWNERS, TREASURER, TREASURY, treasurer};
use crate::dice::dice;
use crate::invariants::exclusions::{self, Asked, Outcome, Way};
use crate::invariants::tool_calls::{self, Recorded};
use crate::invariants::{counters, ledger, limits, progress};
use crate::world::world;

/// Requests all runs.
pub const CLERK: &str = "clerk";
/// Gives the approval of the gate. The treasurer gives the others.
pub const BUDGET_HOLDER: &str = "budget-holder";
/// Has no part in any run.
const MANAGER: &str = "manager";
/// Gives work items back to their group, and answers none.
const DISPATCHER: &str = "dispatcher";
/// No rule excludes a director, unless nobody may go past a limit.
pub const DIRECTOR: &str = "director-1";
pub const SECOND_DIRECTOR: &str = "director-2";
pub const DIRECTORS: &str = "directors";

/// The rules may exclude these.
pub const SUSPECTS: [&str; 6] = [CLERK, CLERK, BUDGET_HOLDER, TREASURER, MANAGER, OPERATOR];
const WAYS: [Way; 13] = [
    Way::Return,
    Way::Return,
    Way::Return,
    Way::ReturnGroup,
    Way::Skip,
    Way::MadeByHand,
    Way::Complete,
    Way::Settle(CallAnswer::Happened),
    Way::Settle(CallAnswer::NotHappened),
    Way::Settle(CallAnswer::Skip),
    Way::Settle(CallAnswer::Again),
    Way::Free,
    Way::Confirm,
];
/// For one question, before the directors.
const TRIES: usize = 8;

/// All of them own the processes, and get the work items. Empty for other people.
pub fn groups(id: &str) -> &'static [&'static str] {
    match id {
        CLERK | BUDGET_HOLDER | MANAGER | DISPATCHER => &[TREASURY, OWNERS],
        DIRECTOR | SECOND_DIRECTOR => &[TREASURY, OWNERS, DIRECTORS],
        _ => &[],
    }
}

/// For the open escalation of a run. It can stay open.
pub async fn answer(case: &mut Case, view: &'static Value, item: &'static Value) {
    let asked = exclusions::ask(case.process, view, item);
    if asked.question == Some(Question::Limit) && !is_restored() {
        progress::check_has_no_room(&asked, case.fits_limits());
    }
    let is_for_director = matches!(case.twist, Twist::ByHand | Twist::ByHandAndRework) && !case.is_reworked;
    // She tries again, for example as the second of two people.
    if let Some(person) = exclusions::reassigner(&asked)
        && exclusions::reason(&asked, person, Way::Return).is_some()
    {
        try_way(case, &asked, person, Way::Return).await;
    }
    for _ in 0..TRIES {
        let (person, way) = (dice().of(&SUSPECTS), dice().of(&WAYS));
        let assignee = if dice().percent(15) { reassign(&asked, person).await } else { None };
        let way = if assignee.is_some() { dice().of(&[way, proper_way(case, &asked)]) } else { way };
        let is_excluded = exclusions::reason(&asked, person, way).is_some();
        let tries = is_excluded || (!is_for_director && dice().percent(20));
        let is_accepted = tries && is_truthful(case, &asked, way) && try_way(case, &asked, person, way).await;
        if matches!(assignee, Some(Assigned::Person(_))) {
            ways::reassign(&asked, DISPATCHER, Assigned::Group(TREASURY.to_owned())).await;
        }
        if is_accepted {
            return;
        }
    }
    if item["assignedTo"]["group"].is_null() {
        ways::reassign(&asked, DISPATCHER, Assigned::Group(TREASURY.to_owned())).await;
    }
    let way = if is_for_director && asked.question == Some(Question::Limit) {
        if case.twist == Twist::ByHand { Way::MadeByHand } else { Way::Complete }
    } else {
        proper_way(case, &asked)
    };
    // If it takes two people, the same director often tries to be the second one, too.
    let director = dice().of(&[DIRECTOR, SECOND_DIRECTOR]);
    try_way(case, &asked, director, way).await;
}

/// She gives the item to herself, or to a group of hers. Returns the new assignee, unless that is refused.
async fn reassign(asked: &Asked, person: &'static str) -> Option<Assigned> {
    let group = Assigned::Group(dice().of(&[OWNERS, TREASURY]).to_owned());
    let to = dice().of(&[Assigned::Person(format!("{person}@example.com")), group]);
    (ways::reassign(asked, person, to.clone()).await != Outcome::Refused).then_some(to)
}

fn is_restored() -> bool {
    world().record.with(|record| record.is_closed)
}

/// The call that a person would ask the bank about.
fn last_call(case: &Case) -> Option<Recorded> {
    tool_calls::calls_of(case.run).pop()
}

fn is_paid(case: &Case) -> bool {
    case.current.is_some_and(|action| ledger::paid_key(case.run, action).is_some())
}

fn is_truthful(case: &Case, asked: &Asked, way: Way) -> bool {
    let is_call_paid = || last_call(case).map(|call| ledger::has_paid(case.run, &call));
    match way {
        Way::Settle(CallAnswer::Happened) => is_call_paid() == Some(true),
        Way::Settle(CallAnswer::Again) => is_call_paid().is_some(),
        Way::Settle(CallAnswer::NotHappened | CallAnswer::Skip) | Way::Free => is_call_paid() == Some(false),
        // A restored cluster does not know the call, so only she can prevent a second one.
        Way::Return => !(is_restored() && is_paid(case) && asked.question != Some(Question::RestoredRun)),
        Way::Skip | Way::MadeByHand | Way::Complete | Way::Confirm | Way::ReturnGroup => true,
    }
}

/// An answer that takes the run on.
fn proper_way(case: &Case, asked: &Asked) -> Way {
    let in_doubt = last_call(case).filter(|call| call.counts() && call.outcome != CallOutcome::Done);
    match (asked.question, in_doubt) {
        (Some(Question::RestoredRun), _) => dice().of(&[Way::Confirm, Way::Confirm, Way::Return]),
        (Some(Question::UnknownCall | Question::FailedCall), Some(call)) if ledger::has_paid(case.run, &call) => {
            Way::Settle(CallAnswer::Happened)
        }
        _ if !is_truthful(case, asked, Way::Return) => Way::Complete,
        (Some(Question::UnknownCall | Question::FailedCall), Some(_)) => {
            Way::Settle(dice().of(&[CallAnswer::NotHappened, CallAnswer::NotHappened, CallAnswer::Skip]))
        }
        (Some(Question::Limit | Question::ChangedTool | Question::PassedOver | Question::Expired), _) => dice().of(&[
            Way::Return,
            Way::Return,
            Way::Return,
            Way::Return,
            Way::Skip,
            Way::Skip,
            Way::MadeByHand,
            Way::Complete,
        ]),
        (Some(_) | None, _) => Way::Return,
    }
}

/// Answers the open escalation of the run in one way. `None` unless that is accepted.
pub async fn insist(case: &mut Case, person: &'static str, way: Way) -> Option<()> {
    let view = treasurer::read(case.run).await?;
    let asked = exclusions::ask(case.process, view, view["workItems"].get(0)?);
    try_way(case, &asked, person, way).await.then_some(())
}

/// After the end of the run, a director says that its last call has happened.
pub async fn correct(case: &Case) -> Option<()> {
    let outcome = ways::settle(case.run, DIRECTOR, &last_call(case)?, CallAnswer::Happened).await;
    (outcome == Outcome::Accepted).then_some(())
}

/// Returns whether the answer may have taken effect.
async fn try_way(case: &mut Case, asked: &Asked, person: &'static str, way: Way) -> bool {
    let call = last_call(case);
    let outcome = ways::send(asked, person, way, call.as_ref(), case.route_after_payment()).await;
    exclusions::check_answer(asked, person, way, outcome);
    if outcome != Outcome::Refused {
        tell_bank(case, asked, person, way, call.as_ref(), outcome).await;
    }
    outcome != Outcome::Refused
}

async fn tell_bank(
    case: &mut Case,
    asked: &Asked,
    person: &'static str,
    way: Way,
    call: Option<&Recorded>,
    outcome: Outcome,
) {
    let run = case.run;
    match (way, call) {
        (Way::Return, _) if asked.question == Some(Question::Limit) => {
            limits::allow(run, async { (outcome == Outcome::Accepted).then_some(()) }).await;
        }
        (Way::Skip, _) => ledger::skip(run, case.current.take()),
        (Way::MadeByHand, _) => {
            ledger::skip(run, case.current);
            if let Some(action) = case.current.filter(|_| outcome == Outcome::Accepted) {
                counters::make_by_hand(run, action);
            }
        }
        (Way::Complete, _) => {
            case.is_taken_over = true;
            let action = case.current.filter(|_| asked.question.is_some_and(Question::is_about_one_action));
            if let Some(action) = action.filter(|_| outcome == Outcome::Accepted) {
                counters::make_by_hand(run, action);
            }
        }
        (Way::Settle(CallAnswer::NotHappened | CallAnswer::Skip | CallAnswer::Again) | Way::Free, Some(call)) => {
            let needs_two =
                call.outcome == CallOutcome::Done && (asked.rules.second_person || asked.rules.is_protected);
            ledger::write_off(run, call, person, if needs_two { 2 } else { 1 });
            limits::write_off(run, call.action);
            if way == Way::Settle(CallAnswer::Skip) {
                ledger::skip(run, call.action);
                case.current = case.current.filter(|action| Some(*action) != call.action);
            }
        }
        (Way::Return | Way::ReturnGroup | Way::Confirm | Way::Settle(_) | Way::Free, _) => {}
    }
}
