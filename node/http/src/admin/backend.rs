//! What the handlers need from the server.

use std::sync::Arc;

use agentprocess::time::{Span, Timestamp};
use futures_util::future::BoxFuture;
use quorate_env::clock::Clock;
use quorate_proto::catalog::{CatalogCommand, CatalogReply, ChangeId};
use quorate_proto::retention::{ExpiredRuns, Rules};
use quorate_proto::{Caller, Command, GroupId, Refusal, RemindedRun, Reply, RunId, Usage};
use quorate_raft::groups::{GroupState, Shards, Unavailable};
use quorate_service::api::{Api, AuditPage, AuditRange, AuditSearch, Names, ShowCatalogEntry, UsageLimits};
use quorate_service::audit::LineStream;
use quorate_service::jobs::timers;
use quorate_statemachine::store::Fatal;

use super::error::AdminError;

pub trait Backend: Send + Sync {
    /// See [`Api::remind`].
    fn remind<'a>(
        &'a self,
        caller: &'a Caller,
        runs: &'a [RunId],
        dry_run: bool,
    ) -> BoxFuture<'a, Result<Vec<RemindedRun>, Refusal>>;
    fn clock(&self) -> &Clock;
    /// See [`Names::read`].
    fn names<'a>(&'a self, org: &'a str) -> BoxFuture<'a, Names>;
    /// See `Groups::shards`.
    fn shards(&self) -> Shards;
    /// The state of the catalog. See `Groups::state`.
    fn catalog(&self) -> BoxFuture<'_, Result<GroupState, Unavailable>>;
    /// Returns once the catalog has applied the command. It takes effect at most once, even if `Groups::propose` or the
    /// client has to repeat it.
    fn change_catalog(
        &self,
        caller: &Caller,
        id: ChangeId,
        command: CatalogCommand,
    ) -> BoxFuture<'_, Result<CatalogReply, AdminError>>;
    /// Fires all timers that are due.
    fn fire_due_timers(&self) -> BoxFuture<'_, Result<(), Unavailable>>;
    /// Creates a token with which new nodes can join the cluster. Returns it with its expiry.
    fn join_token(&self, ttl: Span) -> BoxFuture<'_, Result<(String, Timestamp), Refusal>>;
    /// What an organization uses, and its limits.
    fn usage<'a>(&'a self, org: &'a str) -> BoxFuture<'a, Result<(Usage, UsageLimits), Refusal>>;
    /// Copies the present role bindings of a version to all shards that have the version.
    fn spread_roles<'a>(&'a self, org: &'a str, process: &'a str, version: u32) -> BoxFuture<'a, Result<(), Refusal>>;
    /// See [`Api::run_record`].
    fn run_record(self: Arc<Self>, org: String, run: RunId) -> BoxFuture<'static, Result<LineStream, Refusal>>;
    /// See [`Api::audit_log`].
    fn audit_log(
        self: Arc<Self>,
        org: String,
        range: AuditRange,
        show: ShowCatalogEntry,
    ) -> BoxFuture<'static, Result<LineStream, Refusal>>;
    /// See [`Api::audit_page`].
    fn audit_page<'a>(
        &'a self,
        org: &'a str,
        search: &'a AuditSearch,
        next: Option<&'a str>,
        page: (usize, ShowCatalogEntry),
    ) -> BoxFuture<'a, Result<AuditPage, Refusal>>;
    /// See [`Api::audit_keys`].
    fn audit_keys(&self) -> BoxFuture<'_, Result<Vec<String>, Refusal>>;
    fn runs(&self) -> &Api;
    /// See [`Api::check_deletion_level`].
    fn check_deletion_level(&self) -> Result<(), Refusal>;
    /// See [`Api::expired_runs`].
    fn expired_runs(&self, rules: Rules, at: Timestamp) -> BoxFuture<'_, Result<Vec<ExpiredRuns>, Refusal>>;
    /// See [`Api::check_erasure`].
    fn check_erasure<'a>(&'a self, org: &'a str, run: RunId) -> BoxFuture<'a, Result<String, Refusal>>;
    /// See [`Api::erase_run`].
    fn erase_run<'a>(
        &'a self,
        caller: &'a Caller,
        id: ChangeId,
        run: RunId,
        reason: String,
    ) -> BoxFuture<'a, Result<(), Refusal>>;
    /// See [`Api::escalate_step`].
    fn escalate_step<'a>(
        &'a self,
        caller: &'a Caller,
        id: ChangeId,
        run: RunId,
        step: String,
        note: String,
    ) -> BoxFuture<'a, Result<(), Refusal>>;
    /// See [`Api::set_legal_hold`].
    fn set_legal_hold<'a>(
        &'a self,
        caller: &'a Caller,
        id: ChangeId,
        run: RunId,
        is_held: bool,
        reason: String,
    ) -> BoxFuture<'a, Result<(), Refusal>>;
}

