//! A restored or recovered cluster repeats nothing unasked, and keeps the protections of its backup.

use super::super::support::binary::{call_tool, http};
use super::*;

pub(super) const REFUND: &str = "---\nname: refund\ndescription: d\nsteps:\n  - { id: ok, approve: Right?, person: lead }\n  \
    - { id: pay, agent: Pay. }\n  - { id: z, finish: paid }\n---\n";
const REPORT: &str = "---\nname: report\ndescription: d\nsteps: [{ id: z, finish: ok }]\n---\n";
/// Several rounds of each background job.
pub(super) const QUIET: Duration = Duration::from_secs(3);

/// Receives the messages of webhooks.
pub(super) struct Receiver {
    pub(super) url: String,
    bodies: Arc<Mutex<Vec<Value>>>,
}

impl Receiver {
    /// All nodes may send to it, with the secret `hook`.
    pub(super) async fn start(cluster: &Cluster) -> Self {
        let secret = cluster.folder.file("hook", "the secret of the webhook");
        for index in 0..cluster.size() {
            cluster.set(index, "organizations.demo.secrets.hook.secret_file", &json!(secret));
            cluster.set(index, "notifications.private_receivers", &json!(["127.0.0.1"]));
        }
        let (listener, bodies) = (tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap(), Arc::default());
        let receiver = Self { url: format!("http://{}/hook", listener.local_addr().unwrap()), bodies };
        let bodies = Arc::clone(&receiver.bodies);
        let receive = move |axum::Json(body): axum::Json<Value>| {
            bodies.lock().unwrap().push(body);
            std::future::ready(())
        };
        tokio::spawn(async { axum::serve(listener, axum::Router::new().fallback(receive)).await });
        receiver
    }

    pub(super) fn binding(&self) -> Value {
        json!({ "erp": { "url": self.url, "secret": "hook", "when": ["run_ended"] } })
    }

    /// The run of each message. A repetition with the same id does not count.
    pub(super) fn runs(&self) -> Vec<String> {
        let bodies = self.bodies.lock().unwrap();
        let by_id: std::collections::BTreeMap<_, _> =
            bodies.iter().map(|body| (body["id"].to_string(), body)).collect();
        by_id.values().map(|body| body["data"]["run"].as_str().unwrap().to_owned()).collect()
    }

    pub(super) async fn wait_for(&self, count: usize) {
        wait_for(async || self.runs().len(), |found| *found >= count).await;
    }
}

impl Cluster {
    pub(super) async fn apply(&self, index: usize, source: &str, bindings: &Value) {
        let name = source.lines().nth(1).unwrap().trim_start_matches("name: ");
        let request = json!({ "source": source, "bindings": quorate_testing::bindings::opened(&bindings.to_string()) })
            .to_string();
        self.admin(index, "POST", &format!("/processes/{name}/apply"), &request).await;
    }

    /// As an agent that records its tool calls.
    pub(super) async fn worker(&self, name: &str, arguments: Value) -> Value {
        self.worker_at(0, name, arguments).await
    }

    pub(super) async fn worker_at(&self, index: usize, name: &str, mut arguments: Value) -> Value {
        if name != "get_work" && arguments["requestId"].is_null() {
            arguments["requestId"] = json!(uuid::Uuid::new_v4().to_string());
        }
        let call = json!({ "jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": { "name": name, "arguments": arguments } });
        let request = quorate_load::client::http(0).unwrap().post(self.mcp_url(index)).bearer_auth(&self.tokens.agent);
        let request = request
            .header("quorate-profiles", "quorate-tools-1, quorate-actions-1")
            .header("content-type", "application/json");
        let response = request.header("accept", "application/json, text/event-stream").body(call.to_string()).send();
        let answer: Value = serde_json::from_str(&response.await.unwrap().text().await.unwrap()).unwrap();
        answer["result"]["structuredContent"].clone()
    }

    pub(super) async fn start_refund(&self, request: &str) -> String {
        let started =
            self.worker("start_run", json!({ "process": "refund", "inputs": {}, "requestId": request })).await;
        started["data"]["run"]["id"].as_str().unwrap_or_else(|| panic!("{started}")).to_owned()
    }

    pub(super) async fn as_operator(&self, name: &str, arguments: Value) -> Value {
        call_tool(&self.mcp_url(0), &self.tokens.operator, name, arguments).await
    }

