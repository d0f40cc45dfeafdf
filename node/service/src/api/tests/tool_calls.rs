//! The journal of tool calls, tools by step, and receipts (TOOL-JOURNAL, RECEIPT).

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;

use agentprocess::Document;
use agentprocess::json::{self, Value};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_env::live::Live;
use quorate_model::admin::FiguresQuery;
use quorate_model::bindings::{self, BindingsFile, Context};
use quorate_proto::catalog::{CatalogCommand, ChangeId, SetBindings};
use quorate_proto::schedules::ScheduleId;
use quorate_proto::shard::WriteAction;
use quorate_proto::{Caller, Code, Grant, GroupId};
use quorate_raft::groups::Groups as _;
use quorate_statemachine::shard::keys::Key;
use quorate_statemachine::store::Read as _;
use quorate_testing::bindings::TRUSTED_REQUESTER;

use super::retention::{clean, keep_for, on_node, rows};
use super::server::{TestGroups, TestServer, at, caller, text, value, wait};
use crate::api::runs::counting::count;

pub(super) const PROCESS: &str = "---
name: refund
description: d
inputs: { order: string }
steps:
  - { id: assess, agent: Assess., output: { amount: number, essay: { type: string, optional: true } } }
  - { id: ok, approve: Pay it?, person: finance-approver, on_reject: assess }
  - { id: pay, agent: Pay. }
  - { id: check, approve: Paid?, person: finance-approver, on_reject: assess }
  - { id: done, finish: paid }
---
";
pub(super) const RULE: &str =
    "approval: ok, arguments: { amount: steps.assess.output.amount, order: inputs.order }, free: [note]";
pub(super) const RECEIPT: &str = "receipts: { pay: { approval: ok, values: { amount: steps.assess.output.amount } } }";
pub(super) const RIGHT: &str = r#"{"order":"A","amount":48}"#;

pub(super) fn tools(more: &str) -> String {
    format!("tools: {{ assess: {{ shop/get: {{}} }}, pay: {{ shop/refund: {{ {RULE}{more} }} }} }}\n")
}

pub(super) fn read_bindings(file: &str) -> Result<BindingsFile, String> {
    read_bindings_of(PROCESS, file)
}

/// The process has the file's rules for tools already, since a server accepts no new bound arguments.
pub(super) fn read_bindings_of(process: &str, file: &str) -> Result<BindingsFile, String> {
    let process = &Document::read(process.as_bytes()).unwrap().process;
    let file = quorate_testing::bindings::opened(file);
    let mut present = BindingsFile::default();
    let offline = bindings::read(file.as_bytes(), &Context::offline(process, &present));
    present.bindings.rules.controls.tools = offline.map_or_default(|(file, _)| file.bindings.rules.controls.tools);
    let context = Context {
        process,
        older: &[],
        is_offline: false,
        present: &present,
        needs_roles: false,
        is_unattended: false,
        check_group: &|_| Ok(()),
        check_secret: &|_| Ok(()),
    };
    bindings::read(file.as_bytes(), &context).map(|(file, _)| file).map_err(|issues| format!("{issues:?}"))
}

/// One run, and an agent that says that it records its calls.
pub(super) struct Refund<'a, G: TestGroups> {
    pub(super) server: &'a TestServer<G>,
    pub(super) agent: Caller,
    pub(super) run: String,
    process: &'static str,
    requests: Cell<u32>,
}

