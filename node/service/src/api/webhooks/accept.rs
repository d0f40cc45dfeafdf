//! Starts the run or sends the event of a verified delivery.

use agentprocess::json::{self, Object, Value};
use futures_util::future::BoxFuture;
use quorate_proto::bindings::InboundAction;
use quorate_proto::webhooks::WebhookId;
use quorate_proto::{Caller, Code, Query, QueryAnswer, Refusal, RunId};
use quorate_statemachine::shard::data::hex;
use quorate_statemachine::shard::refuse::run_not_found;
use sha2::{Digest as _, Sha512};

use super::body::{self, Content};
use super::{Accepted, Verified};
use crate::api::calls::arguments::Arguments;
use crate::api::calls::call::Call;
use crate::api::envelope::retry;
use crate::api::lists::query::QUERY_LIMIT;
use crate::api::{Api, ToolId, tools};

impl Api {
    /// A refused delivery leaves its id free. After `retry`, it may have taken effect.
    pub fn accept_delivery(&self, delivery: Verified) -> BoxFuture<'_, Result<Accepted, Refusal>> {
        Box::pin(async move {
            let (id, outcome) = match body::read(&delivery) {
                Ok((id, content)) => {
                    let outcome = self.deliver_once(&delivery, &id, content).await;
                    (Some(id), outcome)
                }
                Err(refusal) => (None, Err(refusal)),
            };
            self.log_verified(delivery, id, &outcome).await;
            outcome
        })
    }

    async fn deliver_once(
        &self,
        delivery: &Verified,
        id: &str,
        content: Result<Content, Refusal>,
    ) -> Result<Accepted, Refusal> {
        let WebhookId { org, process, name } = &delivery.request.webhook;
        // Longer than the request ids of clients, so that nobody can use it first and so suppress a delivery.
        let request = format!("webhook:{}", hex(&Sha512::digest(format!("{process}/{name}/{id}"))));
        let refusal = match content {
            Ok(content) => match self.deliver(delivery, &content, &request).await {
                Ok(run) => return Ok(Accepted::Run(run)),
                Err(refusal) => for_sender(refusal, &delivery.binding.action, content.absent),
            },
            Err(refusal) => refusal,
        };
        // The first delivery may be the cause of the refusal: its event has ended the run, for example.
        if refusal.code != Code::Retry && self.has_taken_effect(org, request).await? {
            return Ok(Accepted::Repeated);
        }
        Err(refusal)
    }

    async fn deliver(&self, delivery: &Verified, content: &Content, request: &str) -> Result<RunId, Refusal> {
        let caller = &delivery.caller;
        let process = delivery.request.webhook.process.as_str();
        let mut arguments = Object::new();
        let (event, run): (&String, RunId) = match &delivery.binding.action {
            InboundAction::Start => {
                arguments.set("process", process).set("inputs", content.fields.clone());
                let view = self.call_as_trigger(caller, ToolId::StartRun, arguments, request, None).await?;
                let run = body::at(&view, "/run/id").and_then(|id| id.as_str()?.parse().ok());
                return run.ok_or_else(|| retry("the answer names no run"));
            }
            InboundAction::EventByKey { name, .. } => {
                (name, self.run_by_key(caller, process, &content.target, false).await?)
            }
            InboundAction::EventByRun { name, .. } => (name, content.target.parse().map_err(|_| run_not_found())?),
        };
        arguments.set("runId", run.to_string()).set("name", event.as_str()).set("data", content.fields.clone());
        self.call_as_trigger(caller, ToolId::SendEvent, arguments, request, None).await?;
        Ok(run)
    }

    /// Calls a tool with a request id of any length, and returns its `data`. `shard` chooses the shard of a new run.
    pub(crate) async fn call_as_trigger(
        &self,
        caller: &Caller,
        tool: ToolId,
        mut arguments: Object,
        request: &str,
        shard: Option<u16>,
    ) -> Result<Value, Refusal> {
        let known = tools().iter().find(|known| known.id == tool).ok_or_else(|| retry("no such tool"))?;
        arguments.set("requestId", "trigger");
        let arguments = Arguments::parse(known, &self.settings, arguments.to_string().as_bytes())?;
        let call = Call {
            caller: caller.clone(),
            tool,
            arguments: arguments.with_request_id(request),
            public_url: self.settings.public_url.clone(),
            shard,
        };
        let answer = self.unless_removed(self.route(call)).await?;
        match answer.refusal() {
            Some(refusal) => Err(refusal),
            None => json::parse(answer.data().as_bytes(), json::DEPTH_MAX).map_err(|error| retry(&error.message)),
        }
    }

    async fn has_taken_effect(&self, org: &str, request: String) -> Result<bool, Refusal> {
        let query = Query::RequestRecorded { org: org.to_owned(), request };
        let response = self.query_groups(self.all_shards().await?.into_iter().collect(), &query, QUERY_LIMIT).await;
        let is_recorded = response.answers.contains(&QueryAnswer::RequestUsed(true));
        if is_recorded || response.unanswered.is_empty() {
            return Ok(is_recorded);
        }
        Err(Refusal::new(Code::Retry, "A shard does not answer. Send the delivery again later."))
    }
}

/// Puts the refusal of a tool into words for a sender. They name no run, because the latest deliveries outlive runs.
fn for_sender(mut refusal: Refusal, action: &InboundAction, absent: Vec<String>) -> Refusal {
    let conflict = match (refusal.code, action) {
        (Code::Retry, _) => {
            refusal.message = refusal.message.replace("call with the same requestId", "delivery");
            return refusal;
        }
        (Code::Invalid | Code::NotAccepted, _) => {
            refusal.issues.extend(absent);
            let message = "The fields do not fit the process. Correct the body or the bindings.";
            return Refusal::new(Code::Invalid, message).with_issues(refusal.issues);
        }
        (Code::Conflict | Code::Stale, InboundAction::Start) => "An open run has the same key. It must end first.",
        (Code::NotFound | Code::Forbidden, InboundAction::Start) => "The process is retired, or not published yet.",
        (_, InboundAction::EventByKey { .. }) => "No open run of this process has this key.",
        (_, InboundAction::EventByRun { .. }) => "No open run of this process has this id.",
    };
    Refusal::new(Code::Conflict, conflict)
}
