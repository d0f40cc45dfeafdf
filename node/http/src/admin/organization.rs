//! The agent keys, the limits and the audit log of an organization.

use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use quorate_env::object_storage::LineStream;
use quorate_model::routes::{
    CreateAgentKey, ExportAuditLog, ExportRunRecord, JsonLines, ListAgentKeys, ListAuditEntries, ListAuditKeys,
    ListChanges, ResponseBody as _, RevokeAgentKey, ShowLimits,
};
use quorate_service::operations::{Auditor, Operator};

use super::router::AdminRouter;
use crate::http::serve::ConnectionLimits;
use crate::http::transfer;

pub(super) fn add_routes(router: &mut AdminRouter) {
    router.route(async |ops, caller: Auditor, ListChanges { query }| ops.list_changes(&caller, &query).await);
    router.route(async |ops, caller: Auditor, ShowLimits {}| ops.limits(&caller).await);
    router.raw(async |ops, caller: Auditor, ExportRunRecord { run }| {
        Ok(json_lines(ops.run_record(&caller, &run).await?))
    });
    router.raw(async |ops, caller: Auditor, ExportAuditLog { query }| {
        Ok(json_lines(ops.audit_log(&caller, &query).await?))
    });
    router.route(async |ops, caller: Auditor, ListAuditEntries { query }| ops.audit_entries(&caller, query).await);
    router.route(async |ops, caller: Auditor, ListAuditKeys {}| ops.audit_keys(&caller).await);
    router.route(async |ops, caller: Auditor, ListAgentKeys {}| ops.list_agent_keys(&caller).await);
    router.change(async |ops, caller: Operator, id, CreateAgentKey { body }| {
        ops.create_agent_key(&caller, id, body).await
    });
    router.change(async |ops, caller: Operator, id, RevokeAgentKey { key }| {
        ops.revoke_agent_key(&caller, id, &key).await
    });
}

pub fn json_lines(lines: LineStream) -> Response {
    let body = transfer::body_of_unknown_length(lines, ConnectionLimits::default().stall_timeout);
    ([(CONTENT_TYPE, JsonLines::CONTENT_TYPE)], body).into_response()
}
