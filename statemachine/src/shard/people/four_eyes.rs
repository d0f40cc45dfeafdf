//! Who may not decide an open work item (FOUR-EYES). The renewal of an expired approval excludes the same people as that approval.
//!
//! The answer is computed from the present rules and the run, so changed bindings apply at once. `approvers_of` holds in both
//! directions: if `second` excludes the approver of `first`, and Kim gives `second` before `first` is decided, she cannot give `first`.
//! Only approvals that still count exclude somebody, not those that a rejection has made void.

use std::fmt;

use agentprocess::json::{Object, Value};
use agentprocess::{Process, StepIndex, StepKind};
use quorate_proto::bindings::RunRules;
use quorate_proto::question::Question;
use quorate_proto::shard::{Decision, Write, WriteAction};
use quorate_proto::views::HeldRule;
use quorate_proto::{Caller, Grant, WorkItemId, share_name};
use quorate_views::{Fields, Raw};

use super::{choosers, marks};
use crate::key_bytes::range;
use crate::replay;
use crate::shard::actions::decisions;
use crate::shard::effects::plan::Plan;
use crate::shard::effects::waivers::Waivers;
use crate::shard::questions::ask;
use crate::shard::rules;
pub(crate) use crate::shard::run::actors::{actor, names_of};
use crate::shard::run::change::Change;
use crate::shard::run::event::Event;
use crate::shard::run::facts::Facts;
use crate::shard::run::gates::why_needed;
use crate::shard::run::head::{Head, position};
use crate::shard::run::journal::Journal;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::keys::{Key, KeyRef, Tag};
use crate::shard::storage::read;
use crate::store::{Fatal, Read, Store};

/// The documented identity rules give an assistant the id of its person after this prefix.
const ASSISTANT: &str = "assistant:";

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExclusionReason {
    Requester,
    /// The requester, because the server has handed the item to a deputy.
    Deputy,
    /// The person gave the approval with this id.
    Approver(String),
    /// The person did the task or agent step with this id.
    Worker(String),
    /// The run data names the person at this path.
    Named(String),
    /// The person has chosen the assignee. See `choosers`.
    Chooser,
    /// She has corrected an action that the approval shows, and the process is protected.
    Corrector,
}

impl fmt::Display for ExclusionReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Requester => f.write_str("This approval excludes the person who requested the run."),
            Self::Deputy => f.write_str("The person who requested the run cannot approve it as a deputy."),
            Self::Approver(step) => write!(f, "This approval excludes the person who approved the step {step}."),
            Self::Worker(step) => write!(f, "This decision excludes the person who did the step {step}."),
            Self::Chooser => {
                f.write_str("This approval needs a second person, so it excludes the person who chose its assignee.")
            }
            Self::Corrector => {
                f.write_str("This process is protected, so nobody approves a value that she has entered herself.")
            }
            Self::Named(path) => write!(f, "This decision excludes the person in {path}."),
        }
    }
}

/// The people who may not decide a work item, each with all known names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExcludedPeople(Vec<(Vec<String>, ExclusionReason)>);

impl ExcludedPeople {
    /// Returns the people who are excluded from the open work item of a step.
    pub(crate) fn of(store: &dyn Read, head: &Head, process: &Process, step: StepIndex) -> Result<Self, Fatal> {
        let is_with_deputy =
            approval_of(store, head, process, step)?.is_some() && marks::get(store, head, step)?.is_with_deputy;
        Self::with(store, head, process, step, is_with_deputy)
    }

    /// Returns the people who are excluded once the item has a new assignee, who may be a deputy.
    pub(crate) fn with(
        store: &dyn Read,
        head: &Head,
        process: &Process,
        step: StepIndex,
        is_deputy: bool,
    ) -> Result<Self, Fatal> {
        let rules = rules::get(store, &head.org, &head.process)?;
        let rules = with_implied_exclusions(store, head, process, &rules)?;
        let approval = approval_of(store, head, process, step)?;
        let Self(mut people) = Self::by_rules(store, head, process, &rules, step, is_deputy)?;
        if let Some(renewed) = approval.filter(|approval| *approval != step) {
            people.extend(Self::by_rules(store, head, process, &rules, renewed, is_deputy)?.0);
        }
        // Last, so that a reason which outlasts a reassignment is found first.
        if rules.second_person && approval.is_some() {
            let names = choosers::get(store, head, process, step)?;
            people.extend((!names.is_empty()).then_some((names, ExclusionReason::Chooser)));
        }
        Ok(Self(people))
    }

