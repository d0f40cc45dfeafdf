//! Runs, their tool calls, pauses of writes, and retention.

use quorate_model::routes::{
    CancelManyRuns, ConfirmRestoredRuns, Csv, DeclineStop, EndClaim, EraseRun, EscalateStep, ExportCalls, HoldRun,
    ListCalls, ListEscalationGroups, ListPauses, ListRestoredRuns, ListRunCalls, ListStuckRuns, ListUnreconciledCalls,
    PauseDeletion, PauseWrites, PreviewRetention, ReconcileCall, ReleaseRun, RemindPeople, RemoveReader, RequestStop,
    ResumeDeletion, ResumeWrites, ReturnGroup, SearchRuns, ShowRetention, ShowRun, ShowRunActions,
};
use quorate_service::operations::{Auditor, Human, Inspector, Operator, Owner, ServerOperator};

use super::router::AdminRouter;

pub(super) fn add_routes(router: &mut AdminRouter) {
    router.route(async |ops, caller: Inspector, ListPauses {}| ops.list_pauses(&caller).await);
    router.change(async |ops, caller: Owner, id, PauseWrites { body }| ops.pause_writes(&caller, id, &body).await);
    router.change(async |ops, caller: Owner, id, ResumeWrites { body }| ops.resume_writes(&caller, id, &body).await);
    router.route(async |ops, caller: Inspector, SearchRuns { query }| ops.search_runs(&caller, &query).await);
    router.route(async |ops, caller: Inspector, ListStuckRuns {}| ops.stuck_runs(&caller).await);
    router.route(async |ops, caller: Inspector, ShowRun { run }| ops.show_run(&caller, &run).await);
    router.change(async |ops, caller: Owner, id, CancelManyRuns { body }| ops.cancel_runs(&caller, id, body).await);
    router.change(async |ops, caller: Human, id, RequestStop { run, body }| {
        ops.request_stop(&caller, id, &run, body).await
    });
    router.change(async |ops, caller: Owner, id, DeclineStop { run, body }| {
        ops.decline_stop(&caller, id, &run, body).await
    });
    router.change(async |ops, caller: Owner, id, RemoveReader { run, body }| {
        ops.remove_reader(&caller, id, &run, body).await
    });
    router.change(async |ops, caller: Operator, id, HoldRun { run, body }| ops.hold_run(&caller, id, &run, body).await);
    router.change(async |ops, caller: Operator, id, ReleaseRun { run, body }| {
        ops.release_run(&caller, id, &run, body).await
    });
    router
        .change(async |ops, caller: Operator, id, EraseRun { run, body }| ops.erase_run(&caller, id, &run, body).await);
    router.change(async |ops, caller: Owner, id, EscalateStep { run, body }| {
        ops.escalate_step(&caller, id, &run, body).await
    });
    router.change(async |ops, caller: Owner, id, EndClaim { run, body }| ops.end_claim(&caller, id, &run, body).await);
    router.route(async |ops, caller: Human, ListCalls { query }| ops.list_calls(&caller, &query).await);
    router.route(async |ops, caller: Human, ExportCalls { query }| ops.export_calls(&caller, &query).await.map(Csv));
    router.route(async |ops, caller: Inspector, ListUnreconciledCalls { query }| {
        ops.unreconciled_calls(&caller, &query).await
    });
    router.route(async |ops, caller: Inspector, ListRunCalls { run }| ops.run_calls(&caller, &run).await);
    router
        .route(async |ops, caller: Human, ShowRunActions { run, query }| ops.run_actions(&caller, &run, &query).await);
    router.change(async |ops, caller: Owner, id, ReconcileCall { run, body }| {
        ops.reconcile_call(&caller, id, &run, body).await
    });
    router.route(async |ops, caller: Inspector, ListEscalationGroups {}| ops.escalation_groups(&caller).await);
    router.change(async |ops, caller: Owner, id, ReturnGroup { group, body }| {
        ops.return_group(&caller, id, &group, body).await
    });
    router.route(async |ops, caller: Inspector, ListRestoredRuns { query }| ops.restored_runs(&caller, &query).await);
    router
        .change(async |ops, caller: Owner, id, ConfirmRestoredRuns { body }| ops.confirm_runs(&caller, id, body).await);
    router.route(async |ops, caller: Auditor, ShowRetention {}| ops.retention_times(&caller).await);
    router.route(async |ops, caller: Auditor, PreviewRetention {}| ops.preview_retention(&caller).await);
    router.change(async |ops, caller: ServerOperator, id, PauseDeletion { body }| {
        ops.pause_deletion(&caller, id, body).await
    });
    router.change(async |ops, caller: ServerOperator, id, ResumeDeletion {}| ops.resume_deletion(&caller, id).await);
    router.change(async |ops, caller: Owner, id, RemindPeople { body }| ops.remind(&caller, id, body).await);
}
