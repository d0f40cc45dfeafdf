//! Shows actions as JSON (`docs/reference/profiles/actions.md`). Each page, message and command gets them from [`of_runs`].

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use agentprocess::{StepIndex, StepKind};
use quorate_proto::actions::{ActionRule, ActionsOf};
use quorate_proto::limits::period_text;
use quorate_proto::money::AmountRule;
use quorate_proto::question::Question;
use quorate_proto::tools::{ToolCall, ToolRule, ToolRules};
use quorate_views::View as _;
use quorate_views::actions::{self as views, Action as ActionView, Actions, PassedOver, Show};

use super::amend::AmendableApproval;
use super::context::Context;
use super::decisions::Round;
use super::effects::{self, Takeover};
use super::names::Names;
use super::plan::{Action, ActionRow, Plan};
use super::shown::{self, BoundCall};
use super::state::State;
use super::voiding::VoidedApprovals;
use super::{expiry, judge, references, secrets};
use crate::shard::people::four_eyes;
use crate::shard::questions::ask;
use crate::shard::questions::waivers::Waivers;
use crate::shard::rules;
use crate::shard::run::data::{set_if_some, value_bytes};
use crate::shard::run::event::Shown;
use crate::shard::run::gates::Facts;
use crate::shard::run::head::StepState;
use crate::shard::run::journal::Journal;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::read;
use crate::shard::tools::conceal;
use crate::shard::tools::masking::Secrets;
use crate::store::{Fatal, Read};

/// Maximum size of each action's result. A run with only one action shows all that it has recorded, as for a deferred call.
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
        let (count, mut content) = match of.item {
            Some(item) => view.of_item(item)?,
            None => view.of_run()?,
        };
        view.add_context(&mut content)?;
        Secrets::of_run(store, of.run)?.except_arguments_of(view.unconfirmed_tool.as_deref()).hide(&mut content);
        let mut fields = if view.bytes_left.is_some() { content } else { Object::new() };
        if view.bytes_left.is_none() {
            fields.set(Actions::TOO_LARGE, count as u64);
        }
        fields
            .set(Actions::RUN, of.run.to_string())
            .set(Actions::PROCESS, head.process.as_str())
            .set(Actions::TEST, head.test);
        found.push((*of, fields));
    }
    Ok(found)
}

