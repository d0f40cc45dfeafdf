//! The report of a claim's holder (CLAIM-GIVE-BACK).

use quorate_proto::shard::Token;
use quorate_proto::{FileId, Reply, Report};

use super::{CommandResult, WriteCall};
use crate::shard::deletion::attached_files;
use crate::shard::run::event::{Event, ToolEvent};

/// Adds the report to the journal, and attaches the files to the run. The token stays valid.
pub(super) fn execute(
    call: &WriteCall,
    token: &Token,
    report: &Report,
    files: &[FileId],
    used: Option<ToolEvent>,
) -> CommandResult {
    let (mut change, _) = call.open_token(token)?;
    // Also if it is empty: only a journal row lets the deletion of the run find the request id.
    change.emit(Event::Reported { step: token.step, report: report.clone() })?;
    if let Some(used) = used {
        change.emit(Event::Tool { step: token.step, event: Box::new(used) })?;
    }
    let (mut writes, reply) = call.finish(change, Reply::Reported)?;
    attached_files::attach(call.store, token.run, files, &mut writes)?;
    Ok((writes, reply))
}
