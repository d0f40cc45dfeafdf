//! A fast server for tests: the tools with groups in memory and a test clock.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use agentprocess::json::{self, Object, Value};
use agentprocess::time::{Span, Timestamp};
use agentprocess::{CHECK_PROFILE, Document, Issue, PARALLEL_PROFILE, ServerCapabilities};
use futures_util::TryStreamExt as _;
use futures_util::future::{BoxFuture, ready};
use quorate::api::{Api, Evaluated, EvaluatorRequest, FileError, Settings as ApiSettings, tools};
use quorate::clock::Clock;
use quorate::evaluator::{Endpoint, Evaluator, EvaluatorError, Limits, parse_response};
use quorate::groups::Groups;
use quorate::memory::MemoryGroups;
use quorate_proto::catalog::{CatalogCommand, CatalogReply, ImportDraft};
use quorate_proto::shard::{Notification, ShardCommand};
use quorate_proto::{Caller, CallerKind, Command, GroupId, Outcome, Reply};
use quorate_statemachine::shard::read;
use tokio::runtime::Runtime;

use crate::evaluator::ScriptedEvaluator;
use crate::server::{ACTORS, Published, Settings, TestServer};

/// The base address of file URLs. Nothing listens there.
const PUBLIC_URL: &str = "https://files.example";

pub struct MemoryServer {
    api: Arc<Api>,
    groups: Arc<MemoryGroups>,
    clock: Arc<Clock>,
    evaluator: Arc<ScriptedEvaluator>,
    runtime: Runtime,
}

/// Asks the scripted evaluator without HTTP.
struct Scripted(Arc<ScriptedEvaluator>);

impl Endpoint for Scripted {
    fn ask<'a>(&'a self, request: &'a EvaluatorRequest) -> BoxFuture<'a, Result<Evaluated, EvaluatorError>> {
        let response = self.0.respond(&request.json.clone().into());
        let response = response.and_then(|text| json::parse(text.as_bytes(), 100).ok()?.as_object().cloned());
        Box::pin(ready(match response {
            Some(response) => parse_response(&response, &request.questions),
            None => Err(EvaluatorError::Unexpected("a scripted failure".to_owned())),
        }))
    }
}

impl MemoryServer {
    pub fn new(settings: Settings) -> Self {
        let clock = Arc::new(Clock::test(Timestamp::parse("2026-10-06T09:00:00Z").unwrap()));
        let groups = Arc::new(MemoryGroups::new(settings.shards, Arc::clone(&clock)));
        let mut api_settings = ApiSettings::new(PUBLIC_URL);
        "g_ops".clone_into(&mut api_settings.operators);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let evaluator = Arc::new(ScriptedEvaluator::default());
        let limits = Limits { timeout: Duration::from_secs(20), concurrent_max: 16 };
        let endpoint = Evaluator::new(Box::new(Scripted(Arc::clone(&evaluator))), limits);
        let api = Api::new(Arc::clone(&groups) as _, api_settings, Arc::clone(&clock));
        let api = Arc::new(api.with_evaluator(Some(Arc::new(endpoint))));
        Self { api, groups, clock, evaluator, runtime }
    }

    fn propose(&self, group: GroupId, command: Command) -> Outcome {
        self.runtime.block_on(self.groups.propose(group, command)).unwrap()
    }

    fn shards(&self) -> impl Iterator<Item = GroupId> {
        self.groups.shards().groups()
    }

    fn caller(&self, actor: &str) -> Result<Caller, String> {
        let found = ACTORS.iter().find(|(name, ..)| *name == actor);
        let (name, org, human, groups) = found.ok_or_else(|| format!("there is no actor {actor}"))?;
        let groups: BTreeSet<_> = groups.iter().map(|g| (*g).to_owned()).collect();
        Ok(Caller {
            person: human.then(|| format!("{name}@example.com")),
            operator: groups.contains("g_ops"),
            groups,
            ..Caller::new(org, if *human { CallerKind::Human } else { CallerKind::Agent }, self.identity(name))
        })
    }
}

impl TestServer for MemoryServer {
    fn call(&self, actor: &str, tool: &str, arguments: &Value) -> Result<Value, String> {
        let caller = self.caller(actor)?;
        let envelope = self.runtime.block_on(self.api.call(&caller, tool, arguments.to_string()));
        match self.groups.stopped() {
            Some(fatal) => Err(format!("a group stopped: {fatal}")),
            None => match envelope {
                Some(envelope) => Ok(json::parse(envelope.text.as_bytes(), 200).unwrap()),
                None => Err(format!("there is no tool {tool}")),
            },
        }
    }

