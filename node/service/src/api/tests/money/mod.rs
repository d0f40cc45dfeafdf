//! A company's payment policy: amounts, tiers, the calendar, changed limits, and what an approver knows of the limits.

mod amended_branches;
mod amended_items;
mod amendments;
mod amounts;
mod changes;
mod context;
mod definitions;
mod foresight;
mod periods;
mod tiers;

use agentprocess::time::Timestamp;
use quorate_proto::actions::ActionsOf;
use quorate_proto::bindings::InstallRules;
use quorate_proto::forecast::LimitFinding;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Caller, Command, Grant, GroupId, WorkItemId};
use quorate_raft::memory::MemoryGroups;

use super::action_limits::assert_has;
use super::server::{TestGroups, TestServer, at, caller, text, wait};
use super::tool_calls::{Refund, read_bindings_of};

const PROCESS: &str = "---
name: refund
description: d
inputs: { amount: number }
steps:
  - { id: assess, agent: Assess., next: [{ to: director, when: huge }, { to: ok, when: large }, { to: pay, when: small }] }
  - { id: director, approve: Pay so much?, person: finance-approver, on_reject: assess, next: ok }
  - { id: ok, approve: Pay it?, person: finance-approver, on_reject: assess, next: pay }
  - { id: pay, agent: Pay. }
  - { id: done, finish: paid }
---
";
const CENTS: &str =
    "amount: { at: /amount, currency: /currency, minor_units: true }, success: { text: { not_equals: declined } }";
const TIERS: &str =
    "approvals: { ok: { above: { EUR: 100, JPY: 15000 } }, director: { above: { EUR: 10000, JPY: 1500000 } } }";
const BEGINS: &str = "begins";

/// Starts runs of one process, whose rule can change between them.
struct Company<'a, G: TestGroups = MemoryGroups> {
    server: &'a TestServer<G>,
    bindings: String,
    runs: u32,
}

fn bindings(rule: &str) -> String {
    format!("actions: {{ shop/refund: {{ proposed_in: assess, made_in: pay, {rule} }} }}\n")
}

fn with_limits(limits: &str) -> String {
    format!("{CENTS}, {TIERS}, limits: {{ {limits} }}")
}

fn money(amount: impl std::fmt::Display, currency: &str) -> String {
    format!(r#"{{"amount":{amount},"currency":"{currency}"}}"#)
}

fn invoice(euros: u32, number: &str) -> String {
    format!(r#"{{"amount":{euros}00,"currency":"eur","supplier":7,"invoice":"{number}"}}"#)
}

/// She approves, and is in the group that gets the questions of limits.
fn treasurer(name: &str) -> Caller {
    Caller { groups: ["g_finance", "g_ops"].map(str::to_owned).into(), ..caller(name) }
}

fn go_to(server: &TestServer, time: &str) {
    let ms = Timestamp::parse(time).unwrap().0 - server.clock.now().0;
    server.advance(u64::try_from(ms / 60_000).unwrap());
}

impl<'a, G: TestGroups> Company<'a, G> {
    fn new(server: &'a TestServer<G>, rule: &str) -> Self {
        server.publish(PROCESS);
        Self { server, bindings: bindings(rule), runs: 0 }
    }

    /// The request is always for 480, whatever the agent makes of it.
    fn start(&mut self) -> Refund<'a, G> {
        self.runs += 1;
        let start = format!(r#""inputs":{{"amount":480}},"requestId":"policy-{}""#, self.runs);
        let mut run = Refund::start(self.server, PROCESS, &self.bindings, &start);
        run.agent.grant(Grant::Actions);
        run
    }

    fn at(&mut self, route: &str, call: &str) -> Refund<'a, G> {
        let run = self.start();
        run.assess(&[call], route);
        run
    }

    /// The shortest route that the server lets these calls take.
    fn route_of(&mut self, calls: &[String]) -> &'static str {
        let run = self.start();
        let claim = run.claim("assess");
        for call in calls {
            run.propose(&claim, call);
        }
        ["pay", "ok", "director"].into_iter().find(|route| run.route(&claim, route).is_empty()).unwrap()
    }

    /// Without an approval. Returns what stops the call, or [`BEGINS`].
    fn pay(&mut self, call: &str) -> String {
        self.at("pay", call).attempt("done")
    }
}

impl<G: TestGroups> Refund<'_, G> {
    fn findings(&self, reader: &Caller) -> Vec<LimitFinding> {
        let item: WorkItemId = text(&self.item(), "id").parse().unwrap();
        let view = wait(self.server.api.stored_actions(reader, ActionsOf { run: item.run, item: Some(item.number) }));
        view.unwrap().get("limits").map_or_default(|limits| serde_json::from_str(&limits.to_string()).unwrap())
    }

    /// As on a page that has shown these findings. Returns why it is refused.
    fn approve_with(&self, approver: &Caller, findings: &[LimitFinding]) -> String {
        let mut approver = approver.clone();
        approver.saw(&findings.iter().filter_map(|finding| finding.seen.clone()).collect::<Vec<_>>().join(","));
        at(&self.approve_as(&approver), "error.message").map_or_default(ToString::to_string)
    }

    #[track_caller]
    fn read_and_approve(&self, name: &str) {
        assert_eq!(self.approve_with(&treasurer(name), &self.findings(&treasurer(name))), "");
    }
}

pub(super) fn write_samples<G: TestGroups>(server: &TestServer<G>) {
    let mut company = Company::new(server, &with_limits("invoice: { once_for: /invoice }"));
    assert_eq!(company.pay(&invoice(48, "R/27/001")), BEGINS);
    let month = "month: { at_most: { EUR: 50 }, per: month, zone: Asia/Tokyo, when_full: refuse }";
    company.bindings = bindings(&with_limits(&format!("invoice: {{ once_for: /invoice }}, {month}")));
    let repeat = company.at("ok", &invoice(48, "R/27/1"));
    repeat.read_and_approve("kim");
    assert_has(&repeat.attempt("done"), "€48.00 are used");
    amendments::write_samples(&mut company);
}

/// A shard that has got a new limit before the others.
pub(super) fn write_recount<G: TestGroups>(server: &TestServer<G>) {
    let rules =
        read_bindings_of(PROCESS, &bindings(&with_limits("invoice: { once_for: /invoice }"))).unwrap().bindings.rules;
    let install = InstallRules { org: "demo".to_owned(), process: "policy".to_owned(), number: 1, rules };
    let command = Command::Shard(ShardCommand::InstallRules(Box::new(install)));
    wait(server.groups.propose(GroupId::Shard(0), command)).unwrap().unwrap();
}
