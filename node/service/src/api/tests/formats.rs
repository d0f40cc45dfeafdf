//! The messages between the APIs of two nodes keep their form.

use agentprocess::json::{Object, Value};
use agentprocess::time::{Span, Timestamp};
use quorate_proto::actions::ActionsOf;
use quorate_proto::call_list::{CallFacet, CallFilter, CallKey};
use quorate_proto::call_state::KnownOutcome;
use quorate_proto::figures::{
    CheckVerdict, Counter, FigureCounts, FigureFilter, FigureScope, OpenAttempts, OpenWork, ProcessCounts, StepCounter,
    Tally,
};
use quorate_proto::retention::{ExpiredRuns, OrganizationRules, Rules};
use quorate_proto::shard::FileCheck;
use quorate_proto::{
    Assigned, AuditKey, Case, Code, FileId, FileInfo, FilePart, GroupId, Inbox, InboxEscalation, InboxItem, InboxQuery,
    JournalPart, Page, PageSize, Query, QueryAnswer, RunCount, RunFilter, RunId, RunListItem, RunSearch, RunState,
    RunsKey, ShardedId, StuckCause, StuckList, Usage, WorkFilter, WorkItemId, WorkKey, WorkListItem, codec,
};
use quorate_raft::groups::Changes;
use quorate_statemachine::shard::topics::Topic;
use quorate_testing::samples::{Sample, check_messages};

use super::server::caller;
use crate::api::calls::arguments::Arguments;
use crate::api::calls::call::{ApiCall, CallResponse, PeerRequest, PeerResponse};
use crate::api::envelope::Envelope;
use crate::api::lists::query::{GroupsQuery, QueryResponse};
use crate::api::updates::changes::ChangesQuery;
use crate::api::work::free_steps::{FreeSteps, FreeStepsRequest, OfferedStep, Question};
use crate::api::work::offers::OfferRequest;
use crate::api::work::work_list::WorkList;
use crate::api::{Settings, ToolId, extension_tools, tools};

const ID: ShardedId = ShardedId { shard: 1, random: [7; 10] };
const ACTIONS_OF: ActionsOf = ActionsOf { run: RUN, item: Some(3) };
const RUN: RunId = RunId(ID);
const FILE: FileId = FileId(ID);
const AT: Timestamp = Timestamp(5);
const CALL: CallKey = CallKey { at: AT, run: RUN, revision: 3 };
const ENTRY: AuditKey = AuditKey { at: AT, number: 3 };

fn object() -> Object {
    let mut object = Object::new();
    object.set("text", "a").set("list", vec![Value::from("b"), Value::Null, Value::Bool(true)]);
    object
}

pub(super) fn rules() -> Rules {
    let of_demo = OrganizationRules { default: Some(Span(7)), processes: [("p".to_owned(), None)].into() };
    let organizations = [("demo".to_owned(), of_demo)].into();
    Rules { default: Some(Span(9)), organizations, unused_uploads: Some(Span(8)), backup_window: Span(6) }
}

fn scope() -> FigureScope {
    FigureScope { org: "demo".to_owned(), process: "p".to_owned(), version: 2, since: AT, before: AT }
}

fn counts() -> FigureCounts {
    let check = StepCounter::Check { is_rejected: true, verdict: CheckVerdict::Unsure, threshold: 90 };
    let total = Tally::from([(Counter::Ended(Some("ok".to_owned())), 3), (Counter::Step(1, check), 2)]);
    FigureCounts { days: [(AT, total.clone())].into(), total, is_behind: true }
}

fn process_counts() -> ProcessCounts {
    let steps = [("ok".to_owned(), OpenAttempts { ages: [(40, 3)].into(), overdue: 2 })].into();
    ProcessCounts { versions: [(2, counts())].into(), open: OpenWork { steps, overdue_runs: 1, is_cut: true } }
}

