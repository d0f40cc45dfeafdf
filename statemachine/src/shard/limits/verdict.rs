//! Decides whether a call that its run allows may begin: by the limits across runs, and by what other clusters have announced.
//!
//! Each doubt is a question for people, like the others in a run's [`Plan`]. A return of the step answers it with yes.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{Value, canonical};
use agentprocess::time::{Span, Timestamp};
use agentprocess::{StepIndex, hex};
use quorate_proto::actions::Show;
use quorate_proto::amount::{Amount, minor_digits};
use quorate_proto::bindings::RunRules;
use quorate_proto::limits::{Announcement, Clearance, Full, Hold, Limit, Needs, Obstacle, Reserve, UseId, period_text};
use quorate_proto::tools::{ToolCall, ToolRule, ToolRules};
use quorate_proto::{Caller, RunId};

use super::counters::anchor;
use super::demand::{self, Demand, short_hash};
use crate::shard::actions::plan::Plan;
use crate::shard::actions::skip;
use crate::shard::people::four_eyes::{self, Excluded};
use crate::shard::refuse::{self, CommandError};
use crate::shard::run::change::Change;
use crate::shard::run::gates::Facts;
use crate::shard::storage::read;
use crate::shard::tools;
use crate::store::{Fatal, Read};

/// The last line of a note that asks whether a call may be made. Pages and commands recognize such a note by it.
pub const CHOICES: &str = "To allow it, choose “Make the call anyway” (returned). If it has happened, choose “Do it yourself” \
                           (completed). Otherwise, choose “End the run as failed” (failed).";
const LATER_ACTIONS: &str = "More actions wait behind it. They are not made if you complete the step or end the run.";
/// Such a note starts with this if its call is an action.
const ACTION: &str = "Action ";
/// The starts of the subjects of questions.
const LIMIT: &str = "limit ";
const ANNOUNCED: &str = "announced ";
/// An action that waits for room tries so often in each period, and at least once an hour.
const TRIES_PER_PERIOD: u64 = 48;
const PAUSE_MAX: Span = Span(3_600_000);

/// A call that nothing in its run stops.
pub(crate) struct Candidate<'a> {
    pub(crate) step: StepIndex,
    pub(crate) claim: u64,
    pub(crate) call: &'a ToolCall,
    pub(crate) key: &'a str,
    pub(crate) action: Option<u32>,
    /// Whether a person has approved its action.
    pub(crate) is_approved: bool,
}

pub(crate) enum Verdict {
    /// With the identity id of the person who has allowed it despite a limit or an announcement.
    Begin(Option<String>),
    /// The proposer has not seen these needs.
    Unprepared(Needs),
    Ask(Vec<Question>),
    /// Without a pause, the caller chooses one that grows.
    Wait(String, Option<Span>),
}

pub(crate) struct Question {
    subject: String,
    /// Such as `the limit daily`. Lists show only the first line of a note, so that names the causes.
    cause: String,
    text: String,
}

struct Judge<'a> {
    facts: Facts<'a>,
    candidate: &'a Candidate<'a>,
    clearance: &'a Clearance,
    /// As the rule of the action has it.
    show: Option<&'a BTreeMap<String, Show>>,
    at: Timestamp,
    is_restricted: bool,
    /// As [`Plan::allowed_by`].
    answers: BTreeMap<String, String>,
    /// The person whose answer the call needs. That about a limit comes first.
    allowed_by: Option<String>,
    needs: Needs,
    questions: Vec<Question>,
    wait: Option<(String, Span)>,
}

