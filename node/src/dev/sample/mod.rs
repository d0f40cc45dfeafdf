//! The month of runs that `quorate dev --sample` builds.
//!
//! [`plan`] says who does what and when. This module advances a test clock from one event to the next, and calls the tools.

mod plan;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use agentprocess::json::{Number, Object};
use agentprocess::time::{Span, Timestamp};
use anyhow::{Context, anyhow, bail};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::{BoxFuture, ready};
use quorate_cli::client::dev_file;
use quorate_cli::process::bindings::read_offline;
use quorate_env::clock::system_time;
use quorate_env::evaluator::{Evaluated, EvaluatorRequest};
use quorate_http::auth::dev::OPERATOR_GROUP;
use quorate_model::admin::{CallAnswer, ReconcileCallRequest};
use quorate_model::view;
use quorate_proto::catalog::{ChangeId, SetBindings};
use quorate_proto::{Caller, CallerKind, Code, EvaluatorAnswer, Grant};
use quorate_raft::groups::{Groups as _, Unavailable};
use quorate_service::api::counting;
use quorate_service::evaluator::{Endpoint, Evaluator, EvaluatorError, Limits};
use quorate_service::jobs::timers::fire_due_timers;
use quorate_service::operations::Operator;
use quorate_views::call_reply::CallReply;
use quorate_views::claim::ClaimAnswer;
use quorate_views::run::RunAnswer;
use quorate_views::server::Upload;
use quorate_views::{Fields as _, Lenient as _, View as _};
use serde_json::{Value, json};

use super::examples::retry;
use super::{ORGANIZATION, examples};
use crate::server::Server;
use plan::{DAY, DAYS, Move, NO_RECEIPT, PEOPLE};

const SOURCE: &str = include_str!("PROCESS.md");
const BINDINGS: &str = include_str!("bindings.yaml");
const SECOND_VERSION_DAY: i64 = 15;

/// The time at which the test clock must start.
pub(super) fn start_time() -> Timestamp {
    Timestamp(system_time().0 - DAYS * DAY)
}

/// Plays the month. Afterwards, the server's test clock is at the present time.
pub(super) async fn build(server: &Server) -> anyhow::Result<()> {
    let api = &server.node.api;
    let start = api.clock().now().0;
    let roles = BTreeMap::from([("finance".to_owned(), "g_finance".to_owned())]);
    examples::publish_file(&*server.groups, ORGANIZATION, SOURCE.as_bytes(), roles.clone()).await?;
    bind(server).await?;
    examples::publish(&*server.groups, ORGANIZATION).await?;
    let mut events = plan::month(start).into_iter().peekable();
    let mut runs = BTreeMap::<u32, RunState>::new();
    for day in 1..=DAYS {
        let end = start + day * DAY;
        while let Some(event) = events.next_if(|event| event.at < end) {
            advance(server, event.at).await?;
            runs.entry(event.case).or_default().act(server, &caller(event.who), event.what).await?;
        }
        advance(server, end).await?;
        if day == SECOND_VERSION_DAY {
            let source = SOURCE.replace("for 90 days", "for 60 days");
            examples::publish_file(&*server.groups, ORGANIZATION, source.as_bytes(), roles.clone()).await?;
        }
        if day % 5 == 0 {
            println!("  day {day} of {DAYS}: {} runs", runs.len());
        }
    }
    for (address, name, _) in PEOPLE {
        let person = caller(address);
        let introduce = async || {
            api.name_person(&person, Some(name.to_owned())).await?;
            api.remember_person(&person, None).await
        };
        retry(async || introduce().await.map_err(|refusal| Unavailable(refusal.message))).await?;
    }
    count_runs(server).await
}

