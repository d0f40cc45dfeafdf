//! The inputs that a version declares, so that commands can read typed values for it.

use agentprocess::json::Value;
use quorate_proto::GroupId;
use quorate_statemachine::catalog::read as catalog;

use crate::api::Api;
use crate::api::envelope::{self, Envelope};

impl Api {
    /// Reads the inputs of a version, named `PROCESS/NUMBER`. `None` if there is no such version, or if it is retired.
    pub(crate) async fn read_inputs(&self, org: &str, version: &str) -> Option<Envelope> {
        let (process, number) = version.split_once('/')?;
        let number: u32 = number.parse().ok()?;
        match self.read(GroupId::Catalog, |state| catalog::version(state, org, process, number)).await {
            Ok(row) => {
                let inputs = row.filter(|row| !row.retired)?.process.inputs.source;
                Some(envelope::ok(&Value::Object(inputs.unwrap_or_default())))
            }
            Err(refusal) => Some(envelope::refused(&refusal)),
        }
    }
}
