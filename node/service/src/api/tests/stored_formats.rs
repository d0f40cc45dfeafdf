//! A release reads the data of the previous one, and computes the same rows from its log.

use std::sync::Arc;

use agentprocess::time::{Span, Timestamp};
use quorate_env::engine::keys::MetaKey;
use quorate_env::engine::memory::Memory;
use quorate_env::engine::{EngineRead as _, Table};
use quorate_proto::agent_keys::AgentKey;
use quorate_proto::bindings::{InstallRules, Principal, RunRules};
use quorate_proto::catalog::{CatalogCommand, ChangeId, KeyChange, Node, NodeCommand};
use quorate_proto::catalog::{DraftBindings, SetBindings, SuggestedBindings, SuggestedFiles};
use quorate_proto::condition::{Comparison, Condition, Relation};
use quorate_proto::controls::Need;
use quorate_proto::homes::{HomeMove, HomesCommand};
use quorate_proto::shard::Notification;
use quorate_proto::shard::{ShardCommand, Write, WriteAction};
use quorate_proto::{
    Absence, Assigned, Attempt, ClientInfo, Command, FeatureLevels, FileId, GroupId, Reassign, RequestIdStatus, RunId,
    ShardedId, WorkItemId,
};
use quorate_raft::groups::{Groups as _, home_shard};
use quorate_raft::raft::{Options, RaftGroups};
use quorate_testing::samples::{Sample, TABLES, levels, memory_with, read, write};
use tokio::runtime::Runtime;

use super::formats::rules;
use super::server::{TestServer, caller, simple, test_clock, text, wait};
use super::supplier::run_supplier_process;
use super::workflows::WORKFLOW;
use crate::api::{Api, Settings};

const GROUPS: [GroupId; 3] = [GroupId::Catalog, GroupId::Shard(0), GroupId::Shard(1)];
/// What the supplier process lacks: events and waits.
const DELIVERY: &str = "---
name: delivery
description: Waits for a parcel.
inputs: { order: string }
steps:
  - id: order
    agent: Order it.
    due: 1h
  - id: parcel
    wait_for: delivered
  - id: pause
    wait: 1m
  - id: done
    finish: done
---
Body.
";

type RaftServer = TestServer<RaftGroups>;

/// A single node with these rows, some time after they were written.
pub(super) fn start(rows: &[Sample], hours: u64) -> (Arc<Memory>, RaftServer) {
    let (engine, clock) = (memory_with(rows), Arc::new(test_clock()));
    clock.advance(Span(hours * 3_600_000));
    let groups = wait(RaftGroups::start(Options::alone(2, Arc::clone(&clock), Arc::clone(&engine) as _))).unwrap();
    (engine, TestServer::over(groups, clock))
}

fn all_rows(engine: &Memory, table: Table, name: &str) -> Vec<Sample> {
    let rows = engine.scan(table, vec![]..vec![0xff; 3], false, usize::MAX).unwrap();
    rows.into_iter().map(|(key, value)| (name.to_owned(), key, value)).collect()
}