pub(crate) fn of(
    change: &Change,
    rules: &RunRules,
    candidate: &Candidate<'_>,
    clearance: &Clearance,
) -> Result<Verdict, Fatal> {
    let rule = rules.controls.tools.rule(&change.process().steps[candidate.step].id, &candidate.call.tool);
    let limits = rule.and_then(ToolRule::action).filter(|_| candidate.action.is_some()).map(|rule| &rule.limits);
    let announces = clearance.announces && rule.is_some_and(|rule| rule.effect.announce);
    if !announces && limits.is_none_or(BTreeMap::is_empty) {
        return Ok(Verdict::Begin(None));
    }
    let facts = Facts::of(change);
    let mut judge = Judge {
        facts,
        candidate,
        clearance,
        show: rule.and_then(ToolRule::action).map(|rule| &rule.show),
        at: change.at,
        is_restricted: rules.access.readers.is_some(),
        answers: Plan::of(facts)?.allowed_by,
        allowed_by: None,
        needs: Needs::default(),
        questions: Vec::new(),
        wait: None,
    };
    for (name, limit) in limits.into_iter().flatten() {
        judge.add_limit(name, limit, announces)?;
    }
    if announces {
        judge.add_announcement(&identity(change, candidate)?, "this call");
    }
    if judge.needs != clearance.needs {
        return Ok(Verdict::Unprepared(judge.needs));
    }
    for obstacle in &clearance.obstacles {
        if let Obstacle::Unreachable(what) = obstacle {
            return Ok(Verdict::Wait(format!("{what} does not answer."), None));
        }
    }
    if !judge.questions.is_empty() {
        return Ok(Verdict::Ask(judge.questions));
    }
    if let Some((why, pause)) = judge.wait {
        return Ok(Verdict::Wait(why, Some(pause)));
    }
    debug_assert!(clearance.obstacles.is_empty(), "a call begins despite {:?}", clearance.obstacles);
    Ok(Verdict::Begin(judge.allowed_by))
}

/// What a call has in common with itself in another cluster. A lost run that starts again has a new id, and so new idempotency keys.
/// So an action is known by the request id of its run's start. Other calls can have arguments that are hashed with the run's id.
fn identity(change: &Change, candidate: &Candidate<'_>) -> Result<String, Fatal> {
    let Candidate { step, call, key, action, .. } = *candidate;
    let start = change.journal.with_row(1, |row| row.write.as_ref().map(|write| write.request.clone()))?;
    let Some(start) = start.filter(|_| action.is_some()) else { return Ok(key.to_owned()) };
    // The key ends with the number of equal actions before this one.
    let copy = key.rsplit('-').next().unwrap_or_default();
    let names = [&*change.head.process, &*start, &*change.process().steps[step].id, &*call.tool, copy];
    let parts: Vec<_> = names.into_iter().map(Value::from).chain([call.arguments.clone().into()]).collect();
    Ok(canonical(&parts.into()))
}

