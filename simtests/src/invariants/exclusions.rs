//! Nobody causes a call from which the rules exclude her, and no call begins before its questions are answered.
//!
//! People tell this model each question that they see, each answer and its outcome. It knows the [rules], and asks the cluster nothing.
//! For example, a limit stops an action of a protected process, and one director returns the step. If the agent then gets the call, the
//! seed fails, since that takes two people.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::WorkItemId;
use quorate_proto::tools::CallAnswer;
use serde_json::Value;

use crate::clients::caller;
use crate::questions::kind::Question;
use crate::questions::people::CLERK;
use crate::report;
use crate::rules::{self, AllowedBy, PAY, Rules, numbers_in};
use crate::shared::Shared;
use crate::world::elapsed;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    Return,
    /// The return of all escalations with a similar note.
    ReturnGroup,
    Skip,
    /// She has made the stopped action herself, and the agents go on after it.
    MadeByHand,
    Complete,
    Settle(CallAnswer),
    Free,
    /// Of a restored run.
    Confirm,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Accepted,
    Refused,
    /// It can take effect at any later time.
    Unknown,
}

/// An open escalation, as a person sees it.
pub struct Asked {
    pub process: &'static str,
    pub run: &'static str,
    pub id: WorkItemId,
    /// `None` if it is no question about a call, such as the escalation of an agent.
    pub question: Option<Question>,
    pub note: &'static str,
    pub rules: &'static Rules,
    pub item: &'static Value,
    view: &'static Value,
}

#[derive(Debug, Default)]
struct Item {
    number: u32,
    question: Option<Question>,
    people_needed: usize,
    /// Those that may have taken effect, and that the rules allow.
    answers: Vec<(&'static str, Way)>,
    /// The last person who has reassigned it.
    reassigner: Option<&'static str>,
    /// One without a reply can follow any other.
    has_unknown_reassignment: bool,
}

/// What the model knows of one run.
#[derive(Default)]
struct Book {
    /// The last is the open one.
    items: Vec<Item>,
    /// Before the call of each of these actions, the server must have asked one of its questions.
    expected: Vec<(u32, &'static [Question])>,
}

static BOOKS: Shared<BTreeMap<&str, Book>> = Shared::new(BTreeMap::new());

fn with_book<T>(run: &'static str, work: impl FnOnce(&mut Book) -> T) -> T {
    BOOKS.with(|books| work(books.entry(run).or_default()))
}

fn with_item<T>(asked: &Asked, work: impl FnOnce(&mut Item) -> T) -> T {
    with_book(asked.run, |book| work(book.items.last_mut().expect("each answer has its question")))
}

/// A person sees an escalation in the view of its run.
pub fn ask(process: &'static str, view: &'static Value, item: &'static Value) -> Asked {
    let [rules] = rules::possible(process, elapsed(), elapsed())[..] else { panic!("the rules of {process} change") };
    let note = item["escalation"]["note"].as_str().expect("an escalation has a note");
    let asked = Asked {
        process,
        run: view["run"]["id"].as_str().expect("the id of a run"),
        id: item["id"].as_str().and_then(|id| id.parse().ok()).expect("the id of a work item"),
        question: Question::of_note(note).filter(|_| item["escalation"]["by"] == "server"),
        note,
        rules,
        item,
        view,
    };
    let Asked { id: WorkItemId { number, .. }, question, .. } = asked;
    with_book(asked.run, |book| match book.items.last_mut() {
        Some(last) if last.number == number => {}
        // The second of two people gets a new work item with the same question.
        Some(last) if last.question == question && last.people_needed > 1 && !last.is_answered() => {
            last.number = number;
        }
        Some(_) | None => {
            book.items.push(Item { number, question, people_needed: people_needed(&asked), ..Item::default() });
        }
    });
    asked
}

/// The story has given the server a reason for one of these questions.
pub fn expect(run: &'static str, action: u32, questions: &'static [Question]) {
    with_book(run, |book| book.expected.push((action, questions)));
}

/// How many different people must return the step.
fn people_needed(asked: &Asked) -> usize {
    if asked.question == Some(Question::Limit) && asked.rules.is_protected { 2 } else { 1 }
}

pub fn reassign(asked: &Asked, person: &'static str, outcome: Outcome) {
    with_item(asked, |item| match outcome {
        Outcome::Accepted => item.reassigner = Some(person),
        Outcome::Unknown => item.has_unknown_reassignment = true,
        Outcome::Refused => {}
    });
}

/// The last person who has reassigned the work item of this question.
pub fn reassigner(asked: &Asked) -> Option<&'static str> {
    with_item(asked, |item| item.reassigner)
}

/// Why the server must refuse this answer. `None` does not mean that it must accept it.
pub fn reason(asked: &Asked, person: &str, way: Way) -> Option<String> {
    match way {
        Way::Complete | Way::Settle(CallAnswer::Happened) => return None,
        Way::Return | Way::ReturnGroup if asked.question.is_none() => return None,
        Way::ReturnGroup => return Some("nobody has shown her the question".to_owned()),
        Way::Return | Way::Skip | Way::MadeByHand | Way::Settle(_) | Way::Free | Way::Confirm => {}
    }
    if asked.rules.is_protected && person == CLERK {
        return Some("she has requested the run of a protected process".to_owned());
    }
    if let Some(approval) = asked.excluding_approval(person) {
        return Some(format!("four eyes exclude her from the approval {approval}"));
    }
    let has_reassigned = with_item(asked, |item| item.reassigner == Some(person) && !item.has_unknown_reassignment);
    if asked.rules.second_person && asked.question.is_some() && has_reassigned {
        return Some("she has reassigned its work item".to_owned());
    }
    let limit = asked.forbidding_limit(person).filter(|_| way == Way::Return)?;
    Some(format!("the limit {limit} does not let her go past it"))
}

pub fn check_answer(asked: &Asked, person: &'static str, way: Way, outcome: Outcome) {
    match (reason(asked, person, way), outcome) {
        (Some(why), Outcome::Accepted) => {
            violated!("{person} answers {:?} of {} with {way:?}, although {why}", asked.question, asked.run)
        }
        (Some(_), Outcome::Refused | Outcome::Unknown) => report::count("event", "ExcludedAnswer"),
        (None, Outcome::Accepted | Outcome::Unknown) => with_item(asked, |item| item.answers.push((person, way))),
        (None, Outcome::Refused) => {}
    }
}

/// The cluster has allowed a call. `action` is the one that it makes.
pub fn check_call(run: &'static str, action: Option<u32>) {
    with_book(run, |book| {
        for item in &book.items {
            require!(item.is_answered(), "{run} gets a call, although these answers are not enough: {item:?}");
        }
        for (_, questions) in book.expected.iter().filter(|(of, _)| Some(*of) == action) {
            let mut asked = book.items.iter().filter_map(|item| item.question);
            let was_asked = asked.any(|question| questions.contains(&question));
            require!(was_asked, "{run} gets the call of action {action:?}, but nobody was asked {questions:?}");
        }
    });
}

/// Before anybody has answered. `is_listed` says whether agents find its payment in their work list.
pub fn check_waits_after_restore(run: &str, is_listed: Option<bool>) {
    require!(is_listed != Some(true), "agents get the payment of the restored run {run}, which nobody has confirmed");
}

impl Asked {
    /// An approval that the calls of the step need, and that she could not give. Two approvals of a gate can exclude each other's
    /// approver, and both may still answer. So `approvers_of` counts only for the approval of the actions.
    fn excluding_approval(&self, person: &str) -> Option<&'static str> {
        let numbers = numbers_in(self.view);
        let of_gate = self.rules.gate(PAY).iter().filter(|need| need.applies(&numbers)).map(|need| need.approval);
        let of_actions = || self.rules.actions.values().map(|rule| rule.approval);
        let excludes_requester = |step: &&str| self.rules.four_eyes.get(step).is_some_and(|rule| rule.requester);
        let as_requester = of_actions().chain(of_gate).find(excludes_requester).filter(|_| person == CLERK);
        as_requester.or_else(|| of_actions().find(|approval| self.has_given_other(approval, person)))
    }

