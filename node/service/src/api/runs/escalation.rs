//! Operators give an agent step to people (LEASE-REPEATED).

use quorate_proto::catalog::ChangeId;
use quorate_proto::shard::{Action, Write};
use quorate_proto::{Caller, Code, FeatureLevels, Refusal, RunId};
use quorate_statemachine::shard::data::hex;
use quorate_statemachine::shard::refuse::run_not_found;
use sha2::{Digest, Sha256};

use crate::api::Api;
use crate::api::envelope::{ToolError, retry};

impl Api {
    /// A repeated change takes effect once.
    pub async fn escalate_step(
        &self,
        caller: &Caller,
        id: ChangeId,
        run: RunId,
        step: String,
        note: String,
    ) -> Result<(), Refusal> {
        let (level, needed) = (self.groups.feature_level(), FeatureLevels::FLEETS);
        if level < needed {
            let message = format!(
                "The cluster uses feature level {level}, and operators can escalate steps from level {needed} on. To see when that \
                 starts: quorate cluster status"
            );
            return Err(Refusal::new(Code::Conflict, message));
        }
        if !self.shard_exists(run.0.shard).await? {
            return Err(run_not_found());
        }
        let write = Write {
            caller: caller.clone(),
            request: format!("{run}:escalation {}", hex(&id.request)),
            fingerprint: Sha256::digest([id.request, id.body].concat()).into(),
            context: self.settings.write_context(),
            evaluation: None,
            action: Action::EscalateByOperator { run, step, note },
        };
        match self.coordinate(write, run.0.shard).await {
            Ok(_) => Ok(()),
            Err(ToolError::Refused(refusal)) => Err(refusal),
            Err(ToolError::RetryInShard(_)) => Err(retry("unexpected reply of the shard")),
        }
    }
}