    fn import(&self, org: &str, source: &str) -> Result<Vec<String>, Vec<String>> {
        let document = Document::read(source.as_bytes())
            .map_err(|issues| issues.iter().map(ToString::to_string).collect::<Vec<_>>())?;
        let roles = document.process.roles().into_iter().map(str::to_owned).collect();
        let draft = ImportDraft {
            org: org.to_owned(),
            source: source.to_owned(),
            process: document.process,
            body: document.body,
            hash: document.hash,
            by: "u_publisher".to_owned(),
        };
        match self.propose(GroupId::Catalog, Command::Catalog(CatalogCommand::ImportDraft(Box::new(draft)))) {
            Ok(_) => Ok(roles),
            Err(refusal) => Err(vec![refusal.message]),
        }
    }

    fn publish(&self, org: &str, source: &str, group: &dyn Fn(&str) -> String) -> Result<Published, Vec<String>> {
        let to_strings = |issues: Vec<Issue>| issues.iter().map(ToString::to_string).collect::<Vec<_>>();
        let document = Document::read(source.as_bytes()).map_err(to_strings)?;
        let tools: Vec<_> = tools().iter().map(|tool| tool.name).collect();
        let unsupported = document
            .unsupported_features(&ServerCapabilities { profiles: &[PARALLEL_PROFILE, CHECK_PROFILE], tools: &tools });
        if !unsupported.is_empty() {
            return Err(to_strings(unsupported));
        }
        let roles = self.import(org, source)?.into_iter().map(|role| (role.clone(), group(&role))).collect();
        let (process, hash) = (document.process.name, document.hash);
        let (org, by, seen) = (org.to_owned(), "u_publisher".to_owned(), Some(hash.clone()));
        let publish = CatalogCommand::Publish { org, process, roles, escalations: None, by, hash: seen };
        match self.propose(GroupId::Catalog, Command::Catalog(publish)) {
            Ok(Reply::Catalog(CatalogReply::Published { version, .. })) => Ok(Published { version, hash }),
            Ok(_) => Err(vec!["publishing gave no version".to_owned()]),
            Err(refusal) if refusal.issues.is_empty() => Err(vec![refusal.message]),
            Err(refusal) => Err(refusal.issues),
        }
    }

    fn now(&self) -> Timestamp {
        self.clock.now()
    }

    fn advance(&self, by: Span) {
        self.clock.advance(by);
    }

    fn advance_without_timers(&self, by: Span) {
        self.clock.pass(by);
    }

    fn evaluator(&self) -> &ScriptedEvaluator {
        &self.evaluator
    }

    fn pid(&self) -> u32 {
        std::process::id()
    }

    fn open(&self, url: &str) -> Result<Vec<u8>, u16> {
        let (id, query) =
            url.strip_prefix(&format!("{PUBLIC_URL}/files/")).and_then(|u| u.split_once('?')).ok_or(404u16)?;
        let read = async { self.api.file(id, query).await?.parts.try_concat().await };
        match self.runtime.block_on(read) {
            Ok(bytes) => Ok(bytes),
            Err(FileError::NotSigned | FileError::Expired) => Err(403),
            Err(FileError::Missing) => Err(404),
            Err(FileError::Damaged) => Err(410),
            Err(FileError::Unavailable(_)) => Err(503),
        }
    }

    fn notifications(&self) -> Vec<Value> {
        let mut all = Vec::new();
        for group in self.shards() {
            let tick = || self.propose(group, Command::Shard(ShardCommand::Tick { run: None }));
            while let Ok(Reply::Ticked { more: true }) = tick() {}
            let rows = read::outbox(&self.groups.store(group), 0, 1000).unwrap();
            let sequences = rows.iter().map(|(sequence, _)| *sequence).collect();
            all.extend(rows.iter().map(|(_, n)| convert(n)));
            self.propose(group, Command::Shard(ShardCommand::OutboxSent { sequences })).unwrap();
        }
        all
    }

    fn identity(&self, actor: &str) -> String {
        format!("u_{actor}")
    }
}

/// Converts a notification to the form of [`TestServer::notifications`].
fn convert(n: &Notification) -> Value {
    let mut out = Object::new();
    let to: Vec<Value> = n.groups.iter().chain(&n.people).map(|to| Value::from(to.as_str())).collect();
    out.set("kind", n.kind.as_str()).set("runId", n.run.to_string()).set("stepId", n.step.as_str()).set("to", to);
    Value::Object(out)
}
