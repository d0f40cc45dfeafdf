//! Records in the cluster which session an agent uses, so that no pending call is made without state that a read has set elsewhere.
//!
//! For example, an agent selects an account at one replica, and asks another to clear it. Each replica finds that the latest record
//! is not of its own session, and adds one. The second has seen the record of the first, so it refuses the write once.
//! A record is a run of the process in `--hold` that ends at once.

use agentprocess::json::Object;
use quorate_views::Lenient as _;
use quorate_views::pending_call::PendingCallInputs;
use serde_json::{Value, json};

use super::cluster::Agent;
use super::sessions::Session;
use super::{Gateway, without_claim};
use crate::server::{CallError, SHORT_TIMEOUT, request_id};
use crate::views;

/// The digest of a call has only hexadecimal digits.
const DIGEST_PREFIX: &str = "session-";
const PAGE_RECORDS: usize = 10;
/// Limits the search for records that have been added since the first page was read.
const SEARCHES_MAX: usize = 4;

pub fn is_record(inputs: &PendingCallInputs) -> bool {
    inputs.digest.starts_with(DIGEST_PREFIX)
}

/// The records of one agent and one tool server.
pub struct SessionLog<'a> {
    pub gateway: &'a Gateway,
    pub agent: &'a Agent,
    pub agent_id: &'a str,
    pub server: &'a str,
}

impl SessionLog<'_> {
    /// Must succeed before a read is sent in this session, or a call is held for it.
    pub async fn enter(&self, session: &Session) -> Result<(), CallError> {
        let Self { gateway, agent, agent_id, server } = *self;
        let digest =
            format!("{DIGEST_PREFIX}{}", without_claim::digest(agent_id, server, &Value::Null).unwrap_or_default());
        let is_own = |record: &PendingCallInputs| record.session.as_ref() == Some(&session.id);
        if self.last(&digest).await?.as_ref().is_some_and(is_own) {
            return Ok(());
        }

        // Calls that arrive together add one record.
        let _recording = session.recording.lock().await;
        let last = self.last(&digest).await?;
        match &last {
            Some(record) if is_own(record) => return Ok(()),
            Some(_) => session.note_use_of_another(),
            None => (),
        }
        let inputs = views::to_value(PendingCallInputs {
            call: format!("Session with {server}"),
            // The id alone would put it among the agent's calls.
            agent: format!("session of {agent_id}"),
            tool: server.to_owned(),
            arguments: Some(Object::new()),
            digest,
            session: Some(session.id.clone()),
            position: position_after(last.as_ref()),
            ..PendingCallInputs::default()
        });
        let start = json!({ "process": gateway.args.hold, "inputs": inputs, "requestId": request_id("session") });
        gateway.call_cluster(Some(agent), "start_run", start, SHORT_TIMEOUT).await.map(drop)
    }

    /// The record with the highest position. Fails unless each shard has answered.
    async fn last(&self, digest: &str) -> Result<Option<PendingCallInputs>, CallError> {
        let mut inputs = json!({ PendingCallInputs::DIGEST: digest });
        let mut last = None;
        // A page with a cursor can lack a shard. Only a complete search shows that no record has the next position.
        for search in 0..SEARCHES_MAX {
            let filter = json!({ "inputs": inputs, "limit": PAGE_RECORDS });
            let page = self.gateway.list_runs(Some(self.agent), filter).await?;
            let is_complete = page.next_cursor.is_none() && (search == 0 || page.items.is_empty());
            // The newest come first, and win among equal positions.
            let runs = page.items.into_iter().rev();
            let records = runs.map(|run| PendingCallInputs::read_lenient(&run.inputs.unwrap_or_default()));
            last = records.max_by_key(|record| record.position).or(last);
            if is_complete {
                return Ok(last);
            }
            inputs[PendingCallInputs::POSITION] = position_after(last.as_ref()).into();
        }
        Err(CallError::Unavailable("a shard does not answer".to_owned()))
    }
}

fn position_after(last: Option<&PendingCallInputs>) -> u64 {
    last.map_or(0, |record| record.position).saturating_add(1)
}
