//! Sends each request until it has an outcome. So the bank always knows what the cluster has accepted.

use std::sync::Arc;

use quorate_proto::catalog::ChangeId;
use quorate_proto::{Caller, Code};
use quorate_service::operations::OperationError;
use serde_json::Value;

use crate::clients::call::Call;
use crate::clients::caller;
use crate::clients::owner::change_id;
use crate::dice::dice;
use crate::invariants::liveness;
use crate::machine::RunningNode;
use crate::report;
use crate::world::world;

/// Returns the `data` or the `error` of the answer.
pub async fn call(call: &'static Call) -> Result<&'static Value, &'static Value> {
    let answer = liveness::watch(async || call.attempt().await.ok_or_else(|| format!("{call:?} gets no answer"))).await;
    answer.result.as_ref()
}

/// An operation in the name of a person. `None` if it is refused. All attempts have the same id.
pub async fn operate<T, F>(
    person: &str,
    operation: impl FnOnce(RunningNode, Arc<Caller>, ChangeId) -> F + Clone,
) -> Option<T>
where
    T: Send + 'static,
    F: Future<Output = Result<T, OperationError>> + Send + 'static,
{
    let (id, caller) = (change_id(), Arc::new(caller(person)));
    liveness::watch(async || {
        let node = dice().any(&world().nodes()).ok_or("no node runs")?;
        match node.ask(|node| operation.clone()(node, Arc::clone(&caller), id)).await? {
            Ok(result) => Ok(Some(result)),
            Err(OperationError::Refused(refusal)) if refusal.code != Code::Retry => {
                report::note(format_args!("{person} is refused: {} {:?}", refusal.message, refusal.issues));
                Ok(None)
            }
            Err(error) => Err(format!("{error:?}")),
        }
    })
    .await
}

pub fn feature_level() -> u32 {
    world().nodes().iter().map(|node| node.groups.feature_level()).min().expect("a running node")
}