fn queries() -> Vec<(&'static str, Query)> {
    let (org, process, request) = (|| "demo".to_owned(), || "p".to_owned(), "r1".to_owned());
    let size = PageSize { items: 10, bytes: 1000 };
    let after = Some(WorkKey { since: AT, run: RUN, position: 2 });
    let filter = RunFilter { process: Some(process()), state: Some(RunState::Waiting), inputs: Some(object()) };
    let runs_after = Some(RunsKey { started: AT, run: RUN });
    let assigned = vec![Assigned::Person("fin@example.com".to_owned())];
    let work = WorkFilter { assigned, process: Some(process()), version: Some(2), role: Some("lead".to_owned()) };
    let search = RunSearch {
        text: "a b".to_owned(),
        process: Some(process()),
        states: vec![RunState::Active],
        outcome: Some("ok".to_owned()),
        person: Some("mira".to_owned()),
        since: Some(AT),
        before: Some(AT),
    };
    let overdue = FigureFilter { counters: [(2, vec![(Counter::Open, Counter::Open)])].into(), is_overdue: true };
    vec![
        ("Work", Query::Work { caller: caller("fin"), process: Some(process()), after, size }),
        ("Runs", Query::Runs { org: org(), filter, after: runs_after, limit: 9 }),
        ("Inputs", Query::Inputs { runs: vec![RUN] }),
        ("Files", Query::Files { org: org(), files: vec![FILE], bytes_max: 9 }),
        ("File", Query::File { org: org(), file: FILE, chunk: 1 }),
        ("RequestUsed", Query::RequestUsed { org: org(), request }),
        ("RoleMap", Query::RoleMap { org: org(), process: process(), version: 3 }),
        ("Clock", Query::Clock {}),
        ("Usage", Query::Usage { org: org() }),
        ("Journal", Query::Journal { org: org(), run: RUN, revision: 3 }),
        ("Audit", Query::Audit { org: org(), after: ENTRY, limit: 9 }),
        ("FilesInUse", Query::FilesInUse { files: vec![FILE] }),
        (
            "Inbox",
            Query::Inbox {
                query: InboxQuery { caller: caller("fin"), search: "north".to_owned(), seen: AT, limit: 9 },
            },
        ),
        ("Search", Query::Search { org: org(), search: search.clone(), after: runs_after, limit: 9 }),
        ("Run", Query::Run { org: org(), run: RUN }),
        ("Stuck", Query::Stuck { org: org(), list: StuckList::Cause(StuckCause::Failing), after, limit: 9 }),
        ("StuckGroup", Query::Stuck { org: org(), list: StuckList::Group("g".to_owned()), after, limit: 9 }),
        ("StuckUnclaimed", Query::Stuck { org: org(), list: StuckList::Unclaimed { since: AT }, after, limit: 9 }),
        ("GroupsWithWork", Query::GroupsWithWork { org: org() }),
        ("LastChanges", Query::LastChanges { org: org(), run: RUN, before: Some(3), limit: 9 }),
        ("AuditBefore", Query::AuditBefore { org: org(), before: ENTRY, limit: 9 }),
        ("ClosedItem", Query::ClosedItem { org: org(), item: WorkItemId { run: RUN, number: 3 } }),
        ("FileInfo", Query::FileInfo { org: org(), files: vec![FILE] }),
        ("ExpiredRuns", Query::ExpiredRuns { rules: rules(), at: AT }),
        ("RequestUsedOrMoved", Query::RequestUsedOrMoved { org: org(), request: "r1".to_owned() }),
        (
            "SearchRefused",
            Query::SearchRefused { org: org(), search: search.clone(), version: Some(2), after: runs_after, limit: 9 },
        ),
        (
            "RestoredRuns",
            Query::RestoredRuns { org: org(), filter: quorate_proto::RestoredFilter::default(), after, limit: 9 },
        ),
        ("CountRefused", Query::CountRefused { org: org(), search: search.clone(), version: None }),
        ("Actions", Query::Actions { org: org(), of: vec![ACTIONS_OF], bytes_max: 9 }),
        ("SearchVersion", Query::SearchVersion { org: org(), search, version: 2, after: runs_after, limit: 9 }),
        ("StuckAssigned", Query::Stuck { org: org(), list: StuckList::Assigned(work), after, limit: 9 }),
        ("StuckUndecided", Query::Stuck { org: org(), list: StuckList::Undecided { since: AT }, after, limit: 9 }),
        ("StuckGivenBack", Query::Stuck { org: org(), list: StuckList::Cause(StuckCause::GivenBack), after, limit: 9 }),
        (
            "StuckCalls",
            Query::Stuck { org: org(), list: StuckList::UnreconciledCalls { process: None }, after, limit: 9 },
        ),
        ("ToolCalls", Query::ToolCalls { org: org(), run: RUN, only: Some(("pay".to_owned(), 1)) }),
        ("Calls", Query::Calls { org: org(), filter: call_filter(), after: Some(CALL), limit: 9 }),
        ("Counters", Query::Counters { query: Box::new(quorate_proto::counters::CounterQuery::Fates(Vec::new())) }),
        ("Reports", Query::Reports { org: org(), run: RUN }),
        ("KeyHolder", Query::KeyHolder { org: org(), id: "key".to_owned() }),
        ("ForReader", Query::ForReader { reader: Box::new(caller("a1")), query: Box::new(Query::Clock {}) }),
        ("FileRights", Query::FileRights { reader: caller("a1"), files: vec![FILE] }),
        ("RunAccess", Query::RunAccess { org: org(), run: RUN }),
        ("FailedChecks", Query::FailedChecks { org: org(), runs: vec![RUN] }),
        ("Cases", Query::Cases { org: org(), runs: vec![RUN] }),
        ("RunCount", Query::RunCount { org: org(), search: RunSearch::default(), version: Some(2) }),
        ("ProcessFigures", Query::ProcessFigures { scope: scope(), oldest: 1 }),
        (
            "ProcessFigureRuns",
            Query::ProcessFigureRuns { scope: scope(), filter: overdue, after: runs_after, limit: 9 },
        ),
    ]
}

