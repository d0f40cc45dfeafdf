//! Tells the holder of a claim what it can propose, what it must make, and what people have said about earlier proposals.

use std::collections::BTreeSet;

use agentprocess::StepIndex;
use agentprocess::json::Value;
use quorate_proto::tools::{ToolRule, ToolRules};
use quorate_views::Raw;
use quorate_views::claim::{ActionDecision, DecidedAction, OpenAction, StepActions};

use super::secrets;
use crate::shard::effects::context::{Context, RecordedAmendment};
use crate::shard::effects::ledger::Ledger;
use crate::shard::effects::plan::{Action, Plan};
use crate::shard::run::data::value_bytes;
use crate::shard::run::event::{Event, Record, ToolEvent};
use crate::shard::run::facts::Facts;
use crate::store::Fatal;

/// Maximum size of the arguments in all decisions of a claim. Further actions have only their number and their tool.
const ARGUMENTS_BYTES_MAX: u64 = 96 * 1024;
/// Maximum number of amendments that a claim shows. It gets the latest ones.
const AMENDMENTS_MAX: usize = 20;

/// `extensions.tools.actions` of a claim. `None` if neither the rules nor the run have actions.
pub(crate) fn of_claim(facts: Facts<'_>, rules: &ToolRules, position: u32) -> Result<Option<StepActions>, Fatal> {
    let step = position as StepIndex;
    let id = &facts.process.steps[step].id;
    let ledger = Ledger::of(facts)?;
    let queue = ledger.queue(step);
    if rules.actions().next().is_none() && queue.is_empty() {
        return Ok(None);
    }
    let proposed = rules.actions().filter(|bound| bound.action.proposed_in.contains(id));
    let reads = rules.actions().filter(|bound| !bound.action.reads_if.0.is_empty()).map(|bound| bound.tool);
    let mut view = StepActions {
        propose: proposed.map(|bound| (bound.tool.to_owned(), bound.rule.view())).collect(),
        reads: reads.collect::<BTreeSet<_>>().into_iter().map(str::to_owned).collect(),
        binds_destinations: true,
        follows_reconciliation: !queue.is_empty() && follows_reconciliation(facts, step)?,
        ..StepActions::default()
    };
    if rules.executes_actions(id) || !queue.is_empty() {
        let mut execute = Vec::new();
        for number in ledger.unfinished(step)?.into_iter().filter(|_| !facts.head.test) {
            execute.push(OpenAction { action: number, tool: Action::of(facts, number)?.call.tool });
        }
        view.execute = Some(execute);
    }
    let context = Context::of(facts)?;
    let mut teller = ClaimViewBuilder { facts, rules, context: &context, position, bytes_left: ARGUMENTS_BYTES_MAX };
    let rejections = teller.rejections()?;
    view.decisions = [teller.amendments()?, rejections].concat();
    view.definitions = Some(context.definitions(facts)?);
    Ok(Some(view))
}

/// Whether an answer about a call has given the step back to the agents, and not a decision on its work item.
fn follows_reconciliation(facts: Facts<'_>, step: StepIndex) -> Result<bool, Fatal> {
    let Some(returned) = facts.head.steps[step].handoff.returned else { return Ok(false) };
    let reconciles =
        |event: &Event| matches!(event, Event::Tool { event, .. } if matches!(**event, ToolEvent::Reconciled { .. }));
    facts.journal.with_row(returned.revision, |row| row.events.iter().any(reconciles))
}

struct ClaimViewBuilder<'a> {
    facts: Facts<'a>,
    rules: &'a ToolRules,
    context: &'a Context,
    position: u32,
    bytes_left: u64,
}

impl ClaimViewBuilder<'_> {
    /// Returns the rejections that are still current.
    fn rejections(&mut self) -> Result<Vec<ActionDecision>, Fatal> {
        let Facts { head, journal, .. } = self.facts;
        let plan = Plan::of(self.facts)?;
        let mut all = Vec::new();
        for (approval, state) in head.steps.iter().enumerate() {
            let Some(rejection) = state.current.filter(|completion| completion.kept) else { continue };
            let item = plan.items_of(approval).find(|item| plan.shown[item].1 < rejection.at);
            let shown = item.map(|item| plan.shown(journal, item)).transpose()?.flatten();
            let Some(shown) = shown.filter(|shown| !shown.actions.is_empty()) else { continue };
            let decision = self.decision(approval, "rejected", &shown.actions)?;
            let (by, note) = journal.find(rejection.at, |event, _| {
                let Event::Completed { by, record: Record::Rejected { note, .. }, .. } = event else { return None };
                Some((by.clone(), note.clone()))
            })?;
            all.push(ActionDecision { by, note, ..decision });
        }
        Ok(all)
    }

    fn amendments(&mut self) -> Result<Vec<ActionDecision>, Fatal> {
        let recorded = self.context.recorded_amendments(self.facts)?;
        let mut all = Vec::new();
        for RecordedAmendment { approval, by, amendment, .. } in
            &recorded[recorded.len().saturating_sub(AMENDMENTS_MAX)..]
        {
            let decision = match &amendment.correction {
                Some(correction) => ActionDecision {
                    pointer: Some(correction.pointer.clone()),
                    from: Raw::new(correction.from.clone()),
                    to: Raw::new(correction.to.clone()),
                    ..self.decision(*approval, "corrected", &[correction.action])?
                },
                None => self.decision(*approval, "left_out", &amendment.left_out)?,
            };
            all.push(ActionDecision { by: by.clone(), note: amendment.note.clone(), ..decision });
        }
        Ok(all)
    }

    fn decision(&mut self, approval: StepIndex, name: &str, actions: &[u32]) -> Result<ActionDecision, Fatal> {
        let actions = actions.iter().map(|number| self.action(*number)).collect::<Result<Vec<_>, _>>()?;
        let approval = self.facts.process.steps[approval].id.clone();
        Ok(ActionDecision { approval, decision: name.to_owned(), actions, ..ActionDecision::default() })
    }

    fn action(&mut self, number: u32) -> Result<DecidedAction, Fatal> {
        let Action { row, call, .. } = Action::of(self.facts, number)?;
        let mut arguments = Value::from(call.arguments);
        // The proposer would copy a mask into its next call.
        if row.proposed_in != self.position {
            let rule = self.rules.rule(&self.facts.process.steps[row.executed_in as StepIndex].id, &call.tool);
            let definition = self.context.definition(self.facts.journal, &call.tool)?;
            let secret = secrets::pointers(rule.and_then(ToolRule::action), definition.as_ref(), &arguments);
            secrets::mask(&mut arguments, &secret);
        }
        let left = self.bytes_left.checked_sub(value_bytes(&arguments));
        self.bytes_left = left.unwrap_or(self.bytes_left);
        Ok(DecidedAction { action: number, tool: call.tool, arguments: left.map(|_| arguments) })
    }
}
