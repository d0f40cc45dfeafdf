#![expect(clippy::unwrap_used, reason = "tests")]

mod calls;
mod quiet_shard;
mod requester;
mod restricted;
mod services;
mod shown;
mod silence;

use std::sync::Arc;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use agentprocess::Document;
use agentprocess::json::Object;
use agentprocess::time::Span;
use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use quorate_adapters::notices::{Delivery, Mail};
use quorate_env::clock::Clock;
use quorate_env::delivery::Letter;
use quorate_proto::catalog::{CatalogCommand, MailChoice, NoticeChoices};
use quorate_proto::shard::{Decide, Decision, InstallVersion, Write, WriteAction, WriteContext};
use quorate_proto::{Attempt, Caller, CallerKind, Capacity, Reply, RequestIdStatus, RunId, ShardedId};
use quorate_raft::memory::MemoryGroups;
use reqwest::Url;

use super::letter::write_letter;
use super::*;
use crate::api::tests::server::{TestServer, wait};

const SHARD: GroupId = GroupId::Shard(0);
const PUBLIC_URL: &str = "https://q.example.com";
/// The name of the channel `slack+https://h.org/x`.
const SLACK_NAME: &str = "channel:3c0a437b3ed90e3654a3bdfbd7d6a0e1";
const PROCESS: &str = "---
name: pay
description: d
inputs: { supplier: string, amount: number }
steps:
  - { id: check, approve: 'Pay the supplier', person: finance, due: 2d, next: pay, on_reject: fix }
  - { id: pay, agent: 'Pay it', next: done }
  - { id: fix, agent: 'Correct the order', next: check }
  - { id: done, finish: paid }
---
";

/// The message that an address would get about all notices in the shard of a run.
pub(crate) fn letter_to(server: &TestServer, run: &str, address: &str) -> Option<Letter> {
    let shard = GroupId::Shard(run.parse::<RunId>().unwrap().0.shard);
    let names = wait(crate::api::Names::read(&*server.groups, "demo"));
    let state = wait(server.groups.state(shard)).unwrap();
    let notices = read::notices(&state, 0, 100).unwrap().into_iter().map(|(_, notice)| notice).collect();
    let reader = Caller { id: address.to_owned(), person: Some(address.to_owned()), groups: BTreeSet::new(), ..fin() };
    super::restricted::letter_for(
        (address, None),
        &reader,
        &state,
        &Definitions::new(),
        notices,
        (PUBLIC_URL, None, &names),
    )
    .unwrap()
}

struct World {
    groups: MemoryGroups,
    clock: Arc<Clock>,
    requests: u8,
}

fn fin() -> Caller {
    Caller {
        person: Some("Fin@example.com".to_owned()),
        groups: BTreeSet::from(["g_finance".to_owned()]),
        ..Caller::new("demo", CallerKind::Human, "u_fin")
    }
}

impl World {
    async fn new() -> Self {
        Self::with_process(PROCESS).await
    }

    async fn with_process(text: &str) -> Self {
        let clock = Arc::new(Clock::test(Timestamp(1_800_000_000_000)));
        let world = Self { groups: MemoryGroups::new(1, Arc::clone(&clock)), clock, requests: 0 };
        let Document { process, body, hash, .. } = Document::read(text.as_bytes()).unwrap();
        let install = InstallVersion {
            org: "demo".to_owned(),
            version: 1,
            hash,
            roles: BTreeMap::from([("finance".to_owned(), "g_finance".to_owned())]),
            mapping: 0,
            escalations: "g_ops".to_owned(),
            operators: "g_ops".to_owned(),
            process,
            body,
        };
        world.propose(ShardCommand::InstallVersion(Box::new(install))).await;
        world
    }

    async fn propose(&self, command: ShardCommand) -> Reply {
        self.groups.propose(SHARD, Command::Shard(command)).await.unwrap().unwrap()
    }

    async fn write(&mut self, action: WriteAction) {
        self.requests += 1;
        let context = WriteContext {
            lease: Span(1000),
            run_data_bytes_max: 100_000,
            check_time: Span(0),
            capacity: Capacity::Free,
        };
        let request = format!("r{}", self.requests);
        let write =
            Write { caller: fin(), request, fingerprint: [self.requests; 32], context, evaluation: None, action };
        let id_status = RequestIdStatus::AtHome(Attempt { home: 0, number: u64::MAX });
        self.propose(ShardCommand::Write { id_status, write: Box::new(write) }).await;
    }

    async fn start(&mut self, supplier: &str) -> RunId {
        let run = RunId(ShardedId { shard: 0, random: [self.requests + 1; 10] });
        let mut inputs = Object::new();
        inputs.set("supplier", supplier).set("amount", 120u64);
        self.write(WriteAction::StartRun { run, process: "pay".to_owned(), version: 1, inputs, test: false }).await;
        run
    }

