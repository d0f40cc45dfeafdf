//! The connections to one tool server. A task keeps the main one open, and compares the tools of each with the accepted ones.
//!
//! All agents share the main connection of a server without state. Otherwise it becomes the session of the first agent, so that a single
//! agent needs a single program.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, anyhow};
use futures_util::future::join_all;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::accepted;
use super::metrics::{Metrics, of_server};
use super::sessions::{ServerConnection, Sessions};
use crate::child::Children;
use crate::log::log;
use crate::tools::{Tool, ToolServer, Toolbox};
use crate::transport;

const COMPARE_INTERVAL: Duration = Duration::from_secs(30);
/// The shortest interval between comparisons, however many calls fail.
const SHORTEST_COMPARE_INTERVAL: Duration = Duration::from_secs(1);
/// How soon the end of a server's program is noticed without a call.
const CLOSED_INTERVAL: Duration = Duration::from_secs(1);
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

pub struct Link {
    pub name: String,
    pub state: watch::Sender<State>,
    pub slots: Semaphore,
    pub sessions: Sessions,
    pub metrics: Arc<Metrics>,
    /// A failure can mean that the server is down, or has other tools. The next comparison shows that, so it comes early.
    pub call_failed: Notify,
    accepted: Vec<Tool>,
    toolbox: Arc<Toolbox>,
    children: Children,
    /// The destination of the main connection, or of the latest try to make it.
    pub destination: watch::Sender<Option<String>>,
    may_keep_state: AtomicBool,
    needs_login: AtomicBool,
}

/// The state of the main connection to a tool server.
#[derive(Clone)]
pub enum State {
    Connecting,
    Up(Arc<ServerConnection>),
    Down(String),
}

impl State {
    /// Whether the main connection works, or has failed.
    pub fn is_settled(&self) -> bool {
        match self {
            Self::Connecting => false,
            Self::Up(main) => !main.has_ended(),
            Self::Down(_) => true,
        }
    }
}

impl Link {
    pub fn new(
        name: &str,
        accepted: Vec<Tool>,
        toolbox: &Arc<Toolbox>,
        calls_max: u16,
        metrics: &Arc<Metrics>,
    ) -> Self {
        let server = toolbox.server(name).ok().flatten();
        let link = Self {
            name: name.to_owned(),
            state: watch::Sender::new(State::Connecting),
            slots: Semaphore::new(calls_max.into()),
            sessions: Sessions::default(),
            metrics: metrics.clone(),
            call_failed: Notify::new(),
            accepted,
            toolbox: toolbox.clone(),
            children: Children::for_check("tool server"),
            destination: watch::Sender::new(server.as_ref().map(|server| server.destination.clone())),
            may_keep_state: server.is_none_or(|server| server.may_keep_state()).into(),
            needs_login: false.into(),
        };
        link.report(link.problem().as_deref());
        link
    }

    pub fn may_keep_state(&self) -> bool {
        self.may_keep_state.load(Ordering::Relaxed)
    }

    /// Whether the last connection has failed because of its login.
    pub fn needs_login(&self) -> bool {
        self.needs_login.load(Ordering::Relaxed)
    }

    pub fn problem(&self) -> Option<String> {
        let name = &self.name;
        match &*self.state.borrow() {
            State::Connecting => Some(format!("The tool server {name} is starting.")),
            State::Down(reason) => Some(format!("The tool server {name} is down: {reason}")),
            State::Up(main) if main.changed().is_empty() => None,
            State::Up(main) => Some(format!(
                "These tools have changed or are gone, and are refused: {}. See quorate gateway accept --dry-run --mcp-config FILE",
                main.changed().iter().map(String::as_str).collect::<Vec<_>>().join(", ")
            )),
        }
    }

    fn set(&self, state: State) {
        let before = self.problem();
        self.state.send_replace(state);
        self.report(before.as_deref());
    }

    /// Updates the metrics, and logs a change.
    fn report(&self, problem_before: Option<&str>) {
        let labels = of_server(&self.name);
        let state = self.state.borrow().clone();
        self.metrics.server_up.get_or_create(&labels).set(matches!(state, State::Up(_)).into());
        let changed = if let State::Up(main) = &state { main.changed().len() } else { 0 };
        self.metrics.changed_tools.get_or_create(&labels).set(changed.try_into().unwrap_or(i64::MAX));
        let problem = self.problem();
        if problem.as_deref() != problem_before {
            log!("{}", problem.unwrap_or_else(|| format!("The tool server {} is connected.", self.name)));
        }
    }