    /// The people whom the rules of one step exclude, whoever has chosen its assignee.
    fn by_rules(
        store: &dyn Read,
        head: &Head,
        process: &Process,
        all_rules: &RunRules,
        step: StepIndex,
        is_deputy: bool,
    ) -> Result<Self, Fatal> {
        let RunRules { four_eyes: rules, controls, .. } = all_rules;
        let mut people = Vec::new();
        let covers_all = !rules.is_empty() && replay::WIDE_FOUR_EYES.applies(store)?;
        let is_covered = |step| covers_all || is_approval(process, step);
        if !is_covered(step) {
            return Ok(Self(people));
        }
        let id = &process.steps[step].id;
        if rules.get(id).is_some_and(|rule| rule.requester) {
            people.push((requester(store, head)?, ExclusionReason::Requester));
        } else if is_deputy && is_approval(process, step) {
            people.push((requester(store, head)?, ExclusionReason::Deputy));
        }
        let excludes_worker =
            |one: &str, other: &str| controls.excluded.get(one).is_some_and(|rule| rule.workers_of.contains(other));
        let excludes = |one: &str, other: &str| {
            rules.get(one).is_some_and(|rule| rule.approvers_of.contains(other)) || excludes_worker(one, other)
        };
        let journal = Journal::new(store, head.run);
        for (position, (other, state)) in process.steps.iter().zip(&head.steps).enumerate() {
            if !is_covered(position) || !(excludes(id, &other.id) || excludes(&other.id, id)) {
                continue;
            }
            let earlier = state.history.iter().filter(|_| excludes_worker(id, &other.id));
            for completion in earlier.chain(&state.current) {
                if let Some(by) = actor(&journal, completion.at)? {
                    let reason = if is_approval(process, position) {
                        ExclusionReason::Approver
                    } else {
                        ExclusionReason::Worker
                    };
                    people.push((names_of(store, head, &by)?, reason(other.id.clone())));
                }
            }
        }
        let facts = Facts::stored(process, head, &journal);
        for path in controls.excluded.get(id).into_iter().flat_map(|rule| &rule.people_in) {
            let Some(value) = facts.value(path)? else { continue };
            for named in value.as_array().unwrap_or(std::slice::from_ref(&value)).iter().filter_map(Value::as_str) {
                people.push((vec![named.to_owned()], ExclusionReason::Named(path.clone())));
            }
        }
        let is_tier = controls.tools.actions().any(|bound| bound.action.tier(id).is_some());
        if !is_tier || !replay::FOUR_EYES_FOR_RENEWALS.applies(store)? {
            return Ok(Self(people));
        }
        let plan = Plan::of(facts)?;
        let waivers = Waivers::of(facts, &plan, step)?;
        for other in controls.tools.other_tiers(id) {
            for by in waivers.renewals(facts, other)?.into_iter().flat_map(|(_, renewal)| &renewal.by) {
                people.push((names_of(store, head, by)?, ExclusionReason::Approver(other.to_owned())));
            }
        }
        if excludes_correctors(store, all_rules)? {
            for by in decisions::correctors(facts, &plan, &controls.tools, id)? {
                people.push((names_of(store, head, &by)?, ExclusionReason::Corrector));
            }
        }
        Ok(Self(people))
    }

    /// Nobody is excluded from an item that is not open.
    pub fn of_item(store: &dyn Read, definitions: &Definitions, item: WorkItemId) -> Result<Self, Fatal> {
        let Some(head) = read::any_head(store, item.run)? else { return Ok(Self::default()) };
        let Some((step, _)) = head.open_item(item.number) else { return Ok(Self::default()) };
        Self::of(store, &head, &definitions.of(store, &head)?.process, step)
    }

    #[must_use]
    pub(crate) fn without_approvers(mut self) -> Self {
        self.0.retain(|(_, reason)| !matches!(reason, ExclusionReason::Approver(_)));
        self
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Why the person with these identity ids and addresses is excluded.
    pub fn reason<'a>(&self, person: impl IntoIterator<Item = &'a str>) -> Option<&ExclusionReason> {
        let person: Vec<_> = person.into_iter().collect();
        self.0.iter().find(|(names, _)| share_name(names, person.iter().copied())).map(|(_, reason)| reason)
    }
}

