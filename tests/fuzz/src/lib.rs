//! The fixture of the fuzz targets: the API over in-memory groups, with one published process and open runs.
#![cfg(feature = "targets")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use agentprocess::Document;
use agentprocess::json::{self, Object, Value};
use agentprocess::time::Timestamp;
use quorate::api::{Api, Settings};
use quorate::clock::Clock;
use quorate::groups::Groups;
use quorate::memory::MemoryGroups;
use quorate_proto::catalog::{CatalogCommand, ImportDraft};
use quorate_proto::{Caller, CallerKind, Command, GroupId};

const PROCESS: &str = "---
name: p
description: Every kind of value.
inputs: { s: string, n: { type: number, optional: true }, l: { type: list, items: date, optional: true }, o: { type: object, optional: true } }
steps:
  - id: a
    agent: Do it.
    output: { ok: boolean, at: { type: datetime, optional: true }, who: { type: person, optional: true } }
    evidence: [link]
    next: [w, z]
  - id: w
    wait_for: go
    next: t
  - id: t
    person: checker
    task: Look.
    output: { rows: { type: list, items: { type: list, items: number }, optional: true } }
    next: r
  - id: r
    person: checker
    approve: Is it right?
    on_reject: a
    next: z
  - id: z
    finish: done
---
Body.
";

pub struct Fixture {
    pub api: Api,
    groups: Arc<MemoryGroups>,
    pub agent: Caller,
    /// Has the process's role, and is an operator.
    pub person: Caller,
    /// A run whose step `a` is claimed.
    pub run: String,
    /// The token of that claim.
    pub token: String,
    /// A cursor of the agent's `get_work`.
    pub cursor: String,
}

fn caller(kind: CallerKind, id: &str) -> Caller {
    let groups: BTreeSet<_> = ["g".to_owned(), "operators".to_owned()].into();
    let human = kind == CallerKind::Human;
    Caller {
        person: human.then(|| id.to_owned()),
        groups: if human { groups } else { BTreeSet::new() },
        operator: human,
        ..Caller::new("demo", kind, id)
    }
}

impl Fixture {
    /// Publishes the process, starts three runs and claims a step.
    pub fn new() -> Self {
        let clock = Arc::new(Clock::test(Timestamp(1_800_000_000_000)));
        let groups = Arc::new(MemoryGroups::new(1, Arc::clone(&clock)));
        let document = Document::read(PROCESS.as_bytes()).expect("the process is valid");
        let draft = ImportDraft {
            org: "demo".to_owned(),
            source: PROCESS.to_owned(),
            process: document.process,
            body: document.body,
            hash: document.hash,
            by: "op".to_owned(),
        };
        let publish = CatalogCommand::Publish {
            org: "demo".to_owned(),
            process: "p".to_owned(),
            roles: BTreeMap::from([("checker".to_owned(), "g".to_owned())]),
            escalations: None,
            by: "op".to_owned(),
            hash: None,
        };
        for command in [CatalogCommand::ImportDraft(Box::new(draft)), publish] {
            let result = now(groups.propose(GroupId::Catalog, Command::Catalog(command)));
            result.expect("the group is available").expect("the command is valid");
        }
        let api = Api::new(Arc::clone(&groups) as _, Settings::new("http://127.0.0.1"), clock);
        let (agent, person) = (caller(CallerKind::Agent, "a1"), caller(CallerKind::Human, "p@example.com"));
        let mut fixture =
            Self { api, groups, agent, person, run: String::new(), token: String::new(), cursor: String::new() };
        for request in ["s1", "s2", "s3"] {
            let started = fixture
                .call_ok("start_run", &format!(r#"{{"process":"p","inputs":{{"s":"x"}},"requestId":"{request}"}}"#));
            fixture.run = text(&started, &["run", "id"]);
        }
        let claim =
            fixture.call_ok("claim", &format!(r#"{{"runId":"{}","stepId":"a","requestId":"c1"}}"#, fixture.run));
        fixture.token = text(&claim, &["token"]);
        fixture.cursor = text(&fixture.call_ok("get_work", r#"{"limit":1}"#), &["nextCursor"]);
        fixture
    }

    /// Returns the data of a call that must succeed.
    fn call_ok(&self, tool: &str, arguments: &str) -> Value {
        let envelope = self.call(&self.agent, tool, arguments);
        envelope.as_object().and_then(|e| e.get("data")).unwrap_or_else(|| panic!("{tool}: {envelope}")).clone()
    }

    /// Calls a tool and checks that the answer is a valid envelope.
    pub fn call(&self, caller: &Caller, tool: &str, arguments: &str) -> Value {
        let envelope = now(self.api.call(caller, tool, arguments)).expect("the tool exists");
        let envelope = json::parse(envelope.text.as_bytes(), 200).expect("an envelope is JSON");
        let fields = envelope.as_object().expect("an envelope");
        match fields.get("ok").and_then(Value::as_bool) {
            Some(true) => assert!(fields.get("data").is_some(), "{envelope}"),
            Some(false) => assert!(error_code(&envelope).is_some(), "{envelope}"),
            None => panic!("`ok` is missing: {envelope}"),
        }
        assert_eq!(self.groups.stopped(), None, "input must not stop a replica");
        envelope
    }
}

impl Default for Fixture {
    fn default() -> Self {
        Self::new()
    }
}

pub fn error_code(envelope: &Value) -> Option<String> {
    let error = envelope.as_object()?.get("error")?.as_object()?;
    error.get("code").and_then(Value::as_str).map(str::to_owned)
}

/// A JSON object with string values.
pub fn json_object(fields: &[(&str, &str)]) -> String {
    let mut object = Object::new();
    for (key, value) in fields {
        object.set(*key, *value);
    }
    object.to_string()
}

/// Changes a few characters of a valid text. Each edit has 3 bytes: the position in the first 2, then the new byte.
pub fn mutate(text: &str, edits: &[u8]) -> String {
    let mut bytes = text.as_bytes().to_vec();
    for edit in edits.as_chunks::<3>().0 {
        let position = usize::from(u16::from_le_bytes([edit[0], edit[1]])) % (bytes.len() + 1);
        match edit[2] {
            0 => bytes.truncate(position),
            byte if position == bytes.len() => bytes.push(byte & 0x7f),
            byte => bytes[position] = byte & 0x7f,
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Groups in memory answer at once.
fn now<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime").block_on(future)
}

fn text(value: &Value, path: &[&str]) -> String {
    let found = path.iter().try_fold(value, |v, key| v.as_object()?.get(key));
    found.and_then(Value::as_str).unwrap_or_else(|| panic!("no {path:?} in {value}")).to_owned()
}
