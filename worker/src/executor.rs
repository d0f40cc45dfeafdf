//! The script, model or workflow that does one claimed step.

use quorate_views::claim::Extensions;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::agentd::Agentd;
use crate::answer::{Failure, StepResult};
use crate::child::Children;
use crate::model::Conversation;
use crate::script::Script;
use crate::task::{Task, Usage};
use crate::tools::{Caller, Rules};
use crate::worker::Worker;
use crate::{exact, executing};

const NO_AGENT: &str = "The step needs output, evidence or a route, but its worker has no model and no script.\n\
    Its actions are made. Complete it, or return it to a worker that has one.";

pub enum Executor<'a> {
    Script(&'a Script),
    Model(Box<Conversation<'a>>),
    Agentd(&'a Agentd, Value),
    /// The worker has MCP tools, but no model and no script.
    OnlyActions,
}

impl<'a> Executor<'a> {
    pub fn choose(worker: &'a Worker, task: &mut Task) -> Option<Self> {
        let is_limited = Rules::of(task).exist();
        if let Some(agentd) = &worker.agentd
            && let Some(extensions) = task.claim.extensions.as_object_mut()
            && let Some(workflow) = extensions.remove(Extensions::WORKFLOW)
        {
            // The workflow then has no service of its own that could need it. Each call gets a new one.
            if is_limited {
                extensions.remove(Extensions::RECEIPT);
            }
            return Some(Self::Agentd(agentd, workflow));
        }
        // It must be in no prompt. Each call gets a new one.
        if let Some(extensions) = task.claim.extensions.as_object_mut().filter(|_| worker.model.is_some()) {
            extensions.remove(Extensions::RECEIPT);
        }
        let model = worker.model.as_ref().map(|model| Self::Model(Box::new(Conversation::new(model))));
        let executes_actions = worker.args.model.mcp_config.is_some() && Rules::of(task).execute_actions();
        model.or(worker.script.as_ref().map(Self::Script)).or(executes_actions.then_some(Self::OnlyActions))
    }

    /// Leaves the text of the result in `result`, also if it is invalid.
    pub async fn execute(
        &mut self,
        task: &mut Task,
        children: &Children,
        caller: &Caller<'_>,
        result: &mut String,
    ) -> Result<StepResult, Failure> {
        if caller.rules.execute_actions()
            && task.actions.is_none()
            && let Some(answer) = Box::pin(self.execute_actions(task, children, caller)).await?
        {
            return Ok(answer);
        }
        match self {
            Self::OnlyActions => Err(Failure::Escalate(NO_AGENT.to_owned())),
            Self::Script(script) => script.execute(task, children, caller, result).await,
            Self::Model(conversation) => Box::pin(conversation.execute(task, children, caller, result)).await,
            Self::Agentd(agentd, workflow) => Box::pin(agentd.execute(workflow, task, children, caller, result)).await,
        }
    }

    /// Returns the answer, unless the script, the model or the workflow has to go on.
    async fn execute_actions(
        &self,
        task: &mut Task,
        children: &Children,
        caller: &Caller<'_>,
    ) -> Result<Option<StepResult>, Failure> {
        match executing::execute_all(caller, children).await? {
            // It has `quorate actions make`.
            Some(_) if matches!(self, Self::Script(_)) => return Ok(None),
            Some(tool) => {
                return Err(Failure::Escalate(format!(
                    "The worker has no tool {tool}.\nAdd it to --mcp-config and --tool, or leave this step to another worker with \
                     --step. Then return the step."
                )));
            }
            None => (),
        }
        let actions = caller.list_actions().await?;
        if !executing::needs_agent(task) {
            return Ok(Some(executing::answer(task, &actions)));
        }
        task.actions = RawValue::from_string(exact::to_string(&actions)).ok();
        Ok(None)
    }

    /// Whether a new claim would lose a conversation in which the model has asked for tools.
    pub fn is_under_way(&self, caller: &Caller<'_>) -> bool {
        matches!(self, Self::Model(conversation) if conversation.has_asked_for_tools() || caller.has_proposals())
    }

    /// Returns the model's usage, or `None` if the executor is no model.
    pub fn usage(&self) -> Option<Usage> {
        if let Self::Model(conversation) = self { Some(conversation.usage()) } else { None }
    }
}
