//! `quorate_receipt`, and the receipt of a call (RECEIPT).

use agentprocess::json::Object;
use quorate_proto::Code;
use quorate_proto::shard::{Token, Write, WriteAction};
use quorate_proto::tools::CallEntry;
use quorate_raft::groups::GroupState;
use quorate_statemachine::shard::tools::receipts;
use sha2::{Digest, Sha256};

use crate::api::Api;
use crate::api::calls::call::ApiCall;
use crate::api::envelope::{ToolError, ToolResult, storage_error};

impl Api {
    pub(crate) async fn receipt(&self, call: &ApiCall) -> ToolResult {
        let (token, state) = self.current_claim(call).await?;
        receipts::check_not_paused(&state, &self.definitions, &call.caller, &token)
            .map_err(|e| storage_error(&e))??;
        let mut data = Object::new();
        data.set("receipt", self.receipt_in(state, call, &token, None).await?);
        Ok(data.into())
    }

    /// `tool` is the tool that would get the receipt.
    pub(super) async fn receipt_in(
        &self,
        state: GroupState,
        call: &ApiCall,
        token: &Token,
        tool: Option<&str>,
    ) -> Result<Option<String>, ToolError> {
        let receipt = receipts::of_token(&state, &self.definitions, &call.caller.org, token, tool);
        let at = state.at;
        drop(state);
        let Some(receipt) = receipt.map_err(|e| storage_error(&e))? else { return Ok(None) };
        if let Some(token) = receipt.unrecorded {
            match Box::pin(self.record_receipt(call, token)).await {
                // The call is recorded already, so its repetition must not be refused.
                Err(ToolError::Refused(refusal)) if tool.is_some() && refusal.code != Code::Retry => return Ok(None),
                recorded => recorded?,
            }
        }
        Ok(Some(self.sign_receipt(receipt.statement, &call.public_url, at, receipt.lease_end)?))
    }

    /// Takes effect once for each lease.
    async fn record_receipt(&self, call: &ApiCall, token: Token) -> Result<(), ToolError> {
        let shard = token.run.0.shard;
        let request = format!("{}:receipt {}", token.run, token.number);
        let write = Write {
            caller: call.caller.clone(),
            fingerprint: Sha256::digest(&request).into(),
            request,
            context: self.settings.write_context(),
            evaluation: None,
            action: WriteAction::RecordCalls { token, entry: Box::new(CallEntry::Receipt) },
        };
        self.coordinate(write, shard).await.map(drop)
    }
}
