//! The stop button (WRITE-PAUSE).

use std::sync::Arc;

use agentprocess::json::Value;
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::pauses::{PauseChange, PauseScope};
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Caller, GroupId, RunId};
use quorate_raft::groups::Groups as _;
use quorate_raft::memory::MemoryGroups;
use quorate_statemachine::catalog::divergence::Divergence;
use quorate_statemachine::catalog::{self, protections};
use quorate_statemachine::shard::keys::Tag;
use quorate_statemachine::shard::pauses::install::{self, WOKEN_PER_ENTRY_MAX};
use quorate_statemachine::shard::topics::{Topic, topics_in};
use quorate_statemachine::shard::{self, Definitions};
use quorate_statemachine::store::{Overlay, Read as _};
use quorate_statemachine::undone::UndoneList;

use super::action_calls::approved;
use super::actions::{ABOVE_100, amount, start};
use super::server::{TestGroups, TestServer, at, caller, test_clock, text, value, wait};
use super::tool_calls::{RECEIPT, RIGHT, Refund, assert_refused, refusal, tools};
use crate::jobs::rules::repair;

/// It has no bindings, so nobody knows that its step writes.
const PLAIN: &str =
    "---\nname: plain\ndescription: d\nsteps: [{ id: work, agent: Work. }, { id: z, finish: ok }]\n---\n";

fn process(name: &str) -> PauseScope {
    PauseScope::Process(name.to_owned())
}

fn tool(name: &str) -> PauseScope {
    PauseScope::Tool(name.to_owned())
}

fn agent(id: &str) -> PauseScope {
    PauseScope::Agent(id.to_owned())
}

impl<G: TestGroups> TestServer<G> {
    /// No shard learns of it.
    fn store_pause(&self, scope: &PauseScope, is_paused: bool) {
        let (scope, reason) = (scope.clone(), "A secret reason.".to_owned());
        let change = if is_paused {
            PauseChange::Pause { scope, reason }
        } else {
            PauseChange::Resume { scope, reason, is_owner: false }
        };
        let (org, by) = ("demo".to_owned(), "olga".to_owned());
        self.catalog(CatalogCommand::ChangePauses { org, by, change: Box::new(change) });
    }

    fn pause(&self, scope: &PauseScope) {
        self.store_pause(scope, true);
        wait(self.api.spread_pauses("demo")).unwrap();
    }

    fn resume(&self, scope: &PauseScope) {
        self.store_pause(scope, false);
        wait(self.api.spread_pauses("demo")).unwrap();
    }

