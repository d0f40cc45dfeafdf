//! `list_processes` (PROC-PAGE).

use agentprocess::json::Value;
use quorate_proto::GroupId;
use quorate_statemachine::catalog::read::{self, VersionRow};
use quorate_statemachine::store::{Fatal, Read};
use quorate_views::View;
use quorate_views::server::{ListedProcess, Requirements};

use crate::api::Api;
use crate::api::calls::call::ApiCall;
use crate::api::envelope::ToolResult;
use crate::api::lists::page::DEFAULT_PAGE_BYTES;

const PROCESSES_PER_PAGE: usize = 100;

impl Api {
    pub(crate) async fn list_processes(&self, call: &ApiCall) -> ToolResult {
        let after: Option<String> = self.cursor(call).await?;
        let (items, last) = self.read(GroupId::Catalog, |state| page(state, &call.caller.org, after)).await?;
        self.page(call, items, last).await
    }
}

/// The items after a name, and the last name if there are more. Reads one version at a time, since a version is much
/// larger than its item.
fn page(state: &dyn Read, org: &str, mut after: Option<String>) -> Result<(Vec<Value>, Option<String>), Fatal> {
    let (mut items, mut bytes) = (Vec::new(), 0);
    while let Some(row) = read::list(state, org, after.as_deref(), 1)?.pop() {
        let name = row.process.name.clone();
        let item = item(row);
        bytes += item.to_string().len() as u64;
        if items.len() == PROCESSES_PER_PAGE || (bytes > DEFAULT_PAGE_BYTES && !items.is_empty()) {
            return Ok((items, after));
        }
        after = Some(name);
        items.push(item);
    }
    Ok((items, None))
}

fn item(row: VersionRow) -> Value {
    let process = row.process;
    ListedProcess {
        name: process.name,
        description: process.description,
        version: row.number,
        inputs: process.inputs.source.unwrap_or_default(),
        requires: (!process.systems.is_empty()).then_some(Requirements { systems: process.systems }),
    }
    .into_json()
}
