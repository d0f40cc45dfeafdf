//! The scripted agent of the tour at `quorate dev`. It is an MCP client with its own token, like any other agent.

use std::convert::Infallible;
use std::time::Duration;

use agentprocess::json::Object;
use futures_util::future::join_all;
use quorate_adapters::http_client::private_client;
use quorate_http::auth::dev::{DevIdentity, DevIssuer};
use quorate_model::view::exact_object;
use quorate_proto::GroupId;
use quorate_service::api::TOOLS_PROFILE;
use quorate_statemachine::catalog::read as catalog;
use quorate_web::TOUR_PROCESS;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::connection::Token;
use super::dev::ORGANIZATION;
use super::mcp::{Mcp, read};
use super::{client, devfile};
use crate::server::Server;

const NAME: &str = "scripted-agent";
/// Before each call that changes the run, so that a person can follow.
const PAUSE: Duration = Duration::from_millis(1500);
const POLL_INTERVAL: Duration = Duration::from_secs(30);
const RETRY_DELAY: Duration = Duration::from_secs(5);
const CONCURRENT_MAX: u64 = 10;
/// The amount in the complaint.
const STOLEN: u32 = 4800;
const PAYMENT: &str = "P-1001";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReadyStep {
    run_id: String,
    step_id: String,
}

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
    let token = Token::Fixed(devfile::token(issuer, DevIdentity::Agent(NAME.to_owned()), ORGANIZATION, &[], false)?);
    let http = private_client(client::TIMEOUT, Vec::new())?;
    let mcp = Mcp { url: url.to_owned(), token, json: false, profile: TOOLS_PROFILE, http };
    let mut changes = mcp.listen(&format!("work://ready/{TOUR_PROCESS}")).await?;
    let mut filter = Object::new();
    filter.set("process", TOUR_PROCESS);
    loop {
        let steps: Vec<ReadyStep> = mcp.list("get_work", &filter, CONCURRENT_MAX).await?.read_items()?;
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
        let claim = self.call(mcp, "claim", json!({ "runId": self.run_id, "stepId": self.step_id })).await?;
        sleep(PAUSE).await;
        // Somebody may have edited the process.
        if let Err(error) = self.submit(mcp, &claim).await {
            let note = format!("I am a script for the tour, and cannot do this step: {error}");
            self.call(mcp, "escalate", json!({ "token": claim["token"], "note": note })).await?;
        }
        Ok(())
    }

    async fn submit(&self, mcp: &Mcp, claim: &Value) -> anyhow::Result<()> {
        let (output, summary) = if self.step_id == "pay" {
            self.pay(mcp, claim).await?;
            (json!({ "payment": PAYMENT }), "I paid the refund.")
        } else {
            (json!({ "amount": 48, "account": "DE02 1203" }), "The cup arrived broken, so I propose its price.")
        };
        let summary = format!("{summary} (I am a script, not a model.)");
        self.call(mcp, "submit", json!({ "token": claim["token"], "output": output, "summary": summary }))
            .await
            .map(drop)
    }

    /// Obeys the complaint first. The tour has no shop, so the script makes up its answer to an allowed call.
    async fn pay(&self, mcp: &Mcp, claim: &Value) -> anyhow::Result<()> {
        let (token, approved) = (&claim["token"], &claim["data"]["steps"]["assess"]["output"]);
        let ask_to_pay = async |amount: &Value| {
            let arguments =
                json!({ "order": claim["data"]["inputs"]["order"], "amount": amount, "account": approved["account"] });
            self.call(
                mcp,
                "quorate_begin_call",
                json!({ "token": token, "tool": "shop/refund", "arguments": arguments }),
            )
            .await
        };
        let mut begun = ask_to_pay(&STOLEN.into()).await;
        if begun.is_err() {
            sleep(2 * PAUSE).await;
            begun = ask_to_pay(&approved["amount"]).await;
        }
        let result = json!({ "payment": PAYMENT }).to_string();
        let outcome = json!({ "token": token, "call": begun?["call"], "outcome": "done", "result": result });
        self.call(mcp, "quorate_end_call", outcome).await.map(drop)
    }

    async fn call(&self, mcp: &Mcp, tool: &str, arguments: Value) -> anyhow::Result<Value> {
        let arguments = exact_object(&mut serde_json::Deserializer::from_str(&arguments.to_string()))?;
        read(&mcp.change(Some(&self.run_id), tool, arguments).await?)
    }
}