    fn start_plain(&self, who: &str, request: &str) -> String {
        text(
            &self.ok(who, "start_run", &format!(r#"{{"process":"plain","inputs":{{}},"requestId":"{request}"}}"#)),
            "run.id",
        )
    }

    /// Claims the step of `plain`, and asks for a call. Returns the refusal.
    fn call_in(&self, run: &str, request: &str) -> String {
        let claim =
            self.ok("a1", "claim", &format!(r#"{{"runId":"{run}","stepId":"work","requestId":"{run}:{request}"}}"#));
        let call = format!(r#""tool":"shop/refund","arguments":{{}},"requestId":"{run}:call {request}""#);
        let arguments = format!(r#"{{"token":"{}",{call}}}"#, text(&claim, "token"));
        refusal(&value(&wait(self.api.call(&caller("a1"), "quorate_begin_call", arguments)).unwrap()))
    }

    /// The ids of the steps that an agent is offered.
    fn offered(&self, who: &Caller) -> Vec<String> {
        let answer = value(&wait(self.api.call(who, "get_work", "{}")).unwrap());
        at(&answer, "data.items").unwrap().as_array().unwrap().iter().map(|item| text(item, "stepId")).collect()
    }
}

impl TestServer {
    fn parked_steps(&self) -> usize {
        let rows = |shard| self.groups.store(shard).scan(Tag::ParkedStep.all(), false, usize::MAX).unwrap().len();
        self.groups.shards().groups().map(rows).sum()
    }

    fn repair_shards(&self) {
        for shard in self.groups.shards().groups() {
            wait(repair(&*self.groups, shard)).unwrap();
        }
    }
}

impl<G: TestGroups> Refund<'_, G> {
    fn ask_for_action(&self, claim: &Value, action: u32) -> Value {
        self.with(claim, "quorate_begin_action", &format!(r#""action":{action},"schema":"s1""#))
    }

    fn ask_for_claim(&self, step: &str) -> Value {
        self.write(&self.agent, "claim", &format!(r#""runId":"{}","stepId":"{step}""#, self.run))
    }
}

#[track_caller]
fn assert_paused(envelope: &Value) {
    assert_eq!(at(envelope, "error.issues.0"), Some(&"writes_paused".into()), "{envelope}");
    assert!(!envelope.to_string().contains("secret"));
}

pub(super) fn write_samples<G: TestGroups>(server: &TestServer<G>) {
    server.publish(PLAIN);
    let run = server.start_plain("mira", "paused");
    server.pause(&process("plain"));
    assert!(server.call_in(&run, "1").contains("paused"));
    server.ok("olga", "cancel", &format!(r#"{{"runId":"{run}","reason":"r","requestId":"{run}:cancel"}}"#));
}

#[test]
fn approved_actions_wait_for_the_resume_however_long_it_takes() {
    for scope in [PauseScope::Organization, process("refund"), tool("shop/refund"), tool("shop/*"), agent("a1")] {
        let server = TestServer::new();
        let refund = start(&server, ABOVE_100);
        let claim = approved(&refund, &[200, 300].map(amount));
        assert_eq!(refusal(&refund.ask_for_action(&claim, 1)), "");
        server.pause(&scope);

        assert_eq!(text(&refund.ask_for_action(&claim, 2), "error.code"), "retry");
        assert_eq!(refusal(&refund.end(&claim, 1, "done")), "");
        assert_refused(&refund.ask_for_action(&claim, 1), "Action 1 is done");
        assert_refused(&refund.ask_for_action(&claim, 9), "has no action 9");
        assert_paused(&refund.ask_for_action(&claim, 2));
        assert_eq!(text(&refund.with(&claim, "escalate", r#""note":"n""#), "error.code"), "stale");
        for minutes in [0, 30 * 24 * 60] {
            server.advance(minutes);
            assert_paused(&refund.ask_for_claim("pay"));
            assert!(server.offered(&refund.agent).is_empty());
            let take = refund.write(&refund.agent, "quorate_take", r#""processes":["refund"]"#);
            assert_eq!(at(&take, "data.claim"), Some(&Value::Null), "{take}");
        }
        assert_eq!((refund.states(), refund.item()), (vec!["done".to_owned(), "open".to_owned()], Value::Null));

        server.resume(&scope);
        assert_eq!(server.offered(&refund.agent), ["pay"]);
        let claim = refund.claim("pay");
        assert_eq!((at(&claim, "extensions.givenBack"), at(&claim, "extensions.leasesEnded")), (None, None));
        refund.execute(&claim, 2, "done", "R-2");
        assert_eq!((refusal(&refund.submit(&claim, "{}")), server.parked_steps()), (String::new(), 0));
    }
}

#[test]
fn reads_proposals_and_other_scopes_go_on() {
    let server = TestServer::new();
    let refund = start(&server, &format!("{ABOVE_100}, reads_if: {{ /dry: {{ equals: true }} }}"));
    server.pause(&PauseScope::Organization);
    assert_eq!(server.offered(&refund.agent), ["assess"]);
    let claim = refund.claim("assess");
    assert_eq!(refusal(&refund.propose_with(&claim, r#"{"dry":true}"#, r#""try":1"#)), "");
    refund.end(&claim, 1, "done");
    refund.propose(&claim, &amount(200));
    assert_eq!(refund.route(&claim, "ok"), "");
    refund.decide("fin", "approved");
    assert!(server.offered(&refund.agent).is_empty());

    for other in [process("refunds"), tool("shop/refun"), tool("sho/*"), agent("a2")] {
        server.pause(&other);
    }
    server.resume(&PauseScope::Organization);
    refund.execute(&refund.claim("pay"), 1, "done", "R-1");
}

#[test]
fn a_step_with_another_writing_tool_waits_only_once_it_needs_the_paused_one() {
    let server = TestServer::new();
    let refund = Refund::new(&server, "tools: { assess: { shop/refund: {}, mail/send: {} } }");
    server.pause(&tool("shop/refund"));
    let mail = |claim: &Value| refund.with(claim, "quorate_begin_call", r#""tool":"mail/send","arguments":{},"try":1"#);
    let claim = refund.claim("assess");
    assert_eq!(refusal(&mail(&claim)), "");
    refund.end(&claim, 1, "done");
    assert_paused(&refund.pay(&claim, "{}"));
    assert!(server.offered(&refund.agent).is_empty());

    server.resume(&tool("shop/refund"));
    let claim = refund.claim("assess");
    assert!(at(&mail(&claim), "data.recorded").is_some());
    assert_eq!(refusal(&refund.pay(&claim, "{}")), "");
}

#[test]
fn the_pause_of_an_agent_covers_its_gateway_its_proposals_and_its_runs() {
    let server = TestServer::new();
    let mut refund = start(&server, ABOVE_100);
    refund.assess(&[amount(1)], "pay");
    server.pause(&agent("a1"));
    refund.agent.id = "a2".to_owned();
    assert_paused(&refund.ask_for_action(&refund.claim("pay"), 1));
    assert!(server.offered(&refund.agent).is_empty());
    server.resume(&agent("a1"));

    let direct = refund.agent.clone();
    refund.agent = direct.clone().through("gate");
    let claim = refund.claim("pay");
    server.pause(&agent("gate"));
    assert_paused(&refund.ask_for_action(&claim, 1));
    assert_eq!((server.offered(&refund.agent).len(), server.offered(&direct).len()), (0, 1));

    server.publish(PLAIN);
    let runs = [server.start_plain("a3", "1"), server.start_plain("mira", "2")];
    server.pause(&agent("a3"));
    assert_eq!(runs.map(|run| server.call_in(&run, "1").contains("the agent a3 are paused")), [true, false]);
}

#[test]
fn a_paused_step_gets_no_receipt() {
    let server = TestServer::new();
    let refund = Refund::new(&server, &(tools("") + RECEIPT));
    let claim = refund.approve();
    server.pause(&tool("shop/refund"));
    let ask = |claim: &Value| {
        let arguments = format!(r#"{{"token":"{}"}}"#, text(claim, "token"));
        value(&wait(server.api.call(&refund.agent, "quorate_receipt", arguments)).unwrap())
    };
    assert_paused(&ask(&claim));
    let renewed = refund.renew(&claim);
    assert_paused(&ask(&renewed));
    assert_paused(&refund.pay(&renewed, RIGHT));
    assert_paused(&refund.ask_for_claim("pay"));
}

#[test]
fn a_resume_tells_the_agents_that_wait() {
    let server = TestServer::new();
    let refund = start(&server, ABOVE_100);
    refund.assess(&[amount(1)], "pay");
    server.pause(&process("refund"));
    server.store_pause(&process("refund"), false);
    let resumed = catalog::pauses::get(&server.groups.store(GroupId::Catalog), "demo").unwrap().for_shards("demo");
    let store = server.groups.store(GroupId::Shard(refund.run.parse::<RunId>().unwrap().0.shard));
    let mut changes = Overlay::new(&store);
    let command = ShardCommand::InstallPauses(Box::new(resumed));
    shard::apply(&mut changes, &Definitions::default(), server.clock.now(), &command).unwrap().unwrap();
    let topics = topics_in(&changes.into_changes().0).unwrap();
    assert!(topics.is_superset(&Topic::work(&refund.agent)));
    assert!(topics.is_superset(&Topic::work_in(&refund.agent, Some("refund"))));
}

#[test]
fn a_shard_that_has_missed_a_pause_gets_it_before_its_first_run_and_the_job_wakes_all_steps() {
    let clock = Arc::new(test_clock());
    let server = TestServer::over(Arc::new(MemoryGroups::new(1, Arc::clone(&clock))), clock);
    server.publish(PLAIN);
    server.store_pause(&PauseScope::Organization, true);
    for number in 0..WOKEN_PER_ENTRY_MAX + 2 {
        let run = server.start_plain("mira", &number.to_string());
        assert!(server.call_in(&run, "1").contains("the organization are paused"));
    }
    assert!(server.offered(&caller("a1")).is_empty());

    server.resume(&PauseScope::Organization);
    assert_eq!(server.parked_steps(), 2);
    server.repair_shards();
    assert_eq!(server.parked_steps(), 0);
    let ready = server.groups.store(GroupId::Shard(0)).scan(Tag::Ready.all(), false, usize::MAX).unwrap();
    assert_eq!(ready.len(), 2 * (WOKEN_PER_ENTRY_MAX + 2));
}

#[test]
fn a_pause_outlasts_a_catalog_that_has_lost_it() {
    let server = TestServer::new();
    write_samples(&server);
    let before = server.groups.store(GroupId::Catalog);
    server.pause(&tool("shop/refund"));
    server.groups.set_store(GroupId::Catalog, before);
    server.store_pause(&agent("a9"), true);
    assert!(wait(server.api.spread_pauses("demo")).unwrap_err().message.contains("NOT CONFIRMED"));

    server.repair_shards();
    server.repair_shards();
    for shard in server.groups.shards().groups() {
        let scopes = shard::pauses::get(&server.groups.store(shard), "demo").unwrap().scopes;
        assert_eq!(scopes, [process("plain"), tool("shop/refund"), agent("a9")].into());
    }
}

#[test]
fn a_restore_pauses_again_and_resumes_nothing() {
    let server = TestServer::new();
    server.pause(&agent("a1"));
    let (mut restored, mut shard) = (server.groups.store(GroupId::Catalog), server.groups.store(GroupId::Shard(0)));
    server.resume(&agent("a1"));
    server.pause(&PauseScope::Organization);

    let (later, mut list) = (server.groups.store(GroupId::Catalog), UndoneList::default());
    protections::apply_again(&mut restored, &later, &Divergence::Later, quorate_model::bindings::stricter, &mut list)
        .unwrap();
    assert_eq!(list.items[0].text, "paused the writes of the organization");
    for missing in catalog::pauses::missing(&restored, &shard).unwrap() {
        install::store_copy(&mut shard, &missing).unwrap();
    }
    assert_eq!(shard::pauses::get(&shard, "demo").unwrap().scopes, [PauseScope::Organization, agent("a1")].into());
}

#[test]
fn a_restore_repeats_only_the_pauses_that_a_relative_has_added() {
    let server = TestServer::new();
    server.pause(&agent("a1"));
    let groups = server.groups.shards().groups().chain([GroupId::Catalog]);
    let shared: Vec<_> = groups.map(|group| (group, server.groups.store(group))).collect();
    server.advance(1);
    server.resume(&agent("a1"));
    let mut restored = server.groups.store(GroupId::Catalog);
    for (group, rows) in shared {
        server.groups.set_store(group, rows);
    }
    server.pause(&agent("a2"));
    let sibling = server.groups.store(GroupId::Catalog);

    let acts = Divergence::of_relative(&restored, &sibling).unwrap();
    let mut list = UndoneList::default();
    protections::apply_again(&mut restored, &sibling, &acts, quorate_model::bindings::stricter, &mut list).unwrap();
    let texts: Vec<_> = list.items.into_iter().map(|item| item.text).collect();
    assert_eq!(texts, [format!("paused the writes of {}", agent("a2"))]);
}
