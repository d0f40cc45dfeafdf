//! Checks that the rows of a shard fit together, and that versions do not change (§6.5).

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::Process;
use agentprocess::json::Value;
use agentprocess::time::Timestamp;
use quorate_proto::{RunId, RunsKey, StuckCause, Usage, WorkKey, codec};
use quorate_statemachine::shard::event::{Event, JournalRow};
use quorate_statemachine::shard::fold::fold_rows;
use quorate_statemachine::shard::head::Head;
use quorate_statemachine::shard::journal::Journal;
use quorate_statemachine::shard::keys::{Facet, Key};
use quorate_statemachine::shard::lists::call_terms;
use quorate_statemachine::shard::people::refused_calls;
use quorate_statemachine::shard::rows::{Definition, FileRow, InstalledVersion};
use quorate_statemachine::shard::search_index::input_rows;
use quorate_statemachine::shard::tools::unreconciled;
use quorate_statemachine::shard::topics::{Topic, topics_in};
use quorate_statemachine::shard::{data, usage};
use quorate_statemachine::store::{Fatal, MemoryStore};

/// The rows of a shard, decoded.
pub struct State {
    /// Each run's head, journal and process.
    pub runs: Vec<(Head, Vec<JournalRow>, Process)>,
    pub versions: BTreeMap<(String, u32), InstalledVersion>,
    pub definitions: BTreeMap<(String, u32), Definition>,
    index_rows: BTreeSet<Vec<u8>>,
    /// The people who have acted on each run, by run and as the search lists them.
    people: [BTreeSet<(RunId, String)>; 2],
    /// Steps with counted failures or give-backs.
    failing: BTreeSet<WorkKey>,
    /// Total length of the events that each run holds.
    held_bytes: BTreeMap<RunId, u64>,
    /// Total length of the journals and files.
    stored_bytes: u64,
    clock: Timestamp,
}

#[expect(clippy::too_many_lines, reason = "it names each kind of row")]
pub fn read_state(store: &MemoryStore) -> State {
    let (mut heads, mut journals) = (Vec::<Head>::new(), BTreeMap::<_, Vec<JournalRow>>::new());
    let (mut versions, mut definitions) = (BTreeMap::new(), BTreeMap::new());
    let (mut index_rows, mut held_bytes, mut clock) = (BTreeSet::new(), BTreeMap::new(), Timestamp(0));
    let (mut stored_bytes, mut people, mut failing) = (0, [BTreeSet::new(), BTreeSet::new()], BTreeSet::new());
    for (key, value) in store.rows() {
        match Key::decode(key).unwrap() {
            Key::Head { .. } => heads.push(codec::decode(value).unwrap()),
            Key::Journal { run, revision } => {
                let rows = journals.entry(run).or_default();
                rows.push(codec::decode(value).unwrap());
                assert_eq!(rows.len() as u64, revision, "a journal has no gaps");
                stored_bytes += value.len() as u64;
            }
            Key::Held { run, .. } => *held_bytes.entry(run).or_default() += codec::decode::<u64>(value).unwrap(),
            Key::Version { process, version, .. } => {
                versions.insert((process, version), codec::decode(value).unwrap());
            }
            Key::Definition { process, version, .. } => {
                definitions.insert((process, version), codec::decode::<Definition>(value).unwrap());
            }
            Key::Participant { run, person } => drop(people[0].insert((run, person))),
            Key::RunList { facet: Facet::Person(person), place, .. } => drop(people[1].insert((place.run, person))),
            Key::Stuck { cause: StuckCause::Failing | StuckCause::GivenBack, place, .. } => drop(failing.insert(place)),
            Key::Stuck { cause: StuckCause::UnawaitedEvent, place, .. } => {
                let is_open = heads.iter().any(|head| head.run == place.run && head.ended.is_none());
                assert!(is_open, "only an open run is stuck");
            }
            Key::Ready { .. }
            | Key::Stuck { .. }
            | Key::Item { .. }
            | Key::Inbox { .. }
            | Key::RunList { .. }
            | Key::Ended { .. }
            | Key::UnreconciledCall { .. }
            | Key::LegalHold { .. }
            | Key::Timer { .. } => {
                index_rows.insert(key.to_vec());
            }
            Key::File { .. } => stored_bytes += codec::decode::<FileRow>(value).unwrap().bytes,
            Key::Plan { run }
            | Key::Waivers { run }
            | Key::ActionContext { run }
            | Key::CallSecrets { run, .. }
            | Key::CallTerm { run, .. }
            | Key::CallTermCount { run }
            | Key::Action { run, .. }
            | Key::ActionNumber { run, .. }
            | Key::PastCalls { run, .. } => {
                assert!(heads.iter().any(|head| head.run == run), "the rows of actions go with their run");
            }
            Key::Clock => clock = codec::decode(value).unwrap(),
            Key::OutboxNext
            | Key::OutboxDigestsFrom
            | Key::Gates { .. }
            | Key::GateReviews
            | Key::ToolRules { .. }
            | Key::WritePauses { .. }
            | Key::ParkedStep { .. }
            | Key::ToolCalls { .. }
            | Key::CallBackfill
            | Key::CallEntry { .. }
            | Key::ListedCall { .. }
            | Key::CallList { .. }
            | Key::ErasedRun { .. }
            | Key::CallBytes { .. }
            | Key::Counter { .. }
            | Key::CounterUse { .. }
            | Key::CounterHold { .. }
            | Key::LateUse { .. }
            | Key::Recount { .. }
            | Key::FormerPeriods { .. }
            | Key::CounterExpiry { .. }
            | Key::Doubts { .. }
            | Key::FollowUp { .. }
            | Key::Question { .. }
            | Key::LostRun { .. }
            | Key::AttemptLast
            | Key::WebhookMessage { .. }
            | Key::MessageOfRun { .. }
            | Key::WebhookQueue { .. }
            | Key::Deliveries { .. }
            | Key::DeliveryCounts { .. }
            | Key::FeatureLevel
            | Key::Workflow { .. }
            | Key::Source { .. }
            | Key::LeaseLimit
            | Key::Readers { .. }
            | Key::Limited { .. }
            | Key::ReaderBackfill { .. }
            | Key::Rules { .. }
            | Key::Reindex
            | Key::Request { .. }
            | Key::Homes
            | Key::FreedRequest { .. }
            | Key::Fence { .. }
            | Key::FenceAge { .. }
            | Key::Fences { .. }
            | Key::FileChunk { .. }
            | Key::IncompleteFile { .. }
            | Key::FileExpiry { .. }
            | Key::FileUse { .. }
            | Key::AttachedFile { .. }
            | Key::Aliases { .. }
            | Key::Choosers { .. }
            | Key::FourEyes { .. }
            | Key::ItemMarks { .. }
            | Key::RunKey { .. }
            | Key::DeletedFile { .. }
            | Key::FigureCursor { .. }
            | Key::Days { .. }
            | Key::Uncounted { .. }
            | Key::Tally { .. }
            | Key::Exception { .. }
            | Key::ScheduledTime { .. }
            | Key::Audit { .. }
            | Key::AuditLast
            | Key::DeletedRun { .. }
            | Key::Outbox { .. }
            | Key::Reminder { .. }
            | Key::OperatorReminders { .. }
            | Key::Notice { .. }
            | Key::LastMessage { .. }
            | Key::Usage { .. } => {}
        }
    }
    let with_rows = |head: Head| {
        let rows = journals.get(&head.run).unwrap().clone();
        let process = definitions[&(head.process.clone(), head.version)].process.clone();
        (head, rows, process)
    };
    State {
        runs: heads.into_iter().map(with_rows).collect(),
        versions,
        definitions,
        index_rows,
        people,
        failing,
        held_bytes,
        stored_bytes,
        clock,
    }
}

