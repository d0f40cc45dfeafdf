//! Which tools can write in which steps, and who approves their calls, and up to which amounts.

use agentprocess::map::Notes;
use agentprocess::{Process, Target};
use quorate_proto::actions::ActionRule;
use quorate_proto::checks::Check;
use quorate_proto::condition::{Relation, split_path};
use quorate_proto::controls::Controls;
use quorate_proto::tiers::Tier;
use quorate_proto::tools::Approved;
use quorate_statemachine::gates::following;

use super::actions::limit_sentences;
use super::actions::sentences::{requirement, threshold};
use super::gates;
use super::versions::{agent_steps, approvals};
use crate::sentence::{leads_to, list, quantity};
use crate::view::instruction::in_utc;
use crate::view::shown::{AnyFormat, FormatWithTitles};

/// Maximum number of tools that a card of the map names. Beyond it, the card counts them.
const TOOLS_ON_CARD_MAX: usize = 3;

pub struct WritingTools {
    /// The tools that write, in the order of their steps.
    pub tools: Vec<WritingTool>,
    /// A sentence for each way to write that no person ever approves.
    pub unapproved: Vec<String>,
    /// Whether agents have no other tools that write.
    pub is_complete: bool,
}

pub struct WritingTool {
    step: String,
    pub step_title: String,
    pub tool: String,
    /// Sentences that say who approves the tool's calls.
    pub approvers: Vec<String>,
    /// What the calls of a run must fulfil, as clauses that follow “only if”.
    pub conditions: Vec<String>,
    /// A warning if the calls have an amount, and no number in the rules limits it.
    pub missing_maximum: Option<String>,
    /// The name and the sentence of each limit across runs.
    pub limits: Vec<(String, String)>,
}

/// [`WritingTools::unapproved`] for commands and programs.
pub fn unapproved_writes(process: &Process, controls: &Controls) -> Vec<String> {
    WritingTools::of(process, controls, &FormatWithTitles(&in_utc, &controls.titles)).unapproved
}

impl WritingTools {
    /// A tool counts as writing unless the bindings say otherwise, since only workers see its hints.
    pub fn of(process: &Process, controls: &Controls, format: AnyFormat<'_>) -> Self {
        let rules = &controls.tools;
        let steps = agent_steps(process);
        let mut all = Self { tools: Vec::new(), unapproved: Vec::new(), is_complete: !rules.steps.is_empty() };
        if rules.steps.is_empty() && !steps.is_empty() {
            let titles: Vec<_> = steps.iter().map(|step| format.titles().step(step)).collect();
            all.unapproved.push(format!(
                "No rule limits the tools of {}. In a live run, an agent can write there with any tool that it has, and nobody \
                 approves those calls.",
                list(&titles)
            ));
        }
        for step in steps {
            let step_title = format.titles().step(step);
            let tools = rules.steps.get(step).into_iter().flatten();
            let mut unapproved = Vec::new();
            for (tool, rule) in tools.filter(|(tool, _)| rules.writes(tool) != Some(false)) {
                let mut approvers = match rule.action() {
                    Some(action) => of_action(process, step, action, format),
                    None if rule.approved.approvals.is_empty() => {
                        unapproved.push(tool.clone());
                        vec!["Nobody approves its calls.".to_owned()]
                    }
                    None => vec![of_tool(process, &rule.approved, format)],
                };
                let needs = controls.gates.get(step).into_iter().flatten();
                approvers.extend(needs.map(|need| gates::sentence(step, need, format)));
                let calls = rule.calls.map(|max| format!("the run has at most {}", quantity(u64::from(max), "call")));
                all.tools.push(WritingTool {
                    step: step.to_owned(),
                    step_title: step_title.clone(),
                    tool: tool.clone(),
                    approvers,
                    conditions: rule.action().into_iter().flat_map(|it| conditions(it, format)).chain(calls).collect(),
                    missing_maximum: rule.action().and_then(|action| missing_maximum(process, action, format)),
                    limits: rule.action().map_or_default(|action| limits(action, format)),
                });
            }
            if !unapproved.is_empty() {
                all.unapproved.push(format!(
                    "{step_title} can write with {}, and nobody approves those calls.",
                    list(&unapproved)
                ));
            }
        }
        all
    }

