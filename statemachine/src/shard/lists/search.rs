//! The search of runs, newest start first.
//!
//! Each condition of a search names some run lists, and a run must be in one of them.

use std::collections::BTreeSet;

use agentprocess::StepKind;
use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use quorate_proto::{Caller, Page, RunCount, RunId, RunListItem, RunSearch, RunsKey, ShardedId, WorkItemId};
use quorate_views::run::ListedRun;

use super::run_lists::{Condition, RunList, RunLists, place_of};
use super::scalar_inputs::scalar_inputs;
use super::search_index::{input_words, words};
use super::search_terms::{SearchTerms, folded_inputs, input_terms};
use super::{call_terms, list};
use crate::replay;
use crate::shard::access::RunVisibility;
use crate::shard::people::follow_up;
use crate::shard::people::subject::subject;
use crate::shard::people::{four_eyes, refused_calls, requester};
use crate::shard::questions::offers;
use crate::shard::run::head::{Head, StepState};
use crate::shard::steps::item::{assigned_to, mode, overdue};
use crate::shard::steps::unawaited;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::keys::Facet;
use crate::shard::storage::ranges::word_range;
use crate::shard::storage::read;
use crate::shard::tools::masking::Secrets;
use crate::store::{Fatal, Read};

/// If more words start with the last word of a search, the search reads the inputs of runs instead. Then many runs match, so it finds
/// them soon.
const ROWS_PER_PREFIX_MAX: usize = 5000;
/// Maximum number of runs that a shard counts for one search.
const COUNT_MAX: usize = 1000;

/// The field of a row that only some readers may see.
pub(crate) const LEGAL_HOLD: &str = "legalHold";

/// A run id that sorts after all runs that started at the same time.
const LAST_RUN: RunId = RunId(ShardedId { shard: u16::MAX, random: [u8::MAX; 10] });

/// A [`RunSearch`] with the conditions that later releases have added.
#[derive(Clone, Copy)]
pub(crate) struct Search<'a> {
    pub(crate) fields: &'a RunSearch,
    /// Runs of earlier releases are in no list by version, so this reads the heads of the runs that match otherwise.
    pub(crate) version: Option<u32>,
    pub(crate) needs_refused_call: bool,
}

impl<'a> Search<'a> {
    pub(crate) fn new(fields: &'a RunSearch, version: Option<u32>) -> Self {
        Self { fields, version, needs_refused_call: false }
    }

    pub(crate) fn with_refused_call(self) -> Self {
        Self { needs_refused_call: true, ..self }
    }
}

/// Returns at most `limit` matching runs after `after`.
pub fn search_page(
    store: &dyn Read,
    definitions: &Definitions,
    org: &str,
    search: &RunSearch,
    page: (Option<&RunsKey>, usize),
    at: Timestamp,
) -> Result<Page<RunsKey, RunListItem>, Fatal> {
    page_within(store, definitions, (org, None), Search::new(search, None), page, at)
}

/// Returns a page of matching runs, limited to those in `sight`.
pub(crate) fn page_within(
    store: &dyn Read,
    definitions: &Definitions,
    (org, sight): (&str, Option<&RunVisibility>),
    search: Search<'_>,
    page: (Option<&RunsKey>, usize),
    at: Timestamp,
) -> Result<Page<RunsKey, RunListItem>, Fatal> {
    matching(store, (org, sight), search, page, |run| {
        let head = list::listed_head(store, run)?;
        let has_version = search.version.is_none_or(|version| version == head.version);
        has_version.then(|| item(store, definitions, &head, at)).transpose()
    })
}

pub(crate) fn count(
    store: &dyn Read,
    (org, sight): (&str, Option<&RunVisibility>),
    search: Search<'_>,
) -> Result<RunCount, Fatal> {
    let version = search.version;
    let page = matching(store, (org, sight), search, (None, COUNT_MAX), |run| {
        Ok((version.is_none() || version == Some(list::listed_head(store, run)?.version)).then_some(()))
    })?;
    Ok(RunCount { runs: page.rows.len(), has_more: page.more.is_some() })
}

