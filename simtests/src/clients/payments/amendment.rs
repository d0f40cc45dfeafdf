//! Sends the decisions of an approver that the tool `decide` lacks.

use std::sync::Arc;

use quorate_model::admin::{ApproveSomeRequest, CorrectRequest};
use quorate_proto::Code;
use quorate_proto::catalog::ChangeId;
use quorate_service::operations::{Human, OperationError};
use serde_json::Value;

use crate::clients::caller;
use crate::dice::dice;
use crate::machine::RunningNode;
use crate::report;

/// The only argument that approvers correct.
pub const CORRECTABLE: &str = "/amount";

#[derive(Clone, Debug)]
pub enum Amendment {
    LeaveOut { action: u32 },
    Correct { action: u32, typed: String },
}

impl Amendment {
    /// One attempt at any of the nodes. Returns whether it is accepted, and fails if that is unknown.
    pub async fn attempt(
        &self,
        nodes: &[RunningNode],
        person: &str,
        item: &'static Value,
        id: ChangeId,
    ) -> Result<bool, String> {
        let human = Human::new(&Arc::new(caller(person))).expect("a person");
        let snapshot = item["snapshot"].as_str().expect("a snapshot").to_owned();
        let item = item["id"].as_str().expect("a work item");
        let amendment = self.clone();
        let node = dice().any(nodes).ok_or("no node runs")?;
        let request = node.ask(|node| async move {
            match amendment {
                Self::LeaveOut { action } => {
                    let request = ApproveSomeRequest { snapshot, leave_out: vec![action], note: None };
                    node.operations.approve_some(&human, id, item, request).await
                }
                Self::Correct { action, typed } => {
                    let pointer = CORRECTABLE.to_owned();
                    let request = CorrectRequest { snapshot, action, pointer, value: typed, note: None };
                    node.operations.correct(&human, id, item, request).await
                }
            }
        });
        let result = request.await?.map(drop);
        report::note(format_args!("{person} sends {self:?} for {item}: {result:?}"));
        match result {
            Ok(()) => Ok(true),
            Err(OperationError::Refused(refusal)) if refusal.code != Code::Retry => Ok(false),
            Err(error) => Err(format!("{error:?}")),
        }
    }
}