/// Starts a run of `delivery`, or returns the one that was started with this request id.
fn start_run(server: &RaftServer, request: &str) -> String {
    let arguments = format!(r#"{{"process":"delivery","inputs":{{"order":"A-1"}},"requestId":"{request}"}}"#);
    text(&server.ok("mira", "start_run", &arguments), "run.id")
}

fn claim(server: &RaftServer, run: &str) -> String {
    let arguments = format!(r#"{{"runId":"{run}","stepId":"order","requestId":"claim-{run}"}}"#);
    text(&server.ok("a1", "claim", &arguments), "token")
}

fn send_event(server: &RaftServer, run: &str) {
    let arguments =
        format!(r#"{{"runId":"{run}","name":"delivered","data":{{"by":"van"}},"requestId":"event-{run}"}}"#);
    server.ok("a1", "send_event", &arguments);
}

/// Completes the first step of a run that has got its event, and the pause after it.
fn finish(server: &RaftServer, run: &str) {
    let token = claim(server, run);
    let arguments = format!(r#"{{"token":"{token}","output":{{}},"summary":"Ordered.","requestId":"submit-{run}"}}"#);
    server.ok("a1", "submit", &arguments);
    server.advance(1);
    propose_to_shards(server, &Command::Shard(ShardCommand::Tick { run: None }));
    let view = server.ok("mira", "get_run", &format!(r#"{{"runId":"{run}"}}"#));
    assert_eq!(text(&view, "run.state"), "ended");
}

fn propose_to_shards(server: &RaftServer, command: &Command) {
    for shard in 0..2 {
        wait(server.groups.propose(GroupId::Shard(shard), command.clone())).unwrap().unwrap();
    }
}

/// One command of each kind.
fn node_commands() -> Vec<NodeCommand> {
    let node = |number: u8| Node { address: format!("n{number}:7000"), instance: [number; 16], zone: None };
    let all = [1, 2, 3];
    vec![
        NodeCommand::AddInitialNodes {
            nodes: [1, 2, 3].map(|number| (u64::from(number), node(number))).into(),
            replication_factor: 3,
            shards: [(0, all.into()), (1, all.into())].into(),
        },
        NodeCommand::Join(node(4)),
        NodeCommand::Update { node: 4, address: "n4:8000".to_owned(), zone: Some("a".to_owned()) },
        NodeCommand::SetPlacement { shard: 0, from: all.into(), to: [1, 2, 4].into() },
        NodeCommand::Drain { node: 2, by: "olga".to_owned(), catalog: all.into() },
        NodeCommand::Resume { node: 2 },
        NodeCommand::Drain { node: 3, by: "olga".to_owned(), catalog: all.into() },
        NodeCommand::Remove { node: 2 },
        NodeCommand::AddShards { from: 2, placement: vec![[1].into()] },
        NodeCommand::CreateJoinToken { expires_at: Timestamp(9) },
        NodeCommand::RaiseFeatureLevel { level: FeatureLevels::SERVED.newest, nodes: [1, 3, 4].into() },
        NodeCommand::RemoveChecked { node: 4, members: [1, 3, 4].into(), successor: Some(node(5)) },
        NodeCommand::SetKey { node: 5, key: [5; 32] },
        NodeCommand::RemoveFinally { node: 4 },
    ]
}

/// The commands about deletion and the clock. They leave a deleted file whose bytes are in the store of uploads.
fn write_deletion_samples(server: &RaftServer) {
    let (id, now) = (ShardedId { shard: 0, random: [8; 10] }, server.clock.now());
    let (file, [file_name, content_type, request]) = (FileId(id), ["a", "text/plain", "outside"].map(str::to_owned));
    let action = WriteAction::Upload { file, file_name, content_type, sha256: [8; 32], bytes: 1, chunks: 0 };
    let context = Settings::new("").write_context();
    let write = Write { caller: caller("a1"), request, fingerprint: [8; 32], context, evaluation: None, action };
    let id_status = RequestIdStatus::AtHome(Attempt { home: 0, number: 1000 });
    for command in [
        ShardCommand::Write { id_status, write: Box::new(write) },
        ShardCommand::DeleteFiles { files: vec![file] },
        ShardCommand::ForgetFiles { files: vec![file], until: Timestamp(0) },
        ShardCommand::ResetClock { to: now },
    ] {
        wait(server.groups.propose(GroupId::Shard(0), Command::Shard(command))).unwrap().unwrap();
    }
    let [org, by, reason] = ["demo", "olga", "Why."].map(|text| move || text.to_owned());
    let report = quorate_proto::settings::SettingsReport {
        build: "0.2.0 abc".to_owned(),
        digests: [("lease_s".to_owned(), [1; 32])].into(),
        stores: [("backup.url".to_owned(), None), ("upload_store".to_owned(), Some("id".to_owned()))].into(),
    };
    for command in [
        CatalogCommand::ReportRetention { node: 1, rules: rules() },
        CatalogCommand::ReportSettings { node: 1, report },
        CatalogCommand::AdoptRules(Box::new(InstallRules {
            org: org(),
            process: "old".to_owned(),
            number: 9,
            rules: RunRules::default(),
        })),
        CatalogCommand::PauseDeletion { org: org(), by: by(), reason: reason() },
        CatalogCommand::ResumeDeletion { org: org(), by: by(), now },
        CatalogCommand::CheckClock { previous: Some(now), now: Timestamp::MAX, jumped_from: Some(now) },
        CatalogCommand::RecordErasure {
            org: org(),
            by: by(),
            process: "old".to_owned(),
            run: RunId(id),
            reason: reason(),
        },
        CatalogCommand::ResetClock { to: now },
    ] {
        server.catalog(command);
    }
}

/// Only an upgrade starts to index old runs, and to add digests to the ids of notifications. So the rows for that are put in.
fn write_name_and_reindex_samples(server: &RaftServer) {
    let [org, id, name, address] = ["demo", "mira", "Mira Lee", "mira@example.com"].map(str::to_owned);
    server.catalog(CatalogCommand::NamePerson { org, id, name: Some(name), address: Some(address) });
    server.catalog(CatalogCommand::ReserveChange);
    wait(server.api.remember_person(&caller("mira"), None)).unwrap();
    let key = quorate_statemachine::shard::keys::Key::Reindex.encode();
    let keys = key.clone()..vec![0x20];
    let rows = vec![quorate_proto::StateRow { key, value: vec![0x20] }];
    wait(server.groups.propose(GroupId::Shard(0), Command::ReplaceRows { keys, rows })).unwrap().unwrap();
    let key = quorate_statemachine::shard::keys::Key::CallBackfill.encode();
    let keys = key.clone()..vec![key[0] + 1];
    let rows = vec![quorate_proto::StateRow { key, value: vec![0x2b] }];
    wait(server.groups.propose(GroupId::Shard(0), Command::ReplaceRows { keys, rows })).unwrap().unwrap();
    let run = RunId(quorate_proto::ShardedId { shard: 0, random: [7; 10] });
    let key = quorate_statemachine::shard::keys::Key::ErasedRun { run }.encode();
    let keys = key.clone()..vec![key[0] + 1];
    let rows = vec![quorate_proto::StateRow { key, value: Vec::new() }];
    wait(server.groups.propose(GroupId::Shard(0), Command::ReplaceRows { keys, rows })).unwrap().unwrap();
    let key = quorate_statemachine::shard::keys::Key::OutboxDigestsFrom.encode();
    let keys = key.clone()..vec![key[0] + 1];
    let rows = vec![quorate_proto::StateRow { key, value: vec![1] }];
    wait(server.groups.propose(GroupId::Shard(0), Command::ReplaceRows { keys, rows })).unwrap().unwrap();
}

/// A claim with another limit than the default, and an operator's escalation.
fn write_lease_samples(server: &RaftServer, run: &str) {
    let settings = Settings { repeated_leases: 1, ..Settings::new("") };
    let api = Api::new(Arc::clone(&server.groups) as _, settings, Arc::clone(&server.clock));
    for request in ["first", "again"] {
        server.advance(10);
        let arguments = format!(r#"{{"runId":"{run}","stepId":"order","requestId":"{request}"}}"#);
        assert_eq!(wait(api.call(&caller("a1"), "claim", arguments)).unwrap().code(), "ok");
    }
    let (id, [step, note]) = (ChangeId { request: [6; 16], body: [6; 16] }, ["order", "Why."].map(str::to_owned));
    wait(api.escalate_step(&caller("olga"), id, run.parse().unwrap(), step, note)).unwrap();
}

/// Leaves the step paused, with an attached file.
fn write_give_back_samples(server: &RaftServer, run: &str) {
    let call = |tool: &str, arguments: String| {
        assert_eq!(wait(server.api.call(&caller("a1"), tool, arguments)).unwrap().code(), "ok", "{tool}");
    };
    let claim = |n: u8| {
        let arguments = format!(r#"{{"runId":"{run}","stepId":"order","requestId":"hold{n}"}}"#);
        text(&server.ok("a1", "claim", &arguments), "token")
    };
    let give_back = |n: u8, seconds: u32| {
        let arguments = format!(r#""note":"Later.","pauseSeconds":{seconds},"requestId":"back{n}""#);
        call("quorate_give_back", format!(r#"{{"token":"{}",{arguments}}}"#, claim(n)));
    };
    let repair = |n: u8, action| {
        let id = ChangeId { request: [n; 16], body: [n; 16] };
        wait(server.api.repair_run(&caller("olga"), id, run.parse().unwrap(), action)).unwrap();
    };
    let (id, why) = (run.parse().unwrap(), || "Why.".to_owned());
    let (token, file) = (claim(0), super::retention::upload(server, 77));
    let report = r#""model":"m","tools":[{"name":"t","calls":2}],"turns":3,"inputTokens":4,"outputTokens":5"#;
    call("quorate_report", format!(r#"{{"token":"{token}",{report},"files":["{file}"],"requestId":"report"}}"#));
    repair(
        20,
        WriteAction::EndClaim { run: id, step: "order".to_owned(), holder: Some("a1".to_owned()), reason: why() },
    );
    let late =
        format!(r#""output":{{}},"evidence":[{{"kind":"file","ref":"{file}"}}],"summary":"s","requestId":"late""#);
    assert_eq!(server.refused("a1", "submit", &format!(r#"{{"token":"{token}",{late}}}"#)).0, "stale");
    call("escalate", format!(r#"{{"token":"{}","note":"Down.","requestId":"down"}}"#, claim(1)));
    repair(21, WriteAction::ReturnByOperator { item: WorkItemId { run: id, number: 1 }, note: why() });
    give_back(2, 60);
    server.advance(1);
    give_back(3, 86_400);
}

/// Moves the request id of an upload to the shard of a run. The file is deleted, but the new home has not freed the id yet.
fn write_move_samples(server: &RaftServer) {
    let run = RunId(ShardedId { shard: 1, random: [9; 10] });
    let id = (0..100).map(|n| format!("{run}:{n}")).find(|id| home_shard("demo", id, server.groups.shards()) == 0);
    let upload = format!(
        r#"{{"fileName":"f","contentType":"text/plain","contentBase64":"AAEC","requestId":"{}"}}"#,
        id.unwrap()
    );
    let file = text(&server.ok("a1", "upload", &upload), "id").parse().unwrap();
    let row = HomeMove::default();
    wait(crate::jobs::homes::move_homes(&*server.groups, row, row.pending(2).unwrap())).unwrap();
    propose_to_shards(server, &Command::Shard(ShardCommand::DeleteFiles { files: vec![file] }));
    propose_to_shards(server, &Command::Shard(ShardCommand::Homes(HomesCommand::ForgetFreed(Vec::new()))));
}

/// Repairs a run that mira has started, and whose first work item is open. Retires the first version of `old`.
fn write_repair_samples(server: &RaftServer, run: RunId) {
    let [org, by, reason] = ["demo", "olga", "Why."].map(|text| move || text.to_owned());
    let (person, deputy) = (Assigned::Person("fin@example.com".to_owned()), Assigned::Group("g_ops".to_owned()));
    let reassign = Reassign { item: WorkItemId { run, number: 1 }, to: person.clone(), reason: reason(), announced: 2 };
    for (number, who, action) in [
        (1, "olga", WriteAction::Reassign(Box::new(reassign))),
        (2, "mira", WriteAction::RequestStop { run, reason: reason() }),
        (3, "olga", WriteAction::DeclineStop { run, reason: reason() }),
        (4, "mira", WriteAction::RequestStop { run, reason: reason() }),
    ] {
        let id = ChangeId { request: [number; 16], body: [number; 16] };
        wait(server.api.repair_run(&caller(who), id, run, action)).unwrap();
    }
    let absence = Some(Absence { deputy: deputy.clone(), since: Timestamp(0), until: Some(Timestamp::MAX) });
    server.catalog(CatalogCommand::SetDeputy { org: org(), by: by(), person: person.clone(), absence });
    propose_to_shards(server, &Command::Shard(ShardCommand::HandOver { org: org(), person, deputy }));
    server.publish(&simple("old").replace("Body.", "Newer."));
    let process = "old".to_owned();
    server.catalog(CatalogCommand::RetireVersion { org: org(), process, version: 1, retired: true, by: by() });
}

fn write_agent_key_samples(server: &RaftServer) {
    let [org, by] = ["demo", "olga"].map(|text| move || text.to_owned());
    for id in ["kept", "revoked"] {
        let processes = [("old".to_owned(), ["a".to_owned()].into())].into();
        let key = Box::new(AgentKey { id: id.to_owned(), name: "worker".to_owned(), processes, ..AgentKey::default() });
        server.catalog(CatalogCommand::CreateAgentKey { org: org(), by: by(), key, hash: [5; 32] });
    }
    server.catalog(CatalogCommand::RevokeAgentKey { org: org(), by: by(), key: "revoked".to_owned() });
    server.catalog(CatalogCommand::RecordKeyUse { keys: ["kept".to_owned()].into() });
}

/// A run has its reader rows, and a second backfill has not begun.
fn write_access_samples(server: &RaftServer) {
    for (round, is_restricted) in [true, false, true].into_iter().enumerate() {
        propose_to_shards(server, &Command::Shard(ShardCommand::Tick { run: None }));
        // It has the last tick, which would end a backfill.
        if round == 2 {
            write_follow_up_samples(server);
            super::trust::write_samples(server);
            write_gate_samples(server);
            super::tool_calls::write_samples(server);
            super::webhooks::write_samples_of_options(server);
        }
        super::restricted::restrict(server, "supplier-onboarding", is_restricted);
    }
}

/// One run has an open question, another was approved as one of several, and a draft is suggested.
fn write_take_samples(server: &RaftServer) {
    server.publish("---\nname: taken\ndescription: d\nsteps: [{ id: a, agent: Do. }, { id: b, agent: Do. }, { id: z, finish: z }]\n---\n");
    server.ok("mira", "start_run", r#"{"process":"taken","inputs":{},"requestId":"taken"}"#);
    let (agent, filter) = (super::server::caller("a1"), r#""processes":["taken"]"#);
    let mut answer = wait(server.api.call(&agent, "quorate_take", format!(r#"{{{filter},"requestId":"take"}}"#)));
    for step in ["a", "b"] {
        let token = text(&super::server::value(&answer.unwrap()), "data.claim.token");
        let work = format!(
            r#"{{"token":"{token}","output":{{}},"summary":"s","take":{{{filter}}},"requestId":"take-{step}"}}"#
        );
        answer = wait(server.api.call(&agent, "quorate_submit", work));
    }
}

fn write_follow_up_samples(server: &RaftServer) {
    use quorate_proto::comment::{Comment, Question};
    use quorate_proto::shard::{Decide, Decision};

    let source = "---\nname: asked\ndescription: d\nsteps: [{ id: ok, approve: Is it right?, person: initiator }, { id: z, finish: z }]\n---\n";
    server.publish(source);
    for number in [31, 32] {
        let view = server.ok(
            "mira",
            "start_run",
            &format!(r#"{{"process":"asked","inputs":{{}},"requestId":"asked-{number}"}}"#),
        );
        let run = text(&view, "run.id").parse().unwrap();
        let action = if number == 31 {
            let question =
                Some(Question { item: 1, to: quorate_proto::Assigned::Person("kim@example.com".to_owned()) });
            WriteAction::Comment { run, comment: Box::new(Comment { text: "Why?".to_owned(), file: None, question }) }
        } else {
            let (work_item, snapshot) = (text(&view, "workItems.0.id"), text(&view, "workItems.0.snapshot"));
            WriteAction::Decide(Box::new(Decide {
                run,
                work_item,
                snapshot,
                decision: Decision::ApprovedAmong { count: 2 },
            }))
        };
        let id = ChangeId { request: [number; 16], body: [number; 16] };
        wait(server.api.repair_run(&caller("mira"), id, run, action)).unwrap();
    }
    let [org, process, by] = ["demo", "asked", "mira"].map(str::to_owned);
    server.catalog(CatalogCommand::Suggest { org, process, by, source: Some(source.to_owned()) });
}

fn write_draft_samples(server: &RaftServer) {
    let CatalogCommand::ImportDraft(draft) = quorate_testing::drafts::import_draft() else { panic!("no draft") };
    let text = "tools: { a: {} }".to_owned();
    let suggested = SuggestedFiles { source: draft.source.clone(), bindings: SuggestedBindings::Text(text.clone()) };
    let [org, process, by] = ["demo", "p", "mira"].map(str::to_owned);
    server.catalog(CatalogCommand::SuggestWithBindings { org, process, by, suggested: Box::new(suggested) });
    server.catalog(CatalogCommand::ImportWithBindings { draft, bindings: DraftBindings { text, seen_number: 0 } });
}

/// A run has passed one gate and is blocked at another. A review of the gates has not begun, and a change waits for a second person.
fn write_gate_samples(server: &RaftServer) {
    server.publish(&DELIVERY.replace("name: delivery", "name: gated"));
    let mut set = SetBindings { org: "demo".to_owned(), process: "gated".to_owned(), ..SetBindings::default() };
    let bind = |set: &SetBindings| {
        server.catalog(CatalogCommand::SetBindings(Box::new(set.clone())));
        wait(server.api.spread_rules("demo", "gated")).unwrap();
    };
    let need = |value: &str| {
        let comparison =
            Comparison { path: "inputs.order".to_owned(), relation: Relation::Equals, value: value.into() };
        vec![Need {
            approval: "ok".to_owned(),
            formerly: vec!["sign".to_owned()],
            condition: Condition(vec![comparison]),
        }]
    };
    set.bindings.rules.controls.gates.insert("order".to_owned(), need("B"));
    bind(&set);
    let started = server.ok("mira", "start_run", r#"{"process":"gated","inputs":{"order":"A"},"requestId":"gated"}"#);
    let (run, reader) = (text(&started, "run.id").parse().unwrap(), Box::new(Principal::Identity(caller("mira").id)));
    let (id, reason) = (ChangeId { request: [30; 16], body: [30; 16] }, "Why.".to_owned());
    wait(server.api.repair_run(&caller("olga"), id, run, WriteAction::RemoveReader { run, reader, reason })).unwrap();
    wait(server.api.note(&caller("olga"), "gated", "runs_exported", vec!["runs: 1".to_owned()])).unwrap();
    let [org, by, person] = ["demo", "olga", "mira"].map(str::to_owned);
    server.catalog(CatalogCommand::EndSessions { org, by, person });
    set.bindings.rules.controls.gates.insert("order".to_owned(), need("A"));
    bind(&set);
    propose_to_shards(server, &Command::Shard(ShardCommand::Tick { run: None }));
    set.bindings.rules.controls.gates.insert("done".to_owned(), need("B"));
    bind(&set);
    server.catalog(CatalogCommand::ProposeBindings { set: Box::new(set), is_owner: true });
    let notice = Notification {
        kind: crate::jobs::notices::WEAKER_RULES.to_owned(),
        at: Timestamp(0),
        org: "demo".to_owned(),
        run: RunId(ShardedId { shard: 0, random: [0; 10] }),
        process: "gated".to_owned(),
        step: String::new(),
        groups: Vec::new(),
        people: vec!["hana@example.com".to_owned()],
        details: agentprocess::json::Object::new().into(),
    };
    propose_to_shards(server, &Command::Shard(ShardCommand::Tell(Box::new(notice))));
}

/// A restore writes these rows without a log, so entries stand in for it.
fn write_restore_samples(server: &RaftServer) {
    use quorate_proto::webhooks::{WebhookCommand, WebhookId};
    use quorate_proto::{StateRow, codec};
    use quorate_statemachine::catalog::{held::RestoreRow, keys::Key as CatalogKey};
    use quorate_statemachine::shard::keys::Key;
    use quorate_statemachine::shard::restored::{Doubt, Doubts};
    use quorate_statemachine::undone::{Repeat, UndoneItem, UndoneKind};

    let propose = |group, command| drop(wait(server.api.groups().propose(group, command)).unwrap());
    let put = |group, key: Vec<u8>, value| {
        let keys = key.clone()..[key.as_slice(), &[0]].concat();
        propose(group, Command::ReplaceRows { keys, rows: vec![StateRow { key, value }] });
    };
    let (run, org) = (RunId(ShardedId { shard: 0, random: [9; 10] }), "demo".to_owned());
    let steps = [("pay".to_owned(), Doubt { note: "Check.".to_owned(), is_shown: true })].into();
    let doubts = codec::encode(&Doubts { steps, skipped_webhooks: ["erp".to_owned()].into() });
    put(GROUPS[1], Key::Doubts { run }.encode(), doubts.clone());
    put(GROUPS[1], Key::LostRun { org: org.clone(), request: [9; 16] }.encode(), doubts);
    let row = RestoreRow {
        ancestors: vec!["c1".to_owned()],
        counts: [(UndoneKind::Message, 1)].into(),
        ..RestoreRow::default()
    };
    put(GROUPS[0], CatalogKey::Restore.encode(), codec::encode(&row));
    let (url, stored) = ("s3://backup".to_owned(), [("catalog".to_owned(), (7, row.at))].into());
    let (key, source) =
        quorate_statemachine::catalog::held::SourceRow { url, cluster: "c1".to_owned(), stored }.encode();
    put(GROUPS[0], key, source);
    let item = UndoneItem::new(UndoneKind::Message, &org, "gated", "Sent.".to_owned());
    let item = UndoneItem { run: Some(run), repeat: Some(Repeat::RunEnd { webhook: "erp".to_owned() }), ..item };
    put(GROUPS[0], CatalogKey::Undone(1).encode(), codec::encode(&item));
    put(GROUPS[0], CatalogKey::LimitsRestored(&org, "gated").encode(), codec::encode(&row.at));
    let (webhook, command) = (WebhookId::new(&org, "gated", "erp"), Box::new(WebhookCommand::SkipEnd { run }));
    propose(GROUPS[1], Command::Shard(ShardCommand::Webhook { webhook, command }));
    let used = quorate_proto::stores::StoreChange::Use { url: "s3://backup".to_owned(), mark: "5f".to_owned() };
    let change = Box::new(quorate_proto::codec::Named(used));
    propose(
        GROUPS[0],
        Command::Catalog(CatalogCommand::ChangeStores { org: String::new(), by: String::new(), change }),
    );
    propose(GROUPS[0], Command::Catalog(CatalogCommand::SkipUndone { org, by: "olga".to_owned(), items: [1].into() }));
}

/// Writes rows and log entries. Kinds that the data folders in `tests/released/` lack must be among them.
fn write_samples() {
    let (engine, server) = start(&[], 0);
    // First, since it expects no other process and no other work.
    run_supplier_process(&server);
    super::run_keys::write_samples(&server);
    super::input_files::write_samples(&server);
    super::four_eyes::write_samples(&server);
    super::schedules::write_samples(&server);
    super::webhooks::write_samples(&server);
    write_take_samples(&server);
    write_draft_samples(&server);
    server.publish(&DELIVERY.replace("due: 1h", &format!("due: 1h\n    workflow: {WORKFLOW}")));
    let ended = start_run(&server, "ended");
    send_event(&server, &ended);
    finish(&server, &ended);
    let ready = start_run(&server, "ready");
    send_event(&server, &ready);
    write_give_back_samples(&server, &ready);
    let claimed = start_run(&server, "claimed");
    let escalated = claim(&server, &start_run(&server, "escalated"));
    server.ok("a1", "escalate", &format!(r#"{{"token":"{escalated}","note":"Stuck.","requestId":"escalate"}}"#));
    let cancelled = start_run(&server, "cancelled");
    write_lease_samples(&server, &cancelled);
    // The cancelled run then has an uncounted change.
    super::figures::count_all(&server);
    server.ok("olga", "cancel", &format!(r#"{{"runId":"{cancelled}","reason":"r","requestId":"cancel"}}"#));
    // Then the open steps are overdue, and there are notifications.
    server.advance(60);
    propose_to_shards(&server, &Command::Shard(ShardCommand::Tick { run: None }));
    claim(&server, &claimed);

    let file = FileId(ShardedId { shard: 0, random: [7; 10] });
    propose_to_shards(
        &server,
        &Command::Shard(ShardCommand::StoreChunk { file, index: 0, bytes: b"incomplete".to_vec() }),
    );
    propose_to_shards(&server, &Command::Shard(ShardCommand::OutboxSent { sequences: vec![1] }));
    propose_to_shards(&server, &Command::ComputeDigest);
    let (runs, requests) = (vec![cancelled.parse().unwrap()], Vec::new());
    for command in [
        ShardCommand::DeleteRuns { runs: runs.clone(), ended_for: Span(u64::MAX) },
        ShardCommand::ReleaseRequests { requests },
        ShardCommand::EraseRuns { runs },
        ShardCommand::DeleteFiles { files: vec![file] },
    ] {
        propose_to_shards(&server, &Command::Shard(command));
    }

    write_deletion_samples(&server);
    write_move_samples(&server);
    server.publish(&simple("old"));
    write_repair_samples(&server, start_run(&server, "escalated").parse().unwrap());
    let (org, by) = (|| "demo".to_owned(), || "olga".to_owned());
    let roles = [("finance-approver".to_owned(), "g_ops".to_owned())].into();
    let process = "supplier-onboarding".to_owned();
    server.catalog(CatalogCommand::MapRoles { org: org(), process, version: 1, roles, by: by() });
    let retire = CatalogCommand::Retire { org: org(), process: "old".to_owned(), retired: true, by: by() };
    server.catalog(CatalogCommand::Once {
        id: ChangeId { request: [7; 16], body: [8; 16] },
        command: Box::new(retire),
        client: ClientInfo::default(),
    });
    write_access_samples(&server);
    for command in node_commands() {
        server.catalog(CatalogCommand::NodeByOperator { org: org(), by: by(), command });
    }
    for change in
        [KeyChange::Rotate { secret: [2; 32] }, KeyChange::Rotate { secret: [3; 32] }, KeyChange::Withdraw { key: 2 }]
    {
        server.catalog(CatalogCommand::ChangeKeys { org: org(), by: by(), change });
    }
    write_agent_key_samples(&server);
    write_restore_samples(&server);
    write_name_and_reindex_samples(&server);
    super::money::write_recount(&server);
    super::questions::write_late_use(&server, &ended);
    let samples: Vec<_> = TABLES.into_iter().flat_map(|(table, name)| all_rows(&engine, table, name)).collect();
    write("store", &samples);
}

#[test]
fn the_data_of_each_feature_level_can_be_read() {
    let runtime = Runtime::new().unwrap();
    let _entered = runtime.enter();
    write_samples();
    for level in levels() {
        let rows = read(level, "store");
        check_runs(level, &rows);
        check_state(level, &rows);
    }
}

/// The runs continue where they were.
fn check_runs(level: u32, rows: &[Sample]) {
    let (_, server) = start(rows, 2);
    wait(server.groups.raise_groups()).unwrap();
    let supplier = server.ok("olga", "list_runs", r#"{"process":"supplier-onboarding"}"#);
    assert_eq!(text(&supplier, "items.0.state"), "ended");
    let runs = server.ok("mira", "list_runs", r#"{"process":"delivery"}"#);
    let mut states = [0, 1, 2, 3, 4].map(|position| text(&runs, &format!("items.{position}.state")));
    states.sort();
    assert_eq!(states, ["active", "active", "cancelled", "ended", "waiting"]);
    let run = start_run(&server, "ready");
    finish(&server, &run);
    // The process of the first level has no workflow.
    let has_workflows = level > 1;
    let claim = server.ok("a1", "claim", &format!(r#"{{"runId":"{run}","stepId":"order","requestId":"claim-{run}"}}"#));
    assert_eq!(claim.to_string().contains(WORKFLOW), has_workflows);
}

/// The log leads to the same state. Otherwise, replicas of two releases would differ.
fn check_state(level: u32, rows: &[Sample]) {
    let applied = GROUPS.map(|group| MetaKey::Applied(group).encode());
    let (state, log): (Vec<_>, Vec<_>) = rows.iter().cloned().partition(|(table, ..)| table == "state");
    let log: Vec<_> = log.into_iter().filter(|(_, key, _)| !applied.contains(key)).collect();
    let (engine, server) = start(&log, 2);
    for group in GROUPS {
        wait(server.groups.state_at_any_level(group)).unwrap();
    }
    let computed = all_rows(&engine, Table::State, "state");
    let differing =
        computed.iter().find(|row| !state.contains(row)).or(state.iter().find(|row| !computed.contains(row)));
    if let Some((_, key, _)) = differing {
        let key = key.escape_ascii();
        panic!("the row {key} differs from that of feature level {level}: see docs/reference/compatibility.md");
    }
}
