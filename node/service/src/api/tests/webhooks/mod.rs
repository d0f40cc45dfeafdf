//! Inbound and outbound webhooks.

mod inbound;
mod modes;
mod outbound;

use std::sync::Arc;

use quorate_env::live::Live;
use quorate_model::admin::WebhookStatus;
use quorate_proto::bindings::{Bindings, InboundAction, InboundWebhook, Occasion, OutboundWebhook, Signature};
use quorate_proto::catalog::{CatalogCommand, SetBindings};
use quorate_proto::inbound::{InboundMode, InboundModes, InboundOptions, Scheme};
use quorate_proto::shard::ShardCommand;
use quorate_proto::webhooks::{DeliveryResult, InboundDelivery, WebhookCommand, WebhookId};
use quorate_proto::{Command, GroupId, RunId};
use quorate_raft::groups::Groups as _;
use quorate_raft::memory::MemoryGroups;
use quorate_service::organization::{Organization, Secret};

use super::server::{TestGroups, TestServer, test_clock, text, wait};

const SECRET: &str = "a secret of enough bytes for a test";
const WAIT: &str = "{ id: a, wait_for: paid, timeout: 1h }, ";

/// Has the process `p`, with these steps before its end.
fn server(shards: u16, steps: &str, bindings: Bindings) -> TestServer {
    let clock = Arc::new(test_clock());
    let mut server = TestServer::over(Arc::new(MemoryGroups::new(shards, Arc::clone(&clock))), clock);
    let mut foreign = Secret::new(SECRET);
    foreign.processes = Some(["other".to_owned()].into());
    let secrets = [("s".to_owned(), Secret::new(SECRET)), ("foreign".to_owned(), foreign)];
    let organization = Organization { secrets: secrets.into(), ..Organization::default() };
    let organizations = Live::fixed([("demo".to_owned(), organization)].into());
    server.api = Arc::new(Arc::into_inner(server.api).unwrap().with_organizations(organizations));
    server.publish(&format!(
        "---\nname: p\ndescription: d\ninputs: {{ invoice: string, amount: {{ type: number, optional: true }} }}\n\
         steps: [{steps}{{ id: z, finish: done }}]\n---\nBody.\n"
    ));
    bind(&server, bindings);
    server
}

fn bind(server: &TestServer, bindings: Bindings) {
    bind_process(server, "p", bindings);
}

fn bind_process<G: TestGroups>(server: &TestServer<G>, name: &str, bindings: Bindings) {
    let [org, process, by] = ["demo", name, "olga"].map(str::to_owned);
    let set = SetBindings { org, process, by, bindings, ..SetBindings::default() };
    server.catalog(CatalogCommand::SetBindings(Box::new(set)));
    wait(server.api.spread_rules("demo", name)).unwrap();
}

fn status(server: &TestServer) -> WebhookStatus {
    wait(server.api.webhook_status("demo", "p")).unwrap()
}

fn propose(server: &TestServer, run: RunId, command: ShardCommand) {
    wait(server.groups.propose(GroupId::Shard(run.0.shard), Command::Shard(command))).unwrap().unwrap();
}

/// Erases an ended run, and checks that no row has its id or the text.
fn erase(server: &TestServer, run: RunId, text: &str) {
    super::figures::count_all(server);
    propose(server, run, ShardCommand::DeleteRuns { runs: vec![run], ended_for: agentprocess::time::Span(0) });
    propose(server, run, ShardCommand::EraseRuns { runs: vec![run] });
    for shard in server.groups.shards().groups() {
        // The rows after those of webhooks have figures, with a cursor that names a run.
        for (key, value) in server.groups.store(shard).rows().filter(|(key, _)| key[0] < 0xA0) {
            let row = [key, value].concat();
            let has = |bytes: &[u8]| row.windows(bytes.len()).any(|part| part == bytes);
            assert!(!has(&run.0.random) && !has(text.as_bytes()), "{}", row.escape_ascii());
        }
    }
}

/// Each kind of row and command, for the samples of a feature level.
pub(super) fn write_samples<G: TestGroups>(server: &TestServer<G>) {
    server.publish("---\nname: hooked\ndescription: d\nsteps: [{ id: z, finish: done }]\n---\nBody.\n");
    let mut bindings = Bindings::default();
    for name in ["sent", "failed", "dropped"] {
        let url = "https://erp.example".to_owned();
        let webhook = OutboundWebhook { url, secret: "s".to_owned(), on: [Occasion::RunEnded].into() };
        bindings.rules.outbound.insert(name.to_owned(), webhook);
    }
    bind_process(server, "hooked", bindings);
    let started = server.ok("a1", "start_run", r#"{"process":"hooked","inputs":{},"requestId":"hooked"}"#);
    let run: RunId = text(&started, "run.id").parse().unwrap();
    let result = DeliveryResult::Accepted;
    let delivery =
        InboundDelivery { at: server.clock.now(), result, id: Some("1".to_owned()), run: Some(run), reason: None };
    for (name, command) in [
        ("sent", WebhookCommand::Attempted { sent: vec![0], failed: Vec::new() }),
        ("failed", WebhookCommand::Attempted { sent: Vec::new(), failed: vec![(0, "no response".to_owned())] }),
        ("failed", WebhookCommand::Retry),
        ("dropped", WebhookCommand::Discard { messages: vec![0] }),
        ("new", WebhookCommand::Received { delivery, bound: vec!["new".to_owned()] }),
    ] {
        let webhook = WebhookId::new("demo", "hooked", name);
        wait(server.api.change_webhook(GroupId::Shard(run.0.shard), &webhook, command)).unwrap();
    }
}

pub(super) fn write_samples_of_options<G: TestGroups>(server: &TestServer<G>) {
    server.publish("---\nname: filtered\ndescription: d\nsteps: [{ id: z, finish: done }]\n---\nBody.\n");
    let mut bindings = Bindings::default();
    for (name, signature) in
        [("a", Signature::Preset("stripe".to_owned())), ("b", Signature::Scheme(Box::<Scheme>::default()))]
    {
        let options = InboundOptions { each: Some("/events".to_owned()), ..InboundOptions::default() };
        let webhook = InboundWebhook {
            secret: "s".to_owned(),
            signature,
            action: InboundAction::Start,
            fields: [].into(),
            options,
            modes: InboundModes::default(),
        };
        bindings.inbound.insert(name.to_owned(), webhook);
    }
    let modes = InboundModes { fixed: Some(InboundMode::Live), tests_are_live: true };
    bindings.inbound.insert("c".to_owned(), InboundWebhook { modes, ..bindings.inbound["a"].clone() });
    bind_process(server, "filtered", bindings);
    for result in [DeliveryResult::Ignored, DeliveryResult::Refused] {
        let command = WebhookCommand::Count { result, count: 5 };
        wait(server.api.change_webhook(GroupId::Shard(0), &WebhookId::new("demo", "filtered", "a"), command)).unwrap();
    }
}
