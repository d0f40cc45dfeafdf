//! The tool calls that wait for an owner or an operator. They are no work items, since their runs may have ended.

use quorate_model::admin::StuckStep;

use crate::Web;
use crate::visitor::Visitor;

#[derive(Default)]
pub(super) struct UnreconciledCallList {
    pub(super) rows: Vec<Row>,
    pub(super) has_more: bool,
}

pub(super) struct Row {
    pub(super) run: String,
    pub(super) name: String,
    pub(super) calls: String,
}

/// Reads the unreconciled calls of the visitor's processes, or returns `None` if the shards do not answer.
pub(super) async fn read(web: &Web, visitor: &Visitor) -> Option<UnreconciledCallList> {
    if !visitor.owns_any() {
        return Some(UnreconciledCallList::default());
    }
    let (steps, has_more) = web.unreconciled_calls(&visitor.caller).await?;
    let names = web.names(&visitor.caller.org).await;
    let row = |step: &StuckStep| Row {
        run: step.run.id.clone(),
        name: step.run.name(&names.titles(&step.run.process)),
        calls: step.calls_text(),
    };
    Some(UnreconciledCallList { rows: steps.iter().map(row).collect(), has_more })
}
