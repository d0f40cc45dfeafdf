//! Drafts, published processes with their versions and bindings, and rehearsals.

use quorate_model::admin::ImportQuery;
use quorate_model::figures;
use quorate_model::routes::{
    ApplyProcess, ConfirmLimits, Csv, DiscardMessage, ExportCases, ExportFigures, ImportDraft, ImportWithBindings,
    ListDrafts, ListFigureRuns, ListGroups, ListProcesses, ListSchedules, MapRoles, Markdown, PauseSchedule,
    PublishDraft, RestoreProcess, RestoreVersion, ResumeSchedule, RetireProcess, RetireVersion, RetryWebhook,
    RunSchedule, ShowActionLimits, ShowDraft, ShowFigures, ShowProcess, ShowVersion, ShowVersionSource, ShowWebhooks,
};
use quorate_model::view::instruction::in_utc;
use quorate_service::operations::{Inspector, Owner, Publisher, SentBindings, Viewer};

use super::router::AdminRouter;

pub(super) fn add_routes(router: &mut AdminRouter) {
    router.change(async |ops, caller: Publisher, id, ImportDraft { query, body }| {
        ops.import_draft(&caller, id, &query, &body.0).await
    });
    router.route(async |ops, caller: Viewer, ListDrafts { query }| ops.list_drafts(&caller, &query).await);
    router.route(async |ops, caller: Viewer, ShowDraft { process }| ops.show_draft(&caller, &process).await);
    router.change(async |ops, caller: Publisher, id, ImportWithBindings { process, body }| {
        let query = ImportQuery { folder: Some(process) };
        let sent = SentBindings { text: body.bindings, seen_number: None };
        ops.import_with_bindings(&caller, id, &query, body.source.as_bytes(), Some(sent)).await
    });
    router.change(async |ops, caller: Publisher, id, PublishDraft { process, body }| {
        ops.publish(&caller, id, &process, body).await
    });
    router.change(async |ops, caller: Publisher, id, ApplyProcess { process, body }| {
        ops.apply_process(&caller, id, &process, &body).await
    });
    router.route(async |ops, caller: Viewer, ListProcesses { query }| ops.list_processes(&caller, &query).await);
    router.route(async |ops, caller: Viewer, ShowProcess { process, query }| {
        ops.show_process(&caller, &process, &query).await
    });
    router.route(async |ops, caller: Viewer, ShowVersion { process, version }| {
        ops.show_version(&caller, &process, version).await
    });
    router.route(async |ops, caller: Viewer, ShowVersionSource { process, version }| {
        ops.version_source(&caller, &process, version).await.map(Markdown)
    });
    router.route(async |ops, caller: Inspector, ShowFigures { process, query }| {
        ops.figures(&caller, &process, &query).await
    });
    router.route(async |ops, caller: Inspector, ExportFigures { process, query }| {
        Ok(Csv(figures::csv(&ops.figures(&caller, &process, &query).await?)))
    });
    router.route(async |ops, caller: Inspector, ListFigureRuns { process, query }| {
        ops.figure_runs(&caller, &process, &query).await
    });
    router.route(async |ops, caller: Inspector, ExportCases { process, query }| {
        ops.export_cases(&caller, &process, &query).await
    });
    router.route(async |ops, caller: Inspector, ShowActionLimits { process }| {
        ops.action_limits(&caller, &process, &in_utc).await
    });
    router.change(async |ops, caller: Owner, id, ConfirmLimits { process }| {
        ops.confirm_limits(&caller, id, &process).await
    });
    router.route(async |ops, caller: Inspector, ShowWebhooks { process }| ops.webhooks(&caller, &process).await);
    router.route(async |ops, caller: Owner, RetryWebhook { process, name }| {
        ops.retry_webhook(&caller, &process, &name).await
    });
    router.route(async |ops, caller: Owner, DiscardMessage { process, name, message }| {
        ops.discard_message(&caller, &process, &name, &message).await
    });
    router.change(async |ops, caller: Owner, id, MapRoles { process, version, body }| {
        ops.map_roles(&caller, id, &process, version, body).await
    });
    router.change(async |ops, caller: Owner, id, RetireProcess { process }| {
        ops.retire_process(&caller, id, &process).await
    });
    router.change(async |ops, caller: Owner, id, RestoreProcess { process }| {
        ops.restore_process(&caller, id, &process).await
    });
    router.change(async |ops, caller: Owner, id, RetireVersion { process, version }| {
        ops.retire_version(&caller, id, &process, version).await
    });
    router.change(async |ops, caller: Owner, id, RestoreVersion { process, version }| {
        ops.restore_version(&caller, id, &process, version).await
    });
    router.route(async |ops, caller: Inspector, ListSchedules { process }| ops.list_schedules(&caller, &process).await);
    router.change(async |ops, caller: Owner, id, PauseSchedule { process, name }| {
        ops.pause_schedule(&caller, id, &process, &name, true).await
    });
    router.change(async |ops, caller: Owner, id, ResumeSchedule { process, name }| {
        ops.pause_schedule(&caller, id, &process, &name, false).await
    });
    router.change(async |ops, caller: Owner, id, RunSchedule { process, name, query }| {
        ops.run_schedule(&caller, id, &process, &name, query.at.as_deref()).await
    });
    router.route(async |ops, caller: Inspector, ListGroups {}| ops.list_groups(&caller).await);
}
