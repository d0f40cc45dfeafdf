//! The actions of one claim: those that it has proposed, and those that it makes (ACTIONS).

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::Ordering;
use std::sync::{MutexGuard, PoisonError};

use quorate_views::Raw;
use quorate_views::actions::{Action, Definition};
use quorate_views::call_reply::Proposed;
use quorate_views::claim::OpenAction;
use rmcp::model::CallToolResult;
use serde::Serialize;
use serde_json::{Value, json};

use super::caller::{CallReply, Caller, Request, RequestedCall};
use super::definition;
use super::outcome::{CallResult, Outcome};
use super::rules::Rules;
use super::servers::Tool;
use crate::answer::Failure;
use crate::views;

/// Maximum size of the whole results of a claim. The server lists only the start of each.
const RESULTS_BYTES_MAX: usize = 1 << 20;
const FIELDS_FOR_PAGES: [&str; 3] = [Action::SHOW, Action::HEADLINE, Action::NAMES];

/// An item of `quorate_actions`. Agents get its JSON, with the fields that the worker does not know.
#[derive(Clone, Serialize)]
#[serde(transparent)]
pub struct ListedAction {
    #[serde(skip)]
    pub view: Action,
    json: Value,
}

impl ListedAction {
    pub(super) fn new(json: Value) -> Self {
        Self { view: views::lenient(&json), json }
    }
}

pub(super) struct Actions {
    /// The proposals as `quorate_actions` lists them, for work without a server.
    proposals: Vec<ListedAction>,
    last_number: u32,
    open: VecDeque<OpenAction>,
    results: BTreeMap<u32, String>,
    results_bytes: usize,
    last_answer: Option<Box<CallToolResult>>,
}

impl Actions {
    pub(super) fn new(rules: &Rules) -> Self {
        let open = rules.open_actions().into();
        Self {
            proposals: Vec::new(),
            last_number: 0,
            open,
            results: BTreeMap::new(),
            results_bytes: 0,
            last_answer: None,
        }
    }
}

