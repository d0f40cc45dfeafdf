//! Work items, delegates and rights.

use std::sync::Arc;

use quorate_model::routes::{
    ApproveSome, CorrectAction, EndSessions, ExplainRights, ListDeputies, ListWork, ReassignWork, RecordExecutedByHand,
    ReleaseItem, RemoveDeputy, ReviewAccess, SetDeputy, SkipAction, TakeItem,
};
use quorate_proto::Caller;
use quorate_service::operations::{Human, Inspector, Operator};

use super::router::AdminRouter;

pub(super) fn add_routes(router: &mut AdminRouter) {
    router.route(async |ops, caller: Human, ListWork { query }| ops.list_work(&caller, query).await);
    router.change(async |ops, caller: Human, id, TakeItem { item }| ops.set_taken(&caller, id, &item, true).await);
    router.change(async |ops, caller: Human, id, SkipAction { item, body }| {
        ops.skip_action(&caller, id, &item, body).await
    });
    router.change(async |ops, caller: Human, id, RecordExecutedByHand { item, body }| {
        ops.record_executed_by_hand(&caller, id, &item, body).await
    });
    router.change(async |ops, caller: Human, id, ApproveSome { item, body }| {
        ops.approve_some(&caller, id, &item, body).await
    });
    router.change(async |ops, caller: Human, id, CorrectAction { item, body }| {
        ops.correct(&caller, id, &item, body).await
    });
    router.change(async |ops, caller: Human, id, ReleaseItem { item }| ops.set_taken(&caller, id, &item, false).await);
    router.route(async |ops, caller: Arc<Caller>, ExplainRights { query }| ops.explain_rights(&caller, &query).await);
    router.route(async |ops, caller: Inspector, ReviewAccess { query }| ops.review_access(&caller, query).await);
    router.change(async |ops, caller: Operator, id, EndSessions { body }| ops.end_sessions(&caller, id, body).await);
    router.change(async |ops, caller: Human, id, ReassignWork { body }| ops.reassign(&caller, id, body).await);
    router.route(async |ops, caller: Human, ListDeputies {}| ops.list_deputies(&caller).await);
    router.change(async |ops, caller: Human, id, SetDeputy { body }| ops.set_deputy(&caller, id, body).await);
    router.change(async |ops, caller: Human, id, RemoveDeputy { body }| ops.remove_deputy(&caller, id, body).await);
}
