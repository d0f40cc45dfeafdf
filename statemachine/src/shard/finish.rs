//! Turns a change of a run into rows. Each subject that keeps rows about runs updates them here.

use quorate_proto::{RunsKey, codec};

use super::audit::{add_to_log, cited_files, submitted_work};
use super::lists::search_index;
use super::people::{follow_up, marks, refused_calls, reminders, requester};
use super::request_ids::run_keys;
use super::run::change::{Change, WriteBatch};
use super::run::event::Event;
use super::steps::{give_backs, stuck, unawaited};
use super::storage::keys::Key;
use super::storage::{index, usage};
use super::{access, actions, figures, restored, tools, webhooks};
use crate::replay;
use crate::store::Fatal;

const USUAL_ROWS: usize = 16;

/// The writes of a change: one journal row, the head, the index rows that differ, held events,
/// notifications, and what people are told.
pub fn finish(mut change: Change, by: &str) -> Result<WriteBatch, Fatal> {
    let is_new = change.before.is_none();
    restored::escalate_doubts(&mut change, is_new)?;
    actions::after_change(&mut change)?;
    if let Some(before) = change.before.take() {
        tools::after_change(&mut change, &before)?;
        change.before = Some(before);
    }
    for (step, receivers) in reminders::new_items(change.before.as_ref(), &change.head) {
        change.queue_notice("work_opened", step, receivers);
    }
    let terms = super::call_index::arguments::update(&mut change)?;
    let mut writes = std::mem::take(&mut change.rows);
    writes.0.reserve(USUAL_ROWS);
    reminders::update(&mut writes, change.before.as_ref(), &change.head);
    webhooks::messages::add(&change, change.before.as_ref(), &mut writes)?;
    if change.before.as_ref().is_some_and(|before| before.ended.is_none()) {
        let store = change.store;
        requester::after_end(store, &mut change, by, &mut writes)?;
    }
    if let Some(before) = change.before.take() {
        follow_up::update(&mut change, &before, &mut writes)?;
        change.before = Some(before);
    }
    let is_flagged = refused_calls::update(&mut change, &mut writes)?;
    if super::call_index::update(&change, by, terms, &mut writes)? {
        let row = (change.head.run, change.head.revision);
        add_to_log(change.store, &change.head.org, change.at, row, &mut writes)?;
    }
    let Some((revision, mut row)) = change.journal.pending else {
        return Err(Fatal(format!("run {}: a change without a journal row", change.head.run)));
    };
    by.clone_into(&mut row.by);
    row.write = change.write;
    let bytes = codec::encode(&row);
    let before = change.before.as_ref().map_or_default(usage::of_run);
    let after = usage::of_run(&change.head).plus(usage::bytes(bytes.len()));
    usage::update(change.store, &mut writes, &change.head.org, (before, after))?;
    writes.put(&Key::Journal { run: change.head.run, revision }, bytes);
    writes.put(&Key::Head { run: change.head.run }, codec::encode(&change.head));
    index::update(change.before.as_ref(), &change.head, &mut writes);
    writes.0.extend(change.held_events.rows.into_changes().0);
    if let Some(before) = &change.before {
        marks::update(change.store, (before, &change.head), &row.events, &mut writes)?;
        stuck::count_failures(change.store, (before, &change.head), &row.events, &mut writes)?;
        give_backs::delete_outdated(change.store, (before, &change.head), &row.events, &mut writes)?;
        unawaited::update(change.store, &change.definition.process, (before, &change.head), &row.events, &mut writes)?;
        if change.head.ended.is_some() {
            tools::unreconciled::update_retention(change.store, &change.head, &mut writes)?;
            writes.extend(run_keys::release(change.store, &change.head)?);
        }
    } else if let Some(Event::Started(started)) = row.events.first() {
        let place = RunsKey { started: change.head.started_at, run: change.head.run };
        let has_terms = replay::SEARCH_TERMS.applies(change.store)?;
        let is_held = writes.get(&Key::CallSecrets { run: change.head.run, revision }).is_some();
        let inputs = if is_held { search_index::without_arguments(&started.inputs) } else { started.inputs.clone() };
        for key in search_index::input_rows(&change.head.org, place, &inputs, has_terms) {
            writes.put(&key, Vec::new());
        }
    }
    for file in row.events.iter().filter_map(submitted_work).flat_map(cited_files) {
        writes.put(&Key::FileUse { file, run: change.head.run }, Vec::new());
    }
    if is_flagged || row.events.iter().any(figures::changes_counters) {
        figures::mark(change.store, &change.head, &mut writes)?;
    }
    access::readers::update(change.store, &change.head, &row.events, &mut writes)?;
    // The server's webhook is no reader of a restricted run.
    if !change.notifications.is_empty() && access::is_restricted(change.store, &change.head.org, &change.head.process)?
    {
        change.notifications.clear();
    }
    reminders::add_rows(change.store, &mut writes, change.notifications, change.notices)?;
    Ok(writes)
}
