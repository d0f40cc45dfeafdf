//! Cuts a payment at each point, lets the work run again in each way, and compares the record with the bank's ledger.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use serde_json::{Value, json};

use crate::bank::{Bank, Route, paying_script, payments, pays, publish_with_rule, reconcile_by_ledger, recorded_calls};
use crate::chat::{Chat, RESULT, Request, Response, answers, error, says};
use crate::fixture::{DONE, Fixture, LONG_LEASE_S, eventually};
use crate::refunds::CONFIG;
use crate::relay::{Hold, Relay};

#[derive(Clone, Copy, Debug, PartialEq)]
enum Cut {
    BeforeFirstRecord,
    AfterFirstRecord,
    BeforeConnection,
    AfterRequest,
    AfterEffect,
    InAnswer,
    BeforeLastRecord,
    AfterLastRecord,
}

/// With the outcome that the record then has, and the number of payments.
const CUTS: [(Cut, &str, usize); 8] = [
    (Cut::BeforeFirstRecord, "", 0),
    (Cut::AfterFirstRecord, "open", 0),
    (Cut::BeforeConnection, "not_made", 0),
    (Cut::AfterRequest, "unknown", 0),
    (Cut::AfterEffect, "unknown", 1),
    (Cut::InAnswer, "unknown", 1),
    (Cut::BeforeLastRecord, "open", 1),
    (Cut::AfterLastRecord, "done", 1),
];

/// The process, and how the work starts again once the agent knows of its payment. Only `bound` has a rule.
const SEQUELS: [(&str, &str); 6] =
    [("job", "try"), ("bound", "return"), ("bound", "try"), ("job", "claim"), ("job", "return"), ("bound", "claim")];

const SCRIPT: &str = r#"pay || exit
if first; then
  case $order in
    *try) exit 1 ;;
    *claim) exit 75 ;;
    *return) exec echo '{"escalate": "Return it."}' ;;
  esac
fi"#;

/// Pays in each try, and once more after an error.
fn model(request: &Request, seen: &Mutex<BTreeSet<String>>) -> Response {
    let task: Value = serde_json::from_str(request.messages()[1]["content"].as_str().unwrap()).unwrap();
    let order = task["data"]["inputs"]["text"].as_str().unwrap();
    if request.messages().last().unwrap()["role"] == "user" {
        return pays(order);
    }
    if !request.last_text().contains("P-") {
        return if request.messages().len() == 4 { pays(order) } else { answers(&json!({ "escalate": "It fails." })) };
    }
    match order.rsplit('-').next().filter(|_| seen.lock().unwrap().insert(order.to_owned())) {
        Some("try") => answers(&json!({ "summary": "No output." })),
        Some("claim") => error(503, "", "Down."),
        Some(_) => answers(&json!({ "escalate": "Return it." })),
        None => says(RESULT),
    }
}

struct Case {
    run: String,
    order: String,
}

struct Matrix {
    bank: Bank,
    fixture: Fixture,
    relay: Arc<Relay>,
    route: Route,
    options: String,
}

impl Matrix {
    async fn new(route: Route) -> Self {
        let mut fixture = Fixture::new(1, LONG_LEASE_S).await;
        // The limit leaves room for a second payment, so that only the identity of a call prevents one.
        publish_with_rule(&fixture, "bound", "{ calls: 2, required: true }");
        paying_script(&fixture, &format!("{SCRIPT}\n{DONE}"));
        let seen = Mutex::default();
        let chat = Chat::start((404, json!("")), move |request| model(request, &seen)).await;
        let agent =
            if route == Route::Script { "-- ./script".to_owned() } else { format!("{} {CONFIG}", chat.options()) };
        let relay = Relay::new(&mut fixture).await;
        Self {
            bank: Bank::new(&fixture, route).await,
            fixture,
            relay,
            route,
            options: format!("--concurrency=6 {agent}"),
        }
    }