async fn bind(server: &Server) -> anyhow::Result<()> {
    let process = "travel-expenses";
    let (document, _) =
        quorate_workflow::read_process(None, SOURCE.as_bytes()).map_err(|issues| anyhow!("{issues:?}"))?;
    let (file, _) = read_offline(BINDINGS.as_bytes(), &document.process)?;
    let set = SetBindings {
        org: ORGANIZATION.to_owned(),
        process: process.to_owned(),
        by: dev_file::OPERATOR.to_owned(),
        roles: file.roles,
        bindings: file.bindings,
        ..SetBindings::default()
    };
    examples::bind(&*server.groups, set).await?;
    retry(async || {
        server.node.api.spread_rules(ORGANIZATION, process).await.map_err(|refusal| Unavailable(refusal.message))
    })
    .await
}

/// Stops at each timer on the way, so that leases end and steps become overdue at their own time.
async fn advance(server: &Server, to: i64) -> anyhow::Result<()> {
    let (groups, clock) = (&*server.groups, server.node.api.clock());
    loop {
        let now = clock.now().0;
        let timers = groups.shards().groups().filter_map(|shard| groups.first_timer(shard).ok()?);
        let timer = timers.map(|timer| timer.0).filter(|at| (now + 1..=to).contains(at)).min();
        clock.advance(Span(u64::try_from(timer.unwrap_or(to) - now)?));
        if timer.is_none() {
            return Ok(());
        }
        retry(|| fire_due_timers(groups)).await?;
    }
}

/// Completes the figures, which the background job would do only some seconds after the start.
async fn count_runs(server: &Server) -> anyhow::Result<()> {
    let (groups, definitions) = (&*server.groups, Arc::default());
    for shard in groups.shards().groups() {
        while retry(async || counting::count(groups, &definitions, shard, &groups.state(shard).await?).await).await? {}
    }
    Ok(())
}

/// One of [`PEOPLE`], or else an agent.
fn caller(id: &str) -> Caller {
    let group = PEOPLE.iter().find(|(address, ..)| *address == id).map(|(.., group)| *group);
    let kind = if group.is_some() { CallerKind::Human } else { CallerKind::Agent };
    let mut caller = Caller {
        person: group.map(|_| id.to_owned()),
        groups: group.into_iter().map(str::to_owned).collect(),
        operator: group == Some(OPERATOR_GROUP),
        ..Caller::new(ORGANIZATION, kind, id)
    };
    if group.is_none() {
        caller.grant(Grant::Journal);
        caller.grant(Grant::Actions);
    }
    caller
}

/// The parts of earlier answers that the next call needs.
#[derive(Default)]
struct RunState {
    id: Option<String>,
    token: Option<String>,
    /// The suggested arguments of `decide`.
    decide: Object,
    call: Option<u32>,
}

impl RunState {
    async fn act(&mut self, server: &Server, who: &Caller, what: Move) -> anyhow::Result<()> {
        let (tool, arguments) = match what {
            Move::Start { process, inputs } => ("start_run", json!({ "process": process, "inputs": inputs })),
            Move::Claim(step) => ("claim", json!({ "runId": self.id, "stepId": step })),
            Move::Propose(transfer) => (
                "quorate_begin_call",
                json!({ "token": self.token, "tool": "bank/transfer", "arguments": transfer, "try": 1 }),
            ),
            Move::Begin { action } => ("quorate_begin_action", json!({ "token": self.token, "action": action })),
            Move::End { outcome, result } => (
                "quorate_end_call",
                json!({ "token": self.token, "call": self.call, "outcome": outcome, "result": result.to_string() }),
            ),
            Move::NotHappened(note) => return self.settle(server, who, note).await,
            Move::Submit { mut work, file } => {
                if let Some(text) = file {
                    let content = STANDARD.encode(text);
                    let file =
                        json!({ "fileName": "report.txt", "contentType": "text/plain", "contentBase64": content });
                    let stored = self.call(server, who, "upload", file).await?;
                    work["evidence"] = json!([{ "kind": "file", "ref": Upload::read_fields(&stored)?.id }]);
                }
                work["token"] = self.token.clone().into();
                ("submit", work)
            }
            Move::Escalate(note) => ("escalate", json!({ "token": self.token, "note": note })),
            Move::Decide { decision, note } => {
                let mut arguments: Value = view::read(&self.decide)?;
                arguments["decision"] = decision.into();
                if let Some(note) = note {
                    arguments["note"] = note.into();
                }
                ("decide", arguments)
            }
            Move::Cancel(reason) => ("cancel", json!({ "runId": self.id, "reason": reason })),
        };
        let answer = self.call(server, who, tool, arguments).await?;
        let RunAnswer { run, work_items, .. } = RunAnswer::read_lenient(&answer);
        let token = ClaimAnswer::read_lenient(&answer).token;
        self.id = Some(run.id).filter(|id| !id.is_empty()).or(self.id.take());
        self.token = Some(token).filter(|token| !token.is_empty()).or(self.token.take());
        self.call = CallReply::read_lenient(&answer).call.or(self.call);
        if let Some(item) = work_items.into_iter().next() {
            self.decide = item.decide.call.arguments;
        }
        Ok(())
    }

