//! A server with a stopped clock, its users, and the receivers of its messages.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use agentprocess::time::Span;
use axum::Router;
use quorate_adapters::http_client::client;
use quorate_adapters::notices::{Delivery, Mail};
use quorate_adapters::outbox::{Destination, Webhook};
use quorate_cluster::cluster::fitness::HealthLimits;
use quorate_env::clock::{Clock, system_time};
use quorate_env::live::Live;
use quorate_http::auth::dev::{DevIdentity, DevIssuer, DevToken, OPERATOR_GROUP};
use quorate_http::diagnostics::Diagnostics;
use quorate_http::http::guard::Guard;
use quorate_http::http::rate_limit::FairSharing;
use quorate_service::api::Settings;
use quorate_service::jobs::retention::Rules;
use quorate_service::operations::OperatedBy;
use quorate_service::organization::Organization;
use quorate_testing::Folder;
use quorate_web::DevPerson;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use uuid::Uuid;

use crate::server::notice_tests::{Mails, mail_server};
use crate::server::{AdminListen, LiveSettings, Options, Server};

/// Name, organization and groups. Those without a group are agents.
const USERS: [(&str, &str, &[&str]); 7] = [
    ("ops", "demo", &[OPERATOR_GROUP, "g_hr"]),
    ("kim", "demo", &["g_hr"]),
    ("colleague", "demo", &["g_staff"]),
    ("other-owner", "demo", &["g_owners"]),
    ("foreign-operator", "other", &[OPERATOR_GROUP, "g_hr"]),
    ("checker", "demo", &[]),
    ("any-agent", "demo", &[]),
];
const SECRET: &[u8] = b"0123456789abcdef";

pub(super) struct Site {
    pub(super) server: Server,
    pub(super) clock: Arc<Clock>,
    pub(super) tokens: BTreeMap<&'static str, String>,
    cookies: BTreeMap<&'static str, String>,
    mails: Mails,
    /// What the channel of `g_hr` and the webhook of the settings have got.
    posts: Arc<Mutex<Vec<String>>>,
    http: reqwest::Client,
    _folder: Folder,
}

async fn live_settings(issuer: &DevIssuer, mails: Mails, posts: Arc<Mutex<Vec<String>>>) -> LiveSettings {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let receiver = Router::new().fallback(move |body: String| async move { posts.lock().unwrap().push(body) });
    tokio::spawn(async move { axum::serve(listener, receiver).await });
    let smtp = format!("smtp://127.0.0.1:{}", mail_server(mails).await).parse().unwrap();
    let from = ("quorate@example.com".parse().unwrap(), vec!["example.com".to_owned()]);
    let mail = Mail::new(&smtp, true, None, from, "pages.test".to_owned()).unwrap();
    let webhook = Destination::Webhook(Webhook::new(&url, SECRET, true).unwrap());
    let listed = vec![url, "hr-list@example.com".to_owned()];
    let delivery = Arc::new(Delivery::new(Some(mail), listed.iter(), SECRET, true).unwrap());
    let demo = Organization { members: [("g_hr".to_owned(), listed)].into(), ..Organization::default() };
    let (operated_by, organizations) = (OperatedBy::Setting("demo".to_owned()), [("demo".to_owned(), demo)].into());
    let live = LiveSettings::new(&issuer.config(), None, Guard::loopback(), operated_by, organizations, webhook);
    LiveSettings { delivery, ..live.unwrap() }
}

