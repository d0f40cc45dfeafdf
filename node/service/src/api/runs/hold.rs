//! Legal holds. Operators set and release them with the administration API.

use agentprocess::json::{Object, Value};
use quorate_proto::catalog::ChangeId;
use quorate_proto::shard::WriteAction;
use quorate_proto::views::{Change, EventKind};
use quorate_proto::{Caller, Refusal, RunId};
use quorate_statemachine::shard::data::hex;
use quorate_views::Fields;

use crate::api::Api;
use crate::api::envelope::unexpected;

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
        let action = if is_held { WriteAction::Hold { run, reason } } else { WriteAction::Release { run, reason } };
        self.write_change(caller, id, run, format!("legal hold {}", hex(&id.request)), action).await.map(drop)
    }
}

/// A hold would warn the subject of an inquiry, so only operators and auditors see it. The change stays, so that no revision is missing.
pub(super) fn hide_hold(change: &mut Object) -> Result<(), Refusal> {
    let is_hold = |kind: &EventKind| matches!(kind, EventKind::HoldSet { .. } | EventKind::HoldReleased { .. });
    if Change::read_fields(change).map_err(unexpected)?.kinds().any(is_hold) {
        change.set(Change::EVENTS, Vec::<Value>::new()).set(Change::BY, quorate_statemachine::shard::change::SERVER);
        change.remove(Change::REQUEST_ID);
    }
    Ok(())
}
