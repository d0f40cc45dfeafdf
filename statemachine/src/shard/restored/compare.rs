//! Compares a restored shard with its state at the end of the backup. Lists what was undone, and applies cancellations, legal holds,
//! removals of readers and erasures again. Notes a doubt for each step that may still write.
//!
//! It then does the same with each relative. That history has diverged, so it can lack a run or a message without having deleted it.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::time::Timestamp;
use agentprocess::{Process, StepIndex, StepKind};
use quorate_proto::bindings::Occasion;
use quorate_proto::tools::ToolRules;
use quorate_proto::{RunId, codec};

use super::history::{History, Sources};
use super::{Doubts, doubts, is_with_agents, lost, skip_end};
use crate::gates::following;
use crate::shard::access::readers;
use crate::shard::effects::calls::Calls;
use crate::shard::finish::finish;
use crate::shard::run::change::{Change, SERVER};
use crate::shard::run::event::{Event, JournalRow};
use crate::shard::run::head::{Ended, Head};
use crate::shard::run::journal::Journal;
use crate::shard::storage::keys::{Key, Tag};
use crate::shard::storage::read::{self, for_each};
use crate::shard::webhooks::{messages, queue};
use crate::shard::{Definitions, retention, rules, tools};
use crate::store::{Fatal, Read, Store};
use crate::undone::{Repeat, UndoneItem, UndoneKind, UndoneList};

/// How many undone acts the record of a run names.
const ACTS_MAX: usize = 100;

/// What the comparisons of all shards share.
#[derive(Default)]
pub struct Comparison {
    pub keeps_protections: bool,
    /// Describes the restore in the records of runs.
    pub summary: String,
    /// The runs that operators have asked to erase, at any time.
    pub erasures: BTreeSet<RunId>,
    /// The runs in `erasures` that the comparison has erased again.
    pub erased: BTreeSet<RunId>,
    pub list: UndoneList,
    pub lost_runs: LostRuns,
    /// The ids of the steps that may write, by organization and process.
    pub writers: BTreeMap<(String, String), BTreeSet<String>>,
    /// The time after which a compared relative has nothing that the restored cluster did. Set only while a relative is compared.
    pub diverged_at: Option<Timestamp>,
    /// The open runs with steps in doubt.
    pub waiting: BTreeSet<RunId>,
}

/// The runs that a restore lost, in all shards, since a lost run can start again in another one.
#[derive(Default)]
pub struct LostRuns(BTreeMap<Key, Doubts>);

impl LostRuns {
    /// Keeps what an earlier restore has left.
    pub fn add_to(&self, store: &mut dyn Store) -> Result<(), Fatal> {
        for (key, doubts) in &self.0 {
            let mut both: Doubts = read::row(store, key)?.unwrap_or_default();
            both.add_all(doubts);
            store.put(key.encode(), codec::encode(&both));
        }
        Ok(())
    }
}

struct Shard<'a> {
    /// Starts as `restored`, and gets the changes.
    store: &'a mut dyn Store,
    restored: &'a dyn Read,
    later: &'a dyn Read,
    definitions: Definitions,
    all: &'a mut Comparison,
}

fn item(kind: UndoneKind, head: &Head, at: Option<Timestamp>, text: String) -> UndoneItem {
    UndoneItem { run: Some(head.run), at, ..UndoneItem::new(kind, &head.org, &head.process, text) }
}

/// The steps at which the run is or can arrive, also after rejections.
fn remaining_steps(process: &Process, head: &Head) -> BTreeSet<StepIndex> {
    let mut found: BTreeSet<_> = (0..head.steps.len()).filter(|step| head.steps[*step].is_open()).collect();
    loop {
        let rework = |step: &StepIndex| {
            if let StepKind::Approve { on_reject, .. } = process.steps[*step].kind { on_reject } else { None }
        };
        let more = following(process, found.iter().copied().chain(found.iter().filter_map(rework)), None);
        if more == found {
            return found;
        }
        found = more;
    }
}