    async fn approve(&mut self, run: RunId) {
        self.approve_with(run, None).await;
    }

    async fn approve_with(&mut self, run: RunId, note: Option<&str>) {
        let state = self.groups.state(SHARD).await.unwrap();
        let view = read::get_run(&state, &Definitions::new(), "demo", run, state.at).unwrap().unwrap();
        let item = &view.as_object().unwrap().get("workItems").unwrap().as_array().unwrap()[0];
        let text = |name| item.as_object().unwrap().get(name).unwrap().as_str().unwrap().to_owned();
        let (work_item, snapshot) = (text("id"), text("snapshot"));
        let decision = Decision::Approved { note: note.map(str::to_owned) };
        self.write(WriteAction::Decide(Box::new(Decide { run, work_item, snapshot, decision }))).await;
    }

    async fn sign_in(&self, choices: Option<NoticeChoices>) {
        let Caller { org, id, person: address, groups, .. } = fin();
        let command = CatalogCommand::RememberPerson { org, id, address, groups, choices };
        self.groups.propose(GroupId::Catalog, Command::Catalog(command)).await.unwrap().unwrap();
    }

    /// The letter about all notices so far.
    async fn letter(&self) -> Option<Letter> {
        let names = crate::api::Names::read(&self.groups, "demo").await;
        let state = self.groups.state(SHARD).await.unwrap();
        let notices = read::notices(&state, 0, 100).unwrap();
        let notices: Vec<_> = notices.into_iter().map(|(_, notice)| notice).collect();
        write_letter(&state, &Definitions::new(), &notices, &fin(), (PUBLIC_URL, Some("Europe/Berlin"), &names))
            .unwrap()
    }
}

impl Notices<'_> {
    /// Also waits for the outcomes of all messages.
    async fn poll_and_wait(&mut self) {
        self.poll().await.unwrap();
        let now = self.groups.state(SHARD).await.unwrap().at;
        while self.record_next(now).await.unwrap() {}
    }
}

fn mail() -> Mail {
    mail_at(1)
}

fn mail_at(port: u16) -> Mail {
    let from = ("Quorate <quorate@example.com>".parse().unwrap(), vec!["example.com".to_owned()]);
    Mail::new(&Url::parse(&format!("smtp://127.0.0.1:{port}")).unwrap(), true, None, from, "q.example.com".to_owned())
        .unwrap()
}

pub(crate) fn context(members: &[(&str, &str)], mail: Option<Mail>) -> Context {
    let members: BTreeMap<_, _> =
        members.iter().map(|(group, address)| ((*group).to_owned(), vec![(*address).to_owned()])).collect();
    let delivery = Delivery::new(mail, members.values().flatten(), b"0123456789abcdef", true).unwrap();
    let organization = Organization { members, ..Organization::default() };
    Context {
        public_url: PUBLIC_URL.to_owned(),
        operators: "g_ops".to_owned(),
        organizations: Live::fixed(BTreeMap::from([("demo".to_owned(), organization)])),
        delivery: Live::fixed(delivery).map(|delivery| Arc::new(delivery.clone()) as _),
        metrics: NoticeMetrics::default(),
    }
}

/// Id and body of each request.
type Requests = Arc<Mutex<Vec<(String, serde_json::Value)>>>;

/// A channel that does not accept the first `failures` messages.
async fn channel(failures: usize) -> (String, Requests) {
    let requests = Requests::default();
    let failures = Arc::new(AtomicUsize::new(failures));
    let handler = async move |State(requests): State<Requests>, headers: HeaderMap, body: String| {
        let mut requests = requests.lock().unwrap();
        let id = headers["x-quorate-id"].to_str().unwrap().to_owned();
        requests.push((id, serde_json::from_str(&body).unwrap()));
        let fails = failures.try_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1)).is_ok();
        if fails { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK }
    };
    let router = Router::new().route("/hook", post(handler)).with_state(Arc::clone(&requests));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/hook", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, router).await });
    (url, requests)
}

