//! The pages of a server in memory, and people who use them as a browser does.

use std::sync::Arc;
use std::time::Duration;

use agentprocess::time::Span;
use axum::body::{Body, to_bytes};
use axum::http::{HeaderMap, Request, StatusCode, header};
use axum::response::Response;
use axum::{Extension, Router};
use quorate_env::live::Live;
use quorate_http::auth::Authenticator;
use quorate_http::auth::dev::DevIssuer;
use quorate_http::http::body::BodyReader;
use quorate_proto::{Caller, CallerKind};
use quorate_service::api::{Evaluate, Session};
use tower::ServiceExt as _;

use crate::test_support::api::{TestServer, caller, text, wait};
use crate::{browser, pages};

/// As for uploads of 10 kB.
pub const BODY_BYTES_MAX: usize = 20_000;

pub struct Site {
    pub server: TestServer,
    pages: Router,
}

/// What a browser gets.
pub struct Answer {
    pub status: StatusCode,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
}

impl Answer {
    pub fn html(&self) -> String {
        String::from_utf8(self.body.clone()).unwrap()
    }

    pub fn location(&self) -> &str {
        self.headers.get(header::LOCATION).map_or("", |location| location.to_str().unwrap())
    }
}

/// A person of the group that decides.
pub fn finance(id: &str) -> Caller {
    Caller { id: id.to_owned(), kind: CallerKind::Human, person: Some(format!("{id}@example.com")), ..caller("fin") }
}

impl Site {
    pub fn new(evaluator: Option<Arc<dyn Evaluate>>) -> Self {
        let TestServer { api, groups, clock } = TestServer::new();
        let api = Arc::new(Arc::into_inner(api).unwrap().with_evaluator(evaluator));
        let folder = std::env::temp_dir().join(format!("quorate-decide-{}", uuid::Uuid::new_v4()));
        std::fs::create_dir(&folder).unwrap();
        let issuer = DevIssuer::open(&folder).unwrap();
        std::fs::remove_dir_all(&folder).unwrap();
        let web = browser::web(
            Arc::new(crate::test_support::admin::operations(&api)),
            Live::fixed(Authenticator::new(&issuer.config()).unwrap()),
        );
        let bodies = Arc::new(BodyReader::new(BODY_BYTES_MAX, Duration::from_secs(5)));
        Self { server: TestServer { groups, clock, api }, pages: pages(web).layer(Extension(bodies)) }
    }

    fn send(&self, who: &Caller, request: axum::http::request::Builder, body: Vec<u8>) -> Answer {
        wait(async {
            let expires = self.server.clock.now().plus(Span(3_600_000));
            let session =
                self.server.api.sign_session(&Session { caller: who.clone(), expires, issuer: None }).await.unwrap();
            let request = request.header(header::COOKIE, format!("quorate={session}; zone=Europe%2FBerlin"));
            let response: Response = self.pages.clone().oneshot(request.body(Body::from(body)).unwrap()).await.unwrap();
            let (parts, body) = response.into_parts();
            let body = to_bytes(body, 1 << 24).await.unwrap().to_vec();
            Answer { status: parts.status, headers: parts.headers, body }
        })
    }

    pub fn get(&self, who: &Caller, path: &str) -> Answer {
        self.send(who, Request::get(path), Vec::new())
    }

    /// The page for a browser with these languages.
    pub fn page_in(&self, who: &Caller, languages: &str, path: &str) -> String {
        self.send(who, Request::get(path).header(header::ACCEPT_LANGUAGE, languages), Vec::new()).html()
    }

    /// Sends a form without files.
    pub fn post(&self, who: &Caller, path: &str, fields: &[(&str, &str)]) -> Answer {
        let encode =
            |text: &str| percent_encoding::utf8_percent_encode(text, percent_encoding::NON_ALPHANUMERIC).to_string();
        let body: Vec<_> = fields.iter().map(|(name, value)| format!("{}={}", encode(name), encode(value))).collect();
        let request = Request::post(path).header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
        self.send(who, request, body.join("&").into_bytes())
    }

