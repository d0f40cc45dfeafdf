//! People who act only on what they are told, in a cluster that loses a node, with a mail server that loses messages.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use agentprocess::time::{Span, Timestamp};
use futures_util::future::{join_all, try_join_all};
use quorate_adapters::http_client::client;
use quorate_adapters::notices::{Delivery, Mail};
use quorate_adapters::outbox::Destination;
use quorate_cluster::cluster::fitness::HealthLimits;
use quorate_env::clock::Clock;
use quorate_env::live::Live;
use quorate_http::auth::dev::{DevIdentity, DevIssuer, DevToken, OPERATOR_GROUP};
use quorate_http::diagnostics::Diagnostics;
use quorate_http::http::guard::Guard;
use quorate_http::http::rate_limit::FairSharing;
use quorate_proto::GroupId;
use quorate_service::api::Settings;
use quorate_service::jobs::notices::QUIET_TIME;
use quorate_service::jobs::retention::Rules;
use quorate_service::operations::OperatedBy;
use quorate_statemachine::shard::reminders::NOTICES_PER_ITEM_MAX;
use reqwest::Url;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;

use crate::dev::cluster as devcluster;
use crate::server::{AdminListen, LiveSettings, Options, Server};

/// `QUORATE_APPROVALS` can raise it.
const APPROVALS: usize = 200;
const PAGES: &str = "http://pages.test";
const ASK: &str = "---
name: ask
description: d
inputs: { boss: person }
steps:
  - { id: ask, approve: 'Buy it', person: inputs.boss, due: 2d, next: done }
  - { id: done, finish: ok }
---
";
const HOUR: u64 = 3_600_000;
/// Messages that are on their way when somebody decides.
const ON_THE_WAY: Duration = Duration::from_secs(2);
/// All messages have arrived if there was none for this long.
const SILENCE: Duration = Duration::from_millis(1500);

/// Run and item.
type Item = (String, String);

#[derive(Clone, Debug)]
pub(super) struct Mailed {
    at: Instant,
    pub(super) to: String,
    pub(super) text: String,
    id: String,
    items: BTreeSet<Item>,
}

pub(super) type Mails = Arc<Mutex<Vec<Mailed>>>;

/// An SMTP server that accepts everything. Returns its port.
pub(super) async fn mail_server(mails: Mails) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(receive(stream, Arc::clone(&mails)));
        }
    });
    port
}

async fn receive(stream: TcpStream, mails: Mails) -> std::io::Result<()> {
    let (read, mut write) = stream.into_split();
    let mut lines = BufReader::new(read).lines();
    write.write_all(b"220 test\r\n").await?;
    while let Some(line) = lines.next_line().await? {
        if line == "DATA" {
            write.write_all(b"354 go on\r\n").await?;
            let mut message = String::new();
            while let Some(line) = lines.next_line().await?.filter(|line| line != ".") {
                message += &(line + "\n");
            }
            mails.lock().unwrap().push(parse(&message));
        }
        write.write_all(b"250 fine\r\n").await?;
    }
    Ok(())
}

fn parse(message: &str) -> Mailed {
    let header = |name: &str| message.lines().find_map(|line| line.strip_prefix(name)).unwrap().to_owned();
    // Long lines can be split.
    let text = message.replace("=\n", "");
    let words = text.split(|c: char| c.is_whitespace() || c == '"');
    let links = words.filter_map(|word| word.strip_prefix(PAGES)?.strip_prefix("/runs/")?.split_once("/items/"));
    let items = links.map(|(run, item)| (run.to_owned(), item.to_owned())).collect();
    Mailed { at: Instant::now(), to: header("To: "), id: header("Message-ID: "), items, text }
}

struct Cluster {
    nodes: Vec<Server>,
    /// The node that was killed. It would answer calls only after a time-out.
    killed: Mutex<Option<String>>,
    clock: Arc<Clock>,
    issuer: DevIssuer,
    http: reqwest::Client,
}

