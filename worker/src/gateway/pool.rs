//! Gives each call a connection to its tool server: that of its agent's session, or the one that all agents share.
//!
//! A call first reserves a [`Slot`], and only then asks the cluster. So a server that is busy or has no connection adds nothing to the record, and
//! delays no call of another server.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Map, Value, json};
use tokio::sync::SemaphorePermit;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::accepted::AcceptedTools;
use super::cluster::Agent;
use super::link::{Link, State};
use super::metrics::{Metrics, of_server};
use super::sessions::{ServerConnection, Session};
use crate::log::log;
use crate::tools::{CallResult, Connection, Liveness, Outcome, Tool, Toolbox};

/// Time limit for a main connection that is being made, and for a free slot.
const RESERVE_TIMEOUT: Duration = Duration::from_secs(2);
/// A read waits longer for its slot, since no claim or lease depends on its start.
const READ_QUEUE_TIMEOUT: Duration = Duration::from_secs(30);
/// Time limit for all servers at the gateway's start.
const START_TIMEOUT: Duration = Duration::from_secs(30);

pub struct Pool {
    links: BTreeMap<String, Arc<Link>>,
    stop: CancellationToken,
    tasks: TaskTracker,
}

/// The right to send calls on a connection, one at a time.
pub struct Slot<'a> {
    link: &'a Link,
    connected: Arc<ServerConnection>,
    _permit: SemaphorePermit<'a>,
}

fn check_unchanged(connected: &ServerConnection, tool: &Tool) -> Result<(), String> {
    let path = tool.path();
    if connected.changed().contains(&path) {
        return Err(format!("The tool {path} has changed. An owner must accept it with quorate gateway accept."));
    }
    Ok(())
}

async fn main_connection(link: &Link) -> Result<Arc<ServerConnection>, String> {
    let mut states = link.state.subscribe();
    drop(timeout(RESERVE_TIMEOUT, states.wait_for(|state| !matches!(state, State::Connecting))).await);
    let state = link.state.borrow().clone();
    match state {
        State::Up(main) => Ok(main),
        State::Connecting => Err(format!("The tool server {} is starting.", link.name)),
        State::Down(_) if link.needs_login() => Err(format!(
            "The gateway has no valid token for the tool server {0}. If this lasts, an owner must run: quorate gateway login {0}",
            link.name
        )),
        // The cause is for operators, and can name hosts and files.
        State::Down(_) => Err(format!("The tool server {} is down.", link.name)),
    }
}

/// Waits for a main connection that is being replaced, since a single agent must never need a second program.
async fn unused_connection(link: &Link) -> Result<Arc<ServerConnection>, String> {
    drop(link.state.subscribe().wait_for(State::is_settled).await);
    let main = main_connection(link).await?;
    if main.mark_used() {
        return Ok(main);
    }
    Box::pin(link.connect(main.server.clone())).await.map_err(|error| {
        log!("The tool server {} starts no further session: {error:#}", link.name);
        format!("The tool server {} starts no session for you.", link.name)
    })
}

/// Each error is a sentence for the agent.
impl Pool {
    pub fn start(toolbox: &Arc<Toolbox>, accepted: &AcceptedTools, calls_max: u16, metrics: &Arc<Metrics>) -> Self {
        let (stop, tasks, mut links) = (CancellationToken::new(), TaskTracker::new(), BTreeMap::new());
        for name in accepted.tools.values().map(|tool| &tool.server).collect::<BTreeSet<_>>() {
            let tools = accepted.tools.values().filter(|tool| tool.server == *name).cloned().collect();
            let link = Arc::new(Link::new(name, tools, toolbox, calls_max, metrics));
            tasks.spawn(link.clone().run(stop.clone()));
            links.insert(name.clone(), link);
        }
        Self { links, stop, tasks }
    }

    fn link(&self, tool: &Tool) -> Result<&Arc<Link>, String> {
        self.links.get(&tool.server).ok_or_else(|| format!("The gateway has no tool server {}.", tool.server))
    }

    /// The accepted tool, with the destination that a call has now.
    pub fn locate(&self, tool: &Tool) -> Tool {
        Tool { destination: self.link(tool).ok().and_then(|link| link.destination.borrow().clone()), ..tool.clone() }
    }

    /// Returns the agent's session with the tool's server, or `None` if that server keeps no state.
    pub fn session_of(&self, agent: &str, tool: &Tool) -> Result<Option<Arc<Session>>, String> {
        let link = self.link(tool)?;
        let is_full = || format!("The tool server {} has sessions with too many agents.", tool.server);
        link.may_keep_state().then(|| link.sessions.find_or_start(agent).ok_or_else(is_full)).transpose()
    }