#[tokio::test]
async fn a_letter_says_what_to_decide_until_when_and_what_happens_then() {
    let mut world = World::new().await;
    let run = world.start("Acme <b>&amp;</b>\r\nBcc: all@example.com").await;
    let letter = world.letter().await.unwrap();
    assert_eq!(
        letter.subject,
        "Approve: Pay “Acme <b>&amp;</b> Bcc: all@example.com” from u_fin, until Sun 17 Jan 2027, 09:00 CET"
    );
    for text in [
        "Approve: Pay the supplier\n",
        "Supplier: Acme <b>&amp;</b> Bcc: all@example.com\n",
        "Waits for: g_finance\n",
        "Next if you approve: Pay (agent)\n",
        "Next if you reject: Fix (agent)\n",
        &format!("Open it: https://q.example.com/runs/{run}/items/w_"),
        "e-mails you get: https://q.example.com/me",
    ] {
        assert!(letter.text.contains(text), "{text:?} is not in {}", letter.text);
    }
    assert!(letter.html.contains("Acme &#60;b&#62;&#38;amp;&#60;/b&#62; Bcc"), "{}", letter.html);

    world.start("Beta").await;
    world.clock.advance(Span(3 * 24 * 3_600_000));
    let letter = world.letter().await.unwrap();
    assert_eq!(letter.subject, "2 decisions wait for you, 2 of them overdue");
    world.approve(run).await;
    let letter = world.letter().await.unwrap();
    assert!(letter.subject.starts_with("Overdue since Sun 17 Jan"), "{}", letter.subject);
}

#[tokio::test]
async fn a_letter_has_the_notes_of_all_approvals() {
    let steps =
        "approve: 'Now?', person: finance, next: transfer }\n  - { id: transfer, task: 'Pay it', person: finance";
    let mut world = World::with_process(&PROCESS.replace("agent: 'Pay it'", steps)).await;
    let run = world.start("Acme").await;
    for note in ["Only 450 EUR", "In May"] {
        world.clock.advance(Span(1000));
        world.approve_with(run, Some(note)).await;
    }
    let Letter { text, html, .. } = world.letter().await.unwrap();
    for note in ["u_fin at Check: Only 450 EUR", "u_fin at Pay: In May"] {
        assert!(text.matches(note).count() == 1 && html.contains(note), "{note:?} is not in {text}");
    }
}

#[tokio::test]
async fn texts_of_others_cannot_add_headers() {
    let mut world = World::new().await;
    world.start("x").await;
    let letter = world.letter().await.unwrap();
    let subject = format!("a\r\nBcc: all@example.com\r\n\r\nbody {}", "ü".repeat(100));
    let letter = Letter { subject, ..letter };
    let message = mail().message("fin@example.com", "0.1.2", &letter, PUBLIC_URL).unwrap().formatted();
    let message = String::from_utf8(message).unwrap();
    let (headers, _) = message.split_once("\r\n\r\n").unwrap();
    let names: Vec<_> = headers.lines().filter(|line| !line.starts_with([' ', '\t'])).collect();
    let expected =
        ["From", "To", "Subject", "Message-ID", "List-Unsubscribe", "Auto-Submitted", "MIME", "Date", "Content"];
    assert_eq!(names.len(), expected.len(), "{headers}");
    assert!(names.iter().zip(expected).all(|(line, name)| line.starts_with(name)), "{headers}");
    assert!(headers.contains("Message-ID: <0.1.2@q.example.com>"), "{headers}");
    for address in ["fin@example.com\r\nBcc: all@example.com", "fin@example.com, all@example.com", "fin"] {
        assert!(mail().message(address, "0.1.2", &letter, PUBLIC_URL).is_err(), "{address}");
    }
}

/// Settings, the choice of fin, who has signed in, the group or person, and who gets new work and reminders.
type AddressCase<'a> = (&'a [(&'a str, &'a str)], Option<MailChoice>, &'a str, &'a str, &'a str);

#[tokio::test]
async fn groups_and_people_have_addresses() {
    let world = World::new().await;
    let choice = |mail| Some(NoticeChoices { mail, zone: None });
    let cases: [AddressCase; 10] = [
        (&[], None, "g_finance", "", ""),
        (&[("g_ops", "ops@x.org")], None, "g_finance", "ops@x.org", "ops@x.org"),
        (&[("g_finance", "list@x.org")], None, "g_finance", "list@x.org", "list@x.org"),
        (&[], None, "Sam@Example.com", "sam@example.com", "sam@example.com"),
        // Run data can name any address.
        (&[], None, "victim@elsewhere.org", "", ""),
        (&[], Some(MailChoice::All), "g_finance", "fin@example.com", "fin@example.com"),
        (&[], Some(MailChoice::All), "u_fin", "fin@example.com", "fin@example.com"),
        (&[], Some(MailChoice::RemindersOnly), "g_finance", "", "fin@example.com"),
        (&[], Some(MailChoice::Nothing), "FIN@example.com", "", ""),
        // The name of a channel does not contain its URL, which can be secret.
        (&[("g_finance", "slack+https://h.org/x")], Some(MailChoice::All), "g_finance", SLACK_NAME, SLACK_NAME),
    ];
    for (members, fin, to, new, reminders) in cases {
        if let Some(mail) = fin {
            world.sign_in(choice(mail)).await;
        }
        let context = context(members, Some(mail()));
        let catalog = world.groups.state(GroupId::Catalog).await.unwrap();
        let known = BTreeMap::from([("demo".to_owned(), (Instant::now(), people(&catalog, "demo").unwrap()))]);
        let directory = Directory {
            organizations: &context.organizations.get(),
            people: &known,
            operators: "g_ops",
            delivery: &*context.delivery.get(),
            now: world.clock.now(),
        };
        let to = [to.to_owned()];
        let (groups, people) = if to[0].starts_with("g_") { (&to[..], &[][..]) } else { (&[][..], &to[..]) };
        for (is_new, expected) in [(true, new), (false, reminders)] {
            let found = directory.receivers("demo", groups, people, is_new);
            let found: Vec<_> = found.into_iter().map(|receiver| receiver.address).collect();
            assert_eq!(found.join(" "), expected, "{members:?} {fin:?} {to:?}, new: {is_new}");
        }
    }
}

