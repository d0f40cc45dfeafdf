//! Starts the run or sends the event of a verified delivery.

use std::time::Duration;

use agentprocess::json::{self, Object, Value};
use futures_util::future::BoxFuture;
use quorate_model::inbound::{self, Content, Delivery, Inputs, Intent, Request};
use quorate_proto::ask;
use quorate_proto::bindings::InboundAction;
use quorate_proto::inbound::InboundMode;
use quorate_proto::released_texts::SAME_CALL;
use quorate_proto::webhooks::WebhookId;
use quorate_proto::{Caller, Code, GroupId, Refusal, RunId};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::{bindings, read};
use quorate_statemachine::shard::data::hex;
use quorate_statemachine::shard::refuse::run_not_found;
use quorate_views::View as _;
use quorate_views::run::RunAnswer;
use sha2::{Digest as _, Sha512};
use tokio::time::Instant;

use super::{Accepted, VerifiedRequest};
use crate::api::calls::arguments::Arguments;
use crate::api::calls::call::ApiCall;
use crate::api::envelope::retry;
use crate::api::lists::query::QUERY_LIMIT;
use crate::api::{Api, ToolId, tools};

/// After this time, no further element of a list begins.
const LIST_TIME_LIMIT: Duration = Duration::from_mins(1);

/// What became of a delivery.
pub(super) struct Outcome {
    pub(super) id: Option<String>,
    pub(super) result: Result<Accepted, Refusal>,
    /// The note of the delivery, from [`Content::note`].
    pub(super) note: Option<String>,
}

impl Api {
    /// A refused delivery leaves its id free. After `retry`, it may have taken effect.
    ///
    /// The elements of a list are delivered in their order. If one is refused, so is the request, but the others have taken effect.
    pub fn accept_delivery(&self, verified: VerifiedRequest) -> BoxFuture<'_, Result<Accepted, Refusal>> {
        Box::pin(async move {
            let WebhookId { org, process, .. } = &verified.request.webhook;
            let declared = |catalog: &GroupState| {
                let key = bindings::rules(catalog, org, process)?.and_then(|row| row.rules.key);
                read::latest(catalog, org, process).map(|latest| (latest, key))
            };
            let (latest, key) = self.read(GroupId::Catalog, declared).await?;
            let inputs = Inputs { fields: latest.as_ref().map(|latest| &latest.process.inputs), key: key.as_deref() };
            let (deliveries, is_list) =
                match inbound::read(&verified.binding, inputs, &verified.request.headers, verified.body()) {
                    Request::Challenge(text) => return Ok(Accepted::Challenge(text)),
                    Request::One(delivery) => (vec![delivery], false),
                    Request::Several(deliveries) => (deliveries, true),
                };
            let deadline = Instant::now() + LIST_TIME_LIMIT;
            let mut outcomes: Vec<Outcome> = Vec::new();
            for Delivery { id, wish } in deliveries {
                let note = if let Intent::Act(content) = &wish { content.note() } else { None };
                let result = if Instant::now() < deadline {
                    Box::pin(self.deliver_once(&verified, id.as_deref(), wish)).await
                } else {
                    Err(Refusal::new(Code::Retry, "The list took too long. Send it again for the other elements."))
                };
                // A later element must not overtake one that is still to come.
                let is_unknown = result.as_ref().is_err_and(|refusal| refusal.code == Code::Retry);
                outcomes.push(Outcome { id, result, note });
                if is_unknown {
                    break;
                }
            }
            self.log_verified(&verified, &outcomes).await;
            let mut outcomes = outcomes.into_iter().map(|outcome| outcome.result);
            if is_list { of_list(outcomes) } else { outcomes.next().unwrap_or_else(|| Err(retry("no outcome"))) }
        })
    }

    async fn deliver_once(
        &self,
        verified: &VerifiedRequest,
        id: Option<&str>,
        wish: Intent,
    ) -> Result<Accepted, Refusal> {
        let WebhookId { org, process, name } = &verified.request.webhook;
        let mut ignores_conflict = verified.binding.options.ignores_conflicts;
        let delivery = format!("{process}/{name}/{}", id.unwrap_or_default());
        let request = request_id(&delivery);
        let refusal = match wish {
            Intent::Ignored(reason) => return Ok(Accepted::Ignored(reason)),
            Intent::Act(_) if verified.request.test && verified.mode() == Some(InboundMode::Live) => {
                Refusal::new(Code::Invalid, "This webhook has mode: live. Remove mode=test from the URL.")
            }
            Intent::Act(_) if self.was_test_of_earlier_release(org, &delivery).await? => return Ok(Accepted::Repeated),
            Intent::Act(content) => match self.deliver(verified, &content, &request).await {
                Ok(accepted) => return Ok(accepted),
                Err(refusal) => {
                    ignores_conflict &= !is_retired(refusal.code, &verified.binding.action);
                    for_sender(refusal, &verified.binding.action, content.absent)
                }
            },
            Intent::Invalid(refusal) => refusal,
        };
        // The first delivery may be the cause of the refusal: its event has ended the run, for example.
        if refusal.code != Code::Retry && id.is_some() && self.has_taken_effect(org, request).await? {
            return Ok(Accepted::Repeated);
        }
        if ignores_conflict && refusal.code == Code::Conflict {
            return Ok(Accepted::Ignored(refusal.message));
        }
        Err(refusal)
    }

    /// Release 0.3.0 gave a delivery to `?mode=test` another request id. Usually, this asks only the home shard of that id.
    async fn was_test_of_earlier_release(&self, org: &str, delivery: &str) -> Result<bool, Refusal> {
        let request = request_id(&format!("test {delivery}"));
        Ok(self.is_used_at_home((org, &request)).await? && self.has_taken_effect(org, request).await?)
    }

    /// A run that a delivery names by its id has its own mode. It is not found if the bindings or the URL choose the other one.
    async fn is_for_test_run(&self, delivery: &VerifiedRequest, content: &Content) -> Result<bool, Refusal> {
        let chosen = delivery.mode().map(|mode| mode == InboundMode::Test);
        if !matches!(delivery.binding.action, InboundAction::EventByRun { .. }) {
            return Ok(chosen.unwrap_or(false));
        }
        let run = self.find_run(&delivery.caller, content.target.parse().map_err(|_| run_not_found())?).await?;
        let is_test = run.mode == "test";
        if chosen.is_none_or(|chosen| chosen == is_test) { Ok(is_test) } else { Err(run_not_found()) }
    }

    async fn deliver(&self, delivery: &VerifiedRequest, content: &Content, request: &str) -> Result<Accepted, Refusal> {
        let test = self.is_for_test_run(delivery, content).await?;
        if content.is_test_only && !test {
            return Ok(Accepted::Ignored(inbound::TEST_IGNORED.to_owned()));
        }
        let caller = &delivery.caller;
        let process = delivery.request.webhook.process.as_str();
        let mut arguments = Object::new();
        let (event, run): (&String, RunId) = match &delivery.binding.action {
            InboundAction::Start => {
                arguments.set("process", process).set("inputs", content.fields.clone());
                if test {
                    arguments.set("mode", "test");
                }
                let view = self.call_as_trigger(caller, ToolId::StartRun, arguments, request, None).await?;
                let run = RunAnswer::from_json(&view).ok().and_then(|view| view.run.id.parse().ok());
                return run.map(Accepted::Run).ok_or_else(|| retry("the answer names no run"));
            }
            InboundAction::EventByKey { name, .. } => {
                (name, self.run_by_key(caller, process, &content.target, test).await?)
            }
            InboundAction::EventByRun { name, .. } => (name, content.target.parse().map_err(|_| run_not_found())?),
        };
        arguments.set("runId", run.to_string()).set("name", event.as_str()).set("data", content.fields.clone());
        self.call_as_trigger(caller, ToolId::SendEvent, arguments, request, None).await?;
        Ok(Accepted::Run(run))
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
        let call = ApiCall {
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
        let query = ask::RequestRecorded { org: org.to_owned(), request };
        let response = self.query_groups(self.all_shards().await?.into_iter().collect(), query, QUERY_LIMIT).await;
        let is_recorded = response.answers.contains(&true);
        if is_recorded || response.unanswered.is_empty() {
            return Ok(is_recorded);
        }
        Err(Refusal::new(Code::Retry, "A shard does not answer. Send the delivery again later."))
    }
}