    pub fn sessions(&self) -> Vec<Arc<Session>> {
        self.links.values().flat_map(|link| link.sessions.all()).collect()
    }

    pub fn servers_with_state(&self) -> Vec<&str> {
        self.links.values().filter(|link| link.may_keep_state()).map(|link| link.name.as_str()).collect()
    }

    /// Reserves a slot for a call. Without a session, the call gets the main connection.
    pub async fn reserve(&self, tool: &Tool, session: Option<&Session>) -> Result<Slot<'_>, String> {
        self.reserve_within(RESERVE_TIMEOUT, tool, session).await
    }

    /// Reserves a slot for a read without a claim.
    pub async fn reserve_read(&self, tool: &Tool, session: Option<&Session>) -> Result<Slot<'_>, String> {
        self.reserve_within(READ_QUEUE_TIMEOUT, tool, session).await
    }

    async fn reserve_within(
        &self,
        limit: Duration,
        tool: &Tool,
        session: Option<&Session>,
    ) -> Result<Slot<'_>, String> {
        let link = self.link(tool)?;
        let connected = match session {
            Some(session) => session.connected.get_or_try_init(|| unused_connection(link)).await?.clone(),
            None => main_connection(link).await?,
        };
        connected.mark_used();
        let permit = timeout(limit, link.slots.acquire()).await.ok().and_then(Result::ok);
        let permit = permit.ok_or_else(|| format!("The tool server {} has too many running calls.", tool.server))?;
        self.check_unchanged(tool)?;
        check_unchanged(&connected, tool)?;
        Ok(Slot { link, connected, _permit: permit })
    }

    pub fn check_unchanged(&self, tool: &Tool) -> Result<(), String> {
        match &*self.link(tool)?.state.borrow() {
            State::Up(main) => check_unchanged(main, tool),
            State::Connecting | State::Down(_) => Ok(()),
        }
    }

    /// Returns once each server is connected or down. A server that hangs must not keep the others from their agents for long.
    pub async fn wait_for_start(&self) {
        let deadline = Instant::now() + START_TIMEOUT;
        for link in self.links.values() {
            let mut states = link.state.subscribe();
            drop(timeout_at(deadline, states.wait_for(|state| !matches!(state, State::Connecting))).await);
        }
    }

    /// Returns one line for each tool server with a problem.
    pub fn problems(&self) -> Vec<String> {
        self.links.values().filter_map(|link| link.problem()).collect()
    }

    /// Returns once the programs of all servers have ended. Running calls keep theirs alive.
    pub async fn close(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

impl Slot<'_> {
    /// The accepted tool, with the destination of this connection.
    pub fn locate(&self, tool: &Tool) -> Tool {
        Tool { destination: Some(self.connected.server.destination.clone()), ..tool.clone() }
    }

    pub fn connection(&self) -> &Connection {
        &self.connected.connection
    }

    /// `agent` has an open request for this call. It can cancel a read, while a write must get its outcome.
    pub async fn send(
        &self,
        tool: &Tool,
        arguments: &Value,
        mut meta: Map<String, Value>,
        may_write: bool,
        agent: Option<&Agent>,
    ) -> CallResult {
        let (Link { name, state, metrics, .. }, start) = (self.link, Instant::now());
        meta.extend(agent.and_then(|agent| agent.trace.get()).cloned().unwrap_or_default());
        let progress = agent.and_then(|agent| agent.progress.get());
        let call = Box::pin(self.connected.connection.send(tool, arguments, meta, may_write, progress));
        // rmcp tells the tool server when a request is dropped.
        let sent = match agent.filter(|_| !may_write) {
            Some(agent) => agent.cancelled.run_until_cancelled(call).await,
            None => Some(call.await),
        };
        let (result, liveness) =
            sent.unwrap_or_else(|| (CallResult::new(Outcome::Unknown, "The request was cancelled."), Liveness::Alive));
        metrics.call_seconds.get_or_create(&of_server(name)).observe(start.elapsed().as_secs_f64());
        metrics.count_call(name, json!(result.outcome).as_str().unwrap_or_default());
        if result.outcome != Outcome::Done {
            self.link.call_failed.notify_one();
        }
        let needs_new_connection = match liveness {
            Liveness::Alive => false,
            // A refused connection or token affects each call. Status 500 may affect only this one.
            Liveness::Doubtful => result.outcome == Outcome::NotExecuted,
            Liveness::Ended => {
                self.connected.mark_lost();
                true
            }
        };
        state.send_if_modified(|state| {
            let is_replaced =
                needs_new_connection && matches!(state, State::Up(main) if Arc::ptr_eq(main, &self.connected));
            if is_replaced {
                *state = State::Connecting;
            }
            is_replaced
        });
        result
    }
}
