//! Collects what the [table](super::table) needs to know about a caller, and records her answer.

use std::collections::BTreeMap;

use agentprocess::StepIndex;
use agentprocess::json::Object;
use quorate_proto::actions::ActionRule;
use quorate_proto::bindings::RunRules;
use quorate_proto::codec::Named;
use quorate_proto::controls::Need;
use quorate_proto::limits::{AllowedBy, Limit};
use quorate_proto::question::{Answer, GivenAnswer, Question, QuestionKind, StopCause, StoppedCall};
use quorate_proto::tools::ToolRule;
use quorate_proto::views::AnswerRules;
use quorate_proto::{Assigned, Caller, CallerKind, Grant, Refusal, share_name};
use quorate_views::{Fields, Raw};

use super::pending::PendingQuestion;
use super::table::{self, Denial, FirstAnswer, Person, Rules, Ruling};
use crate::shard::effects::plan::Plan;
use crate::shard::effects::waivers::{self, StoredAnswer, Waiver};
use crate::shard::people::assignee::is_assignee;
use crate::shard::people::four_eyes::{self, ExcludedPeople, ExclusionReason};
use crate::shard::people::{choosers, marks};
use crate::shard::restored;
use crate::shard::run::change::Change;
use crate::shard::run::event::Event;
use crate::shard::run::facts::Facts;
use crate::shard::run::head::position;
use crate::shard::submission::blind;
use crate::store::Fatal;
use crate::{replay, rights};

/// A caller in front of one question.
pub(crate) struct Respondent<'a> {
    pending: &'a PendingQuestion,
    /// The person's identity id.
    by: String,
    person: Person,
    rules: Rules,
    release: Release,
    /// The limits of a stopped call that her return waives.
    limits: Vec<String>,
    /// The rules that hold for the person's answer, recorded for auditors.
    recorded_rules: Object,
}

/// The release whose checks apply to an answer.
enum Release {
    Present,
    /// At feature level 6, she cannot return a stopped call if one of its limits does not name her.
    Level6 {
        not_named_by: Option<AllowedBy>,
    },
    /// A release below feature level 6.
    Earlier {
        waits_for_owner: bool,
    },
}

/// An answer that the table has not refused. No command acts on an answer without one.
#[derive(Clone, Copy)]
pub(crate) struct Permit<'a> {
    respondent: &'a Respondent<'a>,
    answer: Answer,
    pub(crate) needs_second_person: bool,
}

/// How a four-eyes rule of an approval applies to the calls behind it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    Whole,
    /// The scope for the approvals of a gate, and for tiers. Two of them can exclude each other's approver, and either may still answer.
    WithoutApprovers,
}