#[tokio::test]
async fn a_new_leader_sends_the_same_message() {
    let (url, requests) = channel(1).await;
    let (mut world, context, definitions) =
        (World::new().await, context(&[("g_finance", &url)], None), Definitions::new());
    let (run, other) = (world.start("Acme").await, world.start("Beta").await);
    let mut old = Notices::new(&world.groups, 0, &context, &definitions);
    old.poll_and_wait().await;
    let mut new = Notices::new(&world.groups, 0, &context, &definitions);
    new.poll_and_wait().await;
    let sent = || std::mem::take(&mut *requests.lock().unwrap());
    let [(first, body), (second, _)] = &sent()[..] else { panic!("not two requests") };
    assert_eq!(first, second, "receivers can ignore the duplicate");
    assert_eq!((body["id"].as_str(), body["items"].as_array().unwrap().len()), (Some(first.as_str()), 2));

    // What comes soon after a message is collected, and what was decided is left out.
    drop((old, new));
    let third = world.start("Gamma").await;
    let mut notices = Notices::new(&world.groups, 0, &context, &definitions);
    notices.poll_and_wait().await;
    notices.poll_and_wait().await;
    assert_eq!(sent().len(), 1, "the acceptance was not stored yet");
    drop(notices);
    for run in [run, other] {
        world.approve(run).await;
    }
    world.start("Delta").await;
    world.clock.advance(plan::QUIET_TIME);
    let mut notices = Notices::new(&world.groups, 0, &context, &definitions);
    notices.poll_and_wait().await;
    let [(id, body)] = &sent()[..] else { panic!("not one request") };
    assert!(id != first && body["items"].as_array().unwrap().len() == 2, "{body}");
    assert!(body["items"][0]["url"].as_str().unwrap().contains(&third.to_string()), "{body}");
    notices.poll_and_wait().await;
    assert!(read::notices(&world.groups.store(SHARD), 0, 9).unwrap().is_empty(), "all know everything");
}

#[tokio::test]
async fn without_receivers_notices_are_only_logged() {
    let (mut world, context, definitions) = (World::new().await, context(&[], None), Definitions::new());
    world.start("Acme").await;
    Notices::new(&world.groups, 0, &context, &definitions).poll_and_wait().await;
    assert!(read::notices(&world.groups.store(SHARD), 0, 9).unwrap().is_empty());
}

/// `tests/system/services/mail-proof` starts the mail server. It wants STARTTLS and a password, and refuses the address of `nobody`.
#[tokio::test]
#[ignore = "needs a mail server"]
async fn a_real_mail_server_accepts_letters() {
    let mut world = World::new().await;
    world.start("Ümläut & Söhne").await;
    let letter = world.letter().await.unwrap();
    let server = Url::parse(&std::env::var("QUORATE_MAIL_URL").unwrap()).unwrap();
    let send = async |password: &str, address: &str| {
        let from = ("Quorate <quorate@example.com>".parse().unwrap(), Vec::new());
        let login = Some(("quorate".to_owned(), password.to_owned()));
        let mail = Mail::new(&server, false, login, from, "q.example.com".to_owned()).unwrap();
        let delivery = Delivery::new(Some(mail), std::iter::empty(), b"", true).unwrap();
        delivery.send(address, "0.1.2", &letter, PUBLIC_URL).await
    };
    send("secret", "fin@example.com").await.unwrap();
    let error = send("secret", "nobody@example.com").await.unwrap_err();
    assert!(error.is_refusal(), "{error}");
    let error = send("wrong", "fin@example.com").await.unwrap_err();
    assert!(error.is_server_unavailable(), "{error}");
}