    /// Returns after `stop`, once all programs of the server have ended.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        stop.run_until_cancelled(Box::pin(async { tokio::join!(self.keep_open(), self.watch_sessions()) })).await;
        self.state.send_replace(State::Down("the gateway stops".to_owned()));
        self.sessions.close();
        let server = self.toolbox.server(&self.name).ok().flatten();
        if let Some(login) = server.as_deref().and_then(ToolServer::login) {
            login.wait_for_refresh().await;
        }
        self.children.wait().await;
    }

    async fn keep_open(&self) {
        let mut pause = FIRST_PAUSE;
        loop {
            let start = Instant::now();
            match Box::pin(self.serve()).await {
                Ok(()) => self.set(State::Connecting),
                Err(error) => self.set(State::Down(format!("{error:#}"))),
            }
            // A server that ends at once must not be started in a tight loop.
            pause = if start.elapsed() > COMPARE_INTERVAL { FIRST_PAUSE } else { (pause * 2).min(LONGEST_PAUSE) };
            sleep(pause.saturating_sub(start.elapsed())).await;
        }
    }

    pub async fn connect(&self, server: Arc<ToolServer>) -> anyhow::Result<Arc<ServerConnection>> {
        let connected = server.connect(&self.children).await;
        self.needs_login.store(connected.as_ref().is_err_and(transport::is_login_error), Ordering::Relaxed);
        let (connection, tools) = connected.map_err(|error| anyhow!(server.explain(&error)))?;
        self.may_keep_state.store(server.may_keep_state(), Ordering::Relaxed);
        Ok(Arc::new(ServerConnection::new(server, connection, self.changed(&tools))))
    }

    /// Connects, and returns when a new connection is needed.
    async fn serve(&self) -> anyhow::Result<()> {
        let server = self.toolbox.server(&self.name)?.context("--mcp-config does not have it, or has turned it off")?;
        self.destination.send_replace(Some(server.destination.clone()));
        let main = self.connect(server).await?;
        let mut states = self.state.subscribe();
        self.set(State::Up(main.clone()));
        let is_replaced = async { drop(states.wait_for(|state| matches!(state, State::Connecting)).await) };
        let has_ended = async {
            while !main.has_ended() {
                sleep(CLOSED_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = is_replaced => (),
            () = has_ended => (),
            () = Box::pin(self.keep_comparing(&main)) => (),
        }
        Ok(())
    }

    async fn keep_comparing(&self, main: &ServerConnection) {
        loop {
            let _ =
                tokio::join!(sleep(SHORTEST_COMPARE_INTERVAL), timeout(COMPARE_INTERVAL, self.call_failed.notified()));
            if !self.compare(main).await {
                return;
            }
        }
    }

    /// The requests also keep a session alive at its server while a pending call waits.
    async fn watch_sessions(&self) {
        loop {
            sleep(COMPARE_INTERVAL).await;
            let sessions = self.sessions.all();
            let mut comparisons = Vec::new();
            for session in &sessions {
                comparisons.extend(session.connected.get().map(|connected| self.compare(connected)));
            }
            join_all(comparisons).await;
        }
    }

    /// Returns false if the server does not list its tools, or if the file has other settings for it, such as a new key.
    async fn compare(&self, connected: &ServerConnection) -> bool {
        let ServerConnection { server, connection, .. } = connected;
        // A file that is invalid for a moment is no reason to give up a connection.
        if self.toolbox.server(&self.name).is_ok_and(|now| now.is_none_or(|now| !Arc::ptr_eq(&now, server))) {
            connected.mark_lost();
            return false;
        }
        let Ok(Ok(tools)) = timeout(COMPARE_INTERVAL, server.tools(connection)).await else { return false };
        let before = self.problem();
        *connected.changed() = self.changed(&tools);
        self.report(before.as_deref());
        true
    }

    fn changed(&self, present: &[Tool]) -> BTreeSet<String> {
        let is_same = |old: &Tool| {
            let new = present.iter().find(|new| new.definition.name == old.definition.name);
            new.is_some_and(|new| accepted::changes(old, new).is_empty())
        };
        self.accepted.iter().filter(|old| !is_same(old)).map(Tool::path).collect()
    }
}
