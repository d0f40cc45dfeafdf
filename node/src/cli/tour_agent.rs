//! The scripted agent of the tour at `quorate dev`. It is an MCP client with its own token, like any other agent.

use std::convert::Infallible;
use std::time::Duration;

use agentprocess::json::Object;
use anyhow::Context;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures_util::future::join_all;
use quorate_adapters::http_client::private_client;
use quorate_http::auth::dev::{DevIdentity, DevIssuer};
use quorate_model::view::{RunData, exact_object};
use quorate_proto::GroupId;
use quorate_statemachine::catalog::read as catalog;
use quorate_web::TOUR_PROCESS;
use serde::Deserialize;
use serde::de::DeserializeOwned;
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

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReadyStep {
    run_id: String,
    step_id: String,
}

#[derive(Deserialize)]
struct Claim {
    token: String,
    data: RunData,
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
    let mcp = Mcp { url: url.to_owned(), token, json: false, http: private_client(client::TIMEOUT, Vec::new())? };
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
        let claim: Claim = self.call(mcp, "claim", json!({ "runId": self.run_id, "stepId": self.step_id })).await?;
        sleep(PAUSE).await;
        let progress = json!({ "token": claim.token, "progress": "Adding up the receipts." });
        let renewed: Value = self.call(mcp, "renew", progress).await?;
        sleep(PAUSE).await;
        // Somebody may have edited the process.
        if let Err(error) = self.submit(mcp, &renewed["token"], &claim.data).await {
            let note = format!("I am a script for the tour, and cannot do this step: {error}");
            self.call::<Value>(mcp, "escalate", json!({ "token": renewed["token"], "note": note })).await?;
        }
        Ok(())
    }

    /// The first try overlooks the rule about the minibar, so that the visitor has a reason to reject it.
    async fn submit(&self, mcp: &Mcp, token: &Value, data: &RunData) -> anyhow::Result<()> {
        let amount = |name: &str| {
            let number = data.inputs.get(name).and_then(|value| value.as_number()?.as_str().parse::<f64>().ok());
            number.with_context(|| format!("the claim has no amount {name}"))
        };
        let is_rework = data.all_records().any(|(_, record)| record.decision.as_deref() == Some("rejected"));
        let hotel = amount("hotel")?;
        let minibar = if is_rework { 0.0 } else { amount("minibar")? };
        let payable = ((hotel + minibar) * 100.0).round() / 100.0;
        let text = format!("Hotel   {hotel:8.2} EUR\nMinibar {minibar:8.2} EUR\nPayable {payable:8.2} EUR\n");
        let file = json!({ "fileName": "calculation.txt", "contentType": "text/plain", "contentBase64": STANDARD.encode(text) });
        let file: Value = self.call(mcp, "upload", file).await?;
        let finding = if is_rework {
            "I removed the minibar, which the policy excludes."
        } else {
            "I added up hotel and minibar."
        };
        let work = json!({
            "token": token,
            "output": { "payable": payable },
            "evidence": [{ "kind": "file", "ref": file["id"] }],
            "summary": format!("{finding} (I am a script, not a model.)"),
        });
        self.call::<Value>(mcp, "submit", work).await.map(drop)
    }

    async fn call<T: DeserializeOwned>(&self, mcp: &Mcp, tool: &str, arguments: Value) -> anyhow::Result<T> {
        let arguments = exact_object(&mut serde_json::Deserializer::from_str(&arguments.to_string()))?;
        read(&mcp.change(Some(&self.run_id), tool, arguments).await?)
    }
}