    /// Puts the tools first on the cards of their steps.
    pub fn add_to_map(&self, notes: &mut Notes) {
        for tools in self.tools.chunk_by(|one, next| one.step == next.step) {
            let lines = if tools.len() > TOOLS_ON_CARD_MAX {
                vec![format!("Writes with {} tools", tools.len())]
            } else {
                tools.iter().map(|it| format!("Writes with {}", it.tool)).collect()
            };
            notes.entry(tools[0].step.clone()).or_default().splice(0..0, lines);
        }
    }
}

/// Names an approval and who gives it, such as “Budget approval (Finance)”.
fn approver(process: &Process, approval: &str, format: AnyFormat<'_>) -> String {
    match process.step_index(approval) {
        Some(step) => leads_to(process, format.titles(), Target::Step(step)).name,
        None => format.titles().step(approval),
    }
}

fn of_action(process: &Process, step: &str, action: &ActionRule, format: AnyFormat<'_>) -> Vec<String> {
    let sentence = |tier: &Tier| {
        let approver = approver(process, &tier.approval, format);
        match threshold(action, tier, format) {
            Some(reasons) => format!("A call needs {approver} if {reasons}."),
            None => format!("Each call needs {approver}."),
        }
    };
    let exceptions = [
        action.has_threshold().then_some("For other calls, nobody approves the call itself."),
        (!action.reads_if.0.is_empty()).then_some("A call that the rule counts as reading needs no approval."),
    ];
    let exceptions = exceptions.into_iter().flatten().map(str::to_owned);
    let on_the_way = action.has_threshold().then(|| unavoidable_approvals(process, step, format)).flatten();
    on_the_way.into_iter().chain(action.tiers().map(sentence)).chain(exceptions).collect()
}

/// Names the approvals that lie on every route to a step. `None` if there are none.
fn unavoidable_approvals(process: &Process, step: &str, format: AnyFormat<'_>) -> Option<String> {
    let step = process.step_index(step)?;
    let is_unavoidable = |id: &&str| !following(process, [0], process.step_index(id)).contains(&step);
    let titles: Vec<_> =
        approvals(process).into_iter().filter(is_unavoidable).map(|id| format.titles().step(id)).collect();
    (!titles.is_empty()).then(|| format!("Every run goes through {} before this step.", list(&titles)))
}

fn missing_maximum(process: &Process, action: &ActionRule, format: AnyFormat<'_>) -> Option<String> {
    let is_upper_bound = |check: &&Check| matches!(check.relation, Relation::AtMost | Relation::Below);
    let bounds: Vec<_> = action.require.0.iter().filter(is_upper_bound).collect();
    let is_about_amount = |check: &&Check| is_upper_bound(check) || action.amount_at(&check.pointer).is_some();
    let is_lower_bound = |check: &Check| matches!(check.relation, Relation::AtLeast | Relation::Above);
    let is_fixed = action.require.0.iter().filter(is_about_amount).any(|it| it.path().is_none() && !is_lower_bound(it));
    let has_limit = action.limits.values().any(|limit| limit.sum.is_some() || limit.sums_money());
    if is_fixed || has_limit || (bounds.is_empty() && action.amounts().next().is_none()) {
        return None;
    }
    let (titles, agents) = (format.titles(), agent_steps(process));
    let set_by_agent = bounds.iter().filter_map(|check| {
        let (step, field) = split_path(check.path()?)?;
        let step = step.filter(|step| agents.contains(step))?;
        Some(format!(" An agent sets the {} in {}.", titles.field(field), titles.step(step)))
    });
    Some(format!("The amount has no fixed maximum.{}", set_by_agent.collect::<String>()))
}

fn conditions(action: &ActionRule, format: AnyFormat<'_>) -> Vec<String> {
    action.require.0.iter().map(|check| requirement(action, check, format)).collect()
}

fn limits(action: &ActionRule, format: AnyFormat<'_>) -> Vec<(String, String)> {
    action.limits.iter().map(|(name, limit)| (name.clone(), limit_sentences::sentence(action, limit, format))).collect()
}

fn of_tool(process: &Process, approved: &Approved, format: AnyFormat<'_>) -> String {
    let approvers: Vec<_> = approved.approvals.iter().map(|approval| approver(process, approval, format)).collect();
    let choice = if approved.values.is_empty() { ", but the agent chooses its values afterwards" } else { "" };
    format!("Each call needs {}{choice}.", list(&approvers))
}