    /// `approvers_of` holds in both directions.
    fn has_given_other(&self, approval: &str, person: &str) -> bool {
        let has_given = |step: &str| {
            let record = &self.view["data"]["steps"][step];
            record["decision"] == "approved" && record["by"] == person
        };
        self.rules.four_eyes.iter().any(|(step, rule)| {
            if *step == approval {
                rule.approvers_of.iter().any(|other| has_given(other))
            } else {
                rule.approvers_of.contains(&approval) && has_given(step)
            }
        })
    }

    /// A limit that the question is about, and past which she may not go.
    fn forbidding_limit(&self, person: &str) -> Option<&'static str> {
        let causes = self.note.lines().next().filter(|_| self.question == Some(Question::Limit))?;
        let limits = self.rules.actions.values().flat_map(|rule| &rule.limits);
        let mut named = limits.filter(|limit| causes.contains(&format!("the limit {}", limit.name)));
        let forbidding = named.find(|limit| match limit.allowed_by {
            AllowedBy::Anybody => false,
            AllowedBy::Nobody => true,
            AllowedBy::Group(group) => !caller(person).groups.iter().any(|own| own == group),
        });
        forbidding.map(|limit| limit.name)
    }
}

impl Item {
    fn is_answered(&self) -> bool {
        let Some(question) = self.question else { return true };
        let returns = self.answers.iter().filter(|(_, way)| *way == Way::Return);
        let people: BTreeSet<_> = returns.map(|(person, _)| person).collect();
        let closes = |way: Way| match way {
            Way::Skip | Way::MadeByHand | Way::Complete => true,
            Way::Settle(_) => matches!(question, Question::UnknownCall | Question::FailedCall),
            Way::Confirm => question == Question::RestoredRun,
            Way::Return | Way::ReturnGroup | Way::Free => false,
        };
        people.len() >= self.people_needed || self.answers.iter().any(|(_, way)| closes(*way))
    }
}