/// A row for each run that matches. `row` can leave a run out.
fn matching<T>(
    store: &dyn Read,
    (org, sight): (&str, Option<&RunVisibility>),
    Search { fields: search, needs_refused_call, .. }: Search<'_>,
    (after, limit): (Option<&RunsKey>, usize),
    row: impl Fn(RunId) -> Result<Option<T>, Fatal>,
) -> Result<Page<RunsKey, T>, Fatal> {
    let newest = search.before.map(|started| RunsKey { started, run: LAST_RUN });
    let after = after.copied().max(newest);
    let has_terms = !replay::reindex::is_running(store)?;
    let SearchTerms { terms, mut prefix, substrings } =
        if has_terms { SearchTerms::new(&search.text) } else { by_words(&search.text) };
    let mut conditions: Vec<Condition> =
        conditions(search, terms).into_iter().map(|any| any.into_iter().map(RunList::stored).collect()).collect();
    if needs_refused_call {
        conditions.push(vec![RunList::stored(Facet::RefusedCall)]);
    }
    if let Some(runs) = prefix.as_ref().map_or(Ok(None), |prefix| runs_with_prefix(store, org, prefix))? {
        conditions.push(vec![RunList::of(runs)]);
        prefix = None;
    }
    let lists = RunLists::new(store, org).within(sight, search.process.as_deref())?;
    lists.page(conditions, (after, search.since), limit, |place| {
        if let Some(prefix) = &prefix {
            let inputs = list::run_inputs(store, place.run)?;
            let words = if has_terms { input_terms(&inputs) } else { input_words(&inputs) };
            if !words.iter().any(|word| word.starts_with(prefix)) && !call_terms::has_words(store, place.run, prefix)? {
                return Ok(None);
            }
        }
        if !has_all(store, place.run, &substrings)? {
            return Ok(None);
        }
        row(place.run)
    })
}

/// A page with one run. It is empty if the organization has no such run.
pub fn run(
    store: &dyn Read,
    definitions: &Definitions,
    org: &str,
    run: RunId,
    reader: Option<&Caller>,
    at: Timestamp,
) -> Result<Page<RunsKey, RunListItem>, Fatal> {
    let found = read::head(store, org, run)?.map(|head| {
        let place = RunsKey { started: head.started_at, run };
        let mut row = item(store, definitions, &head, at)?;
        unawaited::add_held(store, &definitions.of(store, &head)?.process, &head, &mut row.item)?;
        four_eyes::add_to_view(store, &head, &definitions.of(store, &head)?.process, &mut row.item)?;
        if let Some(reader) = reader {
            offers::add_to_view(store, definitions, at, &head, reader, &mut row.item)?;
        }
        Ok((place, row))
    });
    Ok(Page { rows: found.into_iter().collect::<Result<_, Fatal>>()?, more: None })
}

/// What a text means while some runs have only the words of feature level 1.
fn by_words(text: &str) -> SearchTerms {
    let mut terms: Vec<_> = words(text).collect();
    let prefix = terms.pop();
    SearchTerms { terms, prefix, substrings: Vec::new() }
}

fn has_all(store: &dyn Read, run: RunId, substrings: &[String]) -> Result<bool, Fatal> {
    if substrings.is_empty() {
        return Ok(true);
    }
    let text = folded_inputs(&list::run_inputs(store, run)?);
    call_terms::has_all(store, run, substrings.iter().map(String::as_str).filter(|part| !text.contains(part)))
}