impl Judge<'_> {
    fn add_limit(&mut self, name: &str, limit: &Limit, announces: bool) -> Result<(), Fatal> {
        let Candidate { claim, call, key, action, is_approved, .. } = *self.candidate;
        let subject = format!("{LIMIT}{name} {key}");
        let cause = format!("the limit {name}");
        let is_allowed = self.answers.contains_key(&subject);
        if is_allowed {
            self.allowed_by = self.answers.get(&subject).cloned();
        }
        if limit.unless_approved && (is_approved || is_allowed) {
            return Ok(());
        }
        let demand = match demand::of(self.facts, name, limit, &Value::from(call.arguments.clone()))? {
            Ok(demand) => demand,
            Err(_) if is_allowed => return Ok(()),
            Err(why) => {
                self.questions.push(Question {
                    subject,
                    cause,
                    text: format!("The limit {name} cannot judge it: {why}."),
                });
                return Ok(());
            }
        };
        if announces && limit.per.is_none() {
            self.add_announcement(&anchor(&demand.counter), &format!("a call with the same value of the limit {name}"));
        }
        let is_in_period = |at: &Timestamp| limit.per.is_some_and(|per| self.at < at.plus(per));
        let restored_at = self.clearance.restored_at.filter(is_in_period).filter(|_| !is_allowed);
        let full = self.clearance.obstacles.iter().find_map(|obstacle| match obstacle {
            Obstacle::Full(of, full) if of == name => Some(*full),
            Obstacle::Full(..) | Obstacle::Announced(..) | Obstacle::Unreachable(_) => None,
        });
        let waits_for = limit.per.filter(|_| limit.waits && demand.amount <= demand.at_most);
        match (full, waits_for, restored_at) {
            (Some(_), Some(per), _) => {
                let pause = Span((per.0 / TRIES_PER_PERIOD).min(PAUSE_MAX.0));
                self.wait = Some((format!("The limit {name} has no room for it."), pause));
            }
            (Some(full), None, _) => {
                let text = self.why_full(name, limit, &demand, full);
                self.questions.push(Question { subject, cause, text });
            }
            (None, _, Some(at)) => {
                let text = format!(
                    "The limit {name} may lack calls, since the cluster was restored at {at}. An owner ends these questions with \
                     `quorate process limits {} --confirm`.",
                    self.facts.head.process
                );
                self.questions.push(Question { subject, cause, text });
            }
            (None, _, None) => {}
        }
        self.needs.reservations.push(Reserve {
            id: UseId { counter: demand.counter, call: short_hash(key) },
            hold: Hold { run: self.facts.head.run, action: action.unwrap_or_default(), claim },
            amount: demand.amount,
            at_most: (!is_allowed).then_some(demand.at_most),
            per: limit.per,
        });
        Ok(())
    }

    /// Those who get the step of a restricted run may not read the other runs.
    fn why_full(&self, name: &str, limit: &Limit, demand: &Demand, full: Full) -> String {
        let Some(per) = limit.per else {
            let place = |run: RunId| if self.is_restricted { String::new() } else { format!(", in run {run}") };
            let first = full.other.map(|(run, at)| format!(" Another such action began at {at}{}.", place(run)));
            let values = limit.for_each.join(" and ");
            return format!("The limit {name} allows one action for the same {values}.{}", first.unwrap_or_default());
        };
        let show = limit.sum.as_ref().and_then(|pointer| self.show?.get(pointer));
        let [at_most, used, amount] = [demand.at_most, full.used, demand.amount]
            .map(|amount| amount_text(amount, &demand.counter.currency, show));
        let unit = if limit.sum.is_none() { " actions" } else { "" };
        let scope = if limit.for_each.is_empty() {
            String::new()
        } else {
            format!(" for each {}", limit.for_each.join(" and "))
        };
        let state = if self.is_restricted { "It has no room".to_owned() } else { format!("{used} are used") };
        format!(
            "The limit {name} allows {at_most}{unit} in {}{scope}. {state}, and this action adds {amount}.",
            period_text(per)
        )
    }

    fn add_announcement(&mut self, identity: &str, what: &str) {
        let name = hex(&short_hash(&format!("{} {identity}", self.facts.head.org)));
        let prefix = format!("{ANNOUNCED}{name} ");
        let answers = self.answers.iter();
        let accepted =
            answers.filter_map(|(subject, by)| Some((subject.strip_prefix(&prefix)?.parse::<u32>().ok()?, by)));
        let (accepted, by) = accepted.max().unzip();
        self.allowed_by = self.allowed_by.take().or(by.cloned());
        for obstacle in &self.clearance.obstacles {
            if let Obstacle::Announced(found, at) = obstacle
                && found.name == name
            {
                let when = at.map(|at| format!(" at {at}")).unwrap_or_default();
                let text = format!(
                    "Another cluster, such as this one before a restore, was about to make {what}{when}. Check in the other system \
                     whether it happened. The idempotency key of this call is {}.",
                    self.candidate.key
                );
                let cause = "a possible call of another cluster".to_owned();
                self.questions.push(Question { subject: format!("{prefix}{}", found.number), cause, text });
            }
        }
        self.needs.announcements.push(Announcement { name, number: accepted.map_or(0, |number| number + 1) });
    }
}

/// Such as `45.00 EUR` for 4500 cents. `counted` is the currency of the counter, and empty if it adds all currencies.
fn amount_text(amount: Amount, counted: &str, show: Option<&Show>) -> String {
    let plain = amount.to_number().canonical();
    let Some(show) = show else { return format!("{plain} {counted}").trim_end().to_owned() };
    let fixed = show.currency.as_deref().filter(|currency| !currency.starts_with('/'));
    let currency = Some(counted).filter(|code| !code.is_empty()).or(fixed);
    let in_major_units = currency.and_then(|code| {
        let digits = minor_digits(code);
        let number = amount.shifted(if show.minor_units { digits } else { 0 })?.to_number();
        let (whole, fraction) = number.as_str().split_once('.').unwrap_or((number.as_str(), ""));
        let padded = format!("{whole}.{fraction:0<width$}", width = digits as usize);
        Some(format!("{} {}", padded.trim_end_matches('.'), code.to_ascii_uppercase()))
    });
    in_major_units.unwrap_or_else(|| if show.minor_units { format!("{plain} minor units") } else { plain })
}

