//! Commands whose first answer is lost, so that the server proposes them again.

use quorate_proto::catalog::CatalogCommand;
use quorate_proto::{Command, GroupId, Outcome};
use quorate_raft::groups::{GroupState, Shards, Unavailable, async_trait};

use super::repairs::{items_of, with_items};
use super::*;

/// The answer to each command is lost. Before the server proposes it again, a colleague restores the process.
struct LostAnswers(MemoryGroups);

#[async_trait]
impl Groups for LostAnswers {
    fn shards(&self) -> Shards {
        self.0.shards()
    }

    async fn propose(&self, group: GroupId, command: Command) -> Result<Outcome, Unavailable> {
        if group == GroupId::Catalog {
            drop(self.0.propose(group, command.clone()).await?);
            let (org, process, by) = ("demo".to_owned(), "p".to_owned(), "colleague".to_owned());
            let restore = CatalogCommand::Retire { org, process, retired: false, by };
            drop(self.0.propose(group, Command::Catalog(restore)).await?);
        }
        self.0.propose(group, command).await
    }

    async fn state(&self, group: GroupId) -> Result<GroupState, Unavailable> {
        self.0.state(group).await
    }
}

#[tokio::test]
async fn a_repeated_command_does_not_undo_that_of_a_colleague() {
    let clock = Arc::new(Clock::test(Timestamp(1_800_000_000_000)));
    let groups = LostAnswers(MemoryGroups::new(1, Arc::clone(&clock)));
    let server = TestServer::over(Arc::new(groups), clock);
    server.import_and_publish(BASE, json!({})).await;
    assert_eq!(server.ok("POST", "/processes/p/retire", "").await["retired"], false, "the colleague restored it");
    let record = server.ok("GET", "/record", "").await;
    let changes: Vec<_> = record["items"].as_array().unwrap().iter().map(|row| &row["what"]).collect();
    assert_eq!(changes, ["restored", "retired", "published", "imported"], "{record}");
}

/// Sends a change with an idempotency key.
async fn send(server: &TestServer, who: TestCaller, path: &str, key: &str, body: &str) -> (StatusCode, Value) {
    let method = if path == "/deputies" || path.ends_with("/roles") { "PUT" } else { "POST" };
    let request = Request::builder().method(method).uri(format!("/admin/v1{path}")).header("host", "localhost:8081");
    let request = request.header("authorization", format!("Bearer {}", server.token(who)));
    let request = request.header("idempotency-key", key).body(Body::from(body.to_owned())).unwrap();
    let response = server.router.clone().oneshot(request).await.unwrap();
    let status = response.status();
    let body = response.into_body().collect().await.unwrap().to_bytes();
    (status, serde_json::from_slice(&body).unwrap())
}