impl Comparison {
    /// Learns which steps may write: by the bindings, or else because some run has recorded a call there. Call it for all shards,
    /// restored and later, before the first [`Self::add_shard`].
    pub fn find_writers(&mut self, shard: &dyn Read) -> Result<(), Fatal> {
        for_each(shard, Tag::ToolRules.all(), |key, row| {
            let Some(Key::ToolRules { org, process }) = Key::decode(key) else { return Ok(()) };
            let rules: ToolRules = codec::decode(row)?;
            let steps = rules.steps.keys().chain(rules.receipts.keys()).filter(|step| rules.may_write(step));
            self.writers.entry((org, process)).or_default().extend(steps.cloned());
            Ok(())
        })?;
        let (definitions, mut seen) = (Definitions::default(), BTreeSet::new());
        Calls::for_each_step(shard, |run, position| {
            if let Some(head) = read::any_head(shard, run)?
                && seen.insert((head.org.clone(), head.process.clone(), head.version, position))
                && tools::rules(shard, &head.org, &head.process)?.steps.is_empty()
            {
                let step = definitions.of(shard, &head)?.process.steps[position as usize].id.clone();
                self.writers.entry((head.org, head.process)).or_default().insert(step);
            }
            Ok(())
        })
    }

    /// `later` is `None` if the backup has nothing after `restored`.
    pub fn add_shard(
        &mut self,
        store: &mut dyn Store,
        restored: &dyn Read,
        later: Option<&dyn Read>,
    ) -> Result<(), Fatal> {
        if later.is_none() && self.writers.is_empty() {
            return Ok(());
        }
        let end = later.unwrap_or(restored);
        let mut shard = Shard { store, restored, later: end, definitions: Definitions::default(), all: self };
        for_each(end, Tag::Head.all(), |_, row| shard.compare_run(&codec::decode(row)?))?;
        if later.is_some() {
            for_each(restored, Tag::Head.all(), |key, row| match end.get(key)? {
                None => shard.compare_deleted_run(&codec::decode(row)?),
                Some(_) => Ok(()),
            })?;
            shard.list_sent_messages()?;
        }
        self.list.waiting_runs = self.waiting.len() as u64;
        Ok(())
    }

    /// Whether the other history has had what the restored one did at this time.
    fn is_shared(&self, at: Timestamp) -> bool {
        self.diverged_at.is_none_or(|diverged_at| at <= diverged_at)
    }

    /// The agent steps of a run's version that may write.
    fn writing_steps<'a>(&self, head: &Head, process: &'a Process) -> BTreeSet<&'a str> {
        let Some(writers) = self.writers.get(&(head.org.clone(), head.process.clone())) else { return BTreeSet::new() };
        let steps = process.steps.iter().filter(|step| matches!(step.kind, StepKind::Agent(_)));
        steps.map(|step| step.id.as_str()).filter(|id| writers.contains(*id)).collect()
    }
}