impl Caller<'_> {
    fn actions(&self) -> MutexGuard<'_, Actions> {
        self.actions.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a proposal. Without an answer of a server, it gets the next number.
    pub(super) fn note_proposal(&self, call: &RequestedCall, proposed: Option<Proposed>) -> CallReply {
        let actions = &mut *self.actions();
        let proposed = proposed.unwrap_or(Proposed { action: actions.last_number + 1, is_done: false });
        actions.last_number = proposed.action;
        if !actions.proposals.iter().any(|known| known.view.action == proposed.action) {
            let (action, tool, arguments) = (proposed.action, call.tool, &call.arguments);
            actions.proposals.push(ListedAction::new(json!({
                Action::ACTION: action, Action::TOOL: tool, Action::ARGUMENTS: arguments,
                Action::PROPOSED_IN: self.place.step, Action::STATE: "proposed",
            })));
        }
        CallReply::Proposed(proposed)
    }

    /// A run keeps the first definition of each tool, so a long list of proposals sends it once.
    pub(super) fn needs_definition(&self, tool: &str) -> bool {
        self.rules.requires_proposal(tool)
            && self.rules.definitions().is_some_and(|recorded| recorded.get(tool).is_none())
            && self.actions().proposals.iter().all(|proposal| proposal.view.tool != tool)
    }

    async fn has_secrets(&self, action: u32) -> Result<bool, Failure> {
        Ok(self
            .list_actions()
            .await?
            .iter()
            .any(|listed| listed.view.action == action && !listed.view.secrets.is_empty()))
    }

    pub fn has_proposals(&self) -> bool {
        !self.actions().proposals.is_empty()
    }

    /// Takes back one proposal, or all. Returns why that is refused.
    pub async fn withdraw(&self, action: Option<u32>) -> Result<Option<String>, Failure> {
        let is_meant = |proposal: &ListedAction| action.is_none_or(|action| proposal.view.action == action);
        if !self.actions().proposals.iter().any(is_meant) {
            return Ok(action.map(|action| format!("You have not proposed action {action}, or have withdrawn it.")));
        }
        if let Some(refusal) = self.journal.withdraw(action).await? {
            return Ok(Some(refusal));
        }
        if let Some(replay) = self.replay {
            replay.withdraw(action);
        }
        self.actions().proposals.retain(|proposal| !is_meant(proposal));
        Ok(None)
    }

    /// Starts a program's try, in which the same call twice is two effects.
    pub async fn start_program(&self) -> Result<(), Failure> {
        self.start_try(true).await
    }

    /// Starts a workflow's try, in which the same call twice is one effect, since agentd repeats calls by itself.
    pub async fn start_workflow(&self) -> Result<(), Failure> {
        self.start_try(false).await
    }

    /// The work starts from its beginning, and may propose other calls now, or none.
    async fn start_try(&self, is_program: bool) -> Result<(), Failure> {
        self.journal.start_try(is_program);
        self.withdraw(None).await?.map_or(Ok(()), |refusal| Err(Failure::Escalate(refusal)))
    }

    /// The actions that this step proposes or makes, with their states and results.
    pub async fn list_actions(&self) -> Result<Vec<ListedAction>, Failure> {
        let listed = if self.rules.have_actions() { self.journal.actions().await? } else { None };
        let actions = self.actions();
        let mut listed = listed.unwrap_or_else(|| actions.proposals.clone());
        listed.retain(|ListedAction { view, .. }| {
            view.executed_in == self.place.step || (view.proposed_in == self.place.step && view.state == "proposed")
        });
        for ListedAction { view, json } in &mut listed {
            let Value::Object(fields) = json else { continue };
            fields.retain(|name, _| !FIELDS_FOR_PAGES.contains(&name.as_str()));
            if let Some(whole) = actions.results.get(&view.action) {
                fields.insert(Action::RESULT.into(), whole.as_str().into());
                fields.shift_remove(Action::RESULT_CUT);
                view.result = Raw::new(Some(whole.clone()));
                view.result_cut = false;
            }
        }
        Ok(listed)
    }

    /// What the tool of the last action has answered, with images and the like.
    pub fn take_last_answer(&self) -> Option<Box<CallToolResult>> {
        self.actions().last_answer.take()
    }

    /// Returns the open actions in their order. Only a live run has any.
    pub fn open_actions(&self) -> Vec<OpenAction> {
        self.actions().open.iter().filter(|_| self.is_live()).cloned().collect()
    }

    /// Makes the first of the open actions. `listed` is its tool, unless a program makes it. Fails unless the next one may follow.
    pub async fn execute<F>(
        &self,
        OpenAction { action, tool }: &OpenAction,
        listed: Option<&Tool>,
        send: impl FnOnce(Request) -> F,
    ) -> Result<(), Failure>
    where
        F: Future<Output = CallResult>,
    {
        // A long list would outlast --drain, and the stop would then cut a call.
        if self.is_draining.is_some_and(|flag| flag.load(Ordering::Relaxed)) {
            return Err(Failure::temporary(format!("The worker was stopped before action {action}.")));
        }
        let recorded =
            self.rules.definitions().and_then(|definitions| definitions.get(tool)).cloned().map(views::to_value);
        let schema = listed.map(|listed| definition::hash_for_execution(listed, recorded.as_ref()));
        let is_bound = recorded.is_some_and(|recorded| recorded[Definition::DESTINATION].is_string());
        let destination = listed.filter(|_| is_bound).and_then(|listed| listed.destination.as_deref());
        if let Some((permit, arguments)) = self.journal.begin_action(*action, schema, destination).await? {
            let call = RequestedCall { tool, arguments, may_write: true, listed };
            let result = self.send(&call, Some(&permit), permit.key_argument.as_deref(), send).await?;
            // The server has kept the step with the agents, so it allows a repeat.
            if result.outcome != Outcome::Done {
                // An error can quote the arguments, and the note goes into logs and lists.
                let has_secrets = Box::pin(self.has_secrets(*action)).await?;
                let cause = if has_secrets { "The run's record has its answer." } else { &result.text };
                let note = format!("The call of {tool} is repeated:\n{cause}");
                return Err(Failure::Temporary { note, pause: result.pause });
            }
            let actions = &mut *self.actions();
            actions.last_answer = result.answer;
            if !result.is_cut && actions.results_bytes + result.text.len() <= RESULTS_BYTES_MAX {
                actions.results_bytes += result.text.len();
                actions.results.insert(*action, result.text);
            }
        }
        self.actions().open.pop_front();
        Ok(())
    }
}
