//! Lists the calls of a claim that have reached their tools. A gateway finds those of its other replicas there.

use quorate_proto::shard::Token;
use quorate_proto::tools::{CallOutcome, ToolCall};
use quorate_views::claim::SentCall;

use crate::shard::run::event::{Event, ToolEvent};
use crate::shard::run::journal::Journal;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// The latest first, each with the id of the request that has recorded its outcome. The claim must be current.
pub fn of_claim(store: &dyn Read, org: &str, token: &Token) -> Result<Vec<SentCall>, Fatal> {
    let mut calls = Vec::new();
    let Some(head) = read::head(store, org, token.run)? else { return Ok(calls) };
    let journal = Journal::new(store, token.run);
    for revision in (1..=head.revision).rev() {
        let row = journal.row(revision)?;
        if row.events.iter().any(|event| matches!(event, Event::Claimed { step, .. } if *step == token.step)) {
            break;
        }
        // A gateway records each call in a request of its own.
        if let Some((tool, write)) =
            row.events.first().and_then(|event| sent_tool(event, token.step)).zip(row.write.as_ref())
        {
            calls.push(SentCall { tool: tool.to_owned(), request_id: write.request.clone() });
        }
    }
    Ok(calls)
}

fn sent_tool(event: &Event, position: u32) -> Option<&str> {
    let Event::Tool { step, event } = event else { return None };
    let (ToolEvent::Ended { tool, result, .. } | ToolEvent::Read { call: ToolCall { tool, .. }, result }) = &**event
    else {
        return None;
    };
    (*step == position && result.outcome != CallOutcome::NotExecuted).then_some(tool)
}
