//! Lists the calls that a run has recorded before feature level 5.
//!
//! They get no rows in the audit log, since a signed export of their time would lack them.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use agentprocess::StepIndex;
use quorate_proto::codec;
use quorate_proto::views::RecordedRule;
use quorate_views::Lenient;

use crate::shard::call_index::consents::{Consents, named_approvals};
use crate::shard::call_index::entries::{self, NewEntry};
use crate::shard::call_index::tool_event;
use crate::shard::effects::calls::{CallKind, Calls};
use crate::shard::run::change::{Change, WriteBatch};
use crate::shard::run::event::{Event, Record, ToolEvent};
use crate::store::Fatal;

/// `change` is only read. Returns the size of the journal.
pub(crate) fn list(change: &Change, writes: &mut WriteBatch) -> Result<usize, Fatal> {
    let (store, run) = (change.store, change.head.run);
    let mut steps = BTreeMap::new();
    let mut last_approvers = BTreeMap::new();
    let mut bytes = 0;
    for revision in 1..=change.head.revision {
        let row = change.journal.row(revision)?;
        bytes += codec::encoded_len(&row);
        for event in &row.events {
            if let Event::Completed { step, by, record: Record::Approved { .. }, .. } = event {
                last_approvers.insert(change.process().steps[*step as StepIndex].id.as_str(), by.clone());
            }
        }
        let Some((step, event)) = tool_event(&row) else { continue };
        if !matches!(event, ToolEvent::Begun { .. } | ToolEvent::Refused { .. })
            || entries::exists(store, run, revision)?
        {
            continue;
        }
        let mut new = NewEntry {
            revision,
            at: row.at,
            by: &row.by,
            step,
            event,
            call: None,
            consents: Consents::default(),
            answered: None,
            terms: BTreeSet::new(),
        };
        let past;
        if let ToolEvent::Begun { number, rule, .. } = event {
            let latest = match steps.entry(step) {
                Entry::Occupied(known) => known.into_mut(),
                Entry::Vacant(unknown) => unknown.insert(Calls::in_change(change, step as StepIndex)?),
            };
            past = if *number > latest.offset { None } else { latest.past(store, *number, 1)?.pop() };
            new.call = past.as_ref().unwrap_or(latest).get(*number).filter(|call| call.details.kind != CallKind::Read);
            let rule = rule.as_ref().map(RecordedRule::read_lenient);
            let approvals = rule.as_ref().map_or_default(named_approvals);
            let approvers = approvals.into_iter().filter_map(|id| last_approvers.get(id).cloned());
            new.consents = Consents::of_approvers(change, approvers.collect())?;
        }
        new.store(change, writes);
    }
    Ok(bytes)
}
