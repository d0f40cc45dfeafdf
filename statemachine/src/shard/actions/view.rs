//! Shows actions as JSON (`docs/reference/profiles/actions.md`). Each page, message and command gets them from [`of_runs`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use agentprocess::{StepIndex, StepKind};
use quorate_proto::actions::{ActionRule, ActionsOf};
use quorate_proto::limits::period_text;
use quorate_proto::money::AmountRule;
use quorate_proto::question::Question;
use quorate_proto::shard::Token;
use quorate_proto::tools::{ToolCall, ToolRule, ToolRules};
use quorate_views::actions::{
    self as views, Action as ActionView, Actions, Definition, OmittedActions, PassedOver, Show,
};
use quorate_views::objection::{Objection, Reason};
use quorate_views::{Fields as _, Lenient as _, Raw};

use super::amend::AmendableApproval;
use super::decisions::Round;
use super::names::Names;
use super::secrets;
use super::shown::{self, BoundCall};
use super::voiding::VoidedApprovals;
use crate::shard::effects::context::Context;
use crate::shard::effects::effect::EffectState;
use crate::shard::effects::expiry::Validity;
use crate::shard::effects::ledger::Ledger;
use crate::shard::effects::plan::{Action, ActionRow, List, Plan};
use crate::shard::effects::takeovers::{self, Takeover};
use crate::shard::effects::{judge, references, results};
use crate::shard::people::four_eyes;
use crate::shard::questions::ask;
use crate::shard::rules;
use crate::shard::run::data::value_bytes;
use crate::shard::run::event::Shown;
use crate::shard::run::facts::Facts;
use crate::shard::run::gates;
use crate::shard::run::head::StepState;
use crate::shard::run::journal::Journal;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::read;
use crate::shard::tools::masking::Secrets;
use crate::store::{Fatal, Read};

/// Maximum size of each action's result. A run with only one action shows all that it has recorded, as for a pending call.
pub const RESULT_BYTES_MAX: usize = 1024;

/// Answers [`Query::Actions`](quorate_proto::Query::Actions).
pub fn of_runs(
    store: &dyn Read,
    definitions: &Definitions,
    at: Timestamp,
    org: &str,
    wanted: &[ActionsOf],
    bytes_max: u64,
) -> Result<Vec<(ActionsOf, Object)>, Fatal> {
    let mut found = Vec::new();
    for of in wanted {
        let Some(head) = read::head(store, org, of.run)? else { continue };
        if of.item.is_some_and(|item| !(1..=head.items).contains(&item)) {
            continue;
        }
        let (definition, journal) = (definitions.of(store, &head)?, Journal::new(store, of.run));
        let facts = Facts::stored(&definition.process, &head, &journal);
        let mut view = View::new(facts, at, of.item, bytes_max)?;
        let (count, mut actions) = match of.item {
            Some(item) => view.of_item(item)?,
            None => view.of_run()?,
        };
        view.add_context(&mut actions)?;
        let (run, process, test) = (of.run.to_string(), head.process.clone(), head.test);
        let mut fields = match view.bytes_left {
            Some(_) => Actions { run, process, test, ..actions }.into_object(),
            None => OmittedActions { run, process, test, too_large: count as u64 }.into_object(),
        };
        Secrets::of_run(store, of.run)?.except_arguments_of(view.unconfirmed_tool.as_deref()).hide(&mut fields);
        found.push((*of, fields));
    }
    Ok(found)
}

/// The routes that the gates allow the holder of a claim, given its present proposals.
pub fn routes(store: &dyn Read, definitions: &Definitions, org: &str, token: &Token) -> Result<Vec<String>, Fatal> {
    let Some(head) = read::head(store, org, token.run)? else { return Ok(Vec::new()) };
    let (definition, journal) = (definitions.of(store, &head)?, Journal::new(store, token.run));
    let facts = Facts::stored(&definition.process, &head, &journal);
    let allowed = gates::allowed_routes(facts, &rules::gates(store, org, &head.process)?, token.step as StepIndex)?;
    Ok(allowed.into_iter().map(|route| definition.process.target_name(route).to_owned()).collect())
}

