//! Reads the held calls of one agent from the cluster, so that each replica finds the same order.

use std::collections::BTreeMap;

use quorate_views::Lenient;
use quorate_views::held_call::HeldCallInputs;
use quorate_views::run::ListedRun;
use quorate_views::server::ListAnswer;
use serde_json::{Value, json};

use super::Gateway;
use super::cluster::Agent;
use super::held_call::{NOT_MADE, Order, REFUSED};
use crate::server::{CallError, SHORT_TIMEOUT, invalid_result};
use crate::views;

/// The size of the first page of calls. Most searches end within it.
const FIRST_PAGE_CALLS: usize = 10;
const PAGE_CALLS: usize = 100;
/// Limits the search for runs that have started since the first page was read.
const SUCCESSORS_MAX: usize = 4;
/// Maximum number of pages of open calls. It is enough for the largest `--max-held` with the largest arguments.
const OPEN_PAGES_MAX: usize = 50;

/// The open states, in the order in which a new run has them, so that a search misses none that moves on meanwhile.
pub const OPEN_STATES: [&str; 2] = ["active", "waiting"];

/// The run of a held call in a list. Its arguments can be large, so they are not kept.
#[derive(Clone)]
pub struct Listed {
    pub run: ListedRun,
    pub inputs: HeldCallInputs,
}

impl Listed {
    fn new(mut run: ListedRun) -> Self {
        let inputs = HeldCallInputs::read_lenient(&run.inputs.take().unwrap_or_default());
        Self { run, inputs: HeldCallInputs { arguments: None, ..inputs } }
    }

    pub fn is_open(&self) -> bool {
        OPEN_STATES.contains(&self.run.state.as_str())
    }

    pub fn may_have_effect(&self) -> bool {
        !matches!(self.run.outcome.as_deref(), Some(REFUSED | NOT_MADE | "rejected"))
    }

    pub fn position_after(last: Option<&Self>) -> u64 {
        last.map_or(0, |call| call.order().position).saturating_add(1)
    }

    pub fn order(&self) -> Order<'_> {
        Order { position: self.inputs.position, started_at: &self.run.started_at, id: &self.run.id }
    }
}

pub struct Page {
    pub items: Vec<Listed>,
    pub next_cursor: Option<String>,
}

impl Page {
    fn last(self) -> Option<Listed> {
        self.items.into_iter().max_by(|one, other| one.order().cmp(&other.order()))
    }
}

pub struct History<'a> {
    pub gateway: &'a Gateway,
    /// The agent in whose name the cluster is asked. `None` for the gateway itself.
    pub reader: Option<&'a Agent>,
    /// The inputs that the listed runs must have.
    pub inputs: Value,
}

impl History<'_> {
    async fn page(&self, mut filter: Value, cursor: Option<String>) -> Result<Page, CallError> {
        filter["process"] = json!(self.gateway.args.hold);
        filter["inputs"] = self.inputs.clone();
        if let Some(cursor) = cursor {
            filter["cursor"] = cursor.into();
        }
        let page = self.gateway.call_cluster(self.reader, "list_runs", filter, SHORT_TIMEOUT).await?;
        let ListAnswer { items, next_cursor } =
            views::strict(&page).map_err(|error| invalid_result("list_runs", &error))?;
        Ok(Page { items: items.into_iter().map(Listed::new).collect(), next_cursor })
    }

    pub async fn page_in_state(&self, state: &str, cursor: Option<String>) -> Result<Page, CallError> {
        self.page(json!({ "state": state, "limit": PAGE_CALLS }), cursor).await
    }

    /// Fails unless each shard has answered.
    pub async fn in_state(&self, state: &str) -> Result<Vec<Listed>, CallError> {
        let mut calls = Vec::new();
        let mut cursor = None;
        for _ in 0..OPEN_PAGES_MAX {
            let page = self.page_in_state(state, cursor).await?;
            calls.extend(page.items);
            cursor = page.next_cursor;
            if cursor.is_none() {
                return Ok(calls);
            }
        }
        Err(CallError::Unavailable("a shard does not answer".to_owned()))
    }

    /// The last in their order. Fails unless each shard has answered.
    pub async fn last(&self) -> Result<Option<Listed>, CallError> {
        let page = self.page(json!({ "limit": FIRST_PAGE_CALLS }), None).await?;
        let mut is_complete = page.next_cursor.is_none();
        let mut last = page.last();
        // A page with a cursor can lack a shard. Only a complete search shows that no run has the next position.
        for _ in 0..SUCCESSORS_MAX {
            if is_complete {
                return Ok(last);
            }
            let mut inputs = self.inputs.clone();
            inputs[HeldCallInputs::POSITION] = Listed::position_after(last.as_ref()).into();
            let page = History { inputs, ..*self }.page(json!({ "limit": FIRST_PAGE_CALLS }), None).await?;
            is_complete = page.items.is_empty() && page.next_cursor.is_none();
            last = page.last().or(last);
        }
        Err(CallError::Unavailable("a shard does not answer".to_owned()))
    }

    /// Returns the open calls, by id.
    pub async fn open(&self) -> Result<BTreeMap<String, Listed>, CallError> {
        let mut open = BTreeMap::new();
        for state in OPEN_STATES {
            open.extend(self.in_state(state).await?.into_iter().map(|call| (call.run.id.clone(), call)));
        }
        Ok(open)
    }

    /// All open calls, and the latest ones back to one that `is_enough`. The last in their order comes first.
    pub async fn latest(
        &self,
        pages_max: usize,
        is_enough: impl Fn(&Listed) -> bool,
    ) -> Result<Vec<Listed>, CallError> {
        let mut calls = BTreeMap::new();
        let mut cursor = None;
        for number in 0..pages_max {
            let limit = if number == 0 { FIRST_PAGE_CALLS } else { PAGE_CALLS };
            let page = self.page(json!({ "limit": limit }), cursor).await?;
            let has_enough = page.items.iter().any(&is_enough);
            calls.extend(page.items.into_iter().map(|call| (call.run.id.clone(), call)));
            cursor = page.next_cursor;
            if has_enough || cursor.is_none() {
                break;
            }
        }
        if cursor.is_some() {
            calls.extend(self.open().await?);
        }
        let mut calls: Vec<_> = calls.into_values().collect();
        calls.sort_by(|one, other| other.order().cmp(&one.order()));
        Ok(calls)
    }
}
