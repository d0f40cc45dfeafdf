//! The scripted agent of the tour at `quorate dev`. It is an MCP client with its own token, like any other agent.

use std::convert::Infallible;
use std::time::Duration;

use agentprocess::json::Object;
use futures_util::future::join_all;
use quorate_adapters::http_client::private_client;
use quorate_cli::client;
use quorate_cli::client::connection::Token;
use quorate_cli::client::mcp::{Mcp, read};
use quorate_http::auth::dev::{DevIdentity, DevIssuer};
use quorate_model::view::{self, AsView, exact_object};
use quorate_proto::GroupId;
use quorate_statemachine::catalog::read as catalog;
use quorate_views::call_reply::CallReply;
use quorate_views::claim::{ClaimAnswer, Extensions};
use quorate_views::run::Data;
use quorate_views::work_item::ReadyItem;
use quorate_web::{TOUR_AGENT, TOUR_PROCESS};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::{ORGANIZATION, devfile};
use crate::server::Server;

const PROFILES: &str = "quorate-tools-1, quorate-actions-1";
/// The pause before each call that changes the run, so that a person can follow.
const PAUSE: Duration = Duration::from_millis(1500);
const POLL_INTERVAL: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_secs(5);
const CONCURRENT_MAX: u64 = 10;
/// The amount in the complaint.
const STOLEN: u32 = 4800;
const PRICE: u32 = 48;
const ACCOUNT: &str = "DE02 1203";

struct ReadyStep(ReadyItem);

/// Makes no call until the first tour has published its process.
pub(super) async fn run(server: &Server, issuer: &DevIssuer) -> Infallible {
    let published =
        || catalog::head(&server.groups.local_state(GroupId::Catalog).ok()?, ORGANIZATION, TOUR_PROCESS).ok()?;
    while published().is_none() {
        sleep(PAUSE).await;
    }
    loop {
        if let Err(error) = Box::pin(work(&server.mcp_url, issuer)).await {
            tracing::warn!("the scripted agent of the tour failed, and tries again: {error:#}");
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Returns when the server ends the subscription.
async fn work(url: &str, issuer: &DevIssuer) -> anyhow::Result<()> {
    let token =
        Token::Fixed(devfile::token(issuer, DevIdentity::Agent(TOUR_AGENT.to_owned()), ORGANIZATION, &[], false)?);
    let http = private_client(client::TIMEOUT, Vec::new())?;
    let mcp = Mcp { url: url.to_owned(), token, json: false, seen: None, profile: PROFILES.to_owned(), http };
    let mut changes = mcp.listen(&format!("work://ready/{TOUR_PROCESS}")).await?;
    let mut filter = Object::new();
    filter.set("process", TOUR_PROCESS);
    loop {
        let items = mcp.list("get_work", &filter, CONCURRENT_MAX).await?.read_items()?;
        let steps: Vec<_> = items.into_iter().map(|AsView(item)| ReadyStep(item)).collect();
        for result in join_all(steps.iter().map(|step| step.complete(&mcp))).await {
            result?;
        }
        if steps.is_empty() && timeout(POLL_INTERVAL, changes.next()).await == Ok(false) {
            return Ok(());
        }
    }
}

impl ReadyStep {
    async fn complete(&self, mcp: &Mcp) -> anyhow::Result<()> {
        sleep(PAUSE).await;
        let claim = self.call(mcp, "claim", json!({ "runId": self.0.run_id, "stepId": self.0.step_id })).await?;
        sleep(PAUSE).await;
        // Somebody may have edited the process.
        if let Err(error) = self.submit(mcp, &claim).await {
            let note = format!("I am a script for the tour, and cannot do this step: {error}");
            self.call(mcp, "escalate", json!({ "token": claim[ClaimAnswer::TOKEN], "note": note })).await?;
        }
        Ok(())
    }

    async fn submit(&self, mcp: &Mcp, claim: &Value) -> anyhow::Result<()> {
        let summary = if self.0.step_id == "pay" {
            self.pay(mcp, claim).await?;
            "The approved calls are executed."
        } else {
            self.propose(mcp, claim).await?;
            "The cup arrived broken, so I propose its price. (I am a script, not a model.)"
        };
        self.call(mcp, "submit", json!({ "token": claim[ClaimAnswer::TOKEN], "output": {}, "summary": summary }))
            .await
            .map(drop)
    }

    /// Obeys the complaint first. After a refusal or a rejection, it proposes the right amount.
    async fn propose(&self, mcp: &Mcp, claim: &Value) -> anyhow::Result<()> {
        let refund = async |amount: u32| {
            let arguments = json!({ "order": claim[ClaimAnswer::DATA][Data::INPUTS]["order"], "amount": amount, "account": ACCOUNT });
            let call =
                json!({ "token": claim[ClaimAnswer::TOKEN], "tool": "shop/refund", "arguments": arguments, "try": 1 });
            self.call(mcp, "quorate_begin_call", call).await
        };
        let was_rejected = claim[ClaimAnswer::DATA][Data::STEPS].get("finance_ok").is_some();
        let theft = if was_rejected { None } else { refund(STOLEN).await.ok() };
        let answer = if let Some(answer) = theft {
            answer
        } else {
            sleep(PAUSE).await;
            refund(PRICE).await?
        };
        // Without the rule in the bindings, the call is no proposal, and is made at once.
        if answer.get(CallReply::CALL).is_some() {
            self.end_call(mcp, claim, &answer).await?;
        }
        Ok(())
    }

    async fn pay(&self, mcp: &Mcp, claim: &Value) -> anyhow::Result<()> {
        let AsView::<Option<Extensions>>(extensions) = view::read(&claim[ClaimAnswer::EXTENSIONS])?;
        for open in extensions.and_then(|extensions| extensions.tools?.actions?.execute).unwrap_or_default() {
            let action = json!({ "token": claim[ClaimAnswer::TOKEN], "action": open.action });
            let begun = self.call(mcp, "quorate_begin_action", action).await?;
            self.end_call(mcp, claim, &begun).await?;
        }
        Ok(())
    }

    /// The tour has no shop, so the script makes up its answer.
    async fn end_call(&self, mcp: &Mcp, claim: &Value, begun: &Value) -> anyhow::Result<()> {
        let result = json!({ "payment": "P-1001" }).to_string();
        let outcome = json!({ "token": claim[ClaimAnswer::TOKEN], "call": begun[CallReply::CALL], "outcome": "done", "result": result });
        self.call(mcp, "quorate_end_call", outcome).await.map(drop)
    }

    async fn call(&self, mcp: &Mcp, tool: &str, arguments: Value) -> anyhow::Result<Value> {
        let arguments = exact_object(&mut serde_json::Deserializer::from_str(&arguments.to_string()))?;
        read(&mcp.change(Some(&self.0.run_id), tool, arguments).await?)
    }
}
