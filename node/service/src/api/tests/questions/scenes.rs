//! Brings a run to each kind of question. Mira has requested it.

use agentprocess::json::Value;
use quorate_proto::question::QuestionKind;
use quorate_proto::shard::ShardCommand;
use quorate_proto::{Caller, Command, Grant, GroupId, RunId};
use quorate_raft::groups::Groups as _;
use quorate_raft::memory::MemoryGroups;
use quorate_testing::bindings::TRUSTED_REQUESTER;

use super::ways::Way;
use crate::api::tests::action_calls::{SEND, approved};
use crate::api::tests::actions::{ABOVE_100, amount, rule};
use crate::api::tests::intent_records::Store;
use crate::api::tests::restored::{backup, restore};
use crate::api::tests::server::{TestServer, at, caller, text, wait};
use crate::api::tests::tool_calls::{Refund, refusal};

pub(super) type Run<'a> = Refund<'a, MemoryGroups>;

const PROCESS: &str = "---
name: refund
description: d
inputs: { order: string }
steps:
  - { id: assess, agent: Assess., next: [{ to: ok, when: large }, { to: pay, when: small }] }
  - { id: ok, approve: Pay it?, person: finance-approver, on_reject: assess, next: pay }
  - { id: pay, agent: Pay. }
  - { id: review, approve: Paid?, person: finance-approver, on_reject: pay }
  - { id: book, task: Book it., person: finance-approver }
  - { id: mail, agent: Write., check: Polite? }
  - { id: done, finish: paid }
---
";
const OWNERS: &str = "access: { owners: [kim@example.com, lee@example.com, sam@example.com, mira@example.com] }";
pub(super) const FOUR_EYES: &str = "four_eyes: { ok: { requester: true } }";
pub(super) const PROTECTED: &str = "protected: true";
pub(super) const SECOND_PERSON: &str = "second_person: true";
pub(super) const ALL_RULES: &str = "four_eyes: { ok: { requester: true } }\nprotected: true\nsecond_person: true";

/// She is in each group that gets a work item. Lee, Sam and Mira are also owners.
pub(super) fn member(who: &str) -> Caller {
    Caller { groups: ["g_ops", "g_finance", "g_other"].map(str::to_owned).into(), ..caller(who) }
}

/// Two clusters that announce their calls in one store. The question is asked in the new one.
pub(super) struct Stage {
    old: TestServer,
    pub(super) new: TestServer,
}

impl Stage {
    pub(super) fn new() -> Self {
        let store = Store::default();
        Self { old: store.cluster("old"), new: store.cluster("new") }
    }

