//! Requests complete when the client disconnects.

use std::sync::atomic::{AtomicBool, Ordering};

use agentprocess::time::{Span, Timestamp};
use futures_util::future::BoxFuture;
use quorate_proto::catalog::{CatalogCommand, CatalogReply, ChangeId};
use quorate_proto::retention::{ExpiredRuns, Rules};
use quorate_proto::{Refusal, RemindedRun, RunId, Usage};
use quorate_raft::groups::{GroupState, Shards, Unavailable};
use quorate_service::api::{AuditPage, AuditRange, AuditSearch, Names, ShowCatalogEntry, UsageLimits};
use quorate_service::audit::LineStream;
use tokio::sync::Notify;

use super::*;
use crate::admin::AdminError;

/// Delays the update of roles in the shards.
struct Slow {
    inner: Arc<Api>,
    started: Notify,
    proceed: Notify,
    finished: AtomicBool,
}

impl Backend for Slow {
    fn remind<'a>(
        &'a self,
        caller: &'a Caller,
        runs: &'a [RunId],
        dry_run: bool,
    ) -> BoxFuture<'a, Result<Vec<RemindedRun>, Refusal>> {
        Backend::remind(&*self.inner, caller, runs, dry_run)
    }

    fn names<'a>(&'a self, org: &'a str) -> BoxFuture<'a, Names> {
        Backend::names(&*self.inner, org)
    }

    fn shards(&self) -> Shards {
        Backend::shards(&*self.inner)
    }

    fn clock(&self) -> &Clock {
        Backend::clock(&*self.inner)
    }

    fn catalog(&self) -> BoxFuture<'_, Result<GroupState, Unavailable>> {
        self.inner.catalog()
    }

    fn change_catalog(
        &self,
        caller: &Caller,
        id: ChangeId,
        command: CatalogCommand,
    ) -> BoxFuture<'_, Result<CatalogReply, AdminError>> {
        self.inner.change_catalog(caller, id, command)
    }

    fn run_record(self: Arc<Self>, org: String, run: RunId) -> BoxFuture<'static, Result<LineStream, Refusal>> {
        Backend::run_record(Arc::clone(&self.inner), org, run)
    }

    fn audit_log(
        self: Arc<Self>,
        org: String,
        range: AuditRange,
        show: ShowCatalogEntry,
    ) -> BoxFuture<'static, Result<LineStream, Refusal>> {
        Backend::audit_log(Arc::clone(&self.inner), org, range, show)
    }

    fn audit_page<'a>(
        &'a self,
        org: &'a str,
        search: &'a AuditSearch,
        next: Option<&'a str>,
        page: (usize, ShowCatalogEntry),
    ) -> BoxFuture<'a, Result<AuditPage, Refusal>> {
        Backend::audit_page(&*self.inner, org, search, next, page)
    }

    fn audit_keys(&self) -> BoxFuture<'_, Result<Vec<String>, Refusal>> {
        Backend::audit_keys(&*self.inner)
    }

    fn runs(&self) -> &Api {
        &self.inner
    }

    fn check_deletion_level(&self) -> Result<(), Refusal> {
        self.inner.check_deletion_level()
    }

    fn expired_runs(&self, rules: Rules, at: Timestamp) -> BoxFuture<'_, Result<Vec<ExpiredRuns>, Refusal>> {
        Backend::expired_runs(&*self.inner, rules, at)
    }

    fn check_erasure<'a>(&'a self, org: &'a str, run: RunId) -> BoxFuture<'a, Result<String, Refusal>> {
        Backend::check_erasure(&*self.inner, org, run)
    }

    fn erase_run<'a>(
        &'a self,
        caller: &'a Caller,
        id: ChangeId,
        run: RunId,
        reason: String,
    ) -> BoxFuture<'a, Result<(), Refusal>> {
        Backend::erase_run(&*self.inner, caller, id, run, reason)
    }

    fn escalate_step<'a>(
        &'a self,
        caller: &'a Caller,
        id: ChangeId,
        run: RunId,
        step: String,
        note: String,
    ) -> BoxFuture<'a, Result<(), Refusal>> {
        Backend::escalate_step(&*self.inner, caller, id, run, step, note)
    }

    fn set_legal_hold<'a>(
        &'a self,
        caller: &'a Caller,
        id: ChangeId,
        run: RunId,
        is_held: bool,
        reason: String,
    ) -> BoxFuture<'a, Result<(), Refusal>> {
        Backend::set_legal_hold(&*self.inner, caller, id, run, is_held, reason)
    }

    fn join_token(&self, ttl: Span) -> BoxFuture<'_, Result<(String, Timestamp), Refusal>> {
        Backend::join_token(&*self.inner, ttl)
    }

    fn fire_due_timers(&self) -> BoxFuture<'_, Result<(), Unavailable>> {
        self.inner.fire_due_timers()
    }

    fn usage<'a>(&'a self, org: &'a str) -> BoxFuture<'a, Result<(Usage, UsageLimits), Refusal>> {
        Backend::usage(&*self.inner, org)
    }

    fn spread_roles<'a>(&'a self, org: &'a str, process: &'a str, version: u32) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(async move {
            self.started.notify_one();
            self.proceed.notified().await;
            self.inner.spread_roles(org, process, version).await?;
            self.finished.store(true, Ordering::SeqCst);
            Ok(())
        })
    }
}

/// Otherwise the catalog would have the new roles, but the shards the old ones.
#[tokio::test]
async fn new_roles_reach_the_shards_when_the_client_goes_away() {
    let mut server = TestServer::new();
    server.import_and_publish(&with_role("Body."), json!({ "lead": "g_1" })).await;
    let inner = Arc::clone(&server.api);
    let slow =
        Arc::new(Slow { inner, started: Notify::new(), proceed: Notify::new(), finished: AtomicBool::new(false) });
    server.serve(Arc::clone(&slow) as Arc<dyn Backend>, Vec::new(), Vec::new(), None);
    {
        let call = server.ok("PUT", "/processes/p/versions/1/roles", r#"{"roles":{"lead":"g_2"}}"#);
        tokio::select! {
            answer = call => panic!("the response came before the shards were updated: {answer}"),
            () = slow.started.notified() => (),
        }
        // This drops the request, like a closed connection.
    }
    slow.proceed.notify_one();
    let finished = async {
        while !slow.finished.load(Ordering::SeqCst) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(5), finished).await.expect("the shards are updated");
}
