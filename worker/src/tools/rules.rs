//! What the bindings say about the tools of a step: `extensions.tools` of its claim. The server enforces them.

use serde::Deserialize;
use serde_json::{Map, Value};

use super::actions::OpenAction;
use super::key_argument;
use super::servers::Tool;
use crate::task::Task;

#[derive(Default)]
pub struct Rules(pub Value);

impl Rules {
    pub fn of(task: &Task) -> Self {
        Self(task.claim.extensions["tools"].clone())
    }

    pub fn exist(&self) -> bool {
        self.0.is_object()
    }

    pub fn have_actions(&self) -> bool {
        self.0["actions"].is_object()
    }

    /// Whether a call of this tool becomes an action, unless it only reads.
    pub fn propose(&self, tool: &str) -> bool {
        self.0["actions"]["propose"][tool].is_object()
    }

    /// The steps that approve the actions of a tool.
    pub fn approvals(&self, tool: &str) -> Vec<&str> {
        let rule = &self.0["actions"]["propose"][tool];
        let tiers = rule["approvals"].as_object().into_iter().flatten().map(|(id, _)| id.as_str());
        rule["approval"].as_str().into_iter().chain(tiers).collect()
    }

    /// Such a step makes no other call that may write.
    pub fn make_actions(&self) -> bool {
        self.0["actions"]["make"].is_array()
    }

    pub fn open_actions(&self) -> Vec<OpenAction> {
        Vec::deserialize(&self.0["actions"]["make"]).unwrap_or_default()
    }

    /// Whether a rule has a field that only a server with `quorate-outcomes-1` knows.
    pub fn need_outcomes(&self) -> bool {
        let mut rules = self.0["only"].as_object().into_iter().flat_map(Map::values);
        self.have_actions()
            || rules.any(|rule| ["success", "required", "key_argument"].iter().any(|field| rule.get(field).is_some()))
    }

    pub fn name_server(&self, server: &str) -> bool {
        let lists = [&self.0["only"], &self.0["actions"]["propose"]].into_iter().filter_map(Value::as_object);
        lists.flat_map(Map::keys).any(|tool| tool.rsplit_once('/').is_some_and(|(own, _)| own == server))
    }

    /// Whether a failed call is made again without a person.
    pub fn is_repeatable(&self, tool: &str) -> bool {
        self.0["only"][tool]["repeatable"] == true || self.0["writes"][tool] == false || self.allow_reads(tool)
    }

    pub fn key_argument(&self, tool: &str) -> Option<&str> {
        let rules = if self.propose(tool) { &self.0["actions"]["propose"] } else { &self.0["only"] };
        rules[tool]["key_argument"].as_str()
    }

    /// Whether the step can make those calls of an action's tool that only read.
    fn allow_reads(&self, tool: &str) -> bool {
        let has_reads = self.0["actions"]["reads"].as_array().is_some_and(|tools| tools.iter().any(|own| own == tool));
        has_reads && (self.propose(tool) || !self.0["only"].is_object())
    }

    /// Whether the step lacks this tool, so that an agent should not be told of it.
    pub fn withhold(&self, tool: &Tool) -> bool {
        let path = tool.path();
        match self.0["only"].as_object() {
            _ if self.make_actions() && self.may_write(tool) => true,
            _ if self.propose(&path) || self.allow_reads(&path) => false,
            Some(only) => !only.contains_key(&path),
            None => self.exist() && self.may_write(tool),
        }
    }

    /// For the log: how to give a step a tool that it lacks only because the tool is not marked as reading.
    pub fn advice_on_missing_hint(&self, tool: &Tool, step: &str) -> Option<String> {
        let path = tool.path();
        let is_unmarked = !tool.says_it_reads() && self.0["writes"][&path].is_null();
        (is_unmarked && self.withhold(tool) && !self.0["only"].is_object()).then(|| {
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
    pub fn definitions(&self) -> Option<&Map<String, Value>> {
        self.0["actions"]["definitions"].as_object()
    }

    /// Whether a definition can have the tool's destination.
    pub fn bind_destinations(&self) -> bool {
        self.0["actions"]["bindsDestinations"] == true
    }

    /// Whether the step goes on because a person has answered about a call, and not because she has returned it.
    pub fn follow_settlement(&self) -> bool {
        self.0["actions"]["followsSettlement"] == true
    }

    fn may_write(&self, tool: &Tool) -> bool {
        self.0["writes"][tool.path()].as_bool().unwrap_or(!tool.says_it_reads())
    }

    /// The schema of the arguments that an agent chooses.
    pub fn schema(&self, tool: &Tool) -> Map<String, Value> {
        let mut schema = Value::Object((*tool.definition.input_schema).clone());
        if let Some(pointer) = self.key_argument(&tool.path()) {
            key_argument::hide(&mut schema, pointer);
        }
        schema.as_object_mut().map(std::mem::take).unwrap_or_default()
    }
}
