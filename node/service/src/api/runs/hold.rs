//! Legal holds. Operators set and release them with the administration API.

use agentprocess::json::{Object, Value};
use quorate_proto::catalog::ChangeId;
use quorate_proto::shard::{Action, Write};
use quorate_proto::views::{Change, EventKind};
use quorate_proto::{Caller, Refusal, RunId};
use quorate_statemachine::shard::data::hex;
use quorate_statemachine::shard::refuse::run_not_found;
use quorate_views::Lenient;
use sha2::{Digest, Sha256};

use crate::api::Api;
use crate::api::envelope::{ToolError, retry};

impl Api {
    /// Sets or releases the legal hold of a run. A repeated change takes effect once.
    pub async fn set_legal_hold(
        &self,
        caller: &Caller,
        id: ChangeId,
        run: RunId,
        is_held: bool,
        reason: String,
    ) -> Result<(), Refusal> {
        if !self.shard_exists(run.0.shard).await? {
            return Err(run_not_found());
        }
        let write = Write {
            caller: caller.clone(),
            // Request ids of calls are chosen by their clients, but cannot be the same by accident.
            request: format!("legal hold {}", hex(&id.request)),
            fingerprint: Sha256::digest([id.request, id.body].concat()).into(),
            context: self.settings.write_context(),
            evaluation: None,
            action: if is_held { Action::Hold { run, reason } } else { Action::Release { run, reason } },
        };
        match self.coordinate(write, run.0.shard).await {
            Ok(_) => Ok(()),
            Err(ToolError::Refused(refusal)) => Err(refusal),
            Err(ToolError::RetryInShard(_)) => Err(retry("unexpected reply of the shard")),
        }
    }
}

/// A hold would warn the subject of an inquiry, so only operators and auditors see it. The change stays, so that no revision is missing.
pub(super) fn hide_hold(change: &mut Object) {
    let is_hold = |kind: &EventKind| matches!(kind, EventKind::HoldSet { .. } | EventKind::HoldReleased { .. });
    if Change::read_lenient(change).kinds().any(is_hold) {
        change.set(Change::EVENTS, Vec::<Value>::new()).set(Change::BY, quorate_statemachine::shard::change::SERVER);
        change.remove(Change::REQUEST_ID);
    }
}