/// Gives the step to people. `change` has not begun the call.
pub(crate) fn ask(change: &mut Change, candidate: &Candidate<'_>, questions: Vec<Question>) -> Result<(), Fatal> {
    let tool = &candidate.call.tool;
    let causes: BTreeSet<_> = questions.iter().map(|question| question.cause.as_str()).collect();
    let causes = Vec::from_iter(causes).join(" and ");
    let mut lines = vec![match candidate.action {
        Some(action) => format!("{ACTION}{action}, of {tool}, needs a decision because of {causes}."),
        None => format!("A call of {tool} needs a decision because of {causes}."),
    }];
    lines.extend(questions.iter().map(|question| question.text.clone()));
    let queue = Plan::of(Facts::of(change))?.queue(Facts::of(change), candidate.step);
    if candidate.action.is_some() && queue.last().copied() != candidate.action {
        lines.push(LATER_ACTIONS.to_owned());
    }
    skip::escalate(change, candidate.step, candidate.action, &lines.join("\n"), Some(CHOICES))?;
    let mut plan = Plan::of(Facts::of(change))?;
    plan.questions.extend(questions.into_iter().map(|question| (question.subject, change.head.revision)));
    plan.store(change);
    Ok(())
}

/// Whether this note ends a claim before an action begins. Such a claim leaves no doubt about what it did.
pub fn stops_action(note: &str) -> bool {
    note.starts_with(ACTION) && note.ends_with(CHOICES)
}

/// The subjects of the open questions about limits and announcements.
fn open_subjects(change: &Change, step: StepIndex, plan: &Plan) -> Vec<String> {
    let open = plan.open_questions(&change.head.steps[step]).into_iter();
    open.filter(|subject| subject.starts_with(LIMIT) || subject.starts_with(ANNOUNCED)).collect()
}

/// Operators return many steps at once, such as after an outage. That must not allow a call that nobody has looked at.
pub(crate) fn check_nothing_asked(change: &Change, step: StepIndex) -> Result<(), CommandError> {
    if open_subjects(change, step, &Plan::of(Facts::of(change))?).is_empty() {
        return Ok(());
    }
    let message = "Its call is above a limit, or may have been made already, so it needs a decision of its own.";
    Err(refuse::conflict("needs_decision", message).into())
}

/// Before a person returns the step of her work item: that answers its questions with yes.
pub(crate) fn answer(change: &mut Change, step: StepIndex, caller: &Caller) -> Result<(), CommandError> {
    let mut plan = Plan::of(Facts::of(change))?;
    let subjects = open_subjects(change, step, &plan);
    if subjects.iter().any(|subject| subject.starts_with(LIMIT)) {
        check_approver(change, step, caller, "Making the call anyway approves an action above a limit.")?;
    }
    if subjects.iter().any(|subject| subject.starts_with(ANNOUNCED)) {
        four_eyes::check_protection(change, caller, "Ask another person to check whether the call has happened.")?;
    }
    if !subjects.is_empty() {
        plan.allowed_by.extend(subjects.into_iter().map(|subject| (subject, caller.id.clone())));
        plan.store(change);
    }
    Ok(())
}

/// Refuses the people whom four-eyes rules exclude from approving the actions of the step. `why` starts the message.
pub(crate) fn check_approver(change: &Change, step: StepIndex, caller: &Caller, why: &str) -> Result<(), CommandError> {
    let (process, rules) = (change.process(), tools::rules(change.store, &change.head.org, &change.head.process)?);
    let own = rules.actions().filter(|bound| bound.made_in == process.steps[step].id);
    for approval in own.filter_map(|bound| process.step_index(&bound.action.approval)) {
        let excluded = Excluded::with(change.store, &change.head, process, approval, false)?;
        if let Some(reason) = excluded.reason(caller.own_names()) {
            return Err(refuse::forbidden(&format!("{why} {reason}")).into());
        }
    }
    Ok(())
}

/// The process of a run, and its rules for calls. They tell a proposer whether a call can have needs.
pub fn rules_of_run(store: &dyn Read, org: &str, run: RunId) -> Result<Option<(String, ToolRules)>, Fatal> {
    let Some(head) = read::head(store, org, run)? else { return Ok(None) };
    let rules = tools::rules(store, org, &head.process)?;
    Ok(Some((head.process, rules)))
}
