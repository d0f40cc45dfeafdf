//! Whether a gateway can work, and the routes that say so.

use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::routing::get;
use quorate_views::pending_call::{EXECUTE, PROPOSE};
use quorate_views::server::DescribeAnswer;
use serde_json::json;
use tokio::time::sleep;

use super::Gateway;
use super::without_claim::has_sessions;
use crate::log::log;
use crate::metrics::CONTENT_TYPE;
use crate::server::{COPY_PROFILE, COPY_REFUSAL, CallError, SHORT_TIMEOUT};

const PROFILE: &str = "quorate-gateway-1";
const PENDING_PROFILE: &str = "quorate-pending-1";
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// What the last look at the cluster has found.
#[derive(Clone, PartialEq)]
pub enum Status {
    Ready,
    /// Calls in a claim work, but pending calls do not.
    CannotHold(String),
    Unavailable(String),
    /// The cluster refuses the gateway's own token.
    Unauthorized(String),
}

impl Status {
    fn problem(&self) -> Option<&str> {
        match self {
            Self::Ready => None,
            Self::CannotHold(problem) | Self::Unavailable(problem) | Self::Unauthorized(problem) => Some(problem),
        }
    }
}

impl Gateway {
    /// Logs each change. A look also moves all requests away from a node that hangs.
    pub(super) async fn look_at_cluster(&self) -> Status {
        let status = self.ask_cluster().await.unwrap_or_else(|error| match error {
            CallError::Unauthorized(reason) => {
                Status::Unauthorized(format!("The cluster refuses the gateway's token: {reason}"))
            }
            CallError::Unavailable(_) | CallError::Refused(_) => Status::Unavailable(crate::replies::sentence(&error)),
        });
        let before =
            std::mem::replace(&mut *self.status.lock().unwrap_or_else(PoisonError::into_inner), status.clone());
        if std::mem::discriminant(&before) != std::mem::discriminant(&status) {
            log!("{}", status.problem().unwrap_or("The cluster accepts the gateway."));
        }
        status
    }

    async fn ask_cluster(&self) -> Result<Status, CallError> {
        let described: DescribeAnswer = self.read_cluster(None, "describe", json!({}), SHORT_TIMEOUT).await?;
        let has = |name: &str| described.profiles.iter().any(|profile| profile == name);
        if has(COPY_PROFILE) && !self.args.connection.allow_copy {
            return Ok(Status::Unavailable(COPY_REFUSAL.to_owned()));
        }
        if !has(PROFILE) {
            return Ok(Status::Unavailable(format!("The cluster lacks the profile {PROFILE}. Check --server.")));
        }
        let Some(process) = &self.args.hold else { return Ok(Status::Ready) };
        if !has(PENDING_PROFILE) {
            return Ok(Status::Unavailable(format!(
                "The cluster lacks the profile {PENDING_PROFILE}. Upgrade its nodes before the gateways."
            )));
        }
        let about = match self.check_call(None, json!({ "process": process }), SHORT_TIMEOUT).await {
            Err(error) if error.is("not_found") => {
                return Ok(Status::CannotHold(format!(
                    "--hold {process}: No such process. Publish it: quorate process apply {process}"
                )));
            }
            about => about?,
        };
        if about.steps.contains(&PROPOSE.into()) && about.steps.contains(&EXECUTE.into()) {
            return Ok(Status::Ready);
        }
        Ok(Status::CannotHold(format!(
            "--hold {process}: The gateway's token is that of {}, which gets no steps {PROPOSE} and {EXECUTE} there. Give --token-file the \
             key of the agent that access.agents names.",
            about.agent
        )))
    }

    pub(super) async fn warn_of_shared_state(&self, process: &str) {
        let servers = self.pool.servers_with_state().join(", ");
        if servers.is_empty() {
            return;
        }
        let about = self.check_call(None, json!({ "process": process }), SHORT_TIMEOUT).await;
        if about.is_ok_and(|about| !has_sessions(&about)) {
            log!(
                "Warning: all agents share the state of {servers}, and a pending call can be executed in another session. Add the optional \
                 inputs position, session and replica to the process {process}, or mark these servers as stateless in --mcp-config."
            );
        }
    }

    pub(super) async fn watch_cluster(self: Arc<Self>) {
        while self.stopping.run_until_cancelled(sleep(CHECK_INTERVAL)).await.is_some() {
            self.look_at_cluster().await;
        }
    }

    /// Returns the health probes for the port of agents. The answers have no details, since anyone can ask.
    pub fn probe_router(self: &Arc<Self>) -> Router {
        let ready = async |State(gateway): State<Arc<Self>>| {
            let (status, _) = gateway.readiness();
            (status, if status.is_success() { "ready\n" } else { "not ready\n" })
        };
        Router::new().route("/livez", get(async || "ok\n")).route("/readyz", get(ready)).with_state(self.clone())
    }

    pub fn status_router(self: &Arc<Self>) -> Router {
        let metrics = async |State(gateway): State<Arc<Self>>| {
            let text = gateway.metrics.text().map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)?;
            Ok::<_, StatusCode>(([(header::CONTENT_TYPE, CONTENT_TYPE)], text))
        };
        let routes = Router::new().route("/metrics", get(metrics)).route("/livez", get(async || "ok\n"));
        routes
            .route("/readyz", get(async |State(gateway): State<Arc<Self>>| gateway.readiness()))
            .with_state(self.clone())
    }

    /// A tool server that is down is so for all replicas, and must not take the other tools away.
    fn readiness(&self) -> (StatusCode, String) {
        let status = self.status.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let (code, first) = match status {
            _ if self.is_stopping.load(Ordering::Relaxed) => (StatusCode::SERVICE_UNAVAILABLE, "stopping"),
            Status::Ready | Status::CannotHold(_) => (StatusCode::OK, "ready"),
            Status::Unavailable(_) | Status::Unauthorized(_) => (StatusCode::SERVICE_UNAVAILABLE, "not ready"),
        };
        let lines = [first].into_iter().chain(status.problem()).map(str::to_owned).chain(self.pool.problems());
        (code, lines.map(|line| line + "\n").collect())
    }
}