/// Adds the exclusions that no entry of `four_eyes` states: the requester of a live run with calls, and the approvers of other tiers.
pub(crate) fn with_implied_exclusions(
    store: &dyn Read,
    head: &Head,
    process: &Process,
    rules: &RunRules,
) -> Result<RunRules, Fatal> {
    let mut rules = rules.clone();
    if rules.has_calls() && !head.test && replay::REQUESTER_EXCLUDED.applies(store)? {
        for step in &process.steps {
            if rules.excludes_requester_by_default(step) {
                rules.four_eyes.entry(step.id.clone()).or_default().requester = true;
            }
        }
    }
    Ok(rules.with_tier_exclusions())
}

pub(crate) fn is_approval(process: &Process, step: StepIndex) -> bool {
    process.steps.get(step).is_some_and(|step| matches!(step.kind, StepKind::Approve { .. }))
}

/// Whether people may not approve a value that they have typed, as in a protected process.
pub(crate) fn excludes_correctors(store: &dyn Read, rules: &RunRules) -> Result<bool, Fatal> {
    Ok(rules.controls.protected && rules.second_person && replay::CORRECTORS_EXCLUDED.applies(store)?)
}

/// The approval that a step gives, or that its open work item renews.
pub(crate) fn approval_of(
    store: &dyn Read,
    head: &Head,
    process: &Process,
    step: StepIndex,
) -> Result<Option<StepIndex>, Fatal> {
    if is_approval(process, step) {
        return Ok(Some(step));
    }
    let journal = Journal::new(store, head.run);
    let Some(Question::ExpiredApproval { approval, .. }) = ask::open(Facts::stored(process, head, &journal), step)?
    else {
        return Ok(None);
    };
    let covers_renewals = replay::FOUR_EYES_FOR_RENEWALS.applies(store)?;
    Ok(process.step_index(&approval).filter(|approval| covers_renewals && is_approval(process, *approval)))
}

/// The names of the starter, and of the person for whom it acted.
pub(crate) fn requester(store: &dyn Read, head: &Head) -> Result<Vec<String>, Fatal> {
    let mut names = names_of(store, head, &head.started_by)?;
    let person = match &head.initiator {
        Some(initiator) => Some(initiator.name()),
        None => head.started_by.strip_prefix(ASSISTANT),
    };
    if let Some(person) = person.filter(|person| !share_name(&names, [*person])) {
        names.push(person.to_owned());
    }
    Ok(names)
}

/// Records the four-eyes rule of a decision in a process with bindings, even if there is none. Call it before the decision.
pub(crate) fn record_rule(change: &mut Change, step: StepIndex, decider: &Caller) -> Result<(), Fatal> {
    let rules::SharedRules { number, rules } = rules::row(change.store, &change.head.org, &change.head.process)?;
    if number == 0 || !replay::WIDE_FOUR_EYES.applies(change.store)? {
        return Ok(());
    }
    let rules = with_implied_exclusions(change.store, &change.head, change.process(), &rules)?;
    let id = &change.process().steps[step].id;
    let needs_address = rules.controls.excluded.get(id).is_some_and(|rule| !rule.people_in.is_empty());
    let rule = HeldRule {
        gate: None,
        bindings: Some(number),
        protected: Some(rules.controls.protected),
        second_person: rules.second_person,
        four_eyes: Raw::new(rules.four_eyes_rule(id)),
        address: needs_address.then(|| decider.person.clone()).into(),
    };
    change.emit(Event::RuleHeld { step: position(step)?, rule: rule.into_object() })
}

/// What the journal lacks about a caller: the person behind an assistant, or the address of a person who decides.
pub(crate) fn new_aliases(change: &Change, write: &Write) -> Result<Option<Vec<String>>, Fatal> {
    let (Change { store, head, .. }, caller) = (change, &write.caller);
    let approves = matches!(&write.action, WriteAction::Decide(it) if matches!(it.decision, Decision::Approved { .. } | Decision::ApprovedAmong { .. } | Decision::LeftOut { .. }));
    let mut names: Vec<&str> = Vec::new();
    if head.revision == 1 {
        names.extend(caller.acts_for());
        // Otherwise an operator could create a key, start a run with it, and approve that run.
        let creator = caller.grants().find_map(|grant| if let Grant::CreatedBy(id) = grant { Some(id) } else { None });
        if creator.is_some() && rules::get(*store, &head.org, &head.process)?.controls.protected {
            names.extend(creator);
        }
    } else if approves && compares_approvers(*store, head)? {
        names.extend(caller.person.as_deref());
    } else if let WriteAction::Submit { .. } | WriteAction::SubmitAndTake { .. } | WriteAction::Decide(_) = write.action
    {
        names.extend(
            caller.person.as_deref().into_iter().chain(caller.acts_for()).chain(caller.id.strip_prefix(ASSISTANT)),
        );
        if names.is_empty()
            || store.get(&key(&head.org, &head.process))?.is_none()
            || !replay::WIDE_FOUR_EYES.applies(*store)?
        {
            return Ok(None);
        }
    }
    if names.is_empty() || !replay::FOUR_EYES.applies(*store)? {
        return Ok(None);
    }
    let mut known = names_of(*store, head, &caller.id)?;
    names.retain(|name| !share_name(&known, [*name]));
    known.extend(names.iter().map(|name| (*name).to_owned()));
    Ok((!names.is_empty()).then(|| known.split_off(1)))
}

