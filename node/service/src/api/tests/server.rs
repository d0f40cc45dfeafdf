//! A test server in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use agentprocess::Document;
use agentprocess::json::{self, Value};
use agentprocess::time::{Span, Timestamp};
use quorate_env::clock::Clock;
use quorate_env::object_storage::UploadStore;
use quorate_proto::catalog::{CatalogCommand, CatalogReply, ImportDraft};
use quorate_proto::{Caller, CallerKind, Command, GroupId, Reply};
use quorate_raft::groups::Groups;
use quorate_raft::memory::MemoryGroups;
use quorate_raft::raft::RaftGroups;
use quorate_service::api::envelope::Envelope;
use quorate_service::api::{Api, Settings};
use quorate_testing::results::check_result;
use tokio::runtime::Handle;

pub struct TestServer<G = MemoryGroups> {
    pub groups: Arc<G>,
    pub clock: Arc<Clock>,
    pub api: Arc<Api>,
}

pub trait TestGroups: Groups {
    /// Fails if a group has stopped because of a fatal error.
    fn check(&self) {}
}

impl TestGroups for MemoryGroups {
    fn check(&self) {
        assert_eq!(self.stopped(), None);
    }
}

/// The calls fail if a replica has stopped.
impl TestGroups for RaftGroups {}

impl TestServer {
    pub fn new() -> Self {
        let clock = Arc::new(test_clock());
        Self::over(Arc::new(MemoryGroups::new(4, Arc::clone(&clock))), clock)
    }
}

impl<G: TestGroups> TestServer<G> {
    /// The same with uploaded bytes in an object store.
    pub fn with_upload_store(self, store: Arc<dyn UploadStore>) -> Self {
        let api = Arc::into_inner(self.api).unwrap().with_upload_store(Some(store));
        Self { api: Arc::new(api), ..self }
    }

    pub fn over(groups: Arc<G>, clock: Arc<Clock>) -> Self {
        let settings = Settings { operators: "g_ops".to_owned(), ..Settings::new("https://q.example/") };
        Self { api: Arc::new(Api::new(Arc::clone(&groups) as _, settings, Arc::clone(&clock))), groups, clock }
    }

    /// Publishes a document in the organization `demo`. Returns the number of the version.
    pub fn publish(&self, source: &str) -> u32 {
        let (document, _) = Document::read_with_workflows(None, source.as_bytes(), |_| Ok(())).unwrap();
        let roles: BTreeMap<_, _> = [("finance-approver".to_owned(), "g_finance".to_owned())].into();
        let process = document.process.name.clone();
        let roles = if source.contains("finance-approver") { roles } else { BTreeMap::new() };
        self.catalog(CatalogCommand::ImportDraft(Box::new(ImportDraft {
            org: "demo".to_owned(),
            source: source.to_owned(),
            process: document.process,
            body: document.body,
            hash: document.hash,
            by: "u_olga".to_owned(),
        })));
        let (org, by) = ("demo".to_owned(), "u_olga".to_owned());
        let publish = CatalogCommand::Publish { org, process, roles, escalations: None, by, hash: None };
        let CatalogReply::Published { version, .. } = self.catalog(publish) else { panic!("not published") };
        version
    }

    pub fn catalog(&self, command: CatalogCommand) -> CatalogReply {
        match wait(self.groups.propose(GroupId::Catalog, Command::Catalog(command))) {
            Ok(Ok(Reply::Catalog(reply))) => reply,
            other => panic!("{other:?}"),
        }
    }

    /// Calls a tool and returns the envelope. Checks the result against the schemas.
    pub fn call(&self, who: &str, tool: &str, arguments: &str) -> Value {
        let envelope = value(&wait(self.api.call(&caller(who), tool, arguments)).unwrap());
        if let Some(data) = at(&envelope, "data") {
            check_result(tool, data).unwrap();
        }
        self.groups.check();
        envelope
    }

    /// Returns the data of a call that must succeed.
    pub fn ok(&self, who: &str, tool: &str, arguments: &str) -> Value {
        let envelope = self.call(who, tool, arguments);
        at(&envelope, "data").unwrap_or_else(|| panic!("{tool} {arguments}: {envelope}")).clone()
    }

    /// Returns the error code and issues of a call that must fail.
    pub fn refused(&self, who: &str, tool: &str, arguments: &str) -> (String, Vec<String>) {
        let envelope = self.call(who, tool, arguments);
        let code = text(&envelope, "error.code");
        let issues = at(&envelope, "error.issues").and_then(Value::as_array).unwrap_or_default();
        (code, issues.iter().map(|i| i.as_str().unwrap().to_owned()).collect())
    }

    pub fn advance(&self, minutes: u64) {
        self.clock.advance(Span(minutes * 60_000));
    }
}

pub fn value(envelope: &Envelope) -> Value {
    json::parse(envelope.text.as_bytes(), 200).unwrap()
}

/// Uses the runtime that the test has entered, if any.
pub fn wait<T>(future: impl Future<Output = T>) -> T {
    match Handle::try_current() {
        Ok(runtime) => runtime.block_on(future),
        Err(_) => tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap().block_on(future),
    }
}

pub fn test_clock() -> Clock {
    Clock::test(Timestamp::parse("2026-10-06T09:00:00Z").unwrap())
}

/// Names that start with `a` or `b` are agents, and others are people. Those with `b` belong to the organization
/// `other`.
pub fn caller(who: &str) -> Caller {
    let agent = who.starts_with(['a', 'b']);
    let groups: &[&str] = match who {
        "fin" => &["g_finance"],
        "olga" => &["g_ops"],
        _ => &[],
    };
    Caller {
        person: (!agent).then(|| format!("{who}@example.com")),
        groups: groups.iter().map(|g| (*g).to_owned()).collect::<BTreeSet<_>>(),
        operator: who == "olga",
        ..Caller::new(
            if who.starts_with('b') { "other" } else { "demo" },
            if agent { CallerKind::Agent } else { CallerKind::Human },
            who,
        )
    }
}

/// The value at a dotted path. Numbers are list indexes.
pub fn at<'a>(value: &'a Value, path: &str) -> Option<&'a Value> {
    path.split('.').try_fold(value, |value, key| match key.parse::<usize>() {
        Ok(n) => value.as_array()?.get(n),
        Err(_) => value.as_object()?.get(key),
    })
}

pub fn text(value: &Value, path: &str) -> String {
    at(value, path).and_then(Value::as_str).unwrap_or_else(|| panic!("no {path} in {value}")).to_owned()
}

/// The number of items on a page, and its cursor.
pub fn page(value: &Value) -> (usize, Option<String>) {
    let items = at(value, "items").and_then(Value::as_array).unwrap().len();
    (items, at(value, "nextCursor").and_then(Value::as_str).map(str::to_owned))
}

pub const SUPPLIER: &str = include_str!("../../../../../examples/supplier-onboarding/PROCESS.md");

/// A process with one agent step.
pub fn simple(name: &str) -> String {
    format!(
        "---\nname: {name}\ndescription: A test.\ninputs:\n  n: {{ type: number, optional: true }}\nsteps:\n  \
         - id: a\n    agent: Work.\n    next: done\n  - id: done\n    finish: finished\n---\nBody.\n"
    )
}
