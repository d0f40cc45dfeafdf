//! The tool calls that agents are waiting for, so that `notifications/cancelled` finds its request.
//!
//! Agents have no MCP session with a gateway, so only the token and the id name a request. Two clients can share both.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde_json::Value;

use super::cluster::Agent;

#[derive(Default)]
pub struct RunningCalls(Mutex<Vec<(Value, Arc<Agent>)>>);

/// Dropping it cancels the request, as when its client disconnects.
pub struct RunningCall<'a> {
    all: &'a RunningCalls,
    agent: Arc<Agent>,
}

impl Drop for RunningCall<'_> {
    fn drop(&mut self) {
        self.all.lock().retain(|(_, agent)| !Arc::ptr_eq(agent, &self.agent));
        self.agent.cancelled.cancel();
    }
}

impl RunningCalls {
    fn lock(&self) -> MutexGuard<'_, Vec<(Value, Arc<Agent>)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn enter(&self, request_id: Value, agent: &Arc<Agent>) -> RunningCall<'_> {
        self.lock().push((request_id, agent.clone()));
        RunningCall { all: self, agent: agent.clone() }
    }

    /// Does nothing unless exactly one request fits.
    pub fn cancel(&self, request_id: &Value, sender: &Agent) {
        let all = self.lock();
        let mut named = all
            .iter()
            .filter(|(id, agent)| id == request_id && agent.bearer.authorization == sender.bearer.authorization);
        if let (Some((_, agent)), None) = (named.next(), named.next()) {
            agent.cancelled.cancel();
        }
    }
}