    async fn item(&self, run: &str) -> Value {
        self.as_operator("get_run", json!({ "runId": run })).await["data"]["workItems"][0].clone()
    }

    pub(super) async fn decide(&self, run: &str, decision: &str) {
        let item = self.item(run).await;
        let arguments = json!({
            "runId": run, "workItemId": item["id"], "snapshot": item["snapshot"], "decision": decision, "note": "Seen.",
            "requestId": uuid::Uuid::new_v4().to_string(),
        });
        let answer = self.as_operator("decide", arguments).await;
        assert_eq!(answer["ok"], true, "{answer} {item}");
    }

    pub(super) async fn claim_payment(&self, run: &str) -> Value {
        self.worker("claim", json!({ "runId": run, "stepId": "pay" })).await
    }

    pub(super) async fn pay(&self, run: &str) {
        let token = self.claim_payment(run).await["data"]["token"].clone();
        for (name, arguments) in [
            ("quorate_begin_call", json!({ "token": token, "tool": "shop/refund", "arguments": {} })),
            ("quorate_end_call", json!({ "token": token, "call": 1, "outcome": "done" })),
            ("submit", json!({ "token": token, "output": {}, "summary": "Paid." })),
        ] {
            let answer = self.worker(name, arguments).await;
            assert_eq!(answer["ok"], true, "{name}: {answer}");
        }
    }

    async fn undone(&self, kind: &str) -> Vec<Value> {
        let status = self.admin(0, "GET", "/restore", "").await;
        status["items"].as_array().unwrap().iter().filter(|item| item["kind"] == kind).cloned().collect()
    }