fn call_filter() -> CallFilter {
    let named = [CallFacet::Process, CallFacet::Tool, CallFacet::Agent, CallFacet::Approver];
    let facets =
        named.map(|facet| facet("x".to_owned())).into_iter().chain(KnownOutcome::LISTED.map(CallFacet::Outcome));
    CallFilter { facets: facets.chain([CallFacet::All]).collect(), since: Some(AT), before: Some(AT) }
}

fn answers() -> Vec<(&'static str, QueryAnswer)> {
    let (work, runs) = (WorkKey { since: AT, run: RUN, position: 2 }, RunsKey { started: AT, run: RUN });
    let work_item = WorkListItem { item: Value::Object(object()), bytes: 9 };
    let run_item = RunListItem { item: object(), input_bytes: 9 };
    let part = FilePart {
        file_name: "a.txt".to_owned(),
        content_type: "text/plain".to_owned(),
        sha256: [7; 32],
        bytes: vec![1, 2],
        next: Some(1),
    };
    let info = FileInfo { name: "a.txt".to_owned(), content_type: "text/plain".to_owned(), bytes: 2 };
    let (process, changes) = ("p".to_owned(), vec![object()]);
    let journal = JournalPart { process, version: 2, changes, files: vec![FILE], next: Some(4) };
    let inbox_item = InboxItem {
        id: WorkItemId { run: RUN, number: 4 },
        process: "p".to_owned(),
        version: 2,
        step: "ok".to_owned(),
        subject: Some(("name".to_owned(), "Northwind".to_owned())),
        since: AT,
        due: Some(AT),
        group: Some("g_finance".to_owned()),
        escalation: Some(InboxEscalation { note: "n".to_owned(), by_check: true }),
        is_again: true,
        is_test: false,
    };
    let case = Case { started_by: "mira".to_owned(), subject: inbox_item.subject.clone(), numbers: object() };
    let expired = ExpiredRuns { org: "demo".to_owned(), process: "p".to_owned(), runs: 3, has_more: true };
    let facts = [FileCheck::NotAFile, FileCheck::Missing, FileCheck::Mismatch, FileCheck::Verified([7; 32])];
    vec![
        ("Work", QueryAnswer::Work(Page { rows: vec![(work, work_item)], more: Some(work) })),
        ("Runs", QueryAnswer::Runs(Page { rows: vec![(runs, run_item)], more: None })),
        ("Inputs", QueryAnswer::Inputs(vec![(RUN, object())])),
        ("Files", QueryAnswer::Files(Some((facts.map(|fact| (FILE, fact)).to_vec(), 9)))),
        ("File", QueryAnswer::File(Some(part))),
        ("RequestUsed", QueryAnswer::RequestUsed(true)),
        ("RoleMap", QueryAnswer::RoleMap(Some(4))),
        ("Clock", QueryAnswer::Clock(AT)),
        ("Usage", QueryAnswer::Usage(Usage { open_runs: 2, stored_bytes: 900 })),
        ("Journal", QueryAnswer::Journal(Some(journal))),
        ("Audit", QueryAnswer::Audit(Page { rows: vec![(ENTRY, object())], more: Some(ENTRY) })),
        ("FilesInUse", QueryAnswer::FilesInUse(vec![FILE])),
        (
            "Inbox",
            QueryAnswer::Inbox(Inbox { items: vec![inbox_item], open: 3, new: 2, latest: AT, is_partial: false }),
        ),
        ("GroupsWithWork", QueryAnswer::GroupsWithWork(vec!["g".to_owned()])),
        ("ClosedItem", QueryAnswer::ClosedItem(Some(object()))),
        ("FileInfo", QueryAnswer::FileInfo(vec![(FILE, info)])),
        ("ExpiredRuns", QueryAnswer::ExpiredRuns(vec![expired])),
        ("Actions", QueryAnswer::Actions(vec![(ACTIONS_OF, object())])),
        ("ToolCalls", QueryAnswer::ToolCalls(Some(object()))),
        (
            "Calls",
            QueryAnswer::Calls(Page {
                rows: vec![(CALL, WorkListItem { item: Value::Null, bytes: 4 })],
                more: Some(CALL),
            }),
        ),
        ("Counters", QueryAnswer::Counters(quorate_proto::counters::CounterAnswer::Fates(Vec::new()))),
        ("Reports", QueryAnswer::Reports(object())),
        (
            "KeyHolder",
            QueryAnswer::KeyHolder(quorate_proto::KeyHolder {
                run: Some(RUN),
                earlier_home: Some(0),
                later_home: Some(2),
            }),
        ),
        ("FileRights", QueryAnswer::FileRights(vec![(FILE, true)])),
        ("RunAccess", QueryAnswer::RunAccess(Some(Box::default()))),
        ("FailedChecks", QueryAnswer::FailedChecks(vec![RUN])),
        ("Cases", QueryAnswer::Cases(vec![(RUN, case)])),
        ("RunCount", QueryAnswer::RunCount(RunCount { runs: 3, has_more: true })),
        ("ProcessFigures", QueryAnswer::ProcessFigures(process_counts())),
    ]
}

