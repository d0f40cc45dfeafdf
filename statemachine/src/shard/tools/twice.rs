//! What the calls of a step say about the mark "possibly done twice". The story of a run has the same rules.

use quorate_proto::tools::CallOutcome;

use crate::shard::effects::calls::{CallKind, CallRow, Calls};

/// Whether the calls show that lost claims had no second effect. `calls` are those just before the step completes.
pub(crate) fn is_ruled_out(calls: &Calls) -> bool {
    let writes: Vec<_> = calls.rows.iter().filter(|row| row.details.kind != CallKind::Read).collect();
    let is_harmless = |row: &CallRow| {
        let is_same_effect = |other: &CallRow| row.is_repeatable && other.key_parts() == row.key_parts();
        let mut later =
            writes.iter().filter(|other| other.begun > row.begun && other.tool == row.tool && other.counts());
        let is_unknown = row.outcome() == CallOutcome::Unknown && !row.is_repeatable;
        !row.counts() || row.details.seen_in.is_some() || (!is_unknown && later.all(|other| is_same_effect(other)))
    };
    calls.has_details && !writes.is_empty() && writes.iter().all(|row| is_harmless(row))
}

/// Whether a person has written off this call, it was made again, and the first one has then turned out to be done.
pub(crate) fn was_repeated_in_error(calls: &Calls, number: u32) -> bool {
    calls.get(number).filter(|row| row.was_freed_in_error() && !row.is_repeatable).is_some_and(|row| {
        calls.rows.iter().any(|other| other.begun > row.begun && other.key_parts() == row.key_parts() && other.counts())
    })
}