struct View<'a> {
    facts: Facts<'a>,
    at: Timestamp,
    ledger: Ledger<'a>,
    rules: Arc<ToolRules>,
    context: Context,
    definitions: Object,
    /// The view ignores the proposer's definition of this tool.
    unconfirmed_tool: Option<String>,
    round: Round,
    /// The takeovers, by action number.
    takeovers: BTreeMap<u32, Takeover>,
    names: Names,
    /// The remaining size of the answer, or `None` once it is too large.
    bytes_left: Option<u64>,
    result_bytes_max: usize,
}

impl<'a> View<'a> {
    fn new(facts: Facts<'a>, at: Timestamp, item: Option<u32>, bytes_max: u64) -> Result<Self, Fatal> {
        let plan = Plan::of(facts)?;
        let context = Context::of(facts)?;
        let until = item.and_then(|item| plan.shown.get(&item)).map_or(facts.head.revision, |(_, at)| at.revision);
        let rules = rules::tools(facts.store(), &facts.head.org, &facts.head.process)?;
        let mut takeovers = BTreeMap::new();
        for (step, _) in facts.process.steps.iter().enumerate().filter(|(_, step)| rules.executes_actions(&step.id)) {
            let of_step = Takeover::all(facts, step)?;
            takeovers.extend(takeovers::by_action(&of_step).into_iter().map(|(number, it)| (number, it.clone())));
        }
        Ok(Self {
            rules,
            takeovers,
            definitions: context.definitions(facts)?,
            unconfirmed_tool: None,
            round: Round::of(facts, &plan, &context, until)?,
            names: Names::until(until),
            bytes_left: Some(bytes_max),
            result_bytes_max: RESULT_BYTES_MAX,
            facts,
            at,
            ledger: Ledger { facts, plan },
            context,
        })
    }

    /// Adds what the run knows around its actions.
    fn add_context(&mut self, view: &mut Actions) -> Result<(), Fatal> {
        let listed: BTreeSet<_> = self.ledger.plan.fixed_for(self.facts, |_| true).into_iter().collect();
        let left_out: Vec<_> = self.round.left_out.difference(&listed).copied().collect();
        view.left_out = self.actions(&left_out, None, None)?;
        let mut refused = Vec::new();
        for (call, objection) in self.context.refusals(self.facts.journal)? {
            let rule = self.rules.actions().find(|bound| bound.tool == call.tool).map(|bound| bound.action);
            refused.push(ActionView { objection: Some(Objection::read_lenient(&objection)), ..self.call(call, rule) });
        }
        // These never make an answer too large for a list.
        if self.bytes_left >= Some(refused.iter().map(json_bytes).sum()) {
            view.refused = refused;
        }
        if self.bytes_left >= Some(self.round.amendments.iter().map(json_bytes).sum()) {
            view.amendments = std::mem::take(&mut self.round.amendments);
        }
        let definitions = self.definitions.iter().filter_map(|(tool, stored)| Some((tool, stored.as_object()?)));
        view.definitions =
            definitions.map(|(tool, stored)| (tool.to_owned(), Definition::read_lenient(stored))).collect();
        Ok(())
    }

    /// A call without its secrets, and what its rule says about its view. A secret of the present rule counts, too.
    fn call(&self, call: ToolCall, rule: Option<&ActionRule>) -> ActionView {
        let mut arguments = Value::from(call.arguments);
        let definition = self.definitions.get(&call.tool).and_then(Value::as_object);
        let mut secret = secrets::pointers(rule, definition, &arguments);
        for present in self.rules.actions().filter(|bound| bound.tool == call.tool) {
            secret.extend(secrets::pointers(Some(present.action), None, &arguments));
        }
        secrets::mask(&mut arguments, &secret);
        ActionView {
            tool: call.tool,
            show: rule.map_or_default(|rule| show_with_amount(rule, &arguments)),
            arguments: if let Value::Object(arguments) = arguments { arguments } else { Object::new() },
            secrets: BTreeSet::from_iter(secret).into_iter().collect(),
            amount: rule.and_then(|rule| rule.amount.as_ref()).map(AmountRule::to_json),
            headline: rule.and_then(|rule| rule.headline.clone()),
            valid_for: rule.and_then(|rule| rule.valid_for).map(period_text),
            ..ActionView::default()
        }
    }