impl Shard<'_> {
    fn compare_run(&mut self, later: &Head) -> Result<(), Fatal> {
        let own = read::any_head(self.restored, later.run)?;
        if later.ended.is_some() && own.as_ref() == Some(later) {
            return Ok(());
        }
        let rows = self.lost_rows(own.as_ref(), later)?;
        let is_relative = self.all.diverged_at.is_some();
        if is_relative && (rows.is_empty() || self.is_deleted_here(own.as_ref(), later)?) {
            return Ok(());
        }
        // The comparison with another history can have ended the run, or set its legal hold.
        let own = if is_relative { read::any_head(self.store, later.run)? } else { own };
        let definition = self.definitions.of(self.later, later)?;
        let writing = self.all.writing_steps(later, &definition.process);
        let sources = Sources { restored: self.restored, later: self.later, head: later, process: &definition.process };
        let mut history = History::read(&sources, &rows, |step| writing.contains(step))?;
        for (kind, at, text) in std::mem::take(&mut history.items) {
            self.all.list.add(item(kind, later, Some(at), text));
        }
        let cancellation = later.ended.as_ref().filter(|ended| ended.outcome.is_none());
        if let Some(Ended { at, .. }) = cancellation {
            for step in &writing {
                history.doubt(step, &format!("the run was cancelled at {at}"));
            }
        }
        let Some(own) = own else { return self.add_lost_run(later, rows.first(), &writing, &history) };
        let cancellation = cancellation.filter(|_| own.ended.is_none() && self.all.keeps_protections);
        let mut waits = false;
        if own.ended.is_none() && cancellation.is_none() {
            self.list_reported_end(later)?;
            waits = self.add_doubts(&own, &definition.process, &mut history)?;
        }
        if (waits && !is_relative) || !history.acts.is_empty() {
            self.record(own.run, history.acts)?;
        } else if waits {
            self.change(own.run, None)?;
        }
        if self.all.keeps_protections {
            self.protect(&own, later, &rows)?;
        }
        cancellation.map_or(Ok(()), |ended| self.cancel_again(later, ended))
    }

    /// Whether the restored history has had this run of a relative, and has deleted or erased it.
    fn is_deleted_here(&self, own: Option<&Head>, later: &Head) -> Result<bool, Fatal> {
        if own.is_some() {
            return Ok(read::any_head(self.store, later.run)?.is_none());
        }
        let restored_to = read::clock(self.restored)?;
        Ok(later.ended.as_ref().is_some_and(|ended| self.all.is_shared(ended.at) && ended.at < restored_to))
    }

    /// A recovered node can have rows that the cluster never committed, so this looks for the last row that both have.
    fn lost_rows(&self, own: Option<&Head>, later: &Head) -> Result<Vec<JournalRow>, Fatal> {
        let mut shared = own.map_or(0, |own| own.revision.min(later.revision));
        let row = |store: &dyn Read, revision| store.get(Key::Journal { run: later.run, revision }.writer().as_bytes());
        while shared > 0 && row(self.restored, shared)? != row(self.later, shared)? {
            shared -= 1;
        }
        let journal = Journal::new(self.later, later.run);
        let mut rows =
            (shared + 1..=later.revision).map(|revision| journal.row(revision)).collect::<Result<Vec<_>, _>>()?;
        // The restore of a relative has written such a row for each run that waited.
        rows.retain(|row| !matches!(row.events.first(), Some(Event::Restored { .. })));
        Ok(rows)
    }

    fn protect(&mut self, own: &Head, later: &Head, rows: &[JournalRow]) -> Result<(), Fatal> {
        let mut hold = None;
        for (at, event) in rows.iter().flat_map(|row| row.events.iter().map(|event| (row.at, event))) {
            let again = |reason: &str| format!("Repeated after a restore, first done at {at}. {reason}");
            if let Event::HoldSet { reason } = event {
                hold = Some((at, Event::HoldSet { reason: again(reason) }));
            } else if let Event::ReaderRemoved { reader, reason } = event
                && readers::of_run(self.store, &own.org, own.run)?.contains(reader)
                && !readers::present(self.later, later)?.contains(reader)
            {
                self.change(own.run, Some(Event::ReaderRemoved { reader: reader.clone(), reason: again(reason) }))?;
                self.all.list.add(item(UndoneKind::Protection, own, Some(at), "removed a reader".to_owned()));
            }
        }
        if let Some((at, hold)) = hold.filter(|_| later.legal_hold && !own.legal_hold) {
            self.change(own.run, Some(hold))?;
            self.all.list.add(item(UndoneKind::Protection, own, Some(at), "set the legal hold".to_owned()));
        }
        Ok(())
    }

    /// Repeats a cancellation that the restore undid. Webhook receivers do not get the end a second time.
    fn cancel_again(&mut self, later: &Head, ended: &Ended) -> Result<(), Fatal> {
        for webhook in self.webhooks_with_end(later)? {
            skip_end(self.store, later.run, &webhook)?;
        }
        let Ended { at, by, note, .. } = ended;
        let note =
            format!("Repeated after a restore, first done at {at} by {by}. {}", note.as_deref().unwrap_or_default());
        self.change(later.run, Some(Event::Ended { outcome: None, by: SERVER.to_owned(), note: Some(note) }))?;
        self.all.list.add(item(UndoneKind::Protection, later, Some(*at), "cancelled the run".to_owned()));
        Ok(())
    }

    /// The backup no longer knows what this run did.
    fn compare_deleted_run(&mut self, own: &Head) -> Result<(), Fatal> {
        let Some(own) = &read::any_head(self.store, own.run)? else { return Ok(()) };
        // A relative may never have seen the legal hold.
        let is_kept = own.legal_hold && self.all.diverged_at.is_some();
        if self.all.keeps_protections && self.all.erasures.contains(&own.run) && !is_kept {
            if own.ended.is_none() {
                self.change(own.run, Some(Event::Ended { outcome: None, by: SERVER.to_owned(), note: None }))?;
            }
            retention::erase_restored(self.store, &self.definitions, own.run)?;
            self.all.erased.insert(own.run);
            self.all.list.add(item(UndoneKind::Protection, own, None, "erased the run".to_owned()));
        } else if own.ended.is_none() && self.all.is_shared(own.started_at) {
            let (definition, mut history) = (self.definitions.of(self.restored, own)?, History::default());
            for step in self.all.writing_steps(own, &definition.process) {
                history.doubt(step, "may have been done, since the run has ended and was deleted");
            }
            self.add_doubts(own, &definition.process, &mut history)?;
            self.record(own.run, vec!["ended, and was deleted".to_owned()])?;
        }
        Ok(())
    }

    fn add_lost_run(
        &mut self,
        later: &Head,
        start: Option<&JournalRow>,
        writing: &BTreeSet<&str>,
        history: &History,
    ) -> Result<(), Fatal> {
        let key = lost::business_key(self.later, later, &Journal::new(self.later, later.run))?;
        let (state, hold) = (later.state().as_str(), if later.legal_hold { ", with a legal hold" } else { "" });
        let text = format!("started by {}; its last state was {state}{hold}", later.started_by);
        self.all.list.add(item(UndoneKind::LostRun, later, Some(later.started_at), text).with_key(key.as_deref()));

        let about = format!("the lost run {} started at {}; its last state was {state}", later.run, later.started_at);
        let mut doubts = Doubts::default();
        for step in writing.iter().copied().chain(history.reasons.keys().map(String::as_str)) {
            if doubts.add(step, &history.doubt_of_lost_run(step, &about)) {
                let text = format!("{step}: goes to a person if the run starts again");
                self.all.list.add(item(UndoneKind::Step, later, None, text));
            }
        }
        if doubts.steps.is_empty() {
            return Ok(());
        }
        let request =
            start.and_then(|row| row.write.as_ref()).map(|start| lost::by_request(&later.org, &start.request));
        let rows = &mut self.all.lost_runs.0;
        for key in lost::by_content(later, key.as_deref(), !history.reasons.is_empty()).into_iter().chain(request) {
            rows.entry(key).or_default().add_all(&doubts);
        }
        rows.entry(lost::by_process(later)).or_default();
        Ok(())
    }

    /// Returns whether any step of the run is in doubt.
    fn add_doubts(&mut self, own: &Head, process: &Process, history: &mut History) -> Result<bool, Fatal> {
        let remaining = remaining_steps(process, own).into_iter().map(|step| process.steps[step].id.as_str());
        let writing = &self.all.writing_steps(own, process) & &remaining.collect();
        for (position, (step, state)) in (0..).zip(process.steps.iter().zip(&own.steps)) {
            if state.claim.is_some()
                && Calls::of_step(self.restored, own.run, position)?.rows.iter().any(|row| row.needs_person(state))
            {
                history.doubt(&step.id, "had a call without an outcome");
            }
        }
        let mut doubts = doubts(self.store, own.run)?;
        for step in &writing | &history.reasons.keys().map(String::as_str).collect() {
            let doubt = history.doubt_of(step);
            let what =
                if doubt.needs_check() { "needs a check by a person" } else { "waits for an owner's confirmation" };
            if doubts.add(step, &doubt) {
                self.all.list.add(item(UndoneKind::Step, own, None, format!("{step}: {what}")));
            }
        }
        if doubts.steps.is_empty() {
            return Ok(false);
        }
        self.store.put(Key::Doubts { run: own.run }.encode(), codec::encode(&doubts));
        self.all.waiting.insert(own.run);
        Ok(true)
    }

    /// Names the restore in the run's record, and escalates its open steps in doubt.
    fn record(&mut self, run: RunId, mut undone: Vec<String>) -> Result<(), Fatal> {
        let more = undone.split_off(undone.len().min(ACTS_MAX)).len();
        undone.extend((more > 0).then(|| format!("and {more} more")));
        self.change(run, Some(Event::Restored { summary: self.all.summary.clone(), undone }))
    }

    /// Applies a change to a run. Without an event, the run changes only if a step in doubt is open: each change escalates those.
    fn change(&mut self, run: RunId, event: Option<Event>) -> Result<(), Fatal> {
        let Some(head) = read::any_head(self.store, run)? else { return Ok(()) };
        let is_due = |change: &Change| -> Result<bool, Fatal> {
            let doubts = doubts(change.store, run)?;
            let mut steps = change.process().steps.iter().zip(&change.head.steps);
            Ok(steps.any(|(step, state)| is_with_agents(state) && doubts.steps.contains_key(&step.id)))
        };
        let mut change = Change::open(self.store, &self.definitions, head, read::clock(self.store)?)?;
        match event {
            Some(event) => change.emit(event)?,
            None if is_due(&change)? => {}
            None => return Ok(()),
        }
        if change.head.ended.is_some() {
            self.all.waiting.remove(&run);
        }
        finish(change, SERVER)?.apply(self.store);
        Ok(())
    }

    /// The outbound webhooks that have reported the end of a run.
    fn webhooks_with_end(&self, later: &Head) -> Result<Vec<String>, Fatal> {
        if later.ended.is_none() || later.test {
            return Ok(Vec::new());
        }
        let waiting = queue::ends_of_run(self.later, later.run)?;
        let rules = rules::get(self.later, &later.org, &later.process)?;
        let with_end = rules.outbound.iter().filter(|(_, bound)| bound.on.contains(&Occasion::RunEnded));
        let with_end = with_end.map(|(name, _)| name.clone());
        Ok(with_end.filter(|name| waiting.iter().all(|(of, _)| of.name != *name)).collect())
    }

    /// Lists the `run.ended` messages that were already sent for a run that is open again.
    fn list_reported_end(&mut self, later: &Head) -> Result<(), Fatal> {
        for webhook in self.webhooks_with_end(later)? {
            let text = format!("run.ended to the webhook {webhook}; the next end is sent with a new id");
            let (at, repeat) = (later.ended.as_ref().map(|ended| ended.at), Some(Repeat::RunEnd { webhook }));
            self.all.list.add(UndoneItem { repeat, ..item(UndoneKind::Message, later, at, text) });
        }
        Ok(())
    }

    /// Lists the webhook messages that wait in the restored shard, but no longer in the later one.
    fn list_sent_messages(&mut self) -> Result<(), Fatal> {
        let mut sent = Vec::new();
        for id in queue::with_messages(self.restored)? {
            for (sequence, message) in queue::waiting(self.restored, &id, 0, usize::MAX)? {
                let text = format!("{} to the webhook {}", messages::event_type(message.occasion), id.name);
                let repeat = Repeat::WebhookMessage { webhook: id.name.clone(), sequence };
                sent.push((
                    Key::WebhookMessage { webhook: id.clone(), sequence },
                    message.run,
                    message.at,
                    text,
                    repeat,
                ));
            }
        }
        for (sequence, message) in read::outbox(self.restored, 0, usize::MAX)? {
            let text = format!("the notification {}", message.kind);
            let repeat = Repeat::Notification { shard: message.run.0.shard, sequence };
            sent.push((Key::Outbox { sequence }, message.run, message.at, text, repeat));
        }
        for (sequence, message) in read::notices(self.restored, 0, usize::MAX)? {
            let text = format!("the notice {} for people", message.kind);
            let repeat = Repeat::Notice { shard: message.run.0.shard, sequence };
            sent.push((Key::Notice { sequence }, message.run, message.at, text, repeat));
        }
        for (key, run, at, text, repeat) in sent {
            if self.later.get(&key.encode())?.is_none()
                && self.all.is_shared(at)
                && let Some(head) = read::any_head(self.store, run)?
            {
                let sent = item(UndoneKind::Message, &head, Some(at), format!("{text}; it is sent again"));
                self.all.list.add(UndoneItem { repeat: Some(repeat), ..sent });
            }
        }
        Ok(())
    }
}
