//! Limits on the work and storage that one call causes.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use agentprocess::ISSUES_BYTES_MAX;
use agentprocess::json::Value;
use quorate_proto::{Command, FileId, GroupId, Outcome, codec};
use quorate_raft::groups::{GroupState, Groups, Shards, Unavailable, async_trait};
use quorate_raft::memory::MemoryGroups;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::shard::read::FileRow;
use quorate_statemachine::store::{Fatal, Read, Row, Store};

use super::server::{SUPPLIER, TestServer, at, caller, simple, text, value, wait};
use crate::api::{Api, Settings};

/// Counts the file chunks that are read, and the bytes of proposed commands.
struct CountingGroups {
    groups: Arc<MemoryGroups>,
    chunks: Arc<AtomicUsize>,
    proposed: AtomicUsize,
}

struct CountingState(GroupState, Arc<AtomicUsize>);

impl Read for CountingState {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Fatal> {
        self.1.fetch_add(usize::from(matches!(Key::decode(key), Some(Key::FileChunk { .. }))), Ordering::Relaxed);
        self.0.get(key)
    }

    fn scan(&self, range: Range<Vec<u8>>, reverse: bool, limit: usize) -> Result<Vec<Row>, Fatal> {
        self.0.scan(range, reverse, limit)
    }
}

#[async_trait]
impl Groups for CountingGroups {
    fn shards(&self) -> Shards {
        self.groups.shards()
    }

    async fn propose(&self, group: GroupId, command: Command) -> Result<Outcome, Unavailable> {
        self.proposed.fetch_add(codec::encoded_len(&command), Ordering::Relaxed);
        self.groups.propose(group, command).await
    }

    async fn state(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        let state = self.groups.state(group).await?;
        let at = state.at;
        Ok(GroupState::new(Arc::new(CountingState(state, Arc::clone(&self.chunks))), at))
    }
}

fn count_reads(server: &TestServer) -> Arc<CountingGroups> {
    let groups = Arc::clone(&server.groups);
    Arc::new(CountingGroups { groups, chunks: Arc::default(), proposed: AtomicUsize::new(0) })
}