    /// Returns the number of the run's actions, and their view.
    fn of_run(&mut self) -> Result<(usize, Actions), Fatal> {
        let mut listed = self.ledger.plan.fixed_for(self.facts, |_| true);
        let drafts =
            self.ledger.plan.lists.keys().filter_map(|position| self.ledger.plan.draft(self.facts.head, *position));
        listed.extend(drafts.flat_map(List::numbers).collect::<Vec<_>>());
        let mut seen = BTreeSet::new();
        listed.retain(|number| seen.insert(*number));
        let numbers = [self.begun_besides(&listed)?, listed].concat();
        if numbers.len() == 1 {
            self.result_bytes_max = usize::MAX;
        }
        let view = Actions {
            actions: self.actions(&numbers, None, None)?,
            reasons: self.reasons(None)?,
            ..Actions::default()
        };
        Ok((numbers.len(), view))
    }

    fn of_item(&mut self, item: u32) -> Result<(usize, Actions), Fatal> {
        let Facts { process, head, journal, .. } = self.facts;
        let open = head.open_item(item).map(|(step, _)| step);
        let step = open.or(self.ledger.plan.shown.get(&item).map(|(position, _)| *position as StepIndex));
        if let Some(step) = step.filter(|step| !matches!(process.steps[*step].kind, StepKind::Approve { .. })) {
            return self.of_question(step, item, open.is_some());
        }
        let shown = match (self.ledger.plan.shown(journal, item)?, open) {
            (Some(shown), _) => shown,
            // It has opened without rules, or below feature level 5, so the present rules decide.
            (None, Some(step)) => {
                let gates = rules::gates(self.facts.store(), &head.org, &head.process)?;
                shown::at_present(self.facts, &self.rules, &gates, &Plan::default(), step, item)
            }
            (None, None) => return Ok((0, Actions::default())),
        };
        let previous = step.and_then(|step| self.ledger.plan.items_of(step).find(|earlier| *earlier < item));
        let previous = previous.map(|item| self.ledger.plan.shown(journal, item)).transpose()?.flatten();
        let before: BTreeSet<_> = previous.iter().flat_map(|shown| &shown.actions).copied().collect();
        let present: BTreeSet<_> = shown.actions.iter().copied().collect();
        let replaced: Vec<_> =
            before.difference(&present).copied().filter(|it| !self.round.left_out.contains(it)).collect();
        let mut view = Actions {
            actions: self.actions(&shown.actions, Some(&shown), Some(&before))?,
            replaced: self.actions(&replaced, previous.as_ref(), None)?,
            is_again: !before.is_empty(),
            expects_actions: shown.rules.actions().next().is_some(),
            ..Actions::default()
        };
        // The rest would show the run's present state, and not what the person saw.
        if let Some(step) = open {
            let executed = self.begun_besides(&shown.actions)?;
            view.executed = self.actions(&executed, None, None)?;
            view.calls = self.calls(&shown)?;
            view.reasons = self.reasons(Some(&process.steps[step].id))?;
            view.unseen_tools =
                shown::unseen_tools(process, &self.rules, step).into_iter().map(str::to_owned).collect();
            let voiding = VoidedApprovals::of(self.facts, &self.ledger.plan, &present)?;
            let ids = |steps: &[StepIndex]| steps.iter().map(|step| process.steps[*step].id.clone()).collect();
            view.voids = ids(&voiding.given);
            view.returns_to = ids(&voiding.before(self.facts, step));
            if self.rules.actions().any(|bound| !bound.action.correctable.is_empty()) {
                let rules = rules::get(self.facts.store(), &head.org, &head.process)?;
                view.excludes_correctors = four_eyes::excludes_correctors(self.facts.store(), &rules)?;
            }
            // The node fills it, since the counters are in other shards.
            view.limits = (!shown.actions.is_empty() && self.rules.limits().next().is_some()).then(Vec::new);
        }
        Ok((shown.actions.len(), view))
    }