impl Backend for Api {
    fn remind<'a>(
        &'a self,
        caller: &'a Caller,
        runs: &'a [RunId],
        dry_run: bool,
    ) -> BoxFuture<'a, Result<Vec<RemindedRun>, Refusal>> {
        Box::pin(Api::remind(self, caller, runs, dry_run))
    }

    fn clock(&self) -> &Clock {
        Api::clock(self)
    }

    fn names<'a>(&'a self, org: &'a str) -> BoxFuture<'a, Names> {
        Box::pin(Names::read(&**self.groups(), org))
    }

    fn shards(&self) -> Shards {
        self.groups().shards()
    }

    fn catalog(&self) -> BoxFuture<'_, Result<GroupState, Unavailable>> {
        Box::pin(self.groups().state(GroupId::Catalog))
    }

    fn change_catalog(
        &self,
        caller: &Caller,
        id: ChangeId,
        command: CatalogCommand,
    ) -> BoxFuture<'_, Result<CatalogReply, AdminError>> {
        let command = CatalogCommand::Once { id, command: Box::new(command), client: caller.client.clone() };
        Box::pin(async move {
            let reply = self.groups().propose(GroupId::Catalog, Command::Catalog(command)).await??;
            let Reply::Catalog(reply) = reply else {
                return Err(Fatal(format!("unexpected reply to a catalog command: {reply:?}")).into());
            };
            Ok(reply)
        })
    }

    fn fire_due_timers(&self) -> BoxFuture<'_, Result<(), Unavailable>> {
        Box::pin(timers::fire_due_timers(&**self.groups()))
    }

    fn join_token(&self, ttl: Span) -> BoxFuture<'_, Result<(String, Timestamp), Refusal>> {
        Box::pin(Api::join_token(self, ttl))
    }

    fn usage<'a>(&'a self, org: &'a str) -> BoxFuture<'a, Result<(Usage, UsageLimits), Refusal>> {
        Box::pin(Api::usage(self, org))
    }

    fn spread_roles<'a>(&'a self, org: &'a str, process: &'a str, version: u32) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(Api::spread_roles(self, org, process, version))
    }

    fn run_record(self: Arc<Self>, org: String, run: RunId) -> BoxFuture<'static, Result<LineStream, Refusal>> {
        Box::pin(async move { Api::run_record(&self, &org, run).await })
    }

    fn audit_log(
        self: Arc<Self>,
        org: String,
        range: AuditRange,
        show: ShowCatalogEntry,
    ) -> BoxFuture<'static, Result<LineStream, Refusal>> {
        Box::pin(async move { Api::audit_log(&self, &org, range, show).await })
    }

    fn audit_page<'a>(
        &'a self,
        org: &'a str,
        search: &'a AuditSearch,
        next: Option<&'a str>,
        page: (usize, ShowCatalogEntry),
    ) -> BoxFuture<'a, Result<AuditPage, Refusal>> {
        Box::pin(Api::audit_page(self, org, search, next, page))
    }

    fn audit_keys(&self) -> BoxFuture<'_, Result<Vec<String>, Refusal>> {
        Box::pin(Api::audit_keys(self))
    }

    fn runs(&self) -> &Api {
        self
    }

    fn check_deletion_level(&self) -> Result<(), Refusal> {
        Api::check_deletion_level(self)
    }

    fn expired_runs(&self, rules: Rules, at: Timestamp) -> BoxFuture<'_, Result<Vec<ExpiredRuns>, Refusal>> {
        Box::pin(Api::expired_runs(self, rules, at))
    }

    fn check_erasure<'a>(&'a self, org: &'a str, run: RunId) -> BoxFuture<'a, Result<String, Refusal>> {
        Box::pin(Api::check_erasure(self, org, run))
    }

    fn erase_run<'a>(
        &'a self,
        caller: &'a Caller,
        id: ChangeId,
        run: RunId,
        reason: String,
    ) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(Api::erase_run(self, caller, id, run, reason))
    }

    fn escalate_step<'a>(
        &'a self,
        caller: &'a Caller,
        id: ChangeId,
        run: RunId,
        step: String,
        note: String,
    ) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(Api::escalate_step(self, caller, id, run, step, note))
    }

    fn set_legal_hold<'a>(
        &'a self,
        caller: &'a Caller,
        id: ChangeId,
        run: RunId,
        is_held: bool,
        reason: String,
    ) -> BoxFuture<'a, Result<(), Refusal>> {
        Box::pin(Api::set_legal_hold(self, caller, id, run, is_held, reason))
    }
}
