//! The sessions of agents with one tool server that may keep state, such as a selected account or an open page.
//!
//! A session has one connection for its whole life. When that ends, the agent gets a session with another id. Its calls that were held in
//! the old one are never made, and its next write is refused once, so that it learns of the loss.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::OnceCell;
use tokio::time::Instant;
use uuid::Uuid;

use crate::tools::{Connection, ToolServer};

/// Maximum number of sessions, each of which can be a running program.
const SESSIONS_MAX: usize = 256;
/// A session remembers this many warnings to claims.
const WARNINGS_MAX: usize = 256;
const IDLE_TIMEOUT: Duration = Duration::from_hours(1);
/// How long a session waits for the approver of a pending call.
const LONG_TIMEOUT: Duration = Duration::from_hours(7 * 24);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A connection, and what is known about it.
pub struct ServerConnection {
    pub server: Arc<ToolServer>,
    pub connection: Connection,
    /// The paths of the accepted tools that have changed or are gone.
    changed: Mutex<BTreeSet<String>>,
    is_used: AtomicBool,
    is_lost: AtomicBool,
}

impl ServerConnection {
    pub fn new(server: Arc<ToolServer>, connection: Connection, changed: BTreeSet<String>) -> Self {
        Self { server, connection, changed: changed.into(), is_used: false.into(), is_lost: false.into() }
    }

    pub fn changed(&self) -> MutexGuard<'_, BTreeSet<String>> {
        lock(&self.changed)
    }

    /// Returns whether this is its first use, so that it has no state of another agent.
    pub fn mark_used(&self) -> bool {
        !self.is_used.swap(true, Ordering::Relaxed)
    }

    pub fn mark_lost(&self) {
        self.is_lost.store(true, Ordering::Relaxed);
    }

    pub fn has_ended(&self) -> bool {
        self.is_lost.load(Ordering::Relaxed) || self.connection.is_closed()
    }
}

pub struct Session {
    pub id: String,
    /// The session's connection, made by the first call that is sent.
    pub connected: OnceCell<Arc<ServerConnection>>,
    /// Locked while the session is being recorded in the cluster.
    pub recording: tokio::sync::Mutex<()>,
    expires: Mutex<Instant>,
    has_pending_calls: AtomicBool,
    loss: Mutex<LostSessionState>,
    /// When a claim was told of a call in another session, by the request id of that call.
    warnings: Mutex<VecDeque<(String, Instant)>>,
}

/// What the agent knows about state that this session lacks.
#[derive(Default)]
struct LostSessionState {
    is_untold: bool,
    told_at: Option<Instant>,
}

impl Session {
    fn new() -> Self {
        Self {
            id: Uuid::new_v4().simple().to_string(),
            connected: OnceCell::new(),
            recording: tokio::sync::Mutex::default(),
            expires: Instant::now().into(),
            has_pending_calls: false.into(),
            loss: Mutex::default(),
            warnings: Mutex::default(),
        }
    }

    fn keep_for(&self, span: Duration) {
        let mut expires = lock(&self.expires);
        *expires = (Instant::now() + span).max(*expires);
    }

    pub fn keep_for_pending_call(&self) {
        self.has_pending_calls.store(true, Ordering::Relaxed);
        self.keep_for(LONG_TIMEOUT);
    }

    pub fn has_pending_calls(&self) -> bool {
        self.has_pending_calls.load(Ordering::Relaxed)
    }

    fn has_ended(&self) -> bool {
        *lock(&self.expires) < Instant::now() || self.connected.get().is_some_and(|connected| connected.has_ended())
    }

    /// The agent's last call had another session: before a restart, or at another replica.
    pub fn note_use_of_another(&self) {
        lock(&self.loss).is_untold = true;
    }

    /// Like [`Self::check_write`], for a claim. `other_call` identifies its latest call in another session.
    pub fn check_write_after(&self, other_call: &str, server: &str, asked_at: Instant) -> Result<(), String> {
        let mut warnings = lock(&self.warnings);
        match warnings.iter().find(|(call, _)| call == other_call) {
            Some((_, told_at)) if *told_at < asked_at => return Ok(()),
            Some(_) => (),
            None => warnings.push_front((other_call.to_owned(), Instant::now())),
        }
        warnings.truncate(WARNINGS_MAX);
        Err(warning(server))
    }

    /// Refuses each write that was asked for before the agent could know that its state is lost.
    pub fn check_write(&self, server: &str, asked_at: Instant) -> Result<(), String> {
        let mut loss = lock(&self.loss);
        if std::mem::take(&mut loss.is_untold) {
            loss.told_at = Some(Instant::now());
        }
        if loss.told_at.is_some_and(|told_at| asked_at <= told_at) {
            return Err(warning(server));
        }
        Ok(())
    }
}

fn warning(server: &str) -> String {
    format!(
        "You have a new session with the tool server {server}. It lacks what you have selected or opened before. \
         If this call needs that, set it up again. Then retry the call. If this keeps happening, an operator must \
         route you to one gateway, or mark the server as stateless."
    )
}

/// The sessions with one tool server, by agent.
#[derive(Default)]
pub struct Sessions {
    by_agent: Mutex<HashMap<String, Arc<Session>>>,
}

impl Sessions {
    fn current(&self) -> MutexGuard<'_, HashMap<String, Arc<Session>>> {
        let mut sessions = lock(&self.by_agent);
        for (_, session) in sessions.extract_if(|_, session| session.has_ended()) {
            // The main connection would keep the program, which can hold a lock that the next one needs.
            if let Some(connected) = session.connected.get() {
                connected.mark_lost();
            }
        }
        sessions
    }

    /// Returns the agent's session, starting it if needed. `None` if the agent has none, and there is no room for it.
    pub fn find_or_start(&self, agent: &str) -> Option<Arc<Session>> {
        let mut sessions = self.current();
        if sessions.len() >= SESSIONS_MAX && !sessions.contains_key(agent) {
            return None;
        }
        let session = sessions.entry(agent.to_owned()).or_insert_with(|| Arc::new(Session::new()));
        session.keep_for(IDLE_TIMEOUT);
        Some(session.clone())
    }

    pub fn all(&self) -> Vec<Arc<Session>> {
        self.current().values().cloned().collect()
    }

    pub fn close(&self) {
        lock(&self.by_agent).clear();
    }
}
