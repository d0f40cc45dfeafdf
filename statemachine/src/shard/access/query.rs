//! Answers [`Query::ForReader`]. [`rule`] says for each query how it hides restricted runs.

use agentprocess::json::{Object, Value};
use agentprocess::time::Timestamp;
use quorate_proto::actions::ActionsOf;
use quorate_proto::figures::{FigureScope, ProcessCounts};
use quorate_proto::{Caller, FileId, Page, Query, QueryAnswer, RunId, StuckList};

use super::{RunVisibility, has_restricted, may_hide_runs, may_read};
use crate::rights;
use crate::shard::lists::search::LEGAL_HOLD;
use crate::shard::query::answer_within;
use crate::shard::rules;
use crate::shard::steps::stuck::RUN_FIELD;
use crate::shard::storage::definitions::Definitions;
use crate::shard::storage::keys::Key;
use crate::shard::storage::ranges::file_uses;
use crate::shard::storage::read;
use crate::store::{Fatal, Read};

/// Maximum number of the runs citing a file that a shard looks at.
const USES_MAX: usize = 100;

enum Rule<'a> {
    /// The list has the runs that the reader may read.
    Readable,
    /// The list has the processes that the reader owns.
    Owned,
    /// Others get this answer, which is that for an unknown run.
    Run(RunId, QueryAnswer),
    /// The answer omits the runs that the reader may not read.
    Runs(&'a [RunId], fn(String, Vec<RunId>) -> Query),
    Actions(&'a [ActionsOf], u64),
    /// The query is only for those who read all runs of the process. Others get this answer.
    Figures(&'a FigureScope, QueryAnswer),
}

/// The organization of a query, and its rule. `None` if it is not for readers.
#[expect(clippy::match_same_arms, reason = "each arm has its own reason")]
fn rule(query: &Query) -> Option<(&String, Rule<'_>)> {
    let no_runs = || QueryAnswer::Runs(Page { rows: Vec::new(), more: None });
    Some(match query {
        Query::Runs { org, .. }
        | Query::Search { org, .. }
        | Query::SearchVersion { org, .. }
        | Query::SearchRefused { org, .. }
        | Query::RunCount { org, .. }
        | Query::CountRefused { org, .. }
        | Query::Calls { org, .. }
        | Query::Stuck { org, list: StuckList::Assigned(_), .. } => (org, Rule::Readable),
        Query::Stuck { org, .. } | Query::RestoredRuns { org, .. } => (org, Rule::Owned),
        Query::Run { org, run } => (org, Rule::Run(*run, no_runs())),
        Query::LastChanges { org, run, .. } => (org, Rule::Run(*run, QueryAnswer::Journal(None))),
        Query::ClosedItem { org, item } => (org, Rule::Run(item.run, QueryAnswer::ClosedItem(None))),
        Query::Reports { org, run } => (org, Rule::Run(*run, QueryAnswer::Reports(Object::new()))),
        Query::StepCases { org, run, .. } => (org, Rule::Run(*run, QueryAnswer::StepCases(Vec::new()))),
        Query::ToolCalls { org, run, .. } => (org, Rule::Run(*run, QueryAnswer::ToolCalls(None))),
        Query::Cases { org, runs } => (org, Rule::Runs(runs, |org, runs| Query::Cases { org, runs })),
        Query::FailedChecks { org, runs } => (org, Rule::Runs(runs, |org, runs| Query::FailedChecks { org, runs })),
        Query::Actions { org, of, bytes_max } => (org, Rule::Actions(of, *bytes_max)),
        Query::ProcessFigures { scope, .. } => {
            (&scope.org, Rule::Figures(scope, QueryAnswer::ProcessFigures(ProcessCounts::default())))
        }
        Query::ProcessFigureRuns { scope, .. } => (&scope.org, Rule::Figures(scope, no_runs())),
        // These name their caller.
        Query::Work { .. }
        | Query::OldestStep { .. }
        | Query::Inbox { .. }
        | Query::Questions { .. }
        | Query::FileRights { .. }
        | Query::ForReader { .. } => return None,
        // Their ids come from an answer for the reader or from a signed URL, or have passed `FileRights`.
        Query::Inputs { .. } | Query::Files { .. } | Query::File { .. } | Query::FileInfo { .. } => {
            return None;
        }
        // Their operations are only for those who read all runs in question.
        Query::Journal { .. }
        | Query::Audit { .. }
        | Query::AuditBefore { .. }
        | Query::ExpiredRuns { .. }
        | Query::Counters { .. }
        | Query::Usage { .. }
        | Query::DeliveryCounts { .. }
        | Query::Webhooks { .. } => {
            return None;
        }
        // No caller sees their answers.
        Query::Clock {}
        | Query::Unused22 {}
        | Query::Unused24 {}
        | Query::Unused25 {}
        | Query::RequestUsed { .. }
        | Query::RequestUsedOrMoved { .. }
        | Query::RequestRecorded { .. }
        | Query::KeyHolder { .. }
        | Query::RoleMap { .. }
        | Query::RunAccess { .. }
        | Query::FilesInUse { .. }
        | Query::GroupsWithWork { .. } => return None,
    })
}

/// Whether a query could show restricted runs, and does not say to whom.
pub fn lacks_reader(store: &dyn Read, query: &Query) -> Result<bool, Fatal> {
    rule(query).map_or(Ok(false), |(org, _)| has_restricted(store, org))
}

pub(crate) fn answer(
    store: &dyn Read,
    definitions: &Definitions,
    at: Timestamp,
    reader: &Caller,
    query: &Query,
) -> Result<QueryAnswer, Fatal> {
    let Some((org, rule)) = rule(query).filter(|(org, _)| **org == reader.org) else {
        return Err(Fatal("a query without a rule for its reader".to_owned()));
    };
    let within =
        |sight: Option<RunVisibility>| answer_within(store, definitions, at, query, sight.as_ref(), Some(reader));
    if rights::reads_everything(reader) {
        return within(None);
    }
    let within = |sight: Option<RunVisibility>| within(sight).map(hide_holds);
    let (is_allowed, otherwise) = match rule {
        Rule::Readable => return within(RunVisibility::of_reader(store, reader)?),
        Rule::Owned => return within(Some(RunVisibility::of_owner(store, reader)?)),
        Rule::Runs(all, narrowed) => {
            let mut runs = Vec::new();
            for run in all {
                runs.extend(may_read(store, reader, *run)?.then_some(*run));
            }
            return answer_within(store, definitions, at, &narrowed(org.clone(), runs), None, None);
        }
        Rule::Actions(all, bytes_max) => {
            let mut of = Vec::new();
            for one in all {
                of.extend(may_read(store, reader, one.run)?.then_some(*one));
            }
            return answer_within(
                store,
                definitions,
                at,
                &Query::Actions { org: org.clone(), of, bytes_max },
                None,
                None,
            );
        }
        Rule::Run(run, otherwise) => (may_read(store, reader, run)?, otherwise),
        Rule::Figures(FigureScope { process, .. }, otherwise) => {
            (rights::read_all(reader, process, &rules::get(store, org, process)?.access).is_ok(), otherwise)
        }
    };
    if is_allowed { within(None) } else { Ok(otherwise) }
}

/// A legal hold would warn the subject of an inquiry.
fn hide_holds(mut answer: QueryAnswer) -> QueryAnswer {
    let hide = |run: &mut Object| {
        if run.get(LEGAL_HOLD).is_some() {
            run.set(LEGAL_HOLD, false);
        }
    };
    if let QueryAnswer::Runs(page) = &mut answer {
        page.rows.iter_mut().for_each(|(_, row)| hide(&mut row.item));
    } else if let QueryAnswer::Work(page) = &mut answer {
        for (_, row) in &mut page.rows {
            if let Value::Object(step) = &mut row.item
                && let Some(Value::Object(run)) = step.get_mut(RUN_FIELD)
            {
                hide(run);
            }
        }
    }
    answer
}

/// Answers [`Query::FileRights`].
pub(crate) fn file_rights(store: &dyn Read, reader: &Caller, files: &[FileId]) -> Result<Vec<(FileId, bool)>, Fatal> {
    let is_open = !may_hide_runs(store, reader)?;
    let mut found = Vec::new();
    for file in files {
        let is_allowed = read::file(store, &reader.org, *file)?.is_some_and(|row| is_open || row.by == reader.id);
        let right = if is_allowed { Some(true) } else { reads_a_use(store, reader, *file)? };
        found.extend(right.map(|right| (*file, right)));
    }
    Ok(found)
}

/// Whether the caller may read a run that cites the file. `None` if no run of this shard cites it.
fn reads_a_use(store: &dyn Read, reader: &Caller, file: FileId) -> Result<Option<bool>, Fatal> {
    let uses = store.scan(file_uses(file), false, USES_MAX)?;
    for (key, _) in &uses {
        let Some(Key::FileUse { run, .. }) = Key::decode(key) else {
            return Err(Fatal("a use of a file without a key of one".to_owned()));
        };
        if may_read(store, reader, run)? {
            return Ok(Some(true));
        }
    }
    Ok((!uses.is_empty()).then_some(false))
}
