//! The script, model or workflow that does one claimed step.

use serde_json::Value;

use crate::agentd::Agentd;
use crate::answer::{Answer, Failure};
use crate::child::Children;
use crate::model::Conversation;
use crate::script::Script;
use crate::task::{Task, Usage};
use crate::tools::Caller;
use crate::worker::Worker;

const LIMITED: &str = "The bindings limit the tools of this process, but a workflow calls its tools without the journal.\n\
    Let a model or a script do this step.";

pub enum Executor<'a> {
    Script(&'a Script),
    Model(Box<Conversation<'a>>),
    Agentd(&'a Agentd, Value),
}

impl<'a> Executor<'a> {
    pub fn choose(worker: &'a Worker, task: &mut Task) -> Option<Self> {
        if let Some(agentd) = &worker.agentd
            && let Some(workflow) = task.claim.extensions.as_object_mut().and_then(|all| all.remove("workflow"))
        {
            return Some(Self::Agentd(agentd, workflow));
        }
        // It must be in no prompt. Each call gets a new one.
        if let Some(extensions) = task.claim.extensions.as_object_mut().filter(|_| worker.model.is_some()) {
            extensions.remove("receipt");
        }
        let model = worker.model.as_ref().map(|model| Self::Model(Box::new(Conversation::new(model))));
        model.or(worker.script.as_ref().map(Self::Script))
    }

    /// Leaves the text of the result in `result`, also if it is invalid.
    pub async fn execute(
        &mut self,
        task: &Task,
        children: &Children,
        caller: &Caller<'_>,
        result: &mut String,
    ) -> Result<Answer, Failure> {
        match self {
            Self::Script(script) => script.execute(task, children, caller, result).await,
            Self::Model(conversation) => Box::pin(conversation.execute(task, children, caller, result)).await,
            Self::Agentd(..) if caller.rules.exist() => Err(Failure::Escalate(LIMITED.to_owned())),
            Self::Agentd(agentd, workflow) => agentd.execute(workflow, task, children, result).await,
        }
    }

    /// Whether a new claim would lose a conversation in which the model has asked for tools.
    pub fn is_under_way(&self) -> bool {
        matches!(self, Self::Model(conversation) if conversation.has_asked_for_tools())
    }

    /// `None` unless it is a model.
    pub fn usage(&self) -> Option<Usage> {
        if let Self::Model(conversation) = self { Some(conversation.usage()) } else { None }
    }
}