    fn of_question(&mut self, step: StepIndex, item: u32, is_open: bool) -> Result<(usize, Actions), Fatal> {
        let question = ask::open(self.facts, step)?.filter(|_| is_open);
        if let Some(tool) = question.as_ref().and_then(Question::unconfirmed_tool) {
            self.definitions.remove(tool);
            self.unconfirmed_tool = Some(tool.to_owned());
        }
        let shown = match (self.ledger.plan.shown(self.facts.journal, item)?, &question) {
            (Some(shown), _) => shown,
            // It was asked below feature level 6.
            (None, Some(question)) => shown::of_question(self.facts, &self.rules, step, item, question)?,
            (None, None) => return Ok((0, Actions::default())),
        };
        let mut earlier = question.as_ref().map_or_default(Question::earlier_actions);
        earlier.retain(|number| !shown.actions.contains(number));
        let view = Actions {
            actions: self.actions(&shown.actions, Some(&shown), None)?,
            is_question: true,
            calls: if is_open { self.calls(&shown)? } else { Vec::new() },
            executed: self.actions(&earlier, None, None)?,
            ..Actions::default()
        };
        Ok((shown.actions.len(), view))
    }

    /// Whether the step would ask a person again before the call of this action.
    fn is_expired(&self, action: &Action) -> Result<bool, Fatal> {
        let step = action.row.executed_in as StepIndex;
        let state = &self.facts.head.steps[step];
        if !state.is_open() || state.state == Some(StepState::Blocked) {
            return Ok(false);
        }
        let validities = Validity::all(&self.ledger, &self.rules, &self.ledger.waivers(step)?, action)?;
        Ok(validities.iter().any(|validity| validity.is_over(self.at)))
    }

    /// Returns the begun actions other than these, including those that a person may have executed by hand.
    fn begun_besides(&self, numbers: &[u32]) -> Result<Vec<u32>, Fatal> {
        let known: BTreeSet<_> = numbers.iter().collect();
        let mut begun = Vec::new();
        for number in (1..=self.ledger.plan.last).filter(|number| self.bytes_left.is_some() && !known.contains(number))
        {
            let is_begun = ActionRow::of(self.facts, number)?.call.is_some() || self.takeovers.contains_key(&number);
            begun.extend(is_begun.then_some(number));
        }
        Ok(begun)
    }

    /// Returns false if the answer is too large with it.
    fn fits(&mut self, part: &(impl quorate_views::View + Clone)) -> bool {
        self.bytes_left = self.bytes_left.and_then(|left| left.checked_sub(json_bytes(part)));
        self.bytes_left.is_some()
    }

    /// `before` has the actions that the approval showed last time.
    fn actions(
        &mut self,
        numbers: &[u32],
        shown: Option<&Shown>,
        before: Option<&BTreeSet<u32>>,
    ) -> Result<Vec<ActionView>, Fatal> {
        if numbers.is_empty() {
            return Ok(Vec::new());
        }
        let facts = self.facts;
        let fixed: BTreeSet<_> = self.ledger.plan.fixed_for(facts, |_| true).into_iter().collect();
        let drafts = self.ledger.plan.lists.keys().filter_map(|position| self.ledger.plan.draft(facts.head, *position));
        let drafted: BTreeSet<_> = drafts.flat_map(List::numbers).collect();
        let open = shown.and_then(|shown| facts.head.open_item(shown.item));
        let amendable = open.map(|(step, _)| AmendableApproval::of(facts, step)).transpose()?.flatten();
        let mut all = Vec::new();
        for number in numbers {
            let action = Action::of(facts, *number)?;
            let correctable = amendable.as_ref().map_or_default(|item| item.correctable(facts, &action));
            let Action { row, call, .. } = &action;
            let [proposed_in, executed_in] =
                [row.proposed_in, row.executed_in].map(|it| &facts.process.steps[it as usize].id);
            let state = EffectState::of(facts, row)?;
            let takeover = self.takeovers.get(number).filter(|_| matches!(state, EffectState::Open)).cloned();
            let is_passed = facts.head.steps[row.executed_in as usize].state == Some(StepState::Done);
            let name = match state {
                EffectState::Open if self.round.left_out.contains(number) && !fixed.contains(number) => "left_out",
                EffectState::Open if facts.head.ended.is_some() => "not_made",
                EffectState::Open if drafted.contains(number) && !fixed.contains(number) => "proposed",
                EffectState::Open if is_passed || !fixed.contains(number) => "not_made",
                EffectState::Open if self.is_expired(&action)? => "expired",
                EffectState::Open
                | EffectState::Running(_)
                | EffectState::Maybe(_)
                | EffectState::Done(_)
                | EffectState::Skipped => state.name(),
            };
            let rule = shown.map_or(&*self.rules, |shown| &shown.rules).rule(executed_in, &call.tool);
            let rule = rule.and_then(ToolRule::action);
            let call = self.call(action.call, rule);
            let arguments = Value::from(call.arguments.clone());
            let mut view = ActionView {
                action: *number,
                state: name.to_owned(),
                proposed_in: proposed_in.clone(),
                executed_in: executed_in.clone(),
                names: rule.map(|rule| self.names.of_call(facts, rule, &arguments)).transpose()?.unwrap_or_default(),
                needs: references::needed(&arguments).into_iter().collect(),
                correctable,
                corrected: self.round.corrections_of(*number),
                passed_over: takeover.map(|Takeover { by, at, .. }| PassedOver { by, at: at.to_string() }),
                is_new: before.map(|before| !before.contains(number)),
                ..call
            };
            if let Some(call) = state.call() {
                let mut result = state.result(facts)?;
                if let Some(result) = &mut result {
                    results::cut(result, self.result_bytes_max);
                }
                view.call = Some(call.number);
                view.result_cut = result.as_ref().is_some_and(|result| result.is_cut);
                view.result = Raw::new(result.map(|result| result.text));
            }
            all.push(view);
            if !self.fits(&all[all.len() - 1]) {
                break;
            }
        }
        Ok(all)
    }