/// Derives a delivery's request id. It is longer than those of clients, so that nobody can use it first and suppress the delivery.
fn request_id(delivery: &str) -> String {
    format!("webhook:{}", hex(&Sha512::digest(delivery)))
}

/// The refusal of a list has an issue for each refused element, and the code of the last one.
fn of_list(outcomes: impl Iterator<Item = Result<Accepted, Refusal>>) -> Result<Accepted, Refusal> {
    let (mut accepted, mut issues, mut code) = (Vec::new(), Vec::new(), None);
    for (index, outcome) in outcomes.enumerate() {
        match outcome {
            Ok(outcome) => accepted.push(outcome),
            Err(refusal) => {
                issues.push(format!("element {index}: {}", super::log::reason(&refusal)));
                code = Some(refusal.code);
            }
        }
    }
    let message = "Not all elements were delivered. If you send the list again, each takes effect once.";
    code.map_or(Ok(Accepted::Several(accepted)), |code| Err(Refusal::new(code, message).with_issues(issues)))
}

/// Whether the refusal of a tool means that the process starts no runs.
fn is_retired(code: Code, action: &InboundAction) -> bool {
    matches!((code, action), (Code::NotFound | Code::Forbidden, InboundAction::Start))
}

/// Puts the refusal of a tool into words for a sender. They name no run, because the latest deliveries outlive runs.
fn for_sender(mut refusal: Refusal, action: &InboundAction, absent: Vec<String>) -> Refusal {
    let conflict = match (refusal.code, action) {
        (Code::Retry, _) => {
            refusal.message = refusal.message.replace(SAME_CALL, "delivery");
            return refusal;
        }
        (Code::Invalid | Code::NotAccepted, _) => {
            refusal.issues.extend(absent);
            let message = "The fields do not fit the process. Correct the body or the bindings.";
            return Refusal::new(Code::Invalid, message).with_issues(refusal.issues);
        }
        (code, _) if is_retired(code, action) => "The process is retired, or not published yet.",
        (_, InboundAction::Start) => "An open run has the same key. It must end first.",
        (_, InboundAction::EventByKey { .. }) => "No open run of this process has this key.",
        (_, InboundAction::EventByRun { .. }) => "No open run of this process has this id.",
    };
    Refusal::new(Code::Conflict, conflict)
}