    /// `rules` are further sections of the bindings.
    pub(super) fn ask(&self, question: QuestionKind, rules: &str) -> Run<'_> {
        #[expect(clippy::wildcard_enum_match_arm, reason = "the next match names each question")]
        let options = match question {
            QuestionKind::Limit => ", limits: { daily: { sum: /amount, at_most: 100, per: 1d } }",
            QuestionKind::ExpiredApproval => ", valid_for: 7d",
            QuestionKind::IntentRecord => ", limits: { once: { once_for: /amount } }",
            QuestionKind::Approval => ", correctable: [/amount]",
            _ => "",
        };
        let bind = |options: &str| bindings(options, rules);
        let server = &self.new;
        let run = start(server, &bind(&format!("{ABOVE_100}{options}")));
        let payments = [396, 1].map(amount);
        match question {
            QuestionKind::Approval => run.assess(&payments, "ok"),
            QuestionKind::Task => reach_task(&run),
            QuestionKind::UnsureCheck => {
                let token = text(&reach_mail(&run), "token");
                // The server has no evaluator.
                let work = format!(r#"{{"token":"{token}","output":{{}},"summary":"s","requestId":"unsure"}}"#);
                (0..3).for_each(|_| drop(wait(server.api.call(&run.agent, "submit", work.clone()))));
            }
            QuestionKind::Escalation => drop(run.with(&reach_mail(&run), "escalate", r#""note":"Help.""#)),
            QuestionKind::EscalatedActions => {
                drop(run.with(&approved(&run, &payments), "escalate", r#""note":"Help.""#));
            }
            QuestionKind::UnknownCall => drop(run.execute(&approved(&run, &payments), 1, "unknown", "")),
            QuestionKind::FailedCall => drop(run.execute(&approved(&run, &payments), 1, "failed", "")),
            QuestionKind::DoneCall => {
                let claim = reach_mail(&run);
                run.with(&claim, "quorate_begin_call", r#""tool":"mail/send","arguments":{}"#);
                assert_eq!(refusal(&run.end(&claim, 1, "done")), "");
            }
            QuestionKind::CallsBeforeBlock => {
                run.assess(&[20, 30].map(amount), "pay");
                let claim = run.claim("pay");
                run.execute(&claim, 1, "done", "");
                run.give_back(&claim);
                for threshold in ["approval_if: { /amount: { above: 10 } }", ABOVE_100] {
                    run.bind(&bind(threshold));
                    tick(&run);
                }
            }
            QuestionKind::Limit => drop(run.stopped_at(&approved(&run, &payments), 1)),
            QuestionKind::IntentRecord => {
                let other = start_as(&self.old, &bind(&format!("{ABOVE_100}{options}")), "other");
                other.execute(&approved(&other, &[r#"{"amount":396,"note":"Other"}"#]), 1, "done", "");
                run.stopped_at(&approved(&run, &payments), 1);
            }
            QuestionKind::ChangedTool => {
                run.with(&approved(&run, &payments), "quorate_begin_action", r#""action":1,"schema":"s2""#);
            }
            QuestionKind::PassedOverAction => {
                run.with(&approved(&run, &payments), "escalate", r#""note":"Help.""#);
                run.answer(&caller("olga"), Way::Complete).unwrap();
                run.decide("fin", "rejected");
                run.stopped_at(&run.claim("pay"), 1);
            }
            QuestionKind::MissingResult => {
                let claim = approved(&run, &[&amount(396), SEND, &amount(2)]);
                run.execute(&claim, 1, "done", "no id");
                run.stopped_at(&claim, 2);
            }
            QuestionKind::ImpossibleAction => {
                let claim = approved(&run, &payments);
                run.bind(&bind(&format!("{ABOVE_100}, require: {{ /amount: {{ at_most: 10 }} }}")));
                run.stopped_at(&claim, 1);
            }
            QuestionKind::ExpiredApproval => {
                approve(&run, &payments);
                server.advance(300 * 24 * 60);
                run.stopped_at(&run.claim("pay"), 1);
            }
            QuestionKind::RestoredRun => {
                approve(&run, &payments);
                restore(server, &backup(server), true);
            }
            QuestionKind::RestoredStep => {
                approve(&run, &payments);
                let early = backup(server);
                run.execute(&run.claim("pay"), 1, "done", "");
                restore(server, &early, true);
            }
        }
        run
    }
}

/// `options` belong to the rule of the action. Only the given `rules` apply, and no default.
pub(super) fn bindings(options: &str, rules: &str) -> String {
    let trust = if rules.contains("four_eyes") { "" } else { TRUSTED_REQUESTER };
    format!("{}tools: {{ mail: {{ mail/send: {{ approval: ok }} }} }}\n{OWNERS}\n{trust}{rules}", rule(options))
}

pub(super) fn start<'a>(server: &'a TestServer, bindings: &str) -> Run<'a> {
    start_as(server, bindings, "question")
}

/// In another cluster, the same request id means the same run.
fn start_as<'a>(server: &'a TestServer, bindings: &str, request: &str) -> Run<'a> {
    server.publish(PROCESS);
    let start = format!(r#""inputs":{{"order":"A"}},"requestId":"{request}""#);
    let mut run = Refund::start(server, PROCESS, bindings, &start);
    run.agent.grant(Grant::Actions);
    run
}

pub(super) fn approve(run: &Run<'_>, calls: &[String]) {
    run.assess(calls, "ok");
    run.decide("fin", "approved");
}

fn reach_task(run: &Run<'_>) {
    let claim = approved(run, &[amount(396)]);
    run.execute(&claim, 1, "done", "");
    assert_eq!(refusal(&run.submit(&claim, "{}")), "");
    run.decide("fin", "approved");
}

/// Returns the claim.
pub(super) fn reach_mail(run: &Run<'_>) -> Value {
    reach_task(run);
    run.answer(&caller("fin"), Way::Complete).unwrap();
    run.claim("mail")
}

pub(super) fn shard(run: &Run<'_>) -> GroupId {
    GroupId::Shard(run.run.parse::<RunId>().unwrap().0.shard)
}

fn tick(run: &Run<'_>) {
    wait(run.server.groups.propose(shard(run), Command::Shard(ShardCommand::Tick { run: None }))).unwrap().unwrap();
}

/// Whether the agent gets to make action 1 now.
pub(super) fn begins(run: &Run<'_>) -> bool {
    let claim = run.write(&run.agent, "claim", &format!(r#""runId":"{}","stepId":"pay""#, run.run));
    at(&claim, "data").is_some_and(|claim| at(&run.begin_action(claim, 1), "data.call").is_some())
}