impl<'a> Respondent<'a> {
    pub(crate) fn new(
        change: &Change,
        rules: &RunRules,
        pending: &'a PendingQuestion,
        caller: &Caller,
    ) -> Result<Self, Fatal> {
        let Change { store, head, .. } = change;
        let (step, process) = (pending.step, change.process());
        let stopping = stopping_limits(change, rules, pending);
        let names_her = |limit: &Limit| match &limit.allowed_by {
            None => true,
            Some(AllowedBy::Group(group)) => caller.groups.contains(group),
            Some(AllowedBy::Nobody) => false,
        };
        let release = if replay::WAIVERS_BY_LIMIT.applies(*store)? {
            Release::Present
        } else if replay::QUESTIONS.applies(*store)? {
            let closed = stopping.iter().filter_map(|(_, limit)| *limit).find(|limit| !names_her(limit));
            Release::Level6 { not_named_by: closed.and_then(|limit| limit.allowed_by.clone()) }
        } else {
            Release::Earlier { waits_for_owner: restored::waits_for_owner(change, step)? }
        };
        let is_present = matches!(release, Release::Present);
        let waived = stopping.iter().filter(|(_, limit)| !is_present || limit.is_some_and(names_her));
        let mut limits: Vec<_> = waived.map(|(name, _)| (*name).clone()).collect();
        let first_answer = first_answer(pending, caller, &mut limits);
        let mut person = Person {
            manages: rights::manage(caller, &rules.access).is_ok(),
            first_answer,
            waives_no_limit: limits.is_empty() && !stopping.is_empty(),
            ..Person::default()
        };
        if let Some(item) = pending.item {
            add_item_facts(&mut person, change, step, item, caller)?;
        }
        let mut recorded_rules = Object::new();
        let names = || caller.own_names();
        person.is_requester = share_name(&four_eyes::requester(*store, head)?, names());
        if is_about_calls(pending) {
            person.is_chooser = share_name(&choosers::get(*store, head, process, step)?, names());
            let approvals = approvals_of(change, rules, pending, &release)?;
            for (approval, scope) in &approvals {
                let excluded = ExcludedPeople::with(*store, head, process, *approval, false)?;
                let excluded = if *scope == Scope::Whole { excluded } else { excluded.without_approvers() };
                person.excluded_from_approval = person.excluded_from_approval.or(excluded.reason(names()).cloned());
            }
            if !is_present && person.excluded_from_approval.is_none() {
                let tier =
                    replay::level_6::renewed_tier(Facts::of(change), rules, step, pending.question.as_ref(), caller)?;
                person.excluded_from_approval = tier.map(ExclusionReason::Approver);
            }
            recorded_rules = rules_for_auditors(change, rules, &approvals, caller)?;
        }
        let is_approval = pending.kinds == [QuestionKind::Approval];
        let rules = Rules {
            protected: rules.controls.protected,
            second_person: rules.second_person,
            one_by_one: rules.controls.one_by_one.contains(&process.steps[step].id),
            is_blind_sample: is_approval
                && !rules.controls.blind.is_empty()
                && !blind::hidden(head, process, &change.journal)?.is_empty(),
        };
        Ok(Self { pending, by: caller.id.clone(), person, rules, release, limits, recorded_rules })
    }

    pub(crate) fn ruling(&self, answer: Answer) -> Ruling {
        let Self { pending, person, rules, .. } = self;
        match &self.release {
            Release::Level6 { not_named_by: Some(who) } if answer == Answer::Return && person.is_assignee => {
                Ruling::Refused(Denial::NotNamed(who.clone()))
            }
            Release::Present | Release::Level6 { .. } => table::ruling(&pending.kinds, answer, person, *rules),
            Release::Earlier { waits_for_owner } => {
                let checks = replay::questions::checks::before_answer(
                    &pending.kinds,
                    answer,
                    pending.item.is_some(),
                    *waits_for_owner,
                );
                table::apply(checks.as_deref(), person, *rules)
            }
        }
    }

    /// Whether her return would allow nothing.
    pub(crate) fn only_checks_again(&self) -> bool {
        self.person.waives_no_limit && self.pending.kinds == [QuestionKind::Limit]
    }

    pub(crate) fn permit(&self, answer: Answer) -> Result<Permit<'_>, Refusal> {
        match self.ruling(answer) {
            Ruling::Allowed => Ok(Permit { respondent: self, answer, needs_second_person: false }),
            Ruling::NeedsSecondPerson => Ok(Permit { respondent: self, answer, needs_second_person: true }),
            Ruling::Refused(denial) => Err(denial.refusal(answer)),
        }
    }
}

