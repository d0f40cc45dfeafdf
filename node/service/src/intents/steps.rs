//! Lists the calls of one step in a store, so that a restored cluster finds them without knowing their arguments.
//!
//! `calls/7c/7c…/3f…-CLUSTER.0` says that this cluster has an intent record for the call `3f…` in the step `7c…`.

use agentprocess::time::Timestamp;
use futures_util::future::try_join_all;
use object_store::ObjectStore;
use quorate_env::object_storage::promptly;
use quorate_proto::limits::IntentRecord;
use quorate_proto::question::EarlierEffects;

use super::objects;

/// Twice the actions of a run. If a step has more calls, the run cannot explain all of these either.
const CALLS_MAX: usize = 2000;

pub(super) fn object(step: &str, call: &str, cluster: &str) -> IntentRecord {
    IntentRecord::in_step(step, &format!("{call}-{cluster}"))
}

/// The names of the calls that other clusters have listed under the step. The first few have their time.
pub(super) async fn foreign_calls(
    store: &dyn ObjectStore,
    step: &str,
    own_cluster: &str,
) -> anyhow::Result<Vec<(String, Option<Timestamp>)>> {
    let listed = promptly(store.list_with_delimiter(Some(&objects::folder(step)))).await?.objects;
    let names = listed.iter().filter_map(|file| file.location.filename()?.rsplit_once('.')?.0.split_once('-'));
    let mut foreign: Vec<_> = names.filter(|(_, cluster)| *cluster != own_cluster).collect();
    foreign.sort_unstable();
    foreign.truncate(CALLS_MAX);
    let with_time = foreign.into_iter().enumerate().map(|(index, (call, cluster))| async move {
        let mut at = None;
        if index < EarlierEffects::NAMED_MAX {
            at = objects::find(store, &object(step, call, cluster)).await?.first().and_then(|found| found.at);
        }
        Ok((call.to_owned(), at))
    });
    try_join_all(with_time.collect::<Vec<_>>()).await
}
