//! The administration API on groups in memory.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use agentprocess::time::{Span, Timestamp};
use axum::Router;
use axum::body::Body;
use axum::http::{Request, StatusCode};
use http_body_util::BodyExt;
use quorate_env::clock::Clock;
use quorate_env::live::Live;
use quorate_http::admin::Admin;
use quorate_http::auth::Authenticator;
use quorate_http::auth::dev::{DevIdentity, DevIssuer, DevToken};
use quorate_http::diagnostics::Diagnostics;
use quorate_http::http::guard::Guard;
use quorate_http::http::observe::Metrics;
use quorate_model::admin::ClusterStatus;
use quorate_proto::{Caller, CallerKind, Command, GroupId, Outcome};
use quorate_raft::groups::{GroupState, Groups, Shards, Unavailable, async_trait};
use quorate_raft::memory::MemoryGroups;
use quorate_service::api::{Api, Settings, tools};
use quorate_service::jobs::retention::Rules;
use quorate_service::operations::{OperatedBy, Operations};
use quorate_service::organization::Organization;
use serde_json::{Value, json};
use tokio::sync::Notify;
use tokio_util::task::TaskTracker;
use tower::ServiceExt;

/// The smallest valid file (BASE of the scenarios).
pub(crate) const BASE: &str = "---\nname: p\ndescription: d\nsteps:\n  - { id: a, agent: do it, next: z }\n  - { id: z, finish: ok }\n---\n\nBody.\n";