impl Permit<'_> {
    /// The limits of a stopped call that her return waives.
    pub(crate) fn limits(&self) -> &[String] {
        &self.respondent.limits
    }

    /// Adds the answer to the journal. The other events say enough about an approval, a task or an escalation without calls.
    pub(crate) fn record(self, change: &mut Change, note: &str) -> Result<(), Fatal> {
        let Respondent { pending, person, release, recorded_rules, .. } = self.respondent;
        if matches!(release, Release::Earlier { .. }) || !is_about_calls(pending) {
            return Ok(());
        }
        let given = GivenAnswer {
            question: pending.kinds.clone(),
            answer: self.answer,
            item: pending.item,
            call: pending.call,
            note: note.to_owned(),
            needs_second_person: self.needs_second_person,
            is_by_requester: person.is_requester,
            waives_no_limit: person.waives_no_limit && self.answer == Answer::Return,
        };
        let step = position(pending.step)?;
        let is_retry = self.answer == Answer::Return && self.respondent.only_checks_again();
        if matches!(release, Release::Present) && table::changes_calls(&pending.kinds, self.answer) && !is_retry {
            let stored = StoredAnswer {
                revision: change.next_place()?.revision,
                step,
                attempt: change.head.steps[pending.step].history.len(),
                action: pending.only_action(change)?,
                question: pending.kinds.clone(),
                answer: self.answer,
                is_by_requester: person.is_requester,
            };
            waivers::store(change, vec![Waiver::Answer(stored)], std::slice::from_ref(&self.respondent.by))?;
        }
        change.emit(Event::Answered { step, answer: Box::new(Named(given)), rules: recorded_rules.clone() })
    }
}

/// What the table would say if the limit stopped an action of the step now, and she returned it.
pub(crate) fn ruling_in_advance(
    change: &Change,
    rules: &RunRules,
    step: StepIndex,
    limit: &Limit,
    caller: &Caller,
) -> Result<Ruling, Fatal> {
    let pending = PendingQuestion::new(step, QuestionKind::Limit);
    let mut respondent = Respondent::new(change, rules, &pending, caller)?;
    respondent.person.is_assignee = match &limit.allowed_by {
        Some(AllowedBy::Nobody) => false,
        Some(AllowedBy::Group(group)) => caller.groups.contains(group),
        None => caller.groups.contains(&change.version()?.escalations),
    };
    let excluded = ExcludedPeople::with(change.store, &change.head, change.process(), step, false)?;
    respondent.person.obstacle = excluded.reason(caller.own_names()).cloned().map(Denial::Excluded);
    Ok(respondent.ruling(Answer::Return))
}

fn expired_approval(pending: &PendingQuestion) -> Option<&str> {
    if let Some(Question::ExpiredApproval { approval, .. }) = &pending.question { Some(approval) } else { None }
}

fn is_about_calls(pending: &PendingQuestion) -> bool {
    use QuestionKind::{Approval, Escalation, Task, UnsureCheck};
    !matches!(pending.kinds[..], [Approval | Task | UnsureCheck | Escalation])
}

/// As the second of two people, she waives only those of her `limits` that the first one has waived. If there is none, she is the first.
fn first_answer(pending: &PendingQuestion, caller: &Caller, limits: &mut Vec<String>) -> FirstAnswer {
    if pending.first_person.is_empty() {
        return FirstAnswer::Nobody;
    }
    if let Some(Question::StoppedCall(StoppedCall { first_limits: Some(first_limits), .. })) = &pending.question {
        if !limits.iter().any(|name| first_limits.contains(name)) {
            return FirstAnswer::Nobody;
        }
        limits.retain(|name| first_limits.contains(name));
    }
    if share_name(&pending.first_person, caller.own_names()) { FirstAnswer::Herself } else { FirstAnswer::Another }
}

fn add_item_facts(
    person: &mut Person,
    change: &Change,
    step: StepIndex,
    item: u32,
    caller: &Caller,
) -> Result<(), Fatal> {
    let Change { store, head, .. } = change;
    let is_of_group = head.steps[step].item.as_ref().is_some_and(|item| matches!(item.assigned, Assigned::Group(_)));
    person.is_assignee = is_assignee(*store, caller, head, step)?;
    person.is_only_assignee = person.is_assignee && !is_of_group && caller.kind == CallerKind::Human;
    person.obstacle = obstacle(change, step, caller)?;
    if !caller.has(Grant::Actions) {
        let shown = Plan::of(Facts::of(change))?.shown(&change.journal, item)?;
        person.sees_only_a_part = shown.is_some_and(|shown| shown.text.is_none());
    }
    Ok(())
}