    fn calls(&mut self, shown: &Shown) -> Result<Vec<views::BoundCall>, Fatal> {
        let mut all = Vec::new();
        for bound in shown::bound_calls(&shown.rules) {
            let BoundCall { step, tool, approved } = bound;
            let rule = tool.map(|(_, rule)| rule);
            let call = views::BoundCall {
                step: step.to_owned(),
                tool: tool.map(|(tool, _)| tool.to_owned()),
                arguments: bound.values(self.facts)?,
                paths: approved.values.clone(),
                free: match rule {
                    Some(rule) => rule.names_arguments().then(|| rule.free.iter().cloned().collect()),
                    None => Some(Vec::new()),
                },
                count: rule.and_then(|rule| rule.calls),
                secret: tool.is_some_and(|(tool, _)| self.rules.is_secret(tool)),
            };
            all.push(call);
            if !self.fits(&all[all.len() - 1]) {
                break;
            }
        }
        Ok(all)
    }

    /// Returns why one approval, or each, is needed. A draft counts as if it were submitted.
    fn reasons(&self, approval: Option<&str>) -> Result<Vec<Reason>, Fatal> {
        let nothing = Object::new();
        let mut drafts =
            self.ledger.plan.lists.keys().filter(|step| self.ledger.plan.draft(self.facts.head, **step).is_some());
        let facts = drafts.next().map_or(self.facts, |step| self.facts.with_work(*step as StepIndex, &nothing));
        let lists = self.ledger.plan.fixed(facts);
        let steps: BTreeSet<_> =
            lists.iter().flat_map(|(_, list)| &list.actions).map(|(_, executed_in)| *executed_in).collect();
        let mut all = Vec::new();
        for executed_in in steps.into_iter().filter(|_| self.bytes_left.is_some()) {
            for reason in judge::judgement(facts, &self.rules, &self.ledger.plan, executed_in as StepIndex)?.reasons {
                if approval.is_none_or(|approval| approval == reason.approval) {
                    all.push(reason);
                }
            }
        }
        Ok(all)
    }
}

/// `show` also has the currency and unit of the declared amount, unless those alone would give other money than the rule reads.
fn show_with_amount(rule: &ActionRule, arguments: &Value) -> BTreeMap<String, Show> {
    let mut all: BTreeMap<_, _> = rule.show.iter().map(|(pointer, show)| (pointer.clone(), show.view())).collect();
    let is_read_alike = |amount: &&AmountRule| {
        let plain = AmountRule { decimals: BTreeMap::new(), ..(*amount).clone() };
        amount.totals(&[arguments]).is_ok_and(|totals| plain.totals(&[arguments]) == Ok(totals))
    };
    if let Some(amount) = rule.amount.as_ref().filter(is_read_alike) {
        let show = all.entry(amount.at.clone()).or_default();
        show.currency = Some(amount.currency.clone());
        show.minor_units = Some(amount.minor_units);
    }
    all
}

fn json_bytes(view: &(impl quorate_views::View + Clone)) -> u64 {
    value_bytes(&view.clone().into_json())
}
