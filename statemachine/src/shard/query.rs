//! Answers a query from a shard's state.

use agentprocess::time::Timestamp;
use quorate_proto::shard::FileCheck;
use quorate_proto::{Caller, FileId, FileInfo, FilePart, Query, QueryAnswer};
use sha2::{Digest, Sha256};

use super::access::{self, RunVisibility};
use super::deletion::retention;
use super::lists::search::Search;
use super::lists::{cases, list, search};
use super::people::{follow_up, inbox};
use super::request_ids::{homes, run_keys};
use super::steps::{reports, stuck};
use super::storage::usage;
use super::{Definitions, audit, figures, oldest, read};
use crate::store::{Fatal, Read};

/// How much of a file one answer holds, in bytes; the last chunk may go beyond.
const FILE_PART_BYTES: usize = 1 << 20;

pub fn answer(state: &dyn Read, definitions: &Definitions, at: Timestamp, query: &Query) -> Result<QueryAnswer, Fatal> {
    answer_within(state, definitions, at, query, None, None)
}

/// Answers a query, with lists limited to the runs in `sight`. The views of questions say what `reader` may answer.
#[expect(clippy::too_many_lines, reason = "it names each query")]
pub(super) fn answer_within(
    state: &dyn Read,
    definitions: &Definitions,
    at: Timestamp,
    query: &Query,
    sight: Option<&RunVisibility>,
    reader: Option<&Caller>,
) -> Result<QueryAnswer, Fatal> {
    Ok(match query {
        Query::ForReader { reader, query } => access::query::answer(state, definitions, at, reader, query)?,
        Query::RunAccess { org, run } => QueryAnswer::RunAccess(access::run_access(state, org, *run)?.map(Box::new)),
        Query::FileRights { reader, files } => {
            QueryAnswer::FileRights(access::query::file_rights(state, reader, files)?)
        }
        Query::Work { caller, process, after, size } => QueryAnswer::Work(read::work_page(
            state,
            definitions,
            caller,
            process.as_deref(),
            after.as_ref(),
            *size,
            at,
        )?),
        Query::OldestStep { caller, filter } => {
            QueryAnswer::OldestStep(oldest::find(state, definitions, (caller, filter), None, oldest::PAGES_OF_READ)?)
        }
        Query::Runs { org, filter, after, limit } => {
            QueryAnswer::Runs(list::page_within(state, (org, sight), filter, after.as_ref(), *limit)?)
        }
        Query::Inputs { runs } => {
            let inputs = runs.iter().map(|run| Ok((*run, read::run_inputs(state, *run)?)));
            QueryAnswer::Inputs(inputs.collect::<Result<_, Fatal>>()?)
        }
        Query::Files { org, files, bytes_max } => QueryAnswer::Files(check_files(state, org, files, *bytes_max)?),
        Query::File { org, file, chunk } => QueryAnswer::File(file_part(state, org, *file, *chunk)?),
        Query::RequestUsed { org, request } => QueryAnswer::RequestUsed(read::request(state, org, request)?.is_some()),
        Query::RequestUsedOrMoved { org, request } => QueryAnswer::RequestUsed(
            read::request(state, org, request)?.is_some() || homes::other_home(state, (org, request))?.is_some(),
        ),
        Query::RoleMap { org, process, version } => {
            QueryAnswer::RoleMap(read::version(state, org, process, *version)?.map(|installed| installed.mapping))
        }
        Query::KeyHolder { org, id } => QueryAnswer::KeyHolder(run_keys::holder(state, org, id)?),
        Query::Webhooks { org, process } => QueryAnswer::Webhooks(super::webhooks::of_process(state, org, process)?),
        Query::DeliveryCounts { org, process } => {
            QueryAnswer::DeliveryCounts(super::webhooks::counts::of_process(state, org, process)?)
        }
        Query::RequestRecorded { org, request } => QueryAnswer::RequestUsed(read::is_recorded(state, org, request)?),
        Query::Clock {} => QueryAnswer::Clock(read::clock(state)?),
        Query::Usage { org } => QueryAnswer::Usage(usage::usage(state, org)?),
        Query::Journal { org, run, revision } => {
            QueryAnswer::Journal(audit::journal_part(state, definitions, org, *run, *revision)?)
        }
        Query::Audit { org, after, limit } => {
            QueryAnswer::Audit(audit::log_page(state, definitions, org, *after, *limit)?)
        }
        Query::Search { org, search, after, limit } => {
            let page = (after.as_ref(), *limit);
            QueryAnswer::Runs(search::page_within(
                state,
                definitions,
                (org, sight),
                Search::new(search, None),
                page,
                at,
            )?)
        }
        Query::SearchVersion { org, search, version, after, limit } => {
            let (search, page) = (Search::new(search, Some(*version)), (after.as_ref(), *limit));
            QueryAnswer::Runs(search::page_within(state, definitions, (org, sight), search, page, at)?)
        }
        Query::SearchRefused { org, search, version, after, limit } => {
            let search = Search::new(search, *version).with_refused_call();
            let page = (after.as_ref(), *limit);
            QueryAnswer::Runs(search::page_within(state, definitions, (org, sight), search, page, at)?)
        }
        Query::Run { org, run } => QueryAnswer::Runs(search::run(state, definitions, org, *run, reader, at)?),
        Query::Stuck { org, list, after, limit } => {
            QueryAnswer::Work(stuck::page_within(state, definitions, (org, list), sight, (after.as_ref(), *limit), at)?)
        }
        Query::RestoredRuns { org, filter, after, limit } => {
            let page = (after.as_ref(), *limit);
            QueryAnswer::Work(super::restored::table::page(state, definitions, (org, sight), filter, reader, page, at)?)
        }
        Query::GroupsWithWork { org } => QueryAnswer::GroupsWithWork(stuck::groups_with_work(state, org)?),
        Query::LastChanges { org, run, before, limit } => {
            QueryAnswer::Journal(audit::last_changes(state, definitions, (org, *run), *before, *limit)?)
        }
        Query::AuditBefore { org, before, limit } => {
            QueryAnswer::Audit(audit::log_page_before(state, definitions, org, *before, *limit)?)
        }
        Query::FilesInUse { files } => QueryAnswer::FilesInUse(retention::files_in_use(state, files)?),
        Query::Inbox { query } => QueryAnswer::Inbox(inbox::inbox(state, definitions, query)?),
        Query::ClosedItem { org, item } => QueryAnswer::ClosedItem(read::closed_item(state, definitions, org, *item)?),
        Query::FileInfo { org, files } => QueryAnswer::FileInfo(file_infos(state, org, files)?),
        Query::ExpiredRuns { rules, at } => QueryAnswer::ExpiredRuns(retention::expired_runs(state, rules, *at)?),
        Query::Reports { org, run } => QueryAnswer::Reports(reports::of_run(state, definitions, org, *run)?),
        Query::Questions { caller } => QueryAnswer::Runs(follow_up::with_questions(state, definitions, caller, at)?),
        Query::StepCases { org, run, step } => {
            QueryAnswer::StepCases(super::backtest::cases::of_step(state, definitions, (org, *run), step)?)
        }
        Query::ToolCalls { org, run, only } => QueryAnswer::ToolCalls(super::tools::for_people::of_run(
            state,
            definitions,
            (org, *run),
            only.as_ref(),
            reader,
            at,
        )?),
        Query::Actions { org, of, bytes_max } => {
            QueryAnswer::Actions(super::actions::view::of_runs(state, definitions, at, org, of, *bytes_max)?)
        }
        Query::Counters { query } => QueryAnswer::Counters(super::limits::answer(state, definitions, at, query)?),
        Query::Calls { org, filter, after, limit } => {
            QueryAnswer::Calls(super::call_index::page::page(state, org, sight, filter, *after, *limit)?)
        }
        Query::FailedChecks { org, runs } => {
            QueryAnswer::FailedChecks(cases::failed_checks(state, definitions, org, runs)?)
        }
        Query::Cases { org, runs } => QueryAnswer::Cases(cases::cases(state, definitions, org, runs)?),
        Query::RunCount { org, search, version } => {
            QueryAnswer::RunCount(search::count(state, (org, sight), Search::new(search, *version))?)
        }
        Query::CountRefused { org, search, version } => {
            let search = Search::new(search, *version).with_refused_call();
            QueryAnswer::RunCount(search::count(state, (org, sight), search)?)
        }
        Query::Unused22 {} | Query::Unused24 {} | Query::Unused25 {} => {
            return Err(Fatal("an unused query".to_owned()));
        }
        Query::ProcessFigures { scope, oldest } => {
            QueryAnswer::ProcessFigures(figures::query::process_counts(state, definitions, scope, *oldest, at)?)
        }
        Query::ProcessFigureRuns { scope, filter, after, limit } => {
            QueryAnswer::Runs(figures::query::runs_page(state, definitions, (scope, filter), (*after, *limit), at)?)
        }
    })
}