/// Why an assignee may not decide: she has left the group of a taken item (GROUP-LIVE), or is excluded (FOUR-EYES).
pub(crate) fn obstacle(change: &Change, step: StepIndex, caller: &Caller) -> Result<Option<Denial>, Fatal> {
    let marks = marks::get(change.store, &change.head, step)?;
    if let Some(group) = marks.taken_from.filter(|group| !caller.groups.contains(group)) {
        return Ok(Some(Denial::LeftGroup(group)));
    }
    let excluded = ExcludedPeople::with(change.store, &change.head, change.process(), step, marks.is_with_deputy)?;
    Ok(excluded.reason(caller.own_names()).cloned().map(Denial::Excluded))
}

/// The names of the limits that have stopped a call, each with its present rule if it still has one.
fn stopping_limits<'a>(
    change: &Change,
    rules: &'a RunRules,
    pending: &'a PendingQuestion,
) -> Vec<(&'a String, Option<&'a Limit>)> {
    let Some(Question::StoppedCall(stopped)) = &pending.question else { return Vec::new() };
    let rule =
        rules.controls.tools.rule(&change.process().steps[pending.step].id, &stopped.tool).and_then(ToolRule::action);
    let limits = stopped.causes.iter().filter_map(|cause| match cause {
        StopCause::Limit { name, .. } => Some((name, rule.and_then(|rule| rule.limits.get(name)))),
        StopCause::IntentRecord { .. } => None,
    });
    limits.collect()
}

/// The approvals that the calls of a step depend on. Earlier releases look only at those of its actions.
fn approvals_of(
    change: &Change,
    rules: &RunRules,
    pending: &PendingQuestion,
    release: &Release,
) -> Result<BTreeMap<StepIndex, Scope>, Fatal> {
    let (id, tools) = (&change.process().steps[pending.step].id, &rules.controls.tools);
    let own = || tools.steps.get(id).into_iter().flat_map(BTreeMap::values);
    let mut found: Vec<(&str, Scope)> = Vec::new();
    if !matches!(release, Release::Earlier { .. }) {
        let of_gate = change.gates()?.get(id).into_iter().flatten().flat_map(Need::ids);
        let bound = own().map(|rule| &rule.approved).chain(tools.receipts.get(id));
        let named = bound.flat_map(|approved| &approved.approvals).map(String::as_str);
        found.extend(of_gate.chain(named).map(|approval| (approval, Scope::WithoutApprovers)));
    }
    // These come last, so they replace the others.
    for tier in own().filter_map(ToolRule::action).flat_map(ActionRule::tiers) {
        let id = tier.approval.as_str();
        let is_whole = tools.other_tiers(id).is_empty() || expired_approval(pending) == Some(id);
        found.push((id, if is_whole { Scope::Whole } else { Scope::WithoutApprovers }));
    }
    Ok(found.into_iter().filter_map(|(id, scope)| Some((change.process().step_index(id)?, scope))).collect())
}

fn rules_for_auditors(
    change: &Change,
    rules: &RunRules,
    approvals: &BTreeMap<StepIndex, Scope>,
    caller: &Caller,
) -> Result<Object, Fatal> {
    let rules = four_eyes::with_implied_exclusions(change.store, &change.head, change.process(), rules)?;
    let mut shown = AnswerRules {
        protected: rules.controls.protected,
        second_person: rules.second_person,
        ..AnswerRules::default()
    };
    for (approval, scope) in approvals {
        let id = &change.process().steps[*approval].id;
        let mut rule = rules.four_eyes_rule(id);
        if *scope == Scope::WithoutApprovers {
            rule.approvers_of.clear();
        }
        if !rule.people_in.is_empty() {
            shown.address = Raw::new(caller.person.clone());
        }
        if !rule.is_empty() {
            shown.four_eyes.0.push((id.clone(), rule));
        }
    }
    Ok(shown.into_object())
}