/// Checks that heads match their journals, index rows match the heads, and stored sizes are right.
pub fn check_rows(store: &MemoryStore, state: &State) {
    let mut expected = BTreeSet::new();
    for (head, rows, process) in &state.runs {
        assert_eq!(
            &fold_rows(head.run, rows.iter().map(Ok::<_, Fatal>)).unwrap(),
            head,
            "the head matches its journal"
        );
        expected.extend(unreconciled::index_rows(store, head).unwrap());
        if let Some(revision) = refused_calls::flagged_in(store, head).unwrap() {
            let row = &rows[usize::try_from(revision).unwrap() - 1];
            assert!(row.events.iter().any(|event| refused_calls::step_of(event).is_some()), "a flag without a refusal");
            expected.insert(refused_calls::key(head).encode());
        }
        let Some(Event::Started(started)) = rows[0].events.first() else { panic!("a run without its start") };
        let place = RunsKey { started: head.started_at, run: head.run };
        let has_terms = quorate_statemachine::replay::SEARCH_TERMS.applies(store).unwrap();
        expected.extend(input_rows(&head.org, place, &started.inputs, has_terms).map(|key| key.encode()));
        expected.extend(call_terms::list_rows(store, head).unwrap().iter().map(Key::encode));
        for place in state.failing.iter().filter(|place| place.run == head.run) {
            let step = &head.steps[place.position as usize];
            assert!(step.is_open() && step.ready_since == place.since, "failures of a step that is done: {place:?}");
        }
        let run_data = data::run_data(head, process, &Journal::new(store, head.run)).unwrap();
        let held = if head.ended.is_some() { 0 } else { state.held_bytes.get(&head.run).copied().unwrap_or(0) };
        assert_eq!(head.held_bytes, held, "the rows of held events match the head");
        assert_eq!(data::bytes(head, process), run_data.to_string().len() as u64 + held, "bytes of {run_data}");
    }
    assert_eq!(state.index_rows, expected, "the index rows match the heads");
    assert_eq!(state.people[0], state.people[1], "the search lists those who have acted");
    let open_runs = state.runs.iter().filter(|(head, ..)| head.ended.is_none() && !head.test).count() as u64;
    let used = Usage { open_runs, stored_bytes: state.stored_bytes };
    assert_eq!(usage::usage(store, "o").unwrap(), used, "the counts match the rows");
}