async fn change(server: &TestServer, who: TestCaller, path: &str, key: &str) -> StatusCode {
    send(server, who, path, key, r#"{"add":2}"#).await.0
}

/// An operator gets no answer and sends the request again. Meanwhile, a colleague has restored the process.
#[tokio::test]
async fn a_request_with_the_same_key_takes_effect_once() {
    let server = TestServer::new();
    server.import_and_publish(BASE, json!({})).await;
    let retired = async || server.ok("GET", "/processes/p", "").await["retired"].clone();
    for (key, is_retired) in [("\"one\"", true), ("\"one\"", false), ("one", false), ("two", true)] {
        assert_eq!(change(&server, TestCaller::Operator, "/processes/p/retire", key).await, StatusCode::OK);
        assert_eq!(retired().await, is_retired, "{key}");
        server.ok("POST", "/processes/p/restore", "").await;
    }
    // The key belongs to one caller and one request.
    let shards = async || server.ok("GET", "/record", "").await["items"][0]["shards"].clone();
    for _ in 0..2 {
        assert_eq!(change(&server, TestCaller::Operator, "/cluster/shards", "one").await, StatusCode::OK);
        assert_eq!(shards().await, 4, "another request takes effect, and its repetition does not");
    }
    let other = TestCaller::OtherOperator;
    for (path, body) in [("/drafts", BASE), ("/processes/p/publish", "{}")] {
        assert_eq!(server.call(other, "POST", path, body).await.0, StatusCode::OK);
    }
    assert_eq!(change(&server, other, "/processes/p/retire", "one").await, StatusCode::OK);
    assert_eq!(server.call(other, "GET", "/processes/p", "").await.1["retired"], true, "another caller");
    for key in ["", "\"\"", &"x".repeat(300)] {
        let status = change(&server, TestCaller::Operator, "/processes/p/retire", key).await;
        assert_eq!(status, StatusCode::UNPROCESSABLE_ENTITY, "{key}");
    }
}

/// An operator gets no answer and sends the request again. Meanwhile, a colleague has imported another draft.
#[tokio::test]
async fn a_repeated_publish_gets_its_version() {
    let server = TestServer::new();
    let (path, draft) = ("/processes/p/publish", server.import(BASE).await);
    let request = json!({ "hash": draft["hash"] }).to_string();
    let first = send(&server, TestCaller::Operator, path, "one", &request).await;
    assert_eq!((first.0, &first.1["version"]["version"]), (StatusCode::OK, &json!(1)), "{}", first.1);
    let other = server.import(&with_role("Other.")).await;
    assert_eq!(send(&server, TestCaller::Operator, path, "one", &request).await, first);

    let request = json!({ "hash": other["hash"], "roles": { "lead": "g_1" } }).to_string();
    let (status, refused) = send(&server, TestCaller::Operator, path, "one", &request).await;
    assert_eq!(status, StatusCode::UNPROCESSABLE_ENTITY, "{refused}");
    assert!(refused["error"]["message"].as_str().unwrap().contains("Choose a new key"), "{refused}");
    assert_eq!(send(&server, TestCaller::Operator, path, "two", &request).await.1["version"]["version"], 2);
}

/// The second body of each pair is valid, too. It must change nothing, while the first can be repeated.
#[tokio::test]
async fn each_change_refuses_its_key_with_another_body() {
    let server = with_items(4).await;
    let items = items_of(&server, "mira").await;
    let run =
        |index: usize| items[index].as_str().unwrap().parse::<quorate_proto::WorkItemId>().unwrap().run.to_string();
    server.import_and_publish(&BASE.replace("name: p", "name: q"), json!({})).await;
    server.import_and_publish(&with_role("Body.").replace("name: p", "name: r"), json!({ "lead": "g_1" })).await;
    let started =
        server.call_tool("demo", "start_run", json!({ "process": "q", "inputs": {}, "requestId": "q" })).await;
    let agent_run = started["data"]["run"]["id"].as_str().unwrap();
    let reasons = || [json!({ "reason": "One." }), json!({ "reason": "Two." })];
    let (sam, kim) = (json!({ "person": "sam@example.com" }), json!({ "person": "kim@example.com" }));
    let changes = [
        ("/runs/remind".to_owned(), [0, 1].map(|index| json!({ "runs": [run(index)] }))),
        ("/work/reassign".to_owned(), [0, 1].map(|index| json!({ "items": [items[index]], "to": sam, "reason": "r" }))),
        ("/runs/cancel".to_owned(), [2, 3].map(|index| json!({ "runs": [run(index)], "reason": "r" }))),
        (format!("/runs/{}/hold", run(0)), reasons()),
        (format!("/runs/{}/release", run(0)), reasons()),
        (format!("/runs/{}/erase", run(2)), reasons()),
        (
            format!("/runs/{agent_run}/escalate"),
            ["One.", "Two."].map(|reason| json!({ "step": "a", "reason": reason })),
        ),
        ("/retention/pause".to_owned(), reasons()),
        ("/deputies".to_owned(), [&sam, &kim].map(|deputy| json!({ "deputy": deputy }))),
        ("/deputies/remove".to_owned(), [json!({}), json!({ "person": "mira@example.com" })]),
        ("/processes/r/versions/1/roles".to_owned(), ["g_2", "g_3"].map(|group| json!({ "roles": { "lead": group } }))),
        ("/cluster/shards".to_owned(), [1, 2].map(|add| json!({ "add": add }))),
        ("/cluster/join-tokens".to_owned(), ["1h", "2h"].map(|ttl| json!({ "ttl": ttl }))),
    ];
    let changes = changes.map(|(path, bodies)| (path, bodies.map(|body| body.to_string())));
    let drafts = ("/drafts".to_owned(), [BASE.to_owned(), with_role("Other.")]);
    for (path, [first, other]) in changes.into_iter().chain([drafts]) {
        for (body, is_accepted) in [(&first, true), (&other, false), (&first, true)] {
            let (status, answer) = send(&server, TestCaller::Operator, &path, "key", body).await;
            let message = answer["error"]["message"].as_str().unwrap_or_default();
            let is_refused = message.contains("Choose a new key") || message.contains("requestId");
            assert_eq!((status.is_success(), is_refused), (is_accepted, !is_accepted), "{path} {body}: {answer}");
        }
    }
    let mut left = items_of(&server, "mira").await;
    left.retain(|item| *item != items[1] && *item != items[3]);
    assert_eq!((items_of(&server, "mira").await.len(), left.len()), (2, 0), "the other bodies had no effect");
}

#[tokio::test]
async fn a_dry_run_and_an_invalid_body_leave_their_key_free() {
    let server = with_items(1).await;
    let item: quorate_proto::WorkItemId = items_of(&server, "mira").await[0].as_str().unwrap().parse().unwrap();
    for (reason, dry_run, is_accepted) in [("", false, false), ("r", true, true), ("r", false, true)] {
        let body = json!({ "runs": [item.run.to_string()], "reason": reason, "dryRun": dry_run }).to_string();
        let (status, answer) = send(&server, TestCaller::Operator, "/runs/cancel", "key", &body).await;
        assert_eq!(status.is_success(), is_accepted, "{answer}");
    }
    assert_eq!(items_of(&server, "mira").await.len(), 0);
}