/// The lists of each condition.
fn conditions(search: &RunSearch, terms: Vec<String>) -> Vec<Vec<Facet>> {
    let mut conditions = Vec::new();
    match (&search.process, search.states.as_slice()) {
        (None, []) => {}
        (Some(process), []) => conditions.push(vec![Facet::Process(process.clone())]),
        (None, states) => conditions.push(states.iter().map(|state| Facet::State(*state)).collect()),
        (Some(process), states) => {
            conditions.push(states.iter().map(|state| Facet::ProcessState(process.clone(), *state)).collect());
        }
    }
    conditions.extend(search.outcome.iter().map(|outcome| vec![Facet::Outcome(outcome.clone())]));
    conditions.extend(search.person.iter().map(|person| vec![Facet::Person(person.to_ascii_lowercase())]));
    conditions.extend(terms.into_iter().map(|term| vec![Facet::Word(term)]));
    conditions
}

/// Returns the runs with a word that starts with `prefix`, or `None` if there are too many.
fn runs_with_prefix(store: &dyn Read, org: &str, prefix: &str) -> Result<Option<BTreeSet<RunsKey>>, Fatal> {
    let rows = store.scan(word_range(org, prefix), false, ROWS_PER_PREFIX_MAX + 1)?;
    if rows.len() > ROWS_PER_PREFIX_MAX {
        return Ok(None);
    }
    rows.iter().map(|(key, _)| place_of(key)).collect::<Result<_, _>>().map(Some)
}

/// A row of `list_runs`, and who is to act.
pub(crate) fn item(
    store: &dyn Read,
    definitions: &Definitions,
    head: &Head,
    at: Timestamp,
) -> Result<RunListItem, Fatal> {
    let RunListItem { mut item, input_bytes } = list::item(store, head)?;
    item.set("mode", mode(head)).set("startedBy", head.started_by.as_str()).set(LEGAL_HOLD, head.legal_hold);
    item.set("startedByAgent", head.initiator.is_none());
    if let Some(request) = requester::stop_request(store, head)? {
        item.set("stopRequest", request);
    }
    let definition = definitions.of(store, head)?;
    let inputs = match item.get(ListedRun::INPUTS) {
        Some(Value::Object(inputs)) => inputs.clone(),
        Some(_) | None => scalar_inputs(store, &definition.process, head.run)?,
    };
    item.set(
        "subject",
        subject(&definition.process, &inputs).map(|(field, value)| {
            let mut subject = Object::new();
            subject.set("field", field).set("value", value);
            subject
        }),
    );
    let steps = definition.process.steps.iter().zip(&head.steps);
    let open = steps.filter(|(step, state)| state.is_open() && !matches!(step.kind, StepKind::Parallel { .. }));
    let open = open.map(|(step, state)| {
        let mut fields = Object::new();
        fields.set("id", step.id.as_str()).set("kind", step.kind_name());
        fields.set("state", state.state.map(StepState::as_str));
        let item = state.item.as_ref().map(|item| WorkItemId { run: head.run, number: item.number }.to_string());
        fields.set("workItem", item);
        fields.set("assignedTo", state.item.as_ref().map(|item| assigned_to(&item.assigned)));
        fields.set("claimedBy", state.claim.as_ref().map(|claim| claim.holder.as_str()));
        fields.set("due", state.due.map(|due| due.to_string())).set("overdue", overdue(state.due, at));
        fields.set("fires", state.fires.map(|fires| fires.to_string()));
        Value::from(fields)
    });
    item.set("open", open.collect::<Vec<_>>());
    follow_up::add_to_item(store, head, &definition.process, &mut item)?;
    if refused_calls::flagged_in(store, head)?.is_some() {
        item.set("refusedCall", true);
    }
    if let Some(reason) = requester::reason(store, head, &definition.process)? {
        item.set("reason", reason);
        Secrets::of_run(store, head.run)?.hide(&mut item);
    }
    // Nobody adds large inputs to this row, so they take no room in its page.
    let input_bytes = if item.get(ListedRun::INPUTS).is_some() { input_bytes } else { 0 };
    Ok(RunListItem { item, input_bytes })
}