    /// Binds three schedules whose time comes in a moment, and pauses one. Returns a time before the pause and before that time.
    async fn bind_schedules(&self, receiver: &Receiver) -> String {
        for seconds in 3.. {
            let due = quorate_env::clock::system_time().plus(agentprocess::time::Span(seconds * 1000)).to_string();
            let schedule =
                json!({ "cron": format!("{} {} {} * * *", &due[17..19], &due[14..16], &due[11..13]), "zone": "UTC" });
            let schedules = json!({ "runs": schedule, "skipped": schedule, "paused": schedule });
            self.apply(0, REPORT, &json!({ "schedules": schedules, "outbound": receiver.binding() })).await;
            let before = time_between_writes().await;
            self.admin(0, "POST", "/processes/report/schedules/paused/pause", "").await;
            if time_between_writes().await[..19] < due[..19] {
                return before;
            }
            self.apply(0, REPORT, &json!({ "outbound": receiver.binding() })).await;
        }
        unreachable!()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn schedules_and_webhooks_wait_for_the_release() {
    let mut cluster = Cluster::with_backup(1, 3600);
    let receiver = Receiver::start(&cluster).await;
    cluster.start_first(1).await;
    cluster.back_up_now(0);
    let at = cluster.bind_schedules(&receiver).await;
    let has_fired = |list: &Value| list.to_string().matches(r#""started""#).count() >= 2;
    wait_for(async || cluster.admin(0, "GET", "/processes/report/schedules", "").await, has_fired).await;
    let runs = async |cluster: &Cluster| {
        cluster.as_operator("list_runs", json!({ "process": "report" })).await["data"]["items"]
            .as_array()
            .unwrap()
            .len()
    };
    receiver.wait_for(runs(&cluster).await).await;
    cluster.back_up_now(0);
    cluster.destroy();
    let sent = receiver.runs().len();

    let output = cluster.command(&["restore", "--at", &at], 0).unwrap();
    assert!(
        output.contains("Schedules that would fire again: 2") && output.contains("starts in maintenance mode"),
        "{output}"
    );
    cluster.start_and_wait(0).await;
    let restored = runs(&cluster).await;
    cluster.admin(0, "POST", "/processes/report/schedules/runs/run", "").await;
    tokio::time::sleep(QUIET).await;
    assert_eq!((runs(&cluster).await, receiver.runs().len()), (restored + 1, sent));
    let (_, metrics) = http("GET", &format!("{}/metrics", cluster.admin_url(0)), "", "").await;
    assert!(metrics.as_str().unwrap().contains("\nquorate_held 1\n"));
    let text = cluster.operate(0, "cluster undone").unwrap();
    for part in
        ["paused the schedule paused", "Lost runs: 2", "The backup ends at ", "Ending maintenance mode takes over"]
    {
        assert!(text.contains(part), "{part}: {text}");
    }
    let schedules = cluster.undone("schedule").await;
    let skipped = schedules.iter().find(|item| item["text"].as_str().unwrap().starts_with("skipped")).unwrap();
    assert!(cluster.operate(0, "cluster skip 1").unwrap_err().contains("no message or schedule with the number 1,"));
    cluster.operate(0, &format!("cluster skip {}", skipped["number"])).unwrap();

    assert!(cluster.operate(0, "cluster release").unwrap_err().contains("add --yes"));
    cluster.operate(0, "cluster release --yes").unwrap();
    receiver.wait_for(sent + 2).await;
    tokio::time::sleep(QUIET).await;
    assert_eq!(runs(&cluster).await, restored + 2, "neither the paused nor the skipped schedule fires");
    cluster.wait_until_owner(0).await;
    assert!(cluster.operate(0, "cluster skip 1").unwrap_err().contains("not held"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_payment_that_the_backup_knows_goes_to_a_person() {
    let mut cluster = Cluster::with_backup(1, 3600);
    let receiver = Receiver::start(&cluster).await;
    cluster.start_first(1).await;
    cluster.back_up_now(0);
    let tools = json!({ "pay": { "shop/refund": { "calls": 1 } } });
    cluster
        .apply(0, REFUND, &json!({ "roles": { "lead": "g_ops" }, "tools": tools, "outbound": receiver.binding() }))
        .await;
    let (paid, open) = (cluster.start_refund("paid").await, cluster.start_refund("open").await);
    let untouched = cluster.start_refund("untouched").await;
    cluster.decide(&open, "approved").await;
    let at = time_between_writes().await;
    for run in [&paid, &cluster.start_refund("lost").await] {
        cluster.decide(run, "approved").await;
        cluster.pay(run).await;
    }
    receiver.wait_for(2).await;
    let has_sent = |status: &Value| status["outbound"][0]["waiting"] == 0;
    wait_for(async || cluster.admin(0, "GET", "/processes/refund/webhooks", "").await, has_sent).await;
    cluster.back_up_now(0);
    cluster.destroy();

    cluster.command(&["restore", "--at", &at], 0).unwrap();
    cluster.start_and_wait(0).await;
    for (kind, count) in [("lost_run", 1), ("decision", 2), ("tool_call", 2), ("step", 4)] {
        assert_eq!(
            cluster.undone(kind).await.len(),
            count,
            "{kind}: {}",
            cluster.operate(0, "cluster undone").unwrap()
        );
    }
    assert!(cluster.item(&open).await.to_string().contains("was open at the end of the backup"));
    cluster.decide(&untouched, "approved").await;
    cluster.operate(0, &format!("runs confirm {untouched} --note Checked --yes")).unwrap();
    assert_eq!(cluster.worker("get_work", json!({})).await["data"]["items"], json!([]));
    assert!(cluster.claim_payment(&untouched).await.to_string().contains("cluster_held"));
    assert_eq!(cluster.worker("quorate_take", json!({ "waitSeconds": 1 })).await["data"], json!({ "claim": null }));
    cluster.operate(0, "cluster skip --all").unwrap();
    // Scripts of earlier releases end with this command.
    cluster.operate(0, "retention resume --yes").unwrap();

    cluster.pay(&untouched).await;
    let again = cluster.start_refund("lost").await;
    for run in [&paid, &again] {
        cluster.decide(run, "approved").await;
        assert!(cluster.claim_payment(run).await.to_string().contains("not_ready"));
        let item = cluster.item(run).await.to_string();
        assert!(item.contains("pay: called shop/refund at "), "{item}");
        cluster.decide(run, "returned").await;
        cluster.pay(run).await;
    }
    receiver.wait_for(4).await;
    tokio::time::sleep(QUIET).await;
    assert_eq!(receiver.runs().iter().filter(|run| **run == paid).count(), 1, "its second end was skipped");
}

/// What operators protect after the time that a cluster goes back to.
pub(super) struct Protected {
    held: String,
    erased: String,
    key: String,
}

impl Protected {
    pub(super) async fn prepare(cluster: &Cluster) -> Self {
        let created = cluster.admin(0, "POST", "/agent-keys", r#"{"name":"bot"}"#).await;
        let [held, erased] = [cluster.start_run(0, "held").await, cluster.start_run(0, "erased").await];
        Self { held, erased, key: created["token"].as_str().unwrap().to_owned() }
    }

    pub(super) async fn protect(&self, cluster: &Cluster, index: usize) {
        let Self { held, erased, .. } = self;
        let key = cluster.admin(index, "GET", "/agent-keys", "").await["items"][0]["key"]["id"].clone();
        cluster.admin(index, "DELETE", &format!("/agent-keys/{}", key.as_str().unwrap()), "").await;
        cluster.admin(index, "PUT", "/processes/wait/bindings", "access: { readers: [group:g_hr] }").await;
        for command in [
            format!("runs hold {held} --reason Lawsuit"),
            format!("runs cancel {erased} --reason r --yes"),
            format!("runs erase {erased} --reason r --yes"),
            "keys rotate".to_owned(),
            "retention pause --reason Audit".to_owned(),
        ] {
            cluster.operate(index, &command).unwrap();
        }
        cluster.admin(index, "DELETE", "/keys/1", "").await;
    }

    pub(super) async fn check(&self, cluster: &Cluster, holds: bool) {
        let held = cluster.admin(0, "GET", &format!("/runs/{}", self.held), "").await.to_string();
        let erased = cluster.as_operator("get_run", json!({ "runId": self.erased })).await;
        let (status, _) = http("GET", &cluster.mcp_url(0).replace("/mcp", "/api/v1/runs"), &self.key, "").await;
        let signing_keys = cluster.admin(0, "GET", "/keys", "").await.to_string();
        let found = [
            held.contains(r#""legalHold":true"#),
            erased["ok"] == false,
            status == 401,
            signing_keys.contains(r#""withdrawn""#),
            cluster.admin(0, "GET", "/processes/wait/bindings", "").await.to_string().contains("g_hr"),
        ];
        assert_eq!(found, [holds; 5], "{held} {erased} {signing_keys}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn later_protections_hold_unless_they_are_left_out() {
    let mut cluster = Cluster::with_backup(1, 3600);
    cluster.start_first(1).await;
    cluster.back_up_now(0);
    let protected = Protected::prepare(&cluster).await;
    let at = time_between_writes().await;
    protected.protect(&cluster, 0).await;
    cluster.back_up_now(0);
    let id = cluster.backup_id(0).await;
    for (holds, option) in [(false, "--without-protections"), (true, "--accept-data-loss")] {
        cluster.destroy();
        cluster.command(&["restore", "--at", &at, "--cluster", &id, option], 0).unwrap();
        cluster.start_and_wait(0).await;
        protected.check(&cluster, holds).await;
    }
    assert_eq!(cluster.undone("protection").await.len(), 6, "{}", cluster.operate(0, "cluster undone").unwrap());
    // A restore of a held cluster keeps its list.
    cluster.back_up_now(0);
    let id = cluster.backup_id(0).await;
    cluster.destroy();
    cluster.command(&["restore", "--cluster", &id], 0).unwrap();
    cluster.start_and_wait(0).await;
    assert_eq!(cluster.undone("protection").await.len(), 6);
    assert!(
        cluster.operate(0, "cluster release --yes").unwrap().contains(r#""Audit""#),
        "the operator's pause goes on"
    );
    cluster.back_up_now(0);
    cluster.command(&["backup", "drill"], 0).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_says_that_the_backup_is_newer_and_takes_its_protections() {
    let mut cluster = Cluster::with_backup(3, 3600);
    cluster.share_secret();
    cluster.start_first(3).await;
    let protected = Protected::prepare(&cluster).await;
    cluster.wait_until_caught_up(0).await;
    cluster.stop(0);
    protected.protect(&cluster, 1).await;
    for request in 0..10 {
        cluster.start_run(1, &format!("lost-{request}")).await;
    }
    cluster.back_up_now(1);
    for index in 1..3 {
        cluster.kill(index);
        cluster.delete_data(index);
    }
    let output = cluster.command(&["cluster", "recover"], 0).unwrap();
    assert!(output.contains("THE BACKUP IS NEWER") && output.contains("A restore would lose less"), "{output}");
    let output = cluster.command(&["cluster", "recover", "--accept-data-loss"], 0).unwrap();
    assert!(output.contains("Lost runs: 10") && output.contains("starts in maintenance mode"), "{output}");
    cluster.start_and_wait(0).await;
    protected.check(&cluster, true).await;
    // A new node gets the changes, which are in no log.
    cluster.start_and_wait(1).await;
    assert_eq!(cluster.admin(1, "GET", "/restore", "").await["held"], true);
    assert!(cluster.readiness(1).await.contains("the cluster is held"));
}