/// Four-eyes rules compare approvers with other people, and so does the audit entry of a call.
fn compares_approvers(store: &dyn Read, head: &Head) -> Result<bool, Fatal> {
    let has_tool_rules = || store.get(KeyRef::ToolRules { org: &head.org, process: &head.process }.writer().as_bytes());
    let has_gates = || store.get(KeyRef::Gates { org: &head.org, process: &head.process }.writer().as_bytes());
    Ok(store.get(&key(&head.org, &head.process))?.is_some()
        || ((has_tool_rules()?.is_some() || has_gates()?.is_some()) && replay::ALIASES_FOR_CALLS.applies(store)?))
}

/// Deletes the aliases and choosers of a run that is deleted.
pub(crate) fn forget_names(store: &mut dyn Store, head: &Head) -> Result<(), Fatal> {
    for tag in [Tag::Aliases, Tag::Choosers] {
        for (key, _) in store.scan(range(tag.prefix().run(head.run), None), false, usize::MAX)? {
            store.delete(key);
        }
    }
    Ok(())
}

/// Keeps the list of the processes with exclusions.
pub(crate) fn rules_changed(store: &mut dyn Store, org: &str, process: &str, rules: &RunRules) -> Result<(), Fatal> {
    let excludes_requesters = rules.has_calls() && replay::REQUESTER_EXCLUDED.applies(store)?;
    if excludes_requesters || rules.second_person || !rules.clone().with_tier_exclusions().four_eyes.is_empty() {
        store.put(key(org, process), Vec::new());
    } else {
        store.delete(key(org, process));
    }
    Ok(())
}

fn key(org: &str, process: &str) -> Vec<u8> {
    Key::FourEyes { org: org.to_owned(), process: process.to_owned() }.encode()
}

/// Adds `itemRules` to the view of one run: for each open work item, who is excluded, from which group it was taken, and why a gate
/// needs it.
pub(crate) fn add_to_view(store: &dyn Read, head: &Head, process: &Process, view: &mut Object) -> Result<(), Fatal> {
    let list = |names: Vec<String>| names.into_iter().map(Value::from).collect::<Vec<_>>();
    let mut items = Object::new();
    let gates = rules::gates(store, &head.org, &head.process)?;
    let journal = Journal::new(store, head.run);
    for (step, state) in head.steps.iter().enumerate() {
        let Some(item) = &state.item else { continue };
        let excluded = ExcludedPeople::of(store, head, process, step)?.0.into_iter().map(|(names, reason)| {
            let mut person = Object::new();
            person.set("names", list(names)).set("reason", reason.to_string());
            person.set("asDeputy", matches!(reason, ExclusionReason::Deputy | ExclusionReason::Chooser));
            Value::from(person)
        });
        let excluded: Vec<_> = excluded.collect();
        let taken_from = marks::get(store, head, step)?.taken_from;
        let facts = Facts::stored(process, head, &journal);
        let needed_because = why_needed(facts, &gates, &process.steps[step].id)?;
        let assignee_id = super::assignee::known_id(store, head, step)?;
        if !excluded.is_empty() || taken_from.is_some() || !needed_because.is_empty() || assignee_id.is_some() {
            let mut fields = Object::new();
            fields.set("excluded", excluded).set("takenFrom", taken_from).set("neededBecause", list(needed_because));
            fields.set("assigneeId", assignee_id);
            items.set(WorkItemId { run: head.run, number: item.number }.to_string().as_str(), fields);
        }
    }
    if !items.is_empty() {
        view.set("itemRules", items);
    }
    let aliases = requester(store, head)?.split_off(1);
    if !aliases.is_empty() {
        view.set("requesterAliases", list(aliases));
    }
    Ok(())
}
