//! Reads the events and the results of calls from the journal.

use quorate_proto::tools::{CallOutcome, CallResult, Reconciliation};

use crate::shard::run::event::{Event, ToolEvent};
use crate::shard::run::head::Pointer;
use crate::shard::run::journal::Journal;
use crate::store::Fatal;

/// Maximum size of a result in lists and refusals.
pub(crate) const RESULT_BYTES_MAX: usize = 4 * 1024;

pub(crate) fn event_at(journal: &Journal, revision: u64) -> Result<ToolEvent, Fatal> {
    let tool = |event: &Event, _| if let Event::Tool { event, .. } = event { Some((**event).clone()) } else { None };
    journal.find(Pointer { revision, index: 0 }, tool)
}

/// `revision` is that of [`CallRow::recorded`](super::calls::CallRow::recorded).
pub(crate) fn result(journal: &Journal, revision: u64) -> Result<CallResult, Fatal> {
    result_of(event_at(journal, revision)?)
}

pub(crate) fn result_of(event: ToolEvent) -> Result<CallResult, Fatal> {
    if let ToolEvent::Reconciled { reconciliation: Reconciliation { note: text, .. }, .. }
    | ToolEvent::ExecutedByHand { reference: text, .. } = event
    {
        return Ok(CallResult { outcome: CallOutcome::Done, text, is_cut: false });
    }
    let ToolEvent::Ended { result, .. } = event else { return Err(Fatal("a call has lost its result".to_owned())) };
    Ok(result)
}

pub(crate) fn shortened(mut result: CallResult) -> CallResult {
    cut(&mut result, RESULT_BYTES_MAX);
    result
}

pub(crate) fn cut(result: &mut CallResult, bytes_max: usize) {
    let end = result.text.floor_char_boundary(bytes_max);
    result.is_cut |= end < result.text.len();
    result.text.truncate(end);
}