    /// The value of the first control with this name.
    pub fn control(html: &str, name: &str) -> String {
        browser::controls(html)
            .into_iter()
            .find(|(found, _)| found == name)
            .unwrap_or_else(|| panic!("no {name} in {html}"))
            .1
    }

    /// Replaces the bindings as an operator.
    pub fn bind(&self, process: &str, text: &str) {
        let path = format!("/processes/{process}/bindings");
        let page = self.page(&caller("olga"), &path);
        let [request, revision] = ["request", "revision"].map(|name| Self::control(&page, name));
        let text = quorate_testing::bindings::opened(text);
        let answer =
            self.post(&caller("olga"), &path, &[("request", &request), ("revision", &revision), ("text", &text)]);
        assert!(answer.html().contains("The bindings are saved"), "{}", answer.html());
    }

    /// The page must exist.
    pub fn page(&self, who: &Caller, path: &str) -> String {
        let answer = self.get(who, path);
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.html());
        answer.html()
    }

    /// Sends the form of a page after changing some controls, and adding files with name, type and content.
    pub fn submit(
        &self,
        who: &Caller,
        path: &str,
        html: &str,
        changes: &[(&str, &str)],
        files: &[(&str, &str, &[u8])],
    ) -> Answer {
        let mut controls = browser::controls(html);
        controls.retain(|(name, _)| !changes.iter().any(|(changed, _)| name == changed));
        controls.extend(changes.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        let mut body = Vec::new();
        for (name, value) in &controls {
            body.extend(format!("--b\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n{value}\r\n").bytes());
        }
        for (name, kind, content) in files {
            let head = format!(
                "--b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"{name}\"\r\nContent-Type: {kind}\r\n\r\n"
            );
            body.extend(head.bytes().chain(content.iter().copied()).chain(*b"\r\n"));
        }
        body.extend(b"--b--\r\n");
        self.send(who, Request::post(path).header(header::CONTENT_TYPE, "multipart/form-data; boundary=b"), body)
    }

    /// Starts a run as mira, and returns its id.
    pub fn start(&self, process: &str, inputs: &str) -> String {
        let request = uuid::Uuid::new_v4();
        let start = format!(r#"{{"process":"{process}","inputs":{inputs},"requestId":"{request}"}}"#);
        text(&self.server.ok("mira", "start_run", &start), "run.id")
    }

    /// Does an agent's step. `work` are arguments of `submit`, or of `escalate`.
    pub fn work(&self, run: &str, step: &str, tool: &str, work: &str) {
        let request = uuid::Uuid::new_v4();
        let claim = format!(r#"{{"runId":"{run}","stepId":"{step}","requestId":"{request}"}}"#);
        let token = text(&self.server.ok("a1", "claim", &claim), "token");
        self.server.ok("a1", tool, &format!(r#"{{"token":"{token}",{work},"requestId":"{request}-2"}}"#));
    }

    /// Stores a file, and returns its id.
    pub fn upload(&self, name: &str, kind: &str, base64: &str) -> String {
        let request = uuid::Uuid::new_v4();
        let upload = format!(
            r#"{{"fileName":{},"contentType":"{kind}","contentBase64":"{base64}","requestId":"{request}"}}"#,
            agentprocess::json::Value::from(name)
        );
        text(&self.server.ok("a1", "upload", &upload), "id")
    }

    pub fn notices(&self) -> Vec<quorate_proto::shard::Notification> {
        use quorate_raft::groups::Groups as _;
        let groups = &self.server.groups;
        let of_shard =
            |shard| quorate_statemachine::shard::read::notices(&wait(groups.state(shard)).unwrap(), 0, 1000).unwrap();
        groups.shards().groups().flat_map(of_shard).map(|(_, notice)| notice).collect()
    }

    /// The path of a run's first open work item.
    pub fn item(&self, run: &str) -> String {
        format!("/runs/{run}/items/{}", text(&self.run(run), "workItems.0.id"))
    }

    pub fn run(&self, run: &str) -> agentprocess::json::Value {
        self.server.ok("mira", "get_run", &format!(r#"{{"runId":"{run}"}}"#))
    }
}