fn claim_step(server: &TestServer) -> (String, String) {
    let start = r#"{"process":"supplier-onboarding","inputs":{"vendorName":"A","amount":1},"requestId":"s"}"#;
    let run = text(&server.ok("mira", "start_run", start), "run.id");
    let claim = format!(r#"{{"runId":"{run}","stepId":"check_vendor","requestId":"c"}}"#);
    let token = text(&server.ok("a1", "claim", &claim), "token");
    (run, token)
}

fn issues(envelope: &Value) -> Vec<&str> {
    let issues = at(envelope, "error.issues").and_then(Value::as_array).unwrap_or_default();
    issues.iter().map(|issue| issue.as_str().unwrap()).collect()
}

#[test]
fn a_cited_file_is_read_once_and_only_for_the_holder() {
    let server = TestServer::new();
    server.publish(SUPPLIER);
    let upload = r#"{"fileName":"f","contentType":"t","contentBase64":"aGVsbG8=","requestId":"u"}"#;
    let file = text(&server.ok("a1", "upload", upload), "id");
    let (run, token) = claim_step(&server);
    let groups = count_reads(&server);
    let api = Api::new(Arc::clone(&groups) as _, Settings::new("https://q.example"), Arc::clone(&server.clock));
    let evidence = format!("[{}]", vec![format!(r#"{{"kind":"file","ref":"{file}"}}"#); 300].join(","));
    let submit = |token: &str| {
        format!(
            r#"{{"token":"{token}","output":{{"cleared":true,"summary":"s"}},"evidence":{evidence},"summary":"s",
                "next":"approve","reason":"r","requestId":"w"}}"#
        )
    };
    let decide = format!(
        r#"{{"runId":"{run}","workItemId":"w_1","snapshot":"s","decision":"completed","evidence":{evidence},"requestId":"d"}}"#
    );
    let call = |who: &str, tool: &str, arguments: &str| {
        let envelope = value(&wait(api.call(&caller(who), tool, arguments)).unwrap());
        (envelope, groups.chunks.swap(0, Ordering::Relaxed))
    };
    for (who, tool, arguments, code) in [
        ("a2", "submit", submit(&token), "forbidden"),
        ("fin", "submit", submit(&token), "forbidden"),
        ("a1", "submit", submit("v1.AAAAAQ.AAAA"), "invalid"),
        ("a1", "decide", decide, "not_found"),
    ] {
        let (envelope, read) = call(who, tool, &arguments);
        assert_eq!((text(&envelope, "error.code").as_str(), read), (code, 0), "{who} {tool}");
    }
    let (envelope, read) = call("a1", "submit", &submit(&token));
    assert_eq!(read, 1, "the file is cited 300 times");
    let recorded = at(&envelope, "data.data.steps.check_vendor.evidence").and_then(Value::as_array).unwrap();
    assert!(recorded.len() == 300 && recorded.iter().all(|item| at(item, "sha256").is_some()), "{envelope}");
}

#[test]
fn files_are_not_read_without_a_current_claim() {
    let server = TestServer::new();
    server.publish(SUPPLIER);
    let upload = r#"{"fileName":"f","contentType":"t","contentBase64":"aGVsbG8=","requestId":"u"}"#;
    let file = text(&server.ok("a1", "upload", upload), "id");
    let (run, first) = claim_step(&server);
    let renewed = server.ok("a1", "renew", &format!(r#"{{"token":"{first}","requestId":"r"}}"#));
    let token = text(&renewed, "token");
    let groups = count_reads(&server);
    let api = Api::new(Arc::clone(&groups) as _, Settings::new("https://q.example"), Arc::clone(&server.clock));
    let work = format!(
        r#""output":{{"cleared":true,"summary":"s"}},"evidence":[{{"kind":"file","ref":"{file}"}}],"summary":"s""#
    );
    let submit = |token: &str, request: &str| {
        format!(r#"{{"token":"{token}",{work},"next":"approve","reason":"r","requestId":"{request}"}}"#)
    };
    let call = |who: &str, tool: &str, arguments: &str| {
        let envelope = value(&wait(api.call(&caller(who), tool, arguments)).unwrap());
        let code = at(&envelope, "error.code").and_then(Value::as_str).unwrap_or("ok").to_owned();
        (code, groups.chunks.swap(0, Ordering::Relaxed), envelope)
    };
    let (code, read, _) = call("a1", "submit", &submit(&first, "w1"));
    assert_eq!((code.as_str(), read), ("stale", 0));
    let (code, read, original) = call("a1", "submit", &submit(&token, "w2"));
    assert_eq!((code.as_str(), read), ("ok", 1));
    let (_, read, again) = call("a1", "submit", &submit(&token, "w2"));
    assert_eq!((again, read), (original, 0));
    // `mira` may not decide the item, and `fin` has an old snapshot.
    for who in ["mira", "fin"] {
        let decide = format!(
            r#"{{"runId":"{run}","workItemId":"{}-1","snapshot":"s","decision":"completed",{work},"requestId":"d"}}"#,
            run.replacen('r', "w", 1)
        );
        let (code, read, envelope) = call(who, "decide", &decide);
        assert!(code != "ok" && read == 0, "{who}: {envelope}");
    }
}

#[test]
fn the_total_size_of_cited_files_is_limited() {
    let server = TestServer::new();
    server.publish(SUPPLIER);
    let upload = r#"{"fileName":"f","contentType":"t","contentBase64":"aGVsbG8=","requestId":"u"}"#;
    let file: FileId = text(&server.ok("a1", "upload", upload), "id").parse().unwrap();
    let (_, token) = claim_step(&server);
    let (group, key) = (GroupId::Shard(file.0.shard), Key::File { file }.encode());
    let mut state = server.groups.store(group);
    let mut row: FileRow = codec::decode(&state.get(&key).unwrap().unwrap()).unwrap();
    row.bytes = (256 << 20) + 1;
    state.put(key, codec::encode(&row));
    server.groups.set_store(group, state);
    let submit = format!(
        r#"{{"token":"{token}","output":{{"cleared":true,"summary":"s"}},"evidence":[{{"kind":"file","ref":"{file}"}}],
            "summary":"s","next":"approve","reason":"r","requestId":"w"}}"#
    );
    let issues = vec!["evidence: the cited files have more than 268435456 bytes in total".to_owned()];
    assert_eq!(server.refused("a1", "submit", &submit), ("invalid".to_owned(), issues));
}

#[test]
fn inputs_for_an_unknown_process_are_not_proposed() {
    let server = TestServer::new();
    let groups = count_reads(&server);
    let api = Api::new(Arc::clone(&groups) as _, Settings::new("https://q.example"), Arc::clone(&server.clock));
    let start = format!(r#"{{"process":"nope","inputs":{{"x":"{}"}},"requestId":"s"}}"#, "x".repeat(1_000_000));
    let envelope = value(&wait(api.call(&caller("a1"), "start_run", start)).unwrap());
    assert_eq!(text(&envelope, "error.code"), "not_found");
    let proposed = groups.proposed.load(Ordering::Relaxed);
    assert!((1..10_000).contains(&proposed), "{proposed} bytes");
}

/// The handoff contains the same issues as the answer, and their size is limited (HANDOFF-ISSUES).
#[test]
fn the_size_of_issues_in_a_handoff_is_limited() {
    let server = TestServer::new();
    server.publish(&simple("p1"));
    let run = text(&server.ok("a1", "start_run", r#"{"process":"p1","inputs":{},"requestId":"s"}"#), "run.id");
    let claim = format!(r#"{{"runId":"{run}","stepId":"a","requestId":"c"}}"#);
    let mut token = text(&server.ok("a1", "claim", &claim), "token");
    let one = format!(r#""{}":1"#, "n".repeat(1_500_000));
    let wide = (0..1500).map(|n| format!(r#""{n}{}":1"#, "é".repeat(300))).collect::<Vec<_>>().join(",");
    let many = (0..1500).map(|n| format!(r#""n{n}":1"#)).collect::<Vec<_>>().join(",");
    let short = vec![r#"{"kind":"file","ref":"x"}"#; 1000].join(",");
    let long = format!(r#"{{"kind":"file","ref":"{}"}}"#, "f".repeat(1_000_000));
    for (n, (output, evidence, first, listed)) in [
        (&one, "", format!("output.{}…: not declared", "n".repeat(200)), 2),
        (&wide, "", format!("output.0{}…: not declared", "é".repeat(199)), 623),
        (&many, "", "output.n0: not declared".to_owned(), 1001),
        (&many, &short, "output.n0: not declared".to_owned(), 1001),
        (&String::new(), &short, "evidence x: not found".to_owned(), 1000),
        (&String::new(), &long, format!("evidence {}…: not found", "f".repeat(200)), 1),
    ]
    .into_iter()
    .enumerate()
    {
        let submit = format!(
            r#"{{"token":"{token}","output":{{{output}}},"evidence":[{evidence}],"summary":"s","requestId":"w{n}"}}"#
        );
        let envelope = server.call("a1", "submit", &submit);
        assert_eq!(text(&envelope, "error.code"), "not_accepted");
        let answered = issues(&envelope);
        assert_eq!((answered[0], answered.len()), (first.as_str(), listed));
        assert!(answered.iter().map(|issue| issue.len()).sum::<usize>() < ISSUES_BYTES_MAX + 100);
        server.advance(11);
        let again = server.ok("a1", "claim", &format!(r#"{{"runId":"{run}","stepId":"a","requestId":"c{n}"}}"#));
        token = text(&again, "token");
        let kept = at(&again, "handoff.issues").and_then(Value::as_array).unwrap();
        assert_eq!(kept.iter().map(|issue| issue.as_str().unwrap()).collect::<Vec<_>>(), answered);
    }
}