    async fn settle(&self, server: &Server, who: &Caller, note: &str) -> anyhow::Result<()> {
        let operator = Operator::new(&Arc::new(who.clone())).map_err(|refusal| anyhow!(refusal.message))?;
        let run = self.id.as_deref().context("the run has no id")?;
        let id = ChangeId { request: uuid::Uuid::new_v4().into_bytes(), body: [0; 16] };
        let request = ReconcileCallRequest {
            step: "pay".to_owned(),
            call: self.call.context("the run has made no call")?,
            answer: CallAnswer::NotHappened,
            note: note.to_owned(),
            dry_run: false,
        };
        let settle = async || server.node.operations.reconcile_call(&operator, id, run, request.clone()).await;
        retry(async || settle().await.map_err(|error| Unavailable(format!("{error:?}")))).await.map(drop)
    }

    async fn call(&self, server: &Server, who: &Caller, tool: &str, mut arguments: Value) -> anyhow::Result<Object> {
        arguments["requestId"] = format!("{}:{}", self.id.as_deref().unwrap_or("sample"), uuid::Uuid::new_v4()).into();
        let call = async || match server.node.api.call(who, tool, arguments.to_string()).await {
            Some(answer) if answer.error_code == Some(Code::Retry) => Err(Unavailable(answer.text)),
            answer => Ok(answer),
        };
        let answer = retry(call).await?.with_context(|| format!("there is no tool {tool}"))?;
        if let Some(refusal) = answer.refusal() {
            bail!("{tool} by {}: {} {}", who.id, refusal.message, refusal.issues.join("; "));
        }
        Ok(Object::from_json_text(answer.data().as_bytes())?)
    }
}

/// Answers the check of the step `review`.
pub(super) fn evaluator() -> Evaluator {
    Evaluator::new(Box::new(ReceiptCheck), Limits { timeout: Duration::from_secs(20), concurrent_max: 4 })
}

struct ReceiptCheck;

impl Endpoint for ReceiptCheck {
    fn ask<'a>(&'a self, request: &'a EvaluatorRequest) -> BoxFuture<'a, Result<Evaluated, EvaluatorError>> {
        let fails = request.submission().is_some_and(|work| work.to_string().contains(NO_RECEIPT));
        let answers =
            Number::parse(if fails { "0.08" } else { "0.97" }).into_iter().map(EvaluatorAnswer::YesNo).collect();
        Box::pin(ready(Ok(Evaluated { model: "scripted".to_owned(), answers, tokens: 0 })))
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn the_bindings_of_the_sample_name_only_declared_fields() {
        let (document, _) = quorate_workflow::read_process(None, SOURCE.as_bytes()).unwrap();
        let (_, warnings) = read_offline(BINDINGS.as_bytes(), &document.process).unwrap();
        assert!(warnings.iter().all(|warning| !warning.contains("no such")), "{warnings:?}");
    }
}
