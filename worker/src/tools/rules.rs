//! What the bindings say about the tools of a step: `extensions.tools` of its claim. The server enforces them.

use agentprocess::json::{self, Object};
use quorate_views::OrderedMap;
use quorate_views::claim::{OpenAction, StepActions, StepTools};
use quorate_views::tool_rule::ToolRuleView;
use serde_json::{Map, Value};

use super::filter::matches_any;
use super::key_argument;
use super::servers::Tool;
use crate::task::Task;

#[derive(Clone, Default)]
pub struct Rules {
    /// `None` if the bindings of the process have no rules for tools.
    step: Option<StepTools>,
    /// Patterns of the writing tools that the options give to such a process.
    granted: Vec<String>,
}

impl Rules {
    pub fn new(step: Option<StepTools>) -> Self {
        Self { step, granted: Vec::new() }
    }

    pub fn of(task: &Task) -> Self {
        Self::new(task.claim.known_extensions.tools.clone())
    }

    #[must_use]
    pub fn with_granted(self, granted: Vec<String>) -> Self {
        Self { granted, ..self }
    }

    fn only(&self) -> Option<&OrderedMap<ToolRuleView>> {
        self.step.as_ref()?.only.as_ref()
    }

    fn actions(&self) -> Option<&StepActions> {
        self.step.as_ref()?.actions.as_ref()
    }

    fn tool_rule(&self, tool: &str) -> Option<&ToolRuleView> {
        self.only()?.get(tool)
    }

    fn proposal_rule(&self, tool: &str) -> Option<&ToolRuleView> {
        self.actions()?.propose.get(tool)
    }

    /// `None` if the bindings leave it to the hint of the tool.
    fn writes(&self, tool: &str) -> Option<bool> {
        self.step.as_ref()?.writes.get(tool).copied()
    }

    pub fn exist(&self) -> bool {
        self.step.is_some()
    }

    pub fn have_actions(&self) -> bool {
        self.actions().is_some()
    }

    /// Whether a call of this tool becomes an action, unless it only reads.
    pub fn requires_proposal(&self, tool: &str) -> bool {
        self.proposal_rule(tool).is_some()
    }

    /// The steps that approve the actions of a tool.
    pub fn approvals(&self, tool: &str) -> Vec<&str> {
        let Some(rule) = self.proposal_rule(tool) else { return Vec::new() };
        let tiers = rule.approvals.json().and_then(json::Value::as_object).into_iter().flat_map(Object::iter);
        rule.approval.as_str().into_iter().chain(tiers.map(|(id, _)| id)).collect()
    }

    /// Whether the step makes approved actions. Such a step makes no other call that may write.
    pub fn execute_actions(&self) -> bool {
        self.actions().is_some_and(|actions| actions.execute.is_some())
    }

    pub fn open_actions(&self) -> Vec<OpenAction> {
        self.actions().and_then(|actions| actions.execute.clone()).unwrap_or_default()
    }

    pub fn name_server(&self, server: &str) -> bool {
        let lists = self.only().into_iter().chain(self.actions().map(|actions| &actions.propose));
        lists.flat_map(OrderedMap::iter).any(|(tool, _)| tool.rsplit_once('/').is_some_and(|(own, _)| own == server))
    }

    /// Whether a failed call is made again without a person.
    pub fn is_repeatable(&self, tool: &str) -> bool {
        self.tool_rule(tool).is_some_and(|rule| rule.repeatable.get() == Some(true))
            || self.writes(tool) == Some(false)
            || self.allow_reads(tool)
    }

    pub fn key_argument(&self, tool: &str) -> Option<&str> {
        self.proposal_rule(tool).or_else(|| self.tool_rule(tool))?.key_argument.as_deref()
    }

    /// Whether the step can make those calls of an action's tool that only read.
    fn allow_reads(&self, tool: &str) -> bool {
        let has_reads = self.actions().is_some_and(|actions| actions.reads.iter().any(|own| own == tool));
        has_reads && (self.requires_proposal(tool) || self.only().is_none())
    }

    /// Whether the step lacks this tool, so that an agent should not be told of it.
    pub fn withhold(&self, tool: &Tool) -> bool {
        let path = tool.path();
        match self.only() {
            _ if self.execute_actions() && self.may_write(tool) => true,
            _ if self.requires_proposal(&path) || self.allow_reads(&path) => false,
            Some(only) => only.get(&path).is_none(),
            None => self.may_write(tool) && (self.exist() || !matches_any(&self.granted, &path)),
        }
    }

    /// Why a process without rules cannot call this tool. With rules, the server refuses the call.
    pub fn refusal(&self, tool: &Tool) -> Option<String> {
        (!self.exist() && self.withhold(tool)).then(|| {
            format!(
                "{0} may write, and the process has no rule for it. An owner can add it to actions or tools in the bindings. \
                 A worker also gives it to each process with --tool {0}",
                tool.path()
            )
        })
    }

    /// Returns advice for the log if a step lacks a tool only because the tool is not marked as reading.
    pub fn advice_on_missing_hint(&self, tool: &Tool, step: &str) -> Option<String> {
        let path = tool.path();
        let is_unmarked = tool.read_only_hint() != Some(true) && self.writes(&path).is_none();
        (is_unmarked && self.withhold(tool) && self.only().is_none()).then(|| {
            format!(
                "{path} has no readOnlyHint, so it counts as writing, and the step {step} does not have it. If it only reads, set \
                 readOnlyHint: true in its server, or add this to the bindings: tools: {{ {step}: {{ {path}: {{ writes: false }} }} }}"
            )
        })
    }

    /// Whether the server must accept a call first. It also records an attempt to call a withheld tool.
    pub fn need_permission(&self, tool: &Tool) -> bool {
        self.may_write(tool) || self.withhold(tool)
    }

    /// The tool, if a call must fit its schema. The server must see each attempt to call a withheld tool, so that is not checked.
    pub fn tool_to_check<'a>(&self, tool: &'a Tool) -> Option<&'a Tool> {
        (self.may_write(tool) && self.exist() && !self.withhold(tool)).then_some(tool)
    }

    /// The definitions that the run has recorded, by tool. `None` if the server takes none.
    pub fn definitions(&self) -> Option<&Object> {
        self.actions()?.definitions.as_ref()
    }

    /// Whether a definition can have the tool's destination.
    pub fn bind_destinations(&self) -> bool {
        self.actions().is_some_and(|actions| actions.binds_destinations)
    }

    /// Whether the step goes on because a person has answered about a call, and not because she has returned it.
    pub fn follow_reconciliation(&self) -> bool {
        self.actions().is_some_and(|actions| actions.follows_reconciliation)
    }

    fn may_write(&self, tool: &Tool) -> bool {
        self.writes(&tool.path()).unwrap_or(!tool.only_reads())
    }

    /// The schema of the arguments that an agent chooses.
    pub fn schema(&self, tool: &Tool) -> Map<String, Value> {
        let mut schema = Value::Object((*tool.definition.input_schema).clone());
        if let Some(pointer) = self.key_argument(&tool.path()) {
            key_argument::hide(&mut schema, pointer);
        }
        schema.as_object_mut().map_or_default(std::mem::take)
    }
}