impl Site {
    pub(super) async fn start() -> Self {
        let folder = Folder::new();
        let issuer = DevIssuer::open(folder.path()).unwrap();
        let tokens = BTreeMap::from(USERS.map(|(name, org, groups)| {
            let who = if groups.is_empty() {
                DevIdentity::Agent(name.to_owned())
            } else {
                DevIdentity::Human(format!("{name}@example.com"))
            };
            let groups = groups.iter().map(ToString::to_string).collect();
            let token =
                DevToken { who, organization: org.to_owned(), groups, operator: false, ttl: Duration::from_hours(1) };
            (name, issuer.token(&token).unwrap())
        }));
        let people = USERS.into_iter().filter(|(.., groups)| !groups.is_empty()).map(|(name, ..)| name);
        let dev_people =
            people.clone().map(|name| DevPerson { name: name.to_owned(), role: "", token: tokens[name].clone() });
        let clock = Arc::new(Clock::test(system_time()));
        let (mails, posts) = (Mails::default(), Arc::default());
        let options = Options {
            data: folder.path().join("node"),
            shards: Some(2),
            cluster: None,
            listen: "127.0.0.1:0".parse().unwrap(),
            admin_listen: AdminListen::NextPort,
            clock: Arc::clone(&clock),
            settings: Settings { operators: OPERATOR_GROUP.to_owned(), ..Settings::new("") },
            live: Live::fixed(live_settings(&issuer, Arc::clone(&mails), Arc::clone(&posts)).await),
            upload_store: None,
            retention: Rules::default(),
            archive: None,
            evaluator: None,
            backup: None,
            health_limits: HealthLimits::default(),
            fair_sharing: FairSharing::default(),
            upgrade_after: Span(0),
            diagnostics: Diagnostics::default(),
            dev_people: dev_people.collect(),
            trace_metrics: None,
        };
        let server = Box::pin(Server::start(options)).await.unwrap();
        let http = client(Duration::from_mins(1)).unwrap();
        let mut site = Self { server, clock, tokens, cookies: BTreeMap::new(), mails, posts, http, _folder: folder };
        for name in people {
            let response = site.request(name, "POST", "/sign-in", &format!("person={name}")).send().await.unwrap();
            let cookie = response.headers()["set-cookie"].to_str().unwrap();
            site.cookies.insert(name, cookie.split(';').next().unwrap().to_owned());
        }
        site
    }

    /// With all credentials of a user.
    pub(super) fn request(&self, who: &str, method: &str, path: &str, body: &str) -> reqwest::RequestBuilder {
        let is_admin = path.starts_with("/admin/") || ["/metrics", "/livez", "/readyz", "/gatez"].contains(&path);
        let base = if is_admin { &self.server.admin_url } else { self.server.mcp_url.trim_end_matches("/mcp") };
        let format = if body.starts_with('{') { "application/json" } else { "application/x-www-form-urlencoded" };
        self.http
            .request(method.parse().unwrap(), format!("{base}{path}"))
            .bearer_auth(&self.tokens[who])
            .header("cookie", self.cookies.get(who).map_or("", String::as_str))
            .header("content-type", format)
            .header("accept", "application/json, text/event-stream")
            .header("idempotency-key", Uuid::new_v4().to_string())
            .body(body.to_owned())
    }

    pub(super) async fn json(&self, who: &str, method: &str, path: &str, body: &str) -> Value {
        let response = self.request(who, method, path, body).send().await.unwrap();
        let (status, text) = (response.status(), response.text().await.unwrap());
        assert!(status.is_success(), "{method} {path}: {text}");
        serde_json::from_str(&text).unwrap()
    }

    pub(super) async fn mcp(&self, who: &str, method: &str, params: Value) -> Value {
        let message = json!({ "jsonrpc": "2.0", "id": 1, "method": method, "params": params });
        self.json(who, "POST", "/mcp", &message.to_string()).await["result"].take()
    }

    /// A write that must succeed.
    pub(super) async fn call(&self, who: &str, tool: &str, mut arguments: Value) -> Value {
        arguments["requestId"] = json!(Uuid::new_v4().to_string());
        let mut result = self.mcp(who, "tools/call", json!({ "name": tool, "arguments": arguments })).await;
        assert!(result["structuredContent"]["data"].is_object(), "{tool}: {result}");
        result["structuredContent"]["data"].take()
    }

    pub(super) async fn publish(&self, name: &str, mut front: Value, bindings: Value) {
        (front["name"], front["description"]) = (json!(name), json!("A test."));
        self.json("ops", "POST", "/admin/v1/drafts", &format!("---\n{front}\n---\n")).await;
        let roles = json!({ "roles": bindings["roles"].as_object().cloned().unwrap_or_default() });
        self.json("ops", "POST", &format!("/admin/v1/processes/{name}/publish"), &roles.to_string()).await;
        self.json("ops", "PUT", &format!("/admin/v1/processes/{name}/bindings"), &bindings.to_string()).await;
    }

    /// The receiver and the text of each.
    pub(super) fn messages(&self) -> Vec<(String, String)> {
        let mails = self.mails.lock().unwrap().clone().into_iter().map(|mail| (mail.to, mail.text));
        mails.chain(self.posts.lock().unwrap().clone().into_iter().map(|text| ("channel".to_owned(), text))).collect()
    }

    pub(super) async fn wait_for_message(&self, receiver: &str, part: &str) {
        for _ in 0..600 {
            if self.messages().iter().any(|(to, text)| to == receiver && text.contains(part)) {
                return;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        panic!("{receiver} got no {part:?}: {:#?}", self.messages());
    }
}