impl<'a, G: TestGroups> Refund<'a, G> {
    pub(super) fn new(server: &'a TestServer<G>, bindings: &str) -> Self {
        server.publish(PROCESS);
        Self::start(server, PROCESS, bindings, r#""inputs":{"order":"A"},"requestId":"refund""#)
    }

    /// `process` is published, and has the name `refund`. `start` has the other arguments of `start_run`.
    pub(super) fn start(server: &'a TestServer<G>, process: &'static str, bindings: &str, start: &str) -> Self {
        let run = text(&server.ok("mira", "start_run", &format!(r#"{{"process":"refund",{start}}}"#)), "run.id");
        let mut agent = caller("a1");
        agent.grant(Grant::Journal);
        let refund = Self { server, agent, run, process, requests: Cell::new(0) };
        refund.bind(bindings);
        refund
    }

    /// The same run on a server that has got a copy of its state.
    pub(super) fn on<'b>(&self, server: &'b TestServer<G>) -> Refund<'b, G> {
        let Self { agent, run, process, requests, .. } = self;
        Refund { server, agent: agent.clone(), run: run.clone(), process, requests: requests.clone() }
    }

    pub(super) fn bind(&self, file: &str) {
        self.store(read_bindings_of(self.process, file).unwrap().bindings);
    }

    pub(super) fn store(&self, bindings: quorate_proto::bindings::Bindings) {
        let set =
            SetBindings { org: "demo".to_owned(), process: "refund".to_owned(), bindings, ..SetBindings::default() };
        self.server.catalog(CatalogCommand::SetBindings(Box::new(set)));
        wait(self.server.api.spread_rules("demo", "refund")).unwrap();
    }

    pub(super) fn next_request(&self) -> u8 {
        u8::try_from(self.next_number()).unwrap()
    }

    fn next_number(&self) -> u32 {
        self.requests.replace(self.requests.get() + 1)
    }

    /// Returns the envelope.
    pub(super) fn write(&self, who: &Caller, tool: &str, fields: &str) -> Value {
        let arguments = format!(r#"{{{fields},"requestId":"{}:{}"}}"#, self.run, self.next_number());
        value(&wait(self.server.api.call(who, tool, arguments)).unwrap())
    }

    pub(super) fn claim(&self, step: &str) -> Value {
        let answer = self.write(&self.agent, "claim", &format!(r#""runId":"{}","stepId":"{step}""#, self.run));
        at(&answer, "data").unwrap_or_else(|| panic!("{answer}")).clone()
    }

    pub(super) fn with(&self, claim: &Value, tool: &str, fields: &str) -> Value {
        self.write(&self.agent, tool, &format!(r#""token":"{}",{fields}"#, text(claim, "token")))
    }

    pub(super) fn submit(&self, claim: &Value, output: &str) -> Value {
        self.with(claim, "submit", &format!(r#""output":{output},"summary":"s""#))
    }

    pub(super) fn item(&self) -> Value {
        let view = self.server.ok("olga", "get_run", &format!(r#"{{"runId":"{}"}}"#, self.run));
        at(&view, "workItems.0").cloned().unwrap_or(Value::Null)
    }

    pub(super) fn decide(&self, who: &str, decision: &str) {
        let [id, snapshot] = ["id", "snapshot"].map(|field| text(&self.item(), field));
        let about = format!(r#""runId":"{}","workItemId":"{id}","snapshot":"{snapshot}""#, self.run);
        let answer = self.write(&caller(who), "decide", &format!(r#"{about},"decision":"{decision}","note":"n""#));
        assert_eq!(refusal(&answer), "");
    }

    /// Returns the claim of the payment.
    pub(super) fn approve(&self) -> Value {
        self.submit(&self.claim("assess"), r#"{"amount":48}"#);
        self.decide("fin", "approved");
        self.claim("pay")
    }

    pub(super) fn pay(&self, claim: &Value, arguments: &str) -> Value {
        self.with(claim, "quorate_begin_call", &format!(r#""tool":"shop/refund","arguments":{arguments}"#))
    }

    pub(super) fn end(&self, claim: &Value, call: u32, outcome: &str) -> Value {
        self.with(claim, "quorate_end_call", &format!(r#""call":{call},"outcome":"{outcome}","result":"P-1 s3cret""#))
    }

    pub(super) fn give_back(&self, claim: &Value) {
        assert_eq!(refusal(&self.with(claim, "quorate_give_back", r#""pauseSeconds":0"#)), "");
    }

    pub(super) fn free(&self, who: &str, number: u32) -> Result<(), Code> {
        let (run, id) = (self.run.parse().unwrap(), ChangeId { request: [self.next_request(); 16], body: [77; 16] });
        let action = WriteAction::FreeCall { run, step: "pay".to_owned(), number, reason: "Not paid.".to_owned() };
        wait(self.server.api.repair_run(&caller(who), id, run, action)).map_err(|refusal| refusal.code)
    }

    pub(super) fn journal(&self) -> String {
        wait(self.server.api.read_resource(&caller("olga"), &format!("journal://{}", self.run))).unwrap().text
    }

    pub(super) fn stores(&self, text: &str) -> bool {
        let shard = GroupId::Shard(self.run.parse::<quorate_proto::RunId>().unwrap().0.shard);
        let rows =
            self.server.groups.local_state(shard).unwrap().scan(vec![0]..vec![u8::MAX], false, usize::MAX).unwrap();
        rows.iter().any(|(_, row)| row.windows(text.len()).any(|part| part == text.as_bytes()))
    }
}

/// Empty if the call was accepted.
pub(super) fn refusal(envelope: &Value) -> String {
    at(envelope, "error.message").and_then(Value::as_str).unwrap_or_default().to_owned()
}

#[track_caller]
pub(super) fn assert_refused(envelope: &Value, reason: &str) {
    assert!(refusal(envelope).contains(reason), "{envelope}");
}

pub(super) fn write_samples<G: TestGroups>(server: &TestServer<G>) {
    let refund = Refund::new(server, &(tools(", calls: 2") + RECEIPT));
    let claim = refund.renew(&refund.approve());
    refund.receipt_at(server, &claim);
    refund.with(&claim, "quorate_record_reads", r#""calls":[{"tool":"shop/get","arguments":{},"outcome":"done"}]"#);
    refund.with(&claim, "quorate_report", r#""model":"m","inputTokens":4,"outputTokens":5"#);
    refund.pay(&claim, "{}");
    refund.pay(&claim, RIGHT);
    refund.end(&claim, 1, "failed");
    refund.free("olga", 1).unwrap();
    super::outcomes::write_samples(&refund, &claim);
    super::restored::write_samples(&refund);
    super::action_calls::write_samples(server);
    super::action_limits::write_samples(server);
    super::questions::write_samples(server);
    super::money::write_samples(server);
    super::pauses::write_samples(server);
}

#[test]
fn only_the_approved_call_is_accepted_and_only_once() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &tools(""));
    let early = refund.claim("assess");
    assert_eq!(at(&early, "extensions.tools.only").unwrap().to_string(), r#"{"shop/get":{}}"#);
    assert_refused(&refund.pay(&early, RIGHT), "The step assess does not have the tool shop/refund");
    refund.give_back(&early);
    let claim = refund.approve();
    for (arguments, reason) in [
        (r#"{"order":"A","amount":4800}"#, "amount must be 48, as approved"),
        (r#"{"order":"A","amount":48.000000000000000000001}"#, "amount must be 48"),
        (r#"{"order":"A","amount":"48"}"#, "amount must be 48"),
        (r#"{"order":"A","amount":[48]}"#, "amount must be 48"),
        (r#"{"order":"A"}"#, "amount must be 48"),
        (r#"{"order":"A ","amount":48}"#, r#"order must be "A""#),
        (r#"{"order":"A","amount":48,"Amount":4800}"#, "Amount is not allowed"),
        (r#"{"order":"A","amount":48,"account":null}"#, "account is not allowed"),
    ] {
        assert_refused(&refund.pay(&claim, arguments), reason);
    }
    let other_case = refund.with(&claim, "quorate_begin_call", &format!(r#""tool":"shop/Refund","arguments":{RIGHT}"#));
    assert_refused(&other_case, "does not have the tool");
    assert_eq!(refusal(&refund.pay(&claim, r#"{"amount":4.80e1,"order":"A","note":"any"}"#)), "");
    assert_refused(&refund.submit(&claim, "{}"), "Call 1, of shop/refund, has no outcome");
    assert_eq!(refund.free("olga", 1), Err(Code::Conflict));
    refund.end(&claim, 1, "failed");
    assert_refused(&refund.end(&claim, 1, "done"), "has its outcome already");
    assert_refused(&refund.pay(&claim, RIGHT), "may call shop/refund once");
    assert!(refund.journal().contains(r#""amount":4800"#), "people see the attempt");

    // Rework with a new approval gives no second call.
    refund.submit(&claim, "{}");
    refund.decide("fin", "rejected");
    let claim = refund.approve();
    assert_eq!(text(&claim, "extensions.toolCalls.0.outcome"), "failed");
    assert_refused(&refund.pay(&claim, RIGHT), "only a person can allow a repeat");
    assert_eq!([refund.free("fin", 1), refund.free("olga", 2)], [Err(Code::Forbidden), Err(Code::NotFound)]);
    refund.free("olga", 1).unwrap();
    assert!(text(&refund.pay(&claim, RIGHT), "data.key").ends_with("-1"), "the failed call may have paid");
}

#[test]
fn a_call_of_unknown_outcome_goes_to_a_person_however_its_claim_ends() {
    type Ending = fn(&Refund<'_, quorate_raft::memory::MemoryGroups>, &Value);
    let endings: [Ending; 4] = [
        |refund, _| refund.server.advance(60),
        |refund, claim| refund.give_back(claim),
        |refund, claim| assert_eq!(at(&refund.end(claim, 1, "unknown"), "data.escalated"), Some(&true.into())),
        |refund, _| {
            let (run, id) = (refund.run.parse().unwrap(), ChangeId { request: [200; 16], body: [1; 16] });
            let action = WriteAction::EndClaim { run, step: "pay".to_owned(), holder: None, reason: "r".to_owned() };
            wait(refund.server.api.repair_run(&caller("olga"), id, run, action)).unwrap();
        },
    ];
    for (bindings, end_claim) in [tools(""), "{}".to_owned()].iter().flat_map(|file| endings.map(|end| (file, end))) {
        let server = TestServer::new();
        let refund = Refund::new(&server, bindings);
        let claim = refund.approve();
        let key = text(&refund.pay(&claim, RIGHT), "data.key");
        end_claim(&refund, &claim);
        assert!(
            text(&refund.item(), "escalation.note").starts_with("The outcome of a call of shop/refund is unknown.")
        );
        assert_eq!(text(&refund.pay(&claim, RIGHT), "error.code"), "stale");
        refund.free("olga", 1).unwrap();
        refund.decide("olga", "returned");
        let next = refund.claim("pay");
        assert_eq!(text(&refund.pay(&next, RIGHT), "data.key"), key, "a frozen worker may still pay");
        assert_eq!(refusal(&refund.end(&claim, 1, "done")), "", "a late outcome is recorded");
    }
}

#[test]
fn a_later_try_does_not_repeat_a_call_that_has_succeeded_also_without_bindings() {
    let server = TestServer::new();
    let refund = Refund::new(&server, "{}");
    let claim = refund.approve();
    refund.pay(&claim, RIGHT);
    refund.end(&claim, 1, "done");
    for note in ["first", "second"] {
        let claim = if note == "first" { claim.clone() } else { refund.claim("pay") };
        refund.with(&claim, "quorate_report", r#""turns":1,"inputTokens":1"#);
        refund.with(&claim, "quorate_report", r#""turns":2,"inputTokens":700"#);
        refund.with(&claim, "quorate_give_back", &format!(r#""note":"{note}""#));
    }
    let claim = refund.claim("pay");
    assert_eq!(text(&claim, "extensions.toolCalls.0.result"), "P-1 s3cret");
    assert_eq!(at(&claim, "extensions.used.inputTokens"), Some(&1400u64.into()));
    assert_refused(&refund.pay(&claim, RIGHT), "it succeeded. Continue with its result: P-1");
    assert_eq!(refusal(&refund.pay(&claim, r#"{"order":"B"}"#)), "");
}

#[test]
fn a_repeatable_call_is_made_again_with_its_key_and_counts_once() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &tools(", repeatable: true"));
    let key = text(&refund.pay(&refund.approve(), RIGHT), "data.key");
    server.advance(60);
    let claim = refund.claim("pay");
    assert_eq!(text(&refund.pay(&claim, r#"{"order":"A","amount":48,"note":"other"}"#), "data.key"), key);
    refund.end(&claim, 2, "done");
    assert_refused(&refund.pay(&claim, RIGHT), "may call shop/refund once");
}

#[test]
fn an_agent_that_would_ignore_the_limits_gets_no_step() {
    let server = TestServer::new();
    let refund = Refund::new(&server, "tools: { pay: { shop/refund: { calls: 1 } } }");
    let listed = |who: &Caller| wait(server.api.call(who, "get_work", "{}")).unwrap().text.contains(&refund.run);
    assert!(listed(&refund.agent) && !listed(&caller("a1")));
    let claim = format!(r#""runId":"{}","stepId":"assess""#, refund.run);
    assert_refused(&refund.write(&caller("a1"), "claim", &claim), "Upgrade quorate worker");
    refund.bind("{}");
    assert!(listed(&caller("a1")));
}

#[test]
fn secret_and_large_arguments_are_checked_but_not_kept() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &tools(", hash_only: true"));
    let claim = refund.approve();
    assert_refused(&refund.pay(&claim, r#"{"order":"A","amount":49,"note":"s3cret"}"#), "amount must be 48");
    assert_eq!(refusal(&refund.pay(&claim, r#"{"order":"A","amount":48,"note":"s3cret"}"#)), "");
    refund.end(&claim, 1, "done");
    assert!(refund.stores("shop/refund") && !refund.stores("s3cret"));
    let read = format!(
        r#"{{"tool":"a/b","arguments":{{"id":"kept","text":"{}"}},"outcome":"done","result":"{}"}}"#,
        "x".repeat(9000),
        "é".repeat(3000)
    );
    assert_eq!(refusal(&refund.with(&claim, "quorate_record_reads", &format!(r#""calls":[{read}]"#))), "");
    assert!(refund.stores("kept") && !refund.stores("xxx") && !refund.stores(&"é".repeat(2049)));

    refund.write(&caller("olga"), "cancel", &format!(r#""runId":"{}","reason":"r""#, refund.run));
    server.advance(2 * 24 * 60);
    clean(&server, &on_node(&server, 1, keep_for(1)));
    let is_call = |(key, _): &(Key, _)| matches!(key, Key::ToolCalls { .. });
    assert!(!refund.stores("kept") && !rows(&server).iter().any(is_call), "the calls are erased with the run");
}

#[test]
fn a_gate_that_closes_during_a_claim_stops_its_calls_its_receipts_and_the_next_claim() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &(tools("") + RECEIPT));
    assert_eq!(at(&refund.claim("assess"), "extensions.receipt"), None);
    server.advance(60);
    let claim = refund.approve();
    let receipt = text(&claim, "extensions.receipt");
    let statement = json::parse(&URL_SAFE_NO_PAD.decode(receipt.split('.').nth(1).unwrap()).unwrap(), 9).unwrap();
    assert_eq!([text(&statement, "aud"), text(&statement, "approvers.0.by")], ["demo/refund/pay", "fin"]);
    assert_eq!(at(&statement, "values.amount"), Some(&48u64.into()));
    let has_receipt = || {
        let arguments = format!(r#"{{"token":"{}"}}"#, text(&claim, "token"));
        let answer = value(&wait(server.api.call(&refund.agent, "quorate_receipt", arguments)).unwrap());
        !at(&answer, "data.receipt").unwrap().is_null()
    };
    assert!(has_receipt());

    let mut rules = read_bindings(&(tools("") + RECEIPT)).unwrap().bindings;
    let need =
        quorate_proto::controls::Need { approval: "check".to_owned(), formerly: Vec::new(), condition: <_>::default() };
    rules.rules.controls.gates.insert("pay".to_owned(), vec![need]);
    let set =
        SetBindings { org: "demo".to_owned(), process: "refund".to_owned(), bindings: rules, ..SetBindings::default() };
    server.catalog(CatalogCommand::SetBindings(Box::new(set)));
    wait(server.api.spread_rules("demo", "refund")).unwrap();
    assert_refused(&refund.pay(&claim, RIGHT), "The gate of the step needs the approval check");
    assert!(!has_receipt());
    refund.give_back(&claim);
    let again = refund.write(&refund.agent, "claim", &format!(r#""runId":"{}","stepId":"pay""#, refund.run));
    assert_refused(&again, "not ready");
}

#[test]
fn an_owner_frees_no_call_of_a_protected_run_that_a_schedule_has_started_for_her() {
    let server = TestServer::new();
    let mut refund =
        Refund::new(&server, &(tools("") + TRUSTED_REQUESTER + "access: { owners: [id:hana] }\nprotected: true"));
    let id = ScheduleId { org: "demo".to_owned(), process: "refund".to_owned(), name: "rent".to_owned() };
    let mut inputs = agentprocess::json::Object::new();
    inputs.set("order", "A");
    let olga = caller("olga");
    let started = server.api.start_scheduled_run(&id, inputs, "now".to_owned(), None, Some(&olga));
    refund.run = wait(started).unwrap().to_string();
    let claim = refund.approve();
    refund.pay(&claim, RIGHT);
    refund.end(&claim, 1, "done");
    assert_eq!(refund.free("olga", 1), Err(Code::Forbidden));
    refund.bind(&(tools("") + TRUSTED_REQUESTER));
    refund.free("olga", 1).unwrap();
}

#[test]
fn bindings_that_cannot_hold_are_refused_and_looser_ones_count_as_weaker() {
    for (file, issue) in [
        ("tools: { asess: {} }", "did you mean assess?"),
        ("tools: { ok: {} }", "has no agent step ok"),
        ("tools: { pay: { refund: {} } }", "must be SERVER/TOOL"),
        ("tools: { pay: { shop/*: {} } }", "must be SERVER/TOOL"),
        ("tools: { pay: { a/b: { calls: 0 } } }", "from 1 to 1000"),
        ("tools: { pay: { a/b: { approval: check } } }", "check does not come before pay"),
        ("tools: { pay: { a/b: { approval: [] } } }", "is empty"),
        ("tools: { pay: { a/b: { calls: 1, writes: false } } }", "checked before each call"),
        ("tools: { pay: { a/b: { arguments: { n: inputs.orders } } } }", "did you mean order?"),
        (
            "tools: { assess: { a/b: { arguments: { n: steps.assess.output.amount } } } }",
            "use a value of an earlier step",
        ),
        ("tools: { pay: { a/b: { arguments: { n: inputs.order }, free: [n] } } }", "also in arguments"),
        ("receipts: { pay: {} }", "missing"),
        (
            "gates: { pay: [{ needs: ok, if: { steps.assess.output.amount: { above: 1 } } }] }\n\
             access: { owners: [a@b] }\nprotected: true",
            "four_eyes.assess",
        ),
    ] {
        assert!(read_bindings(file).unwrap_err().contains(issue), "{file}: {:?}", read_bindings(file));
    }
    let strict = read_bindings(&(tools("") + RECEIPT)).unwrap();
    assert_eq!(read_bindings(&strict.to_yaml()).unwrap(), strict);
    let is_weaker = |file: &str| !bindings::weaker_rules(&strict, &read_bindings(file).unwrap()).is_empty();
    assert!(!is_weaker(&tools("")) && !is_weaker(&tools("").replace(", free: [note]", "")));
    for file in [
        "{}".to_owned(),
        tools(", calls: 2"),
        tools(", repeatable: true"),
        tools("").replace("approval: ok, ", ""),
        tools("").replace("[note]", "[note, account]"),
        tools("").replace("shop/get: {}", "shop/get: {}, shop/refund: {}"),
        tools("").replace("shop/get: {}", "shop/get: { writes: false }"),
        tools("") + &RECEIPT.replace("amount:", "other:"),
    ] {
        assert!(is_weaker(&file), "{file}");
    }
}

#[test]
fn the_figures_count_the_tokens_of_all_tries_at_their_prices() {
    let mut server = TestServer::new();
    let prices =
        r#"{"prices":{"currency":"EUR","models":{"m":{"input":1,"output":1},"m-big":{"input":2,"output":10}}}}"#;
    let organizations = BTreeMap::from([("demo".to_owned(), serde_json::from_str(prices).unwrap())]);
    server.api = Arc::new(Arc::into_inner(server.api).unwrap().with_organizations(Live::fixed(organizations)));
    let refund = Refund::new(&server, "{}");
    for model in ["m-big-2026", "other"] {
        let claim = refund.claim("assess");
        for tokens in [400_000, 1_000_000] {
            refund.with(
                &claim,
                "quorate_report",
                &format!(r#""model":"{model}","inputTokens":{tokens},"outputTokens":50000"#),
            );
            for shard in server.groups.shards().groups() {
                wait(count(
                    &*server.groups,
                    &server.api.definitions,
                    shard,
                    &server.groups.local_state(shard).unwrap(),
                ))
                .unwrap();
            }
        }
        refund.give_back(&claim);
    }
    let figures = wait(server.api.figures(&caller("olga"), "refund", &FiguresQuery::default())).unwrap();
    let parts = quorate_model::figures::tables::parts(&figures, &|_, _, _| String::new());
    let row = &parts.iter().find(|part| part.title == "Tokens").unwrap().tables[0].rows[0];
    let cells: Vec<_> = row.cells.iter().map(|cell| cell.text.as_str()).collect();
    assert_eq!(cells, ["2000000", "100000", "2100000", "2.50 EUR", "2.5000 EUR"]);
    assert_eq!(figures.steps[0].tokens.unwrap().unpriced, 1_050_000);
}

#[test]
fn an_assistant_can_take_a_step_whose_long_result_was_rejected_five_times() {
    let server = TestServer::new();
    let mut refund = Refund::new(&server, "{}");
    for _ in 0..5 {
        refund.submit(&refund.claim("assess"), &format!(r#"{{"amount":1,"essay":"{}"}}"#, "x".repeat(22_000)));
        refund.decide("fin", "rejected");
    }
    let whole = refund.claim("assess");
    assert!(whole.to_string().len() > 110_000);
    refund.give_back(&whole);
    refund.agent = caller("a1");
    let claim = refund.claim("assess");
    assert!(claim.to_string().len() < 50_000);
    assert_eq!(at(&claim, "extensions.omittedOutputs.assess"), Some(&3u64.into()));
    assert_eq!(text(&claim, "data.steps.assess.history.4.output.essay").len(), 22_000);
}

#[test]
fn the_advice_for_a_lost_token_works_after_a_renewal() {
    let server = TestServer::new();
    let refund = Refund::new(&server, "{}");
    let renewal = format!(r#"{{"token":"{}","requestId":"renewal"}}"#, text(&refund.claim("assess"), "token"));
    server.ok("a1", "renew", &renewal);
    let again = refund.write(&refund.agent, "claim", &format!(r#""runId":"{}","stepId":"assess""#, refund.run));
    assert_refused(&again, "your last claim or renew. To get it again, repeat that last call");
    assert_eq!(refusal(&refund.submit(&server.ok("a1", "renew", &renewal), r#"{"amount":1}"#)), "");
}