    async fn cut(&mut self, cut: Cut, claims: usize) {
        match cut {
            Cut::BeforeFirstRecord => self.kill_worker(Hold::Request("quorate_begin_call"), claims).await,
            Cut::AfterFirstRecord => self.kill_worker(Hold::Answer("quorate_begin_call"), claims).await,
            Cut::BeforeConnection => self.stop_bank(claims).await,
            Cut::AfterRequest => self.with_fault(r#"{"cut": 0, "pays": false}"#).await,
            Cut::AfterEffect => self.with_fault(r#"{"cut": 0}"#).await,
            Cut::InAnswer => self.with_fault(r#"{"cut": 0.5}"#).await,
            Cut::BeforeLastRecord => self.kill_worker(Hold::Request("quorate_end_call"), claims).await,
            Cut::AfterLastRecord => self.kill_worker(Hold::Answer("quorate_end_call"), claims).await,
        }
    }

    async fn kill_worker(&self, point: Hold<'static>, claims: usize) {
        self.relay.hold(Some(point));
        let mut worker = self.fixture.worker(&self.options);
        self.relay.wait_for(claims).await;
        worker.kill().await.unwrap();
        eventually("the end of its processes", async || self.fixture.processes() == 0).await;
        self.relay.end_claims(&self.fixture).await;
        self.relay.hold(None);
    }

    async fn stop_bank(&mut self, claims: usize) {
        let Self { bank, fixture, relay, route, options } = self;
        relay.hold(Some(Hold::Answer("quorate_begin_call")));
        let stop = async {
            relay.wait_for(claims).await;
            let processes = fixture.process_entries();
            bank.stop(fixture).await;
            // A process that exits loses its folder before its pipes close. Only once it is reaped, a write is sure to fail.
            let is_only_worker_left = || processes.iter().filter(|entry| entry.exists()).count() == 1;
            eventually("the end of the bank", async || *route != Route::Stdio || is_only_worker_left()).await;
            relay.hold(None);
        };
        tokio::join!(fixture.once(options), stop).0.unwrap();
        bank.start(fixture).await;
    }

    async fn with_fault(&self, fault: &str) {
        self.fixture.write("fault", fault);
        self.fixture.once(&self.options).await.unwrap();
        self.fixture.write("fault", "");
    }

    /// Does what workers and people have to do now. Returns whether all steps are done.
    async fn advance(&self, cases: &[Case]) -> bool {
        let fixture = &self.fixture;
        if fixture.ready_steps().await > 0 {
            fixture.once(&self.options).await.unwrap();
        }
        let mut are_done = true;
        for Case { run, order } in cases {
            let view = fixture.view(run).await;
            are_done &= view["steps"][0]["state"] == "done";
            match view["workItems"][0]["escalation"]["note"].as_str() {
                Some("Return it.") => fixture.decide(run, "returned", "Again.").await,
                Some(_) => reconcile_by_ledger(fixture, run, "work", order).await,
                None => (),
            }
        }
        are_done
    }

    fn violation_at_the_end(&self, Case { run, order }: &Case) -> Option<String> {
        let calls = recorded_calls(&self.fixture, run);
        let paid = payments(&self.fixture, order);
        // Without a rule, a return means that the work is done again.
        let meant = if order.ends_with("job-return") { 2 } else { 1 };
        let recorded = calls.iter().filter(|call| ["done", "happened"].contains(&call.outcome.as_str())).count();
        let sent_keys = paid.iter().map(|payment| &payment["meta"]["quorate/idempotencyKey"]);
        let has_one_key = calls.iter().map(|call| &call.key).chain(sent_keys).all(|key| *key == calls[0].key);
        let is_right = paid.len() == meant && recorded == meant && has_one_key;
        (!is_right).then(|| format!("{order} at the end: {calls:?} and {paid:?}"))
    }
}

/// Follows each cut with this many of the sequels.
async fn cut_everywhere(route: Route, sequels: usize) {
    let mut matrix = Matrix::new(route).await;
    let mut next_sequels = SEQUELS.iter().cycle().skip(route as usize);
    let mut violations = Vec::new();
    for (cut, outcome, effects) in CUTS {
        let mut cases = Vec::new();
        for (process, sequel) in next_sequels.by_ref().take(sequels) {
            let order = format!("{cut:?}-{process}-{sequel}");
            cases.push(Case { run: matrix.fixture.start(process, &order).await, order });
        }
        matrix.cut(cut, cases.len()).await;
        let allowed = match (route, cut) {
            // The proxy has got the request, so the worker has no proof.
            (Route::SdkBehindProxy, Cut::BeforeConnection) => vec!["failed", "unknown"],
            // This proxy reports a lost connection as an error of the tool, and no word in an error changes the outcome.
            (Route::SdkBehindProxy, Cut::AfterRequest | Cut::AfterEffect | Cut::InAnswer) => vec!["failed"],
            _ => vec![outcome],
        };
        for Case { run, order } in &cases {
            let calls = recorded_calls(&matrix.fixture, run);
            let found: String = calls.iter().map(|call| call.outcome.as_str()).collect();
            let paid = payments(&matrix.fixture, order).len();
            if !allowed.contains(&found.as_str()) || paid != effects {
                violations.push(format!("{order} after the cut: {calls:?} and {paid} payments"));
            }
        }
        eventually(&format!("the steps of {cut:?}"), async || matrix.advance(&cases).await).await;
        violations.extend(cases.iter().filter_map(|case| matrix.violation_at_the_end(case)));
    }
    assert!(violations.is_empty(), "{route:?}:\n{}", violations.join("\n"));
}

#[tokio::test]
async fn a_script_pays_once() {
    cut_everywhere(Route::Script, 1).await;
}

#[tokio::test]
async fn a_model_pays_once_over_stdio() {
    cut_everywhere(Route::Stdio, 1).await;
}

#[tokio::test]
async fn a_model_pays_once_over_http() {
    cut_everywhere(Route::Http, 1).await;
}

#[tokio::test]
#[ignore = "takes minutes: make check NAME=interrupted-payments"]
async fn the_whole_matrix_with_our_bank() {
    for route in [Route::Script, Route::Stdio, Route::Http] {
        cut_everywhere(route, SEQUELS.len()).await;
    }
}

#[tokio::test]
#[ignore = "needs the TypeScript SDK: make check NAME=interrupted-payments"]
async fn the_whole_matrix_with_the_official_sdk() {
    cut_everywhere(Route::Sdk, SEQUELS.len()).await;
}

#[tokio::test]
#[ignore = "needs FastMCP: make check NAME=interrupted-payments"]
async fn the_whole_matrix_behind_a_proxy() {
    cut_everywhere(Route::SdkBehindProxy, SEQUELS.len()).await;
}
