//! Lists the pending calls of one agent from all shards, in the order in which it has asked for them.

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::json::Object;
use quorate_proto::actions::ActionsOf;
use quorate_proto::{Caller, Refusal, RunFilter, RunState, RunsKey};
use quorate_views::Lenient as _;
use quorate_views::pending_call::{DONE, NOT_EXECUTED, PendingCallInputs, REFUSED};
use quorate_views::run::ListedRun;

use crate::api::Api;
use crate::api::envelope::retry;
use crate::api::lists::list::Position;
use crate::api::lists::page::page_of;

/// The size of the first page of calls. Most searches end within it.
const FIRST_PAGE_CALLS: usize = 10;
const PAGE_CALLS: usize = 100;
/// Maximum number of pages of one state. It is enough for the largest `--max-held` with the largest arguments.
const PAGES_MAX: usize = 50;
/// Maximum size of the view of one call's action: its arguments, its result and its tool's definition.
const ACTION_BYTES_MAX: u64 = 256 << 10;

/// Sorts the calls of one agent. The clocks of two shards can differ, so the time only decides between calls that have not seen each other.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Order<'a> {
    /// 0 if the process has no such input.
    pub(super) position: u64,
    pub(super) started_at: &'a str,
    pub(super) id: &'a str,
}

/// The run of a pending call in a list. Its arguments can be large, so they are not kept.
pub(super) struct ListedCall {
    pub(super) run: ListedRun,
    pub(super) inputs: PendingCallInputs,
}

impl ListedCall {
    fn new(item: &Object) -> Self {
        let mut run = ListedRun::read_lenient(item);
        let inputs = PendingCallInputs::read_lenient(&run.inputs.take().unwrap_or_default());
        Self { run, inputs: PendingCallInputs { arguments: None, ..inputs } }
    }

    pub(super) fn is_open(&self) -> bool {
        matches!(self.state(), Some(RunState::Active | RunState::Waiting))
    }

    pub(super) fn is_done(&self) -> bool {
        self.run.outcome.as_deref() == Some(DONE)
    }

    pub(super) fn may_have_effect(&self) -> bool {
        !matches!(self.run.outcome.as_deref(), Some(REFUSED | NOT_EXECUTED | "rejected"))
    }

    pub(super) fn order(&self) -> Order<'_> {
        Order { position: self.inputs.position, started_at: &self.run.started_at, id: &self.run.id }
    }

    fn state(&self) -> Option<RunState> {
        RunState::parse(&self.run.state)
    }
}

/// Each search fails unless all shards have answered, since a missing call would be executed twice, or too late.
pub(super) struct History<'a> {
    api: &'a Api,
    reader: &'a Caller,
    filter: RunFilter,
}

struct Page {
    calls: Vec<ListedCall>,
    next: Option<Position<RunsKey>>,
}

impl<'a> History<'a> {
    /// The runs of a process that have this value in an input.
    pub(super) fn new(api: &'a Api, reader: &'a Caller, process: &str, (input, value): (&str, &str)) -> Self {
        let mut inputs = Object::new();
        inputs.set(input, value);
        Self { api, reader, filter: RunFilter { process: Some(process.to_owned()), state: None, inputs: Some(inputs) } }
    }

    /// The call that has started last.
    pub(super) async fn last(&self) -> Result<Option<ListedCall>, Refusal> {
        let mut page = self.page(None, Position::default(), 1).await?;
        // An empty page with a position has stopped short of the next run.
        if page.calls.is_empty() && page.next.is_some() {
            return Err(retry("the search for an equal call has not ended"));
        }
        Ok(page.calls.pop())
    }

    /// All open calls, and the latest ones back to one that `is_enough`. The last in their order comes first.
    pub(super) async fn latest(
        &self,
        pages_max: usize,
        is_enough: impl Fn(&ListedCall) -> bool,
    ) -> Result<Vec<ListedCall>, Refusal> {
        let mut calls = BTreeMap::new();
        let mut next = Some(Position::default());
        for number in 0..pages_max {
            let Some(from) = next else { break };
            let page = self.page(None, from, if number == 0 { FIRST_PAGE_CALLS } else { PAGE_CALLS }).await?;
            let has_enough = page.calls.iter().any(&is_enough);
            calls.extend(page.calls.into_iter().map(|call| (call.run.id.clone(), call)));
            next = page.next;
            if has_enough {
                break;
            }
        }
        if next.is_some() {
            // A call moves from the first state to the second and back, so the first is read twice.
            for state in [RunState::Active, RunState::Waiting, RunState::Active] {
                calls.extend(self.in_state(state).await?.into_iter().map(|call| (call.run.id.clone(), call)));
            }
        }
        let mut calls: Vec<_> = calls.into_values().collect();
        calls.sort_by(|one, other| other.order().cmp(&one.order()));
        Ok(calls)
    }

    /// The ids of those calls that have failed, and wait for an owner. A list does not show that.
    pub(super) async fn failed(&self, calls: &[ListedCall]) -> Result<BTreeSet<String>, Refusal> {
        let waiting = calls.iter().filter(|call| call.state() == Some(RunState::Waiting));
        let runs = waiting.filter_map(|call| call.run.id.parse().ok());
        let wanted: Vec<_> = runs.map(|run| ActionsOf { run, item: None }).collect();
        let mut failed = BTreeSet::new();
        for part in wanted.chunks(PAGE_CALLS) {
            let views = self.api.actions_of_several(self.reader, part, ACTION_BYTES_MAX).await?.into_values();
            let failures = views.filter(|view| view.actions.first().is_some_and(|action| action.state == "failed"));
            failed.extend(failures.map(|view| view.run));
        }
        Ok(failed)
    }

    async fn in_state(&self, state: RunState) -> Result<Vec<ListedCall>, Refusal> {
        let mut calls = Vec::new();
        let mut from = Position::default();
        for _ in 0..PAGES_MAX {
            let page = self.page(Some(state), from, PAGE_CALLS).await?;
            calls.extend(page.calls);
            let Some(next) = page.next else { return Ok(calls) };
            from = next;
        }
        Err(retry("the agent has too many open calls"))
    }

    async fn page(&self, state: Option<RunState>, from: Position<RunsKey>, size: usize) -> Result<Page, Refusal> {
        let filter = RunFilter { state, ..self.filter.clone() };
        let (items, next) = self.api.listed_runs(self.reader, &filter, from, page_of(size)).await?;
        if next.as_ref().is_some_and(Position::is_partial) {
            return Err(retry("a shard does not answer"));
        }
        Ok(Page { calls: items.iter().map(ListedCall::new).collect(), next })
    }
}