fn file_infos(state: &dyn Read, org: &str, files: &[FileId]) -> Result<Vec<(FileId, FileInfo)>, Fatal> {
    let mut infos = Vec::new();
    for file in files {
        let row = read::file(state, org, *file)?;
        infos.extend(
            row.map(|row| (*file, FileInfo { name: row.file_name, content_type: row.content_type, bytes: row.bytes })),
        );
    }
    Ok(infos)
}

type FileChecks = Option<(Vec<(FileId, FileCheck)>, u64)>;

/// The bytes are hashed again at every acceptance, since the record vouches for them from then on (FILE-VERIFY).
fn check_files(state: &dyn Read, org: &str, files: &[FileId], bytes_max: u64) -> Result<FileChecks, Fatal> {
    let mut bytes = 0u64;
    for file in files {
        bytes = bytes.saturating_add(read::file(state, org, *file)?.map_or(0, |row| row.bytes));
    }
    if bytes > bytes_max {
        return Ok(None);
    }
    let facts = files.iter().map(|file| Ok((*file, file_fact(state, org, *file)?)));
    Ok(Some((facts.collect::<Result<_, Fatal>>()?, bytes)))
}

fn file_fact(state: &dyn Read, org: &str, file: FileId) -> Result<FileCheck, Fatal> {
    let Some(row) = read::file(state, org, file)? else { return Ok(FileCheck::Missing) };
    let mut hash = Sha256::new();
    for index in 0..row.chunks {
        // A missing chunk makes the hash differ.
        hash.update(read::file_chunk(state, file, index)?.unwrap_or_default());
    }
    let hash: [u8; 32] = hash.finalize().into();
    Ok(if hash == row.sha256 { FileCheck::Verified(hash) } else { FileCheck::Mismatch })
}

fn file_part(state: &dyn Read, org: &str, file: FileId, first: u32) -> Result<Option<FilePart>, Fatal> {
    let Some(row) = read::file(state, org, file)? else { return Ok(None) };
    let (mut bytes, mut chunk) = (Vec::new(), first);
    while chunk < row.chunks && bytes.len() < FILE_PART_BYTES {
        bytes.extend(read::file_chunk(state, file, chunk)?.unwrap_or_default());
        chunk += 1;
    }
    let next = (chunk < row.chunks).then_some(chunk);
    Ok(Some(FilePart { file_name: row.file_name, content_type: row.content_type, sha256: row.sha256, bytes, next }))
}
