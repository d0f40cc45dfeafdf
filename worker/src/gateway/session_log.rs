//! Records in the cluster which session an agent uses, so that no held call is made without state that a read has set elsewhere.
//!
//! For example, an agent selects an account at one replica, and asks another to clear it. Each replica finds that the latest record
//! is not of its own session, and adds one. The second has seen the record of the first, so it refuses the write once.
//! A record is a run of the process in `--hold` that ends at once.

use agentprocess::json::Object;
use quorate_views::held_call::HeldCallInputs;
use serde_json::{Value, json};

use super::cluster::Agent;
use super::history::{History, Listed};
use super::sessions::Session;
use super::{Gateway, held};
use crate::server::{CallError, SHORT_TIMEOUT, request_id};
use crate::views;

/// The digest of a call has only hexadecimal digits.
const DIGEST_PREFIX: &str = "session-";

pub fn is_record(inputs: &HeldCallInputs) -> bool {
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
        let digest = format!("{DIGEST_PREFIX}{}", held::digest(agent_id, server, &Value::Null).unwrap_or_default());
        let records = History { gateway, reader: Some(agent), inputs: json!({ HeldCallInputs::DIGEST: digest }) };
        let is_own = |record: &Listed| record.inputs.session.as_ref() == Some(&session.id);
        if records.last().await?.as_ref().is_some_and(is_own) {
            return Ok(());
        }

        // Calls that arrive together add one record.
        let _recording = session.recording.lock().await;
        let last = records.last().await?;
        match &last {
            Some(record) if is_own(record) => return Ok(()),
            Some(_) => session.note_use_of_another(),
            None => (),
        }
        let inputs = views::to_value(HeldCallInputs {
            call: format!("Session with {server}"),
            // The id alone would put it among the agent's calls.
            agent: format!("session of {agent_id}"),
            tool: server.to_owned(),
            arguments: Some(Object::new()),
            digest,
            session: Some(session.id.clone()),
            position: Listed::position_after(last.as_ref()),
            ..HeldCallInputs::default()
        });
        let start = json!({ "process": gateway.args.hold, "inputs": inputs, "requestId": request_id("session") });
        gateway.call_cluster(Some(agent), "start_run", start, SHORT_TIMEOUT).await.map(drop)
    }
}