impl Cluster {
    async fn start(folder: &std::path::Path, mail_port: u16) -> Self {
        let issuer = DevIssuer::open(folder).unwrap();
        let clock = Arc::new(Clock::test(Timestamp(1_800_000_000_000)));
        let mut nodes = Vec::new();
        for (number, cluster) in (0..).zip(devcluster::options(3, 2).await.unwrap()) {
            let from = ("quorate@example.com".parse().unwrap(), vec!["example.com".to_owned()]);
            let server = Url::parse(&format!("smtp://127.0.0.1:{mail_port}")).unwrap();
            let mail = Mail::new(&server, true, None, from, "pages.test".to_owned()).unwrap();
            let live = LiveSettings::new(
                &issuer.config(),
                None,
                Guard::loopback(),
                OperatedBy::Nobody,
                BTreeMap::new(),
                Destination::Log,
            );
            let delivery = Arc::new(Delivery::new(Some(mail), std::iter::empty(), b"", true).unwrap());
            let mut settings = Settings::new(PAGES);
            OPERATOR_GROUP.clone_into(&mut settings.operators);
            nodes.push(Box::pin(Server::start(Options {
                data: folder.join(format!("node-{number}")),
                shards: None,
                cluster,
                listen: "127.0.0.1:0".parse().unwrap(),
                admin_listen: AdminListen::NextPort,
                clock: Arc::clone(&clock),
                settings,
                live: Live::fixed(LiveSettings { delivery, ..live.unwrap() }),
                upload_store: None,
                retention: Rules::default(),
                archive: None,
                evaluator: None,
                backup: None,
                health_limits: HealthLimits::default(),
                fair_sharing: FairSharing::default(),
                upgrade_after: Span(0),
                diagnostics: Diagnostics::default(),
                dev_people: Vec::new(),
                trace_metrics: None,
            })));
        }
        let nodes = try_join_all(nodes).await.unwrap();
        Self { nodes, killed: Mutex::default(), clock, issuer, http: client(Duration::from_secs(10)).unwrap() }
    }

    fn token(&self, who: DevIdentity, operator: bool) -> String {
        let ttl = Duration::from_hours(1);
        self.issuer.token(&DevToken { who, organization: "demo".to_owned(), groups: vec![], operator, ttl }).unwrap()
    }