struct View<'a> {
    facts: Facts<'a>,
    at: Timestamp,
    plan: Plan,
    rules: ToolRules,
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
        for (step, _) in facts.process.steps.iter().enumerate().filter(|(_, step)| rules.makes_actions(&step.id)) {
            takeovers.extend(effects::takeovers(facts, step)?);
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
            plan,
            context,
        })
    }

    /// Adds what the run knows around its actions.
    fn add_context(&mut self, fields: &mut Object) -> Result<(), Fatal> {
        let listed: BTreeSet<_> = self.plan.fixed_for(self.facts, |_| true).into_iter().collect();
        let left_out: Vec<_> = self.round.left_out.difference(&listed).copied().collect();
        set_list(fields, Actions::LEFT_OUT, self.actions(&left_out, None, None)?);
        let mut refused = Vec::new();
        for (call, objection) in self.context.refusals(self.facts.journal)? {
            let rule = self.rules.actions().find(|bound| bound.tool == call.tool).map(|bound| bound.action);
            let mut entry = self.call(call, rule);
            entry.set(ActionView::OBJECTION, objection);
            refused.push(entry.into());
        }
        // These never make an answer too large for a list.
        for (name, items) in
            [(Actions::REFUSED, refused), (Actions::AMENDMENTS, std::mem::take(&mut self.round.amendments))]
        {
            if self.bytes_left >= Some(items.iter().map(value_bytes).sum()) {
                set_list(fields, name, items);
            }
        }
        if !self.definitions.is_empty() {
            fields.set(Actions::DEFINITIONS, std::mem::take(&mut self.definitions));
        }
        Ok(())
    }

    /// A call without its secrets, and what its rule says about its view. A secret of the present rule counts, too.
    fn call(&self, call: ToolCall, rule: Option<&ActionRule>) -> Object {
        let mut arguments = Value::from(call.arguments);
        let definition = self.definitions.get(&call.tool).and_then(Value::as_object);
        let mut secret = secrets::pointers(rule, definition, &arguments);
        for present in self.rules.actions().filter(|bound| bound.tool == call.tool) {
            secret.extend(secrets::pointers(Some(present.action), None, &arguments));
        }
        secrets::mask(&mut arguments, &secret);
        let show = rule.map_or_default(|rule| show_with_amount(rule, &arguments));
        let mut fields = Object::new();
        fields.set(ActionView::TOOL, call.tool).set(ActionView::ARGUMENTS, arguments).set(ActionView::SHOW, show);
        set_list(&mut fields, ActionView::SECRETS, texts(BTreeSet::from_iter(secret)));
        let Some(rule) = rule else { return fields };
        if let Some(amount) = &rule.amount {
            fields.set(ActionView::AMOUNT, amount.to_json());
        }
        set_if_some(&mut fields, ActionView::HEADLINE, rule.headline.as_deref());
        set_if_some(&mut fields, ActionView::VALID_FOR, rule.valid_for.map(period_text).as_deref());
        fields
    }

    /// Returns the number of the run's actions, and their view.
    fn of_run(&mut self) -> Result<(usize, Object), Fatal> {
        let mut listed = self.plan.fixed_for(self.facts, |_| true);
        let drafts = self.plan.lists.keys().filter_map(|position| self.plan.draft(self.facts.head, *position));
        listed.extend(drafts.flat_map(super::plan::List::numbers).collect::<Vec<_>>());
        let mut seen = BTreeSet::new();
        listed.retain(|number| seen.insert(*number));
        let numbers = [self.begun_besides(&listed)?, listed].concat();
        if numbers.len() == 1 {
            self.result_bytes_max = usize::MAX;
        }
        let mut fields = Object::new();
        fields.set(Actions::ACTIONS, self.actions(&numbers, None, None)?).set(Actions::REASONS, self.reasons(None)?);
        Ok((numbers.len(), fields))
    }

    fn of_item(&mut self, item: u32) -> Result<(usize, Object), Fatal> {
        let Facts { process, head, journal, .. } = self.facts;
        let open = head.open_item(item).map(|(step, _)| step);
        let step = open.or(self.plan.shown.get(&item).map(|(position, _)| *position as StepIndex));
        if let Some(step) = step.filter(|step| !matches!(process.steps[*step].kind, StepKind::Approve { .. })) {
            return self.of_question(step, item, open.is_some());
        }
        let mut fields = Object::new();
        let shown = match (self.plan.shown(journal, item)?, open) {
            (Some(shown), _) => shown,
            // It has opened without rules, or below feature level 5, so the present rules decide.
            (None, Some(step)) => {
                let gates = rules::gates(self.facts.store(), &head.org, &head.process)?;
                shown::at_present(self.facts, &self.rules, &gates, &Plan::default(), step, item)
            }
            (None, None) => return Ok((0, fields)),
        };
        let previous = step.and_then(|step| self.plan.items_of(step).find(|earlier| *earlier < item));
        let previous = previous.map(|item| self.plan.shown(journal, item)).transpose()?.flatten();
        let before: BTreeSet<_> = previous.iter().flat_map(|shown| &shown.actions).copied().collect();
        let present: BTreeSet<_> = shown.actions.iter().copied().collect();
        let replaced: Vec<_> =
            before.difference(&present).copied().filter(|it| !self.round.left_out.contains(it)).collect();
        fields.set(Actions::ACTIONS, self.actions(&shown.actions, Some(&shown), Some(&before))?);
        fields
            .set(Actions::REPLACED, self.actions(&replaced, previous.as_ref(), None)?)
            .set(Actions::IS_AGAIN, !before.is_empty());
        fields.set(Actions::EXPECTS_ACTIONS, shown.rules.actions().next().is_some());
        // The rest would show the run's present state, and not what the person saw.
        if let Some(step) = open {
            let made = self.begun_besides(&shown.actions)?;
            fields.set(Actions::MADE, self.actions(&made, None, None)?).set(Actions::CALLS, self.calls(&shown)?);
            fields.set(Actions::REASONS, self.reasons(Some(&process.steps[step].id))?);
            fields.set(Actions::UNSEEN_TOOLS, texts(shown::unseen_tools(process, &self.rules, step)));
            let voiding = VoidedApprovals::of(self.facts, &self.plan, &present)?;
            let ids = |steps: &[StepIndex]| texts(steps.iter().map(|step| &process.steps[*step].id));
            set_list(&mut fields, Actions::VOIDS, ids(&voiding.given));
            set_list(&mut fields, Actions::RETURNS_TO, ids(&voiding.before(self.facts, step)));
            let can_correct = self.rules.actions().any(|bound| !bound.action.correctable.is_empty());
            let rules = can_correct.then(|| rules::get(self.facts.store(), &head.org, &head.process)).transpose()?;
            if rules.as_ref().map_or(Ok(false), |rules| four_eyes::excludes_correctors(self.facts.store(), rules))? {
                fields.set(Actions::EXCLUDES_CORRECTORS, true);
            }
            // The node fills it, since the counters are in other shards.
            if !shown.actions.is_empty() && self.rules.limits().next().is_some() {
                fields.set(Actions::LIMITS, Vec::<Value>::new());
            }
        }
        Ok((shown.actions.len(), fields))
    }

    fn of_question(&mut self, step: StepIndex, item: u32, is_open: bool) -> Result<(usize, Object), Fatal> {
        let mut fields = Object::new();
        let question = ask::open(self.facts, step)?.filter(|_| is_open);
        if let Some(tool) = question.as_ref().and_then(Question::unconfirmed_tool) {
            self.definitions.remove(tool);
            self.unconfirmed_tool = Some(tool.to_owned());
        }
        let shown = match (self.plan.shown(self.facts.journal, item)?, &question) {
            (Some(shown), _) => shown,
            // It was asked below feature level 6.
            (None, Some(question)) => shown::of_question(self.facts, &self.rules, &self.plan, step, item, question)?,
            (None, None) => return Ok((0, fields)),
        };
        fields.set(Actions::ACTIONS, self.actions(&shown.actions, Some(&shown), None)?).set(Actions::IS_QUESTION, true);
        if is_open {
            fields.set(Actions::CALLS, self.calls(&shown)?);
        }
        let mut earlier = question.as_ref().map_or_default(Question::earlier_actions);
        earlier.retain(|number| !shown.actions.contains(number));
        set_list(&mut fields, Actions::MADE, self.actions(&earlier, None, None)?);
        Ok((shown.actions.len(), fields))
    }

    /// Whether the step would ask a person again before the call of this action.
    fn is_expired(&self, row: &ActionRow, tool: &str) -> Result<bool, Fatal> {
        let step = row.made_in as StepIndex;
        let state = &self.facts.head.steps[step];
        let rule = self.rules.rule(&self.facts.process.steps[step].id, tool).and_then(ToolRule::action);
        let is_reached = state.is_open() && state.state != Some(StepState::Blocked);
        let Some(rule) = rule.filter(|rule| is_reached && rule.valid_for.is_some()) else { return Ok(false) };
        let waivers = Waivers::of(self.facts, &self.plan, step)?;
        Ok(expiry::first_expired(self.facts, rule, &waivers, row, self.at)?.is_some())
    }

    /// Returns the begun actions other than these, including those that a person may have made by hand.
    fn begun_besides(&self, numbers: &[u32]) -> Result<Vec<u32>, Fatal> {
        let known: BTreeSet<_> = numbers.iter().collect();
        let mut begun = Vec::new();
        for number in (1..=self.plan.last).filter(|number| self.bytes_left.is_some() && !known.contains(number)) {
            let is_begun = ActionRow::of(self.facts, number)?.call.is_some() || self.takeovers.contains_key(&number);
            begun.extend(is_begun.then_some(number));
        }
        Ok(begun)
    }

    /// Returns false if the answer is too large with it.
    fn fits(&mut self, part: &Value) -> bool {
        self.bytes_left = self.bytes_left.and_then(|left| left.checked_sub(value_bytes(part)));
        self.bytes_left.is_some()
    }

    /// `before` has the actions that the approval showed last time.
    fn actions(
        &mut self,
        numbers: &[u32],
        shown: Option<&Shown>,
        before: Option<&BTreeSet<u32>>,
    ) -> Result<Vec<Value>, Fatal> {
        if numbers.is_empty() {
            return Ok(Vec::new());
        }
        let facts = self.facts;
        let fixed: BTreeSet<_> = self.plan.fixed_for(facts, |_| true).into_iter().collect();
        let drafts = self.plan.lists.keys().filter_map(|position| self.plan.draft(facts.head, *position));
        let drafted: BTreeSet<_> = drafts.flat_map(super::plan::List::numbers).collect();
        let open = shown.and_then(|shown| facts.head.open_item(shown.item));
        let amendable = open.map(|(step, _)| AmendableApproval::of(facts, step)).transpose()?.flatten();
        let mut all = Vec::new();
        for number in numbers {
            let action = Action::of(facts, *number)?;
            let correctable = amendable.as_ref().map_or_default(|item| item.correctable(facts, &action));
            let Action { row, call, .. } = action;
            let [proposed_in, made_in] = [row.proposed_in, row.made_in].map(|it| &facts.process.steps[it as usize].id);
            let state = State::of(facts, &row)?;
            let takeover = self.takeovers.get(number).filter(|_| matches!(state, State::Open)).cloned();
            let is_passed = facts.head.steps[row.made_in as usize].state == Some(StepState::Done);
            let name = match state {
                State::Open if self.round.left_out.contains(number) && !fixed.contains(number) => "left_out",
                State::Open if facts.head.ended.is_some() => "not_made",
                State::Open if drafted.contains(number) && !fixed.contains(number) => "proposed",
                State::Open if is_passed || !fixed.contains(number) => "not_made",
                State::Open if self.is_expired(&row, &call.tool)? => "expired",
                State::Open | State::Skipped | State::Called(..) => state.name(facts, &row),
            };
            let rule = shown.map_or(&self.rules, |shown| &shown.rules).rule(made_in, &call.tool);
            let rule = rule.and_then(ToolRule::action);
            let mut fields = self.call(call, rule);
            let arguments = fields.get(ActionView::ARGUMENTS).unwrap_or(&Value::Null);
            let needs = Vec::from_iter(references::needed(arguments));
            let names = rule.map(|rule| self.names.of_call(facts, rule, arguments)).transpose()?;
            if let Some(names) = names.filter(|names| !names.is_empty()) {
                fields.set(ActionView::NAMES, names);
            }
            fields.set(ActionView::ACTION, u64::from(*number)).set(ActionView::STATE, name);
            fields.set(ActionView::PROPOSED_IN, proposed_in.as_str()).set(ActionView::MADE_IN, made_in.as_str());
            set_list(&mut fields, ActionView::NEEDS, needs.iter().copied().map(u32::into_json).collect());
            set_list(&mut fields, ActionView::CORRECTABLE, texts(correctable));
            set_list(&mut fields, ActionView::CORRECTED, self.round.corrections_of(*number));
            if let Some(Takeover { by, at }) = takeover {
                fields.set(ActionView::PASSED_OVER, PassedOver { by, at: at.to_string() }.into_json());
            }
            if let Some(before) = before {
                fields.set(ActionView::IS_NEW, !before.contains(number));
            }
            if let State::Called(call, _) = state {
                let mut result = state.result(facts)?;
                if let Some(result) = &mut result {
                    conceal::cut(result, self.result_bytes_max);
                }
                fields
                    .set(ActionView::CALL, u64::from(call))
                    .set(ActionView::RESULT, result.as_ref().map(|result| result.text.as_str()));
                if result.is_some_and(|result| result.is_cut) {
                    fields.set(ActionView::RESULT_CUT, true);
                }
            }
            all.push(Value::from(fields));
            if !self.fits(&all[all.len() - 1]) {
                break;
            }
        }
        Ok(all)
    }

    fn calls(&mut self, shown: &Shown) -> Result<Vec<Value>, Fatal> {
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
            all.push(call.into_json());
            if !self.fits(&all[all.len() - 1]) {
                break;
            }
        }
        Ok(all)
    }

    /// Returns why one approval, or each, is needed. A draft counts as if it were submitted.
    fn reasons(&self, approval: Option<&str>) -> Result<Vec<Value>, Fatal> {
        let nothing = Object::new();
        let mut drafts = self.plan.lists.keys().filter(|step| self.plan.draft(self.facts.head, **step).is_some());
        let facts = drafts.next().map_or(self.facts, |step| self.facts.with_work(*step as StepIndex, &nothing));
        let lists = self.plan.fixed(facts);
        let steps: BTreeSet<_> =
            lists.iter().flat_map(|(_, list)| &list.actions).map(|(_, made_in)| *made_in).collect();
        let mut all = Vec::new();
        for made_in in steps.into_iter().filter(|_| self.bytes_left.is_some()) {
            for reason in judge::judgement(facts, &self.rules, &self.plan, made_in as StepIndex)?.reasons {
                if approval.is_none_or(|approval| approval == reason.approval) {
                    all.push(reason.into_json());
                }
            }
        }
        Ok(all)
    }
}

/// Clients of 0.4.0 know only `show`. They get the declared amount there, unless they would read other money than the rule does.
fn show_with_amount(rule: &ActionRule, arguments: &Value) -> Object {
    let mut show = rule.show_json();
    let is_read_alike = |amount: &&AmountRule| {
        let plain = AmountRule { decimals: BTreeMap::new(), ..(*amount).clone() };
        amount.totals(&[arguments]).is_ok_and(|totals| plain.totals(&[arguments]) == Ok(totals))
    };
    if let Some(amount) = rule.amount.as_ref().filter(is_read_alike) {
        let mut fields = show.get(&amount.at).and_then(Value::as_object).cloned().unwrap_or_default();
        fields.set(Show::CURRENCY, amount.currency.as_str()).set(Show::MINOR_UNITS, amount.minor_units);
        show.set(amount.at.as_str(), fields);
    }
    show
}

/// Leaves out an empty list.
fn set_list(fields: &mut Object, name: &str, items: Vec<Value>) {
    if !items.is_empty() {
        fields.set(name, items);
    }
}

fn texts<T: AsRef<str>>(texts: impl IntoIterator<Item = T>) -> Vec<Value> {
    texts.into_iter().map(|text| text.as_ref().into()).collect()
}