/// A file with the role `lead`.
pub(crate) fn with_role(body: &str) -> String {
    let steps = "  - { id: a, agent: do it, next: b }\n  - { id: b, approve: all well, person: lead, next: z }\n";
    format!("---\nname: p\ndescription: d\nsteps:\n{steps}  - {{ id: z, finish: ok }}\n---\n{body}")
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TestCaller {
    Operator,
    OtherOperator,
    Person,
    Agent,
    Auditor,
}

/// The operations of a single node that `demo` manages.
pub(crate) fn operations(api: &Arc<Api>) -> Operations {
    let status = ClusterStatus {
        cluster: None,
        answered_by: 1,
        nodes: Vec::new(),
        groups: Vec::new(),
        feature_level: None,
        request_id_move: None,
        copy: false,
        blockers: Vec::new(),
        waiting: Vec::new(),
        problems: Vec::new(),
    };
    Operations {
        api: Arc::clone(api),
        organizations: Live::fixed(BTreeMap::new()),
        operated_by: Live::fixed(OperatedBy::Setting("demo".to_owned())),
        has_seen_group: Arc::new(|_, _| false),
        retention: Rules { default: Some(Span(365 * 24 * 3_600_000)), ..Rules::default() },
        profiles: Vec::new(),
        tools: Vec::new(),
        read_process: quorate_workflow::read_process,
        read_bindings: quorate_model::bindings::read,
        check_correction: |_, _, _| None,
        status: Arc::new(move || Box::pin(std::future::ready(status.clone()))),
        plan: Arc::new(|| Box::pin(std::future::ready(Err(Unavailable("no catalog".to_owned()))))),
        gate: Arc::new(|_| Box::pin(std::future::ready(Err(Unavailable("no catalog".to_owned()).into())))),
        diagnostics: Arc::new(|| Diagnostics::default().report("unknown")),
        backup: None,
        stores: None,
    }
}

/// The administration API and the tools of a server, by default with in-memory groups.
pub(crate) struct TestServer<G: Groups = MemoryGroups> {
    pub(crate) router: Router,
    pub(crate) operations: Arc<Operations>,
    pub(crate) api: Arc<Api>,
    pub(crate) groups: Arc<G>,
    pub(crate) tokens: BTreeMap<TestCaller, String>,
    pub(crate) authenticator: Live<Authenticator>,
}

impl TestServer {
    pub(crate) fn new() -> Self {
        Self::with_clock(Clock::test(Timestamp(1_800_000_000_000)))
    }

    pub(crate) fn with_clock(clock: Clock) -> Self {
        let clock = Arc::new(clock);
        Self::over(Arc::new(MemoryGroups::new(2, Arc::clone(&clock))), clock)
    }
}

impl<G: Groups> TestServer<G> {
    pub(crate) fn over(groups: Arc<G>, clock: Arc<Clock>) -> Self {
        let dir = std::env::temp_dir().join(format!("quorate-admin-{}", uuid::Uuid::new_v4()));
        std::fs::create_dir_all(&dir).unwrap();
        let issuer = DevIssuer::open(&dir).unwrap();
        std::fs::remove_dir_all(&dir).unwrap();
        let token = |who, organization: &str, operator| {
            let (organization, groups, ttl) =
                (organization.to_owned(), vec!["g_seen".to_owned()], Duration::from_mins(10));
            issuer.token(&DevToken { who, organization, groups, operator, ttl }).unwrap()
        };
        let human = |name: &str| DevIdentity::Human(format!("{name}@example.com"));
        let auditor = DevToken {
            who: human("ada"),
            organization: "demo".to_owned(),
            groups: vec!["g_auditors".to_owned()],
            operator: false,
            ttl: Duration::from_mins(10),
        };
        let tokens = BTreeMap::from([
            (TestCaller::Auditor, issuer.token(&auditor).unwrap()),
            (TestCaller::Operator, token(human("ops"), "demo", true)),
            (TestCaller::OtherOperator, token(human("boss"), "other", true)),
            (TestCaller::Person, token(human("mira"), "demo", false)),
            (TestCaller::Agent, token(DevIdentity::Agent("agent-1".to_owned()), "demo", false)),
        ]);
        let api = Arc::new(Api::new(Arc::clone(&groups) as _, Settings::new("http://127.0.0.1:8080"), clock));
        let authenticator = Live::fixed(Authenticator::new(&issuer.config()).unwrap());
        authenticator.get().accept_agent_keys(&api);
        let operations = Arc::new(operations(&api));
        let mut server = Self { router: Router::new(), operations, api, groups, tokens, authenticator };
        let names = tools().iter().map(|tool| tool.name).collect();
        server.restart(vec!["parallel-1"], names, None);
        server
    }

    /// Restarts the administration API with these profiles and tools, and `groups` in the settings of `demo`.
    pub(crate) fn restart(&mut self, profiles: Vec<&'static str>, tools: Vec<&'static str>, groups: Option<&[&str]>) {
        let groups = groups.map(|groups| groups.iter().map(|g| (*g).to_owned()).collect());
        let demo = Organization { groups, ..Organization::default() };
        let organizations = Live::fixed(BTreeMap::from([("demo".to_owned(), demo)]));
        let authenticator = self.authenticator.get();
        let has_seen_group = Arc::new(move |org: &str, group: &str| authenticator.has_seen(org, group));
        self.serve(Operations { organizations, has_seen_group, profiles, tools, ..operations(&self.api) });
    }

    /// Restarts the administration API with these operations.
    pub(crate) fn serve(&mut self, operations: Operations) {
        self.operations = Arc::new(operations);
        let admin = Arc::new(Admin {
            operations: Arc::clone(&self.operations),
            authenticator: self.authenticator.clone(),
            metrics: Arc::new(Metrics::default()),
            readiness: Arc::new(|| Box::pin(std::future::ready(quorate_raft::raft::Problems::default()))),
            guard: Live::fixed(Guard::loopback()),
            public_url: "http://127.0.0.1:8080".to_owned(),
            tracker: TaskTracker::new(),
        });
        self.router = quorate_http::admin::admin(&admin);
    }

    pub(crate) fn token(&self, who: TestCaller) -> &str {
        &self.tokens[&who]
    }

    /// Calls the administration API. Returns the status and the body: JSON, or a string.
    pub(crate) async fn call(
        &self,
        who: TestCaller,
        method: &str,
        path: &str,
        body: impl Into<Body>,
    ) -> (StatusCode, Value) {
        self.send(Some(&self.tokens[&who]), method, &format!("/admin/v1{path}"), body).await
    }

    /// Calls any route, with or without a token.
    pub(crate) async fn send(
        &self,
        token: Option<&str>,
        method: &str,
        uri: &str,
        body: impl Into<Body>,
    ) -> (StatusCode, Value) {
        let mut request = Request::builder().method(method).uri(uri).header("host", "localhost:8081");
        if let Some(token) = token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        let response = self.router.clone().oneshot(request.body(body.into()).unwrap()).await.unwrap();
        let status = response.status();
        let bytes = response.into_body().collect().await.unwrap().to_bytes();
        let text = String::from_utf8(bytes.to_vec()).unwrap();
        (status, serde_json::from_str(&text).unwrap_or(Value::String(text)))
    }

    /// A successful call of the operator.
    pub(crate) async fn ok(&self, method: &str, path: &str, body: impl Into<Body>) -> Value {
        let (status, answer) = self.call(TestCaller::Operator, method, path, body).await;
        assert_eq!(status, StatusCode::OK, "{answer}");
        answer
    }

    /// A failing call of the operator. Returns the error code and the issues.
    pub(crate) async fn error(&self, method: &str, path: &str, body: impl Into<Body>) -> (String, Vec<String>) {
        let (status, answer) = self.call(TestCaller::Operator, method, path, body).await;
        assert!(!status.is_success(), "{answer}");
        let issues = answer["error"]["issues"].as_array().unwrap();
        let issues = issues.iter().map(|issue| issue.as_str().unwrap().to_owned()).collect();
        (answer["error"]["code"].as_str().unwrap().to_owned(), issues)
    }

    pub(crate) async fn import(&self, file: &str) -> Value {
        self.ok("POST", "/drafts", file.to_owned()).await
    }

    pub(crate) async fn publish(&self, process: &str, roles: Value) -> Value {
        self.ok("POST", &format!("/processes/{process}/publish"), json!({ "roles": roles }).to_string()).await
    }

    /// Returns the version's number and whether it was created.
    pub(crate) async fn import_and_publish(&self, file: &str, roles: Value) -> (u64, bool) {
        let draft = self.import(file).await;
        let published = self.publish(draft["process"].as_str().unwrap(), roles).await;
        (published["version"]["version"].as_u64().unwrap(), published["created"].as_bool().unwrap())
    }

    /// Calls an MCP tool as an agent of `org`. Returns the envelope.
    pub(crate) async fn call_tool(&self, org: &str, tool: &str, arguments: Value) -> Value {
        let caller = Caller::new(org, CallerKind::Agent, "agent-1");
        let answer = self.api.call(&caller, tool, arguments.to_string()).await.unwrap();
        serde_json::from_str(&answer.text).unwrap()
    }

    /// The first page of `list_processes`.
    pub(crate) async fn list_processes(&self, org: &str) -> Value {
        self.call_tool(org, "list_processes", json!({})).await["data"]["items"].clone()
    }
}

/// Groups with one shard, which can delay a write.
pub(crate) struct SlowShard {
    groups: MemoryGroups,
    is_slow: AtomicBool,
    started: Notify,
    proceed: Notify,
    finished: Notify,
}

impl SlowShard {
    /// A server with a run of the process `p`, whose role `lead` is bound to `g_1`.
    pub(crate) async fn server() -> TestServer<Self> {
        let clock = Arc::new(Clock::test(Timestamp(1_800_000_000_000)));
        let slow = Self {
            groups: MemoryGroups::new(1, Arc::clone(&clock)),
            is_slow: AtomicBool::new(false),
            started: Notify::new(),
            proceed: Notify::new(),
            finished: Notify::new(),
        };
        let server = TestServer::over(Arc::new(slow), clock);
        server.import_and_publish(&with_role("Body."), json!({ "lead": "g_1" })).await;
        let run =
            server.call_tool("demo", "start_run", json!({ "process": "p", "inputs": {}, "requestId": "1" })).await;
        assert_eq!(run["ok"], true, "{run}");
        server
    }

    /// Drops `request` like a closed connection, just before it writes to the shard.
    pub(crate) async fn assert_written_after_disconnect(&self, request: impl Future<Output: std::fmt::Debug>) {
        self.is_slow.store(true, Ordering::SeqCst);
        tokio::select! {
            answer = request => panic!("the response came before the shard was updated: {answer:?}"),
            () = self.started.notified() => (),
        }
        self.proceed.notify_one();
        tokio::time::timeout(Duration::from_secs(5), self.finished.notified()).await.expect("the shard is updated");
    }
}

#[async_trait]
impl Groups for SlowShard {
    fn shards(&self) -> Shards {
        self.groups.shards()
    }

    async fn propose(&self, group: GroupId, command: Command) -> Result<Outcome, Unavailable> {
        if group == GroupId::Catalog || !self.is_slow.load(Ordering::SeqCst) {
            return self.groups.propose(group, command).await;
        }
        self.started.notify_one();
        self.proceed.notified().await;
        let outcome = self.groups.propose(group, command).await;
        assert!(matches!(outcome, Ok(Ok(_))), "{outcome:?}");
        self.finished.notify_one();
        outcome
    }

    async fn state(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        self.groups.state(group).await
    }
}