    /// Calls a tool at one node after another, until the outcome is known.
    async fn call(&self, token: &str, tool: &str, arguments: Value) -> Value {
        let call = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": { "name": tool, "arguments": arguments } });
        for node in self.nodes.iter().cycle().take(300) {
            if self.killed.lock().unwrap().as_ref() == Some(&node.mcp_url) {
                continue;
            }
            let request = self.http.post(&node.mcp_url).bearer_auth(token).header("content-type", "application/json");
            let request = request.header("accept", "application/json, text/event-stream").body(call.to_string());
            if let Ok(response) = request.send().await
                && let Ok(answer) = serde_json::from_str::<Value>(&response.text().await.unwrap_or_default())
            {
                let answer = &answer["result"]["structuredContent"];
                if answer["data"].is_object() || answer["error"]["code"].as_str().is_some_and(|code| code != "retry") {
                    return answer.clone();
                }
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        panic!("no node answers {tool}")
    }

    async fn publish(&self) {
        let token = self.token(DevIdentity::Human("ops@example.com".to_owned()), true);
        for (path, body) in [("drafts", ASK), ("processes/ask/publish", r#"{"roles":{}}"#)] {
            let url = format!("{}/admin/v1/{path}", self.nodes[0].admin_url);
            let request = self.http.post(url).bearer_auth(&token).header("content-type", "application/json");
            let response = request.body(body).send().await.unwrap();
            assert!(response.status().is_success(), "{}", response.text().await.unwrap());
        }
    }

    async fn start_run(&self, agent: &str, number: usize) {
        let boss = format!("boss-{}@example.com", number / 2);
        let arguments = json!({ "process": "ask", "inputs": { "boss": boss }, "requestId": format!("start-{number}") });
        let started = self.call(agent, "start_run", arguments).await;
        assert!(started["data"].is_object(), "{started}");
    }

    /// Approves as the person who got the mail.
    async fn approve(&self, person: &str, (run, item): &Item) {
        let token = self.token(DevIdentity::Human(person.to_owned()), false);
        let view = self.call(&token, "get_run", json!({ "runId": run })).await;
        let open = &view["data"]["workItems"][0];
        assert_eq!(open["id"], json!(item), "{view}");
        let arguments = json!({
            "runId": run, "workItemId": item, "snapshot": open["snapshot"], "decision": "approved",
            "requestId": format!("approve-{item}"),
        });
        let decided = self.call(&token, "decide", arguments).await;
        assert_eq!(decided["data"]["run"]["outcome"], json!("ok"), "{decided}");
    }
}

async fn wait_for_silence(mails: &Mails) {
    let is_silent = || mails.lock().unwrap().last().is_none_or(|mail| mail.at.elapsed() > SILENCE);
    tokio::time::sleep(SILENCE).await;
    while !is_silent() {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn nothing_is_forgotten_and_nobody_is_flooded() {
    let approvals = std::env::var("QUORATE_APPROVALS").map_or(APPROVALS, |number| number.parse().unwrap());
    let folder = std::env::temp_dir().join(format!("quorate-notices-{}", uuid::Uuid::new_v4()));
    std::fs::create_dir_all(&folder).unwrap();
    let mails = Mails::default();
    let cluster = Cluster::start(&folder, mail_server(Arc::clone(&mails)).await).await;
    cluster.publish().await;

    let agent = cluster.token(DevIdentity::Agent("a1".to_owned()), false);
    let start = async {
        for numbers in (0..approvals).collect::<Vec<_>>().chunks(10) {
            join_all(numbers.iter().map(|number| cluster.start_run(&agent, *number))).await;
        }
    };
    let kill_a_leader = async {
        while mails.lock().unwrap().len() < approvals / 8 {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        let leader = cluster.nodes.iter().find(|node| node.groups.leads(GroupId::Shard(0))).unwrap();
        *cluster.killed.lock().unwrap() = Some(leader.mcp_url.clone());
        drop(tokio::time::timeout(Duration::from_secs(10), leader.groups.shutdown()).await);
    };
    tokio::join!(start, kill_a_leader);

    // The mail server loses half of the first messages about an item.
    let (mut read, mut announced, mut firsts, mut lost) = (0, BTreeSet::new(), 0, 0);
    let mut decided: BTreeMap<Item, Instant> = BTreeMap::new();
    for round in 0..12 {
        wait_for_silence(&mails).await;
        let new = mails.lock().unwrap()[read..].to_vec();
        read += new.len();
        for mail in new {
            let is_first = mail.items.iter().any(|item| announced.insert((mail.to.clone(), item.clone())));
            firsts += usize::from(is_first);
            if is_first && firsts % 2 == 0 {
                lost += 1;
                continue;
            }
            for item in mail.items {
                if let Entry::Vacant(open) = decided.entry(item) {
                    cluster.approve(&mail.to, open.key()).await;
                    open.insert(Instant::now());
                }
            }
        }
        if decided.len() == approvals {
            break;
        }
        // First, those who got a message a short time ago are told of the rest.
        cluster.clock.advance(if round == 0 { QUIET_TIME } else { Span(12 * HOUR) });
    }
    assert_eq!(decided.len(), approvals, "all are decided");
    assert!(lost >= approvals / 8, "only {lost} messages were lost");

    cluster.clock.advance(Span(30 * 24 * HOUR));
    wait_for_silence(&mails).await;
    let mut told: BTreeMap<(&str, &Item), BTreeSet<&str>> = BTreeMap::new();
    let mails = mails.lock().unwrap().clone();
    for mail in &mails {
        for item in &mail.items {
            assert!(mail.at < decided[item] + ON_THE_WAY, "{} was asked for {item:?} after it was decided", mail.to);
            told.entry((&mail.to, item)).or_default().insert(&mail.id);
        }
    }
    let most = told.values().map(BTreeSet::len).max().unwrap();
    assert!(most <= NOTICES_PER_ITEM_MAX, "somebody got {most} messages about one item");
    println!("{approvals} approvals, {} messages, {lost} lost, at most {most} about one item", mails.len());
    std::fs::remove_dir_all(&folder).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn metrics_show_the_age_of_a_message_to_a_silent_server() {
    let folder = quorate_testing::Folder::new();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let cluster = Cluster::start(folder.path(), listener.local_addr().unwrap().port()).await;
    cluster.publish().await;
    cluster.start_run(&cluster.token(DevIdentity::Agent("a1".to_owned()), false), 0).await;
    let _silent = tokio::time::timeout(Duration::from_mins(1), listener.accept()).await.unwrap();
    cluster.clock.advance(Span(HOUR));
    // Only the leader reports it, and leadership can move.
    let mut is_reported = false;
    for node in cluster.nodes.iter().cycle().take(100) {
        let text = cluster.http.get(format!("{}/metrics", node.admin_url)).send().await.unwrap().text().await.unwrap();
        let has = |name: &str, value: &str| text.lines().any(|line| line.starts_with(name) && line.ends_with(value));
        is_reported = has("quorate_notices_unsent_age_seconds{", " 3600") && has("quorate_notices_waiting{", " 1");
        if is_reported {
            break;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    join_all(cluster.nodes.into_iter().map(Server::stop)).await;
    assert!(is_reported);
}