/// Checks that the work lists of all callers together contain exactly the ready steps without a pause, and open work items.
pub fn check_work_lists(world: &super::World, state: &State) {
    let (mut ready, mut items) = (BTreeSet::new(), BTreeSet::new());
    for (head, _, process) in &state.runs {
        for (step, found) in head.steps.iter().zip(&process.steps) {
            if step.state == Some(quorate_statemachine::shard::head::StepState::Ready) && step.fires.is_none() {
                ready.insert((head.run.to_string(), found.id.clone()));
            }
            if let Some(item) = &step.item {
                items.insert(quorate_proto::WorkItemId { run: head.run, number: item.number }.to_string());
            }
        }
    }
    let (mut listed_ready, mut listed_items) = (BTreeSet::new(), BTreeSet::new());
    for caller in super::ops::callers() {
        for work in world.work_of(&caller, None) {
            if super::has(&work, "workItem") {
                listed_items.insert(super::text(super::at(&work, "workItem"), "id"));
            } else {
                listed_ready.insert((super::text(&work, "runId"), super::text(&work, "stepId")));
            }
        }
    }
    assert_eq!(listed_ready, ready, "work lists: ready steps");
    assert_eq!(listed_items, items, "work lists: open work items");
}

/// The steps in the work list of each caller, with a text that changes when they are listed again.
pub fn work_lists(world: &super::World) -> Vec<BTreeSet<[String; 3]>> {
    let listed = |work: &Value| {
        let (step, since) =
            if super::has(work, "workItem") { (super::at(work, "workItem"), "id") } else { (work, "readySince") };
        [super::text(work, "runId"), super::text(step, "stepId"), super::text(step, since)]
    };
    super::ops::callers().iter().map(|caller| world.work_of(caller, None).iter().map(listed).collect()).collect()
}

/// Checks that everybody who waits for a changed run, or for new or overdue work, learns about it.
pub fn check_topics(
    (old_store, old, old_lists): (&MemoryStore, &State, &[BTreeSet<[String; 3]>]),
    (world, new): (&super::World, &State),
) {
    let rows =
        |store: &MemoryStore| -> BTreeMap<_, _> { store.rows().map(|(k, v)| (k.to_vec(), v.to_vec())).collect() };
    let (old_rows, new_rows) = (rows(old_store), rows(&world.store));
    let deleted = old_rows.keys().filter(|key| !new_rows.contains_key(*key)).map(|key| (key.clone(), None));
    let changed = new_rows.iter().filter(|(key, value)| old_rows.get(*key) != Some(*value));
    let writes = changed.map(|(key, value)| (key.clone(), Some(value.clone()))).chain(deleted);
    let writes = writes.map(|(key, value)| (key, value.into())).collect();
    let topics = topics_in(&writes).unwrap();
    let overdue = |state: &State| -> BTreeSet<_> {
        let steps = state.runs.iter().flat_map(|(head, _, process)| {
            let overdue = head.steps.iter().zip(&process.steps).filter(|(step, _)| step.overdue_notified);
            overdue.map(|(_, step)| [head.run.to_string(), step.id.clone()])
        });
        steps.collect()
    };
    let (old_overdue, new_overdue) = (overdue(old), overdue(new));
    for ((caller, old_list), new_list) in super::ops::callers().iter().zip(old_lists).zip(work_lists(world)) {
        let is_new = |work: &[String; 3]| {
            let step = [work[0].clone(), work[1].clone()];
            !old_list.contains(work) || (new_overdue.contains(&step) && !old_overdue.contains(&step))
        };
        let is_told = !topics.is_disjoint(&Topic::work(caller));
        assert!(is_told || !new_list.iter().any(is_new), "{} does not learn about {new_list:?}", caller.id);
    }
    for (head, ..) in &new.runs {
        let is_changed = !old.runs.iter().any(|(old, ..)| old == head);
        assert_eq!(topics.contains(&Topic::run(head.run)), is_changed, "notices of run {}", head.run);
    }
}

/// Checks that all due timers have fired. This must be true after each write.
pub fn check_no_timer_due(state: &State) {
    for key in &state.index_rows {
        if let Some(Key::Timer { at, .. }) = Key::decode(key) {
            assert!(at > state.clock, "a timer was due and did not fire");
        }
    }
}

/// Checks that no version has changed (§6.5).
pub fn check_versions_unchanged(before: &State, after: &State) {
    for (name, version) in &before.versions {
        assert_eq!(version.hash, after.versions[name].hash, "immutability: {name:?}");
    }
    for (name, definition) in &before.definitions {
        assert_eq!(definition, &after.definitions[name], "immutability: {name:?}");
    }
}
