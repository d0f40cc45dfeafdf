//! The extension `quorate-take-1` (WORK-TAKE).

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use agentprocess::json::Value;
use quorate_proto::shard::{ShardCommand, Write, WriteAction};
use quorate_proto::take::{StepFilter, Take};
use quorate_proto::{Attempt, Command, GroupId, Outcome, Reply, RequestIdStatus, RequestReply, RunId};
use quorate_raft::groups::{GroupState, Groups, Shards, Unavailable, async_trait};
use quorate_raft::memory::MemoryGroups;
use quorate_statemachine::shard::keys::Key;
use tokio::time::{Instant, sleep};

use super::fleets::{with_paused_time, with_runs};
use super::retention::{cancel, clean, keep_for, on_node, rows};
use super::server::{TestServer, at, caller, simple, test_clock, text, value, wait};
use crate::api::{Api, Settings, ToolId};

const TWO_STEPS: &str = "---\nname: two\ndescription: d\nsteps:\n  - { id: a, agent: Work. }\n  - { id: b, agent: More. }\n  \
     - { id: done, finish: done }\n---\n";

/// `data` or `error`. `more` starts with a comma.
fn call(server: &TestServer, who: &str, tool: &str, request: &str, more: &str) -> Value {
    let arguments = format!(r#"{{"requestId":"{request}"{more}}}"#);
    let envelope = value(&wait(server.api.call(&caller(who), tool, arguments)).unwrap());
    at(&envelope, "data").or(at(&envelope, "error")).unwrap().clone()
}

fn take(server: &TestServer, request: &str, more: &str) -> Value {
    call(server, "a1", "quorate_take", request, more)
}

fn submit(server: &TestServer, taken: &Value, request: &str, more: &str) -> Value {
    let more = format!(r#","token":"{}","output":{{}},"summary":"s"{more}"#, text(taken, "claim.token"));
    call(server, "a1", "quorate_submit", request, &more)
}

/// The run starts in the home of `request`.
fn start(server: &TestServer, process: &str, request: &str, mode: &str) -> String {
    let rest = format!(r#","process":"{process}","inputs":{{}},"mode":"{mode}""#);
    text(&call(server, "mira", "start_run", request, &rest), "run.id")
}

fn is_empty(answer: &Value) -> bool {
    at(answer, "claim") == Some(&Value::Null)
}

#[test]
fn each_step_of_each_shard_is_taken_once_and_a_repeated_call_gets_the_same() {
    let (server, runs) = with_runs(12);
    let answers: Vec<_> = (0..12).map(|n| take(&server, &format!("t{n}"), "")).collect();
    let claimed: BTreeSet<_> = answers.iter().map(|answer| text(answer, "claim.runId")).collect();
    assert_eq!(claimed, runs.into_iter().collect());
    assert_eq!(text(&answers[0], "claim.expiresAt"), "2026-10-06T09:12:30.000Z");
    assert_eq!(["stepId", "process"].map(|name| text(&answers[0], &format!("claim.{name}"))), ["a", "p"]);
    assert!(is_empty(&take(&server, "empty", "")));
    for (n, answer) in answers.iter().enumerate() {
        assert_eq!(take(&server, &format!("t{n}"), ""), *answer);
        assert_eq!(text(&call(&server, "a2", "quorate_take", &format!("t{n}"), ""), "code"), "conflict");
    }
    // The first leases end, and the empty take has left its id free.
    server.advance(1);
    assert_eq!(text(&take(&server, "empty", r#","leaseSeconds":60"#), "claim.expiresAt"), "2026-10-06T09:14:00.000Z");
    assert_eq!(text(&call(&server, "mira", "quorate_take", "m", ""), "code"), "forbidden");
    assert!(is_empty(&call(&server, "b1", "quorate_take", "other", "")));
}

#[test]
fn a_late_copy_of_an_empty_take_takes_nothing() {
    let (server, runs) = with_runs(1);
    let request = format!("{}:late", runs[0]);
    let home = server.api.home_of("demo", &request);
    take(&server, "first", "");
    assert!(is_empty(&take(&server, &request, "")));
    assert!(!rows(&server).iter().any(|(key, _)| matches!(key, Key::Request { id, .. } if *id == request)));
    server.advance(1);
    let take = Take { filter: StepFilter::default(), after: None, key: 1, lease_limit: 3 };
    let context = Settings::new("").write_context();
    let action = WriteAction::TakeStep(Box::new(take));
    let write =
        Box::new(Write { caller: caller("a1"), request, fingerprint: [0; 32], context, evaluation: None, action });
    let id_status = RequestIdStatus::AtHome(Attempt { home, number: 1 });
    let outcome =
        wait(server.groups.propose(GroupId::Shard(home), Command::Shard(ShardCommand::Write { id_status, write })));
    assert!(matches!(outcome, Ok(Ok(Reply::Request(RequestReply::Stale { .. })))), "{outcome:?}");
}

#[test]
fn a_submission_takes_the_next_step_and_keeps_its_answer_while_its_run_exists() {
    let server = TestServer::new();
    server.publish(TWO_STEPS);
    let run = start(&server, "two", "s", "live");
    let first = take(&server, "t", "");
    let refused = submit(&server, &first, "w1", r#","next":"done","take":{}"#);
    assert_eq!(text(&refused, "code"), "not_accepted");
    let second = submit(&server, &first, "w1", r#","take":{},"answer":"short""#);
    assert_eq!([text(&second, "claim.runId"), text(&second, "claim.stepId")], [&run, "b"]);
    assert_eq!(second.as_object().unwrap().iter().map(|(name, _)| name).collect::<Vec<_>>(), ["run", "steps", "claim"]);

    let shard = run.parse::<RunId>().unwrap().0.shard;
    let request = (0..100).map(|n| format!("e{n}")).find(|id| server.api.home_of("demo", id) == shard);
    let other = start(&server, "two", &request.unwrap(), "live");
    let third = submit(&server, &second, "w2", r#","take":{}"#);
    assert_eq!([text(&third, "run.state"), text(&third, "claim.runId")], ["ended", &other]);
    cancel(&server, 0, other.parse().unwrap());
    assert_eq!(submit(&server, &second, "w2", r#","take":{}"#), third);
    server.advance(3 * 24 * 60);
    clean(&server, &on_node(&server, 1, keep_for(1)));
    assert!(
        !rows(&server)
            .iter()
            .any(|(key, _)| matches!(key, Key::Request { id, .. } if ["t", "w1", "w2"].contains(&&**id)))
    );
}

#[test]
fn a_submission_leaves_its_shard_for_older_work() {
    let server = TestServer::new();
    server.publish(TWO_STEPS);
    let run = start(&server, "two", "s", "live");
    let first = take(&server, "t", "");
    let shard = |run: &str| run.parse::<RunId>().unwrap().0.shard;
    let request = (0..100).map(|n| format!("e{n}")).find(|id| server.api.home_of("demo", id) != shard(&run));
    let other = start(&server, "two", &request.unwrap(), "live");
    server.clock.advance(agentprocess::time::Span(2000));
    assert!(is_empty(&submit(&server, &first, "w", r#","take":{"processes":["two"]}"#)));
    assert_eq!(text(&take(&server, &format!("{run}:t"), r#","processes":["two"]"#), "claim.runId"), other);
}

#[test]
fn filters_find_their_step_behind_many_others() {
    let server = TestServer::new();
    server.publish(TWO_STEPS);
    server.publish(&simple("p"));
    let run = start(&server, "two", "s", "live");
    let first = take(&server, "t", r#","leaseSeconds":600"#);
    for n in 0..240 {
        start(&server, "two", &format!("s{n}"), "live");
    }
    server.advance(1);
    submit(&server, &first, "w", "");
    let (test, other) = (start(&server, "two", "test", "test"), start(&server, "p", "p", "live"));
    for (filter, expected) in
        [(r#","steps":["b"]"#, run), (r#","mode":"test""#, test), (r#","processes":["p","q"]"#, other)]
    {
        assert_eq!(text(&take(&server, &format!("{expected}-1"), filter), "claim.runId"), expected);
        assert!(is_empty(&take(&server, &format!("{expected}-2"), filter)));
    }
    let names = vec![r#""p""#; 65].join(",");
    assert_eq!(text(&take(&server, "x", &format!(r#","steps":[{names}]"#)), "issues.0"), "steps: over 64 items");
}

#[test]
fn a_misspelt_process_is_an_error_unless_another_one_exists() {
    let (server, _) = with_runs(0);
    let refused = take(&server, "t", r#","processes":["q"]"#);
    assert!(text(&refused, "code") == "not_found" && text(&refused, "message").contains("processes: q:"));
    assert!(is_empty(&take(&server, "t", r#","processes":["p","q"]"#)));
}

/// The agent's request ids all belong to one shard, whose steps never run out.
#[test]
fn no_step_of_another_shard_waits_a_second() {
    let clock = Arc::new(test_clock());
    let server = TestServer::over(Arc::new(MemoryGroups::new(9, Arc::clone(&clock))), clock);
    server.publish(&simple("p"));
    let busy = start(&server, "p", "busy", "live");
    let mut shards = BTreeSet::new();
    with_paused_time(async {
        let call = async |who, tool, arguments: String| {
            at(&super::fleets::call(&server, who, tool, &arguments).await, "data").unwrap().clone()
        };
        let start = async |id: &str| {
            text(
                &call("mira", "start_run", format!(r#"{{"process":"p","inputs":{{}},"requestId":"{id}"}}"#)).await,
                "run.id",
            )
        };
        for n in 0..40 {
            let (run, started) = (start(&format!("s{n}")).await, Instant::now());
            shards.insert(run.parse::<RunId>().unwrap().0.shard);
            for round in 0.. {
                start(&format!("{busy}:s{n}-{round}")).await;
                let taken = call("a1", "quorate_take", format!(r#"{{"requestId":"{busy}:t{n}-{round}"}}"#)).await;
                if text(&taken, "claim.runId") == run {
                    break;
                }
                assert!(started.elapsed() < Duration::from_secs(1), "{run}");
                sleep(Duration::from_millis(50)).await;
                server.clock.advance(agentprocess::time::Span(50));
            }
            // Otherwise older steps of the busy shard would go first.
            let rest =
                async |round| call("a1", "quorate_take", format!(r#"{{"requestId":"{busy}:r{n}-{round}"}}"#)).await;
            for round in 0.. {
                if is_empty(&rest(round).await) {
                    break;
                }
            }
        }
    });
    assert_eq!(shards.len(), 9);
}

#[test]
fn a_wait_ends_with_a_step_or_with_its_time() {
    let (server, _) = with_runs(0);
    with_paused_time(async {
        let (agent, arguments) = (caller("a1"), br#"{"requestId":"t","waitSeconds":20}"#);
        let start = Instant::now();
        assert!(!server.api.wait_for_answer(&agent, ToolId::Take.tool(), arguments, start).await);
        assert_eq!(start.elapsed().as_secs(), 20);
        let start_run = async {
            sleep(Duration::from_secs(1)).await;
            super::fleets::call(&server, "mira", "start_run", r#"{"process":"p","inputs":{},"requestId":"s"}"#).await
        };
        assert!(
            tokio::join!(server.api.wait_for_answer(&agent, ToolId::Take.tool(), arguments, Instant::now()), start_run)
                .0
        );
    });
}

/// Records the groups whose leader would have asked a majority.
struct Confirming {
    groups: Arc<dyn Groups>,
    confirmed: Mutex<BTreeSet<GroupId>>,
}

#[async_trait]
impl Groups for Confirming {
    fn shards(&self) -> Shards {
        self.groups.shards()
    }

    async fn propose(&self, group: GroupId, command: Command) -> Result<Outcome, Unavailable> {
        self.groups.propose(group, command).await
    }

    async fn state(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        self.confirmed.lock().unwrap().insert(group);
        self.groups.state(group).await
    }

    async fn state_with_own_writes(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        self.groups.state(group).await
    }

    fn local_state(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        self.groups.local_state(group)
    }
}

#[test]
fn shards_ask_a_majority_only_for_a_take_without_a_step_in_its_own_shard() {
    let (server, runs) = with_runs(1);
    let groups = Arc::new(Confirming { groups: Arc::clone(&server.groups) as _, confirmed: Mutex::default() });
    let api = Api::new(Arc::clone(&groups) as _, Settings::new("https://q.example"), Arc::clone(&server.clock));
    let shard = runs.first().unwrap().parse::<RunId>().unwrap().0.shard;
    let take = |request: &str| {
        let mut ids = (0..1000).map(|number| format!("{request}-{number}"));
        let id = ids.find(|id| api.home_of(&caller("a1").org, id) == shard).unwrap();
        let arguments = format!(r#"{{"requestId":"{id}"}}"#);
        let answer = value(&wait(api.call(&caller("a1"), "quorate_take", arguments)).unwrap());
        let mut confirmed = std::mem::take(&mut *groups.confirmed.lock().unwrap());
        confirmed.remove(&GroupId::Catalog);
        (is_empty(at(&answer, "data").unwrap()), confirmed)
    };
    assert_eq!(take("first"), (false, BTreeSet::new()));
    assert_eq!(take("second"), (true, groups.shards().groups().collect()));
}
