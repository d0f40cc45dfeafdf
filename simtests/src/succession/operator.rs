//! The operator reads the status and the refusals, and does what they say. She settles calls by the bank's ledger.

use quorate_model::admin::{
    CallAnswer, MoveRequest, ReclaimRequest, ReconcileCallRequest, ReleaseRequest, UnreconciledQuery, WaiveRequest,
};
use quorate_service::operations::Owner;
use serde_json::Value;

use super::clients::PROCESS;
use super::cluster::Cluster;
use crate::clients::owner::{confirm_restored_runs, operate};
use crate::dice::dice;
use crate::invariants::{histories, liveness};
use crate::report;
use crate::shared::Shared;
use crate::world::{elapsed, sleep_ms, world};

/// Whether she goes on without a store, instead of waiting for its repair.
pub static WAIVES: Shared<bool> = Shared::new(false);

/// The option of `quorate cluster release`.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Consent {
    None,
    Replaces(String),
    DataLoss,
}

/// She tries it while the old cluster may run, and gives up that cluster's last writes. This is no decision about a store.
pub async fn release(new: &Cluster, old: &Cluster) {
    let start = elapsed();
    let mut consent = Consent::None;
    let mut has_consented = false;
    histories::ask_for_stores(new.number);
    liveness::wait_until(async || {
        has_consented |= consent != Consent::None;
        let result = try_release(new, consent.clone()).await;
        report::note(format_args!("RELEASE of cluster {} with {consent:?}: {result:?}", new.number));
        let Some(why) = result.err().filter(|why| !why.contains("is not in maintenance mode")) else { return Ok(()) };
        if why.contains("still writes there") {
            old.cut_off();
        }
        if why.contains("To accept that") && WAIVES.get() {
            histories::waive();
            consent = Consent::DataLoss;
        } else if why.contains("To accept that") {
            // The same option would now waive that store.
            consent = Consent::None;
        } else if why.contains("give up those writes") {
            consent = Consent::DataLoss;
        } else if let Some((_, id)) = why.split_once("--replaces ") {
            consent = Consent::Replaces(id.trim_end_matches('.').to_owned());
        } else if let Some((_, rest)) = why.split_once("backup waive '").filter(|_| WAIVES.get()) {
            waive(rest.split('\'').next().unwrap_or_default().to_owned()).await;
        }
        Err(why)
    })
    .await;
    let has_run_throughout = old.nodes().iter().any(|node| node.since < start);
    histories::release(new.number, has_run_throughout && !has_consented);
}

async fn try_release(cluster: &Cluster, consent: Consent) -> Result<(), String> {
    let released = cluster.operate(|operations, operator, id| async move {
        match consent {
            Consent::None => operations.resume_deletion(&operator, id).await,
            Consent::Replaces(replaces) => {
                operations.release_replacing(&operator, id, ReleaseRequest { replaces }).await
            }
            Consent::DataLoss => operations.take_over(&operator, id).await,
        }
    });
    released.await.map(drop)
}

/// Returns whether the old cluster has its stores again.
pub async fn reclaim(old: &Cluster, new: &Cluster) -> bool {
    histories::ask_for_stores(old.number);
    let is_undone = liveness::watch(async || {
        let request = ReclaimRequest { dry_run: false };
        let result = old
            .operate(|operations, operator, id| async move { operations.reclaim(&operator, id, request).await })
            .await;
        report::note(format_args!("RECLAIM by cluster {}: {result:?}", old.number));
        result.map(|_| true).or_else(|why| if why.contains("cannot be undone") { Ok(false) } else { Err(why) })
    })
    .await;
    histories::reclaim(old.number, new.number, is_undone);
    is_undone
}

pub async fn move_store(cluster: &Cluster, from: &str) {
    let mut after = None;
    liveness::wait_until(async || {
        let request = MoveRequest { from: from.to_owned(), after: after.clone() };
        let result = cluster
            .operate(|operations, operator, id| async move { operations.move_store(&operator, id, request).await })
            .await;
        report::note(format_args!("MOVE from {from}: {result:?}"));
        after = match result {
            Err(why) if why.contains("does not need") => None,
            part => part?.next,
        };
        after.as_ref().map_or(Ok(()), |after| Err(format!("the move has only reached {after}")))
    })
    .await;
    report::count("event", "MovedStore");
}

/// In the cluster that she attends, which can be held.
pub async fn waive_a_store() -> Option<()> {
    let status = dice().any(&world().nodes())?.ask(|node| (node.operations.status)()).await.ok()?;
    let mut failures = status.blockers.into_iter().filter(|blocker| blocker.error.is_some());
    waive(failures.find(|blocker| blocker.command.contains("backup waive"))?.store?).await
}

pub async fn waive(url: String) -> Option<()> {
    report::note(format_args!("WAIVER of {url}"));
    histories::waive();
    let request = WaiveRequest { url, dry_run: false };
    operate(move |operations, operator, id| async move { operations.waive_store(&operator, id, request).await })
        .await
        .ok()?;
    report::count("event", "WaivedStore");
    Some(())
}

/// Her answers are true, so none excuses a second payment.
pub async fn reconcile_calls(cluster: &Cluster) -> Option<()> {
    let unreconciled = cluster.operate(|operations, operator, _| async move {
        operations.unreconciled_calls(&operator.inspector(), &UnreconciledQuery::default()).await
    });
    for call in unreconciled.await.ok()?.items {
        let arguments: Value = serde_json::from_str(call.arguments.get()).ok()?;
        let invoice = arguments["invoice"].as_str()?.strip_prefix("INV-")?.parse().ok()?;
        let (answer, event) = match histories::statement(invoice) {
            Some(true) => (CallAnswer::Happened, "AnnouncedCallHappened"),
            Some(false) => (CallAnswer::NotHappened, "AnnouncedCallNotMade"),
            None => continue,
        };
        let request = ReconcileCallRequest {
            step: call.step,
            call: call.call,
            answer,
            note: "statement".to_owned(),
            dry_run: false,
        };
        let run = call.run.clone();
        let settled = cluster.operate(|operations, operator, id| async move {
            let owner: Owner = operations.allow(operator.shared()).await?;
            operations.reconcile_call(&owner, id, &run, request).await
        });
        let result = settled.await.map(|settled| settled.result);
        report::note(format_args!("the operator settles {} as {answer:?}: {result:?}", call.run));
        if result.is_ok() && call.foreign_intent_at.is_some() {
            report::count("event", event);
        }
    }
    Some(())
}

/// An owner confirms most runs that wait, and now and then one that was cancelled. She leaves the others waiting.
pub async fn confirm_runs(cluster: &Cluster) {
    let number = cluster.number;
    sleep_ms(dice().between(0, 3000)).await;
    let chooses = move |run: &str| {
        let confirms = dice().percent(if histories::is_cancelled(run) { 10 } else { 80 });
        if confirms {
            histories::confirm(number, run);
        }
        confirms
    };
    confirm_restored_runs(chooses).await.expect("an operator may confirm runs");
    let confirmed = operate(|operations, operator, id| async move {
        let owner: Owner = operations.allow(operator.shared()).await?;
        operations.confirm_limits(&owner, id, PROCESS).await
    });
    confirmed.await.expect("an operator may confirm limits");
}
