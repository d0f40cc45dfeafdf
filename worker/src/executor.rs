//! The script, model or workflow that does one claimed step.

use serde_json::Value;

use crate::agentd::Agentd;
use crate::answer::{Answer, Failure};
use crate::child::Children;
use crate::model::Conversation;
use crate::script::Script;
use crate::task::{Task, Usage};
use crate::worker::Worker;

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
        let model = worker.model.as_ref().map(|model| Self::Model(Box::new(Conversation::new(model))));
        model.or(worker.script.as_ref().map(Self::Script))
    }

    /// Leaves the text of the result in `result`, also if it is invalid.
    pub async fn execute(&mut self, task: &Task, children: &Children, result: &mut String) -> Result<Answer, Failure> {
        match self {
            Self::Script(script) => script.execute(task, children, result).await,
            Self::Model(conversation) => Box::pin(conversation.execute(task, children, result)).await,
            Self::Agentd(agentd, workflow) => agentd.execute(workflow, task, children, result).await,
        }
    }

    /// `None` unless it is a model.
    pub fn usage(&self) -> Option<Usage> {
        if let Self::Model(conversation) = self { Some(conversation.usage()) } else { None }
    }
}