#[test]
fn api_messages_of_each_feature_level_keep_their_form() {
    let sample = |kind: &str, name: &str, bytes| -> Sample { (kind.to_owned(), name.as_bytes().to_vec(), bytes) };
    let mut messages = Vec::new();
    let describe = tools().iter().find(|tool| tool.id == ToolId::Describe).unwrap();
    let arguments = Arguments::parse(describe, &Settings::new(""), b"{}").unwrap();
    for tool in tools().iter().chain(extension_tools()) {
        let (arguments, public_url) = (arguments.clone(), "https://q.example".to_owned());
        let call = ApiCall { caller: caller("olga"), tool: tool.id, arguments, public_url, shard: Some(1) };
        messages.push(sample("call", tool.name, codec::encode(&PeerRequest::Call(Box::new(call)))));
    }
    // The released samples have these parts behind variants that are unused now.
    for (name, query) in queries() {
        let query = GroupsQuery { groups: vec![GroupId::Catalog, GroupId::Shard(1)], query };
        messages.push(sample("query", name, codec::encode(&(PeerRequest::Unused1, query))));
    }
    let changes = ChangesQuery { shard: 1, after: Some(7) };
    messages.push(sample("changes", "query", codec::encode(&PeerRequest::Changes(changes))));
    let changes = Changes { index: 9, topics: Some([Topic(5)].into()) };
    messages.push(sample("changes", "answer", codec::encode(&PeerResponse::Changes(changes))));
    let step = WorkKey { since: AT, run: RUN, position: 2 };
    let offer = OfferRequest { shard: 1, steps: vec![step] };
    messages.push(sample("offer", "request", codec::encode(&PeerRequest::Offer(offer))));
    messages.push(sample("offer", "answer", codec::encode(&PeerResponse::Offer(Some(step)))));
    for question in [Question::Look, Question::Wait, Question::Offer(7)] {
        let list = WorkList { caller: caller("a1"), process: Some("p".to_owned()) };
        let request = (PeerRequest::Unused4, FreeStepsRequest { list, shards: vec![1], question });
        messages.push(sample("free-steps", &format!("{question:?}"), codec::encode(&request)));
    }
    let offered = OfferedStep { key: step, item: WorkListItem { item: "item".into(), bytes: 6 }, is_repeated: false };
    let free = FreeSteps { offered: vec![offered], oldest: vec![step], has_steps: true };
    messages.push(sample("free-steps", "answer", codec::encode(&PeerResponse::FreeSteps(Some(free)))));
    for (name, answer) in answers() {
        let unanswered = [(GroupId::Shard(2), Some(3))].into();
        let response = QueryResponse { answers: vec![answer], unanswered, shards: Some(3) };
        messages.push(sample("answer", name, codec::encode(&(PeerResponse::Unused1, response))));
    }
    let envelope = |error_code| CallResponse::Done(Envelope { text: "{}".to_owned(), error_code });
    for (name, response) in [
        ("Done", envelope(None)),
        ("Refused", envelope(Some(Code::Retry))),
        ("NotLeader", CallResponse::NotLeader(Some(2))),
        ("RetryInShard", CallResponse::RetryInShard(1)),
    ] {
        messages.push(sample("response", name, codec::encode(&PeerResponse::Call(response))));
    }
    let witness = quorate_raft::groups::Witness { node: 2, terms: [(GroupId::Shard(1), 7)].into() };
    let query = GroupsQuery { groups: vec![GroupId::Shard(1)], query: Query::Clock {} };
    let request = PeerRequest::WitnessedQuery(Box::new(query), witness.clone());
    messages.push(sample("witnessed", "query", codec::encode(&request)));
    let list = WorkList { caller: caller("a1"), process: None };
    let request = FreeStepsRequest { list, shards: vec![1], question: Question::Offer(7) };
    let request = PeerRequest::WitnessedFreeSteps(Box::new(request), witness.clone());
    messages.push(sample("witnessed", "free-steps", codec::encode(&request)));
    let response = PeerResponse::WitnessedQuery(Box::new(QueryResponse::none_of([])), witness);
    messages.push(sample("witnessed", "answer", codec::encode(&response)));
    check_messages("api-messages", &messages);
}
