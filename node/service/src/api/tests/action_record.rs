//! `audit verify` accepts the records of runs with actions, and reports each alteration that a holder of the key could sign (ACTIONS).

use agentprocess::json::{self, Object};
use futures_util::TryStreamExt as _;
use quorate_audit::record::{AuditKey, Chain, verify};
use quorate_proto::tools::CallAnswer;
use quorate_raft::memory::MemoryGroups;

use super::action_calls::{SEND, approved};
use super::actions::{ABOVE_100, amount, start};
use super::outcomes::settle;
use super::server::{TestServer, caller, wait};
use super::tool_calls::{Refund, refusal};

/// The lines of a record without its signature.
#[derive(Clone)]
pub(super) struct Record(Vec<String>);

impl Record {
    #[track_caller]
    pub(super) fn of(refund: &Refund<'_, MemoryGroups>) -> Self {
        let lines: Vec<_> = wait(async {
            refund.server.api.run_record("demo", refund.run.parse().unwrap()).await?.try_collect().await
        })
        .unwrap();
        let file = lines.concat();
        verify(&file[..], None).unwrap();
        let mut lines: Vec<_> = String::from_utf8(file).unwrap().lines().map(str::to_owned).collect();
        lines.pop();
        Self(lines)
    }

    /// The position of the first line with this event that also has `part`.
    #[track_caller]
    fn find(&self, event: &str, part: &str) -> usize {
        let found =
            self.0.iter().position(|line| line.contains(&format!(r#""what":"{event}""#)) && line.contains(part));
        found.unwrap_or_else(|| panic!("no {event} with {part} in {:#?}", self.0))
    }

    #[track_caller]
    pub(super) fn replaced(&self, event: &str, old: &str, new: &str) -> Self {
        let (mut copy, line) = (self.clone(), self.find(event, old));
        copy.0[line] = copy.0[line].replace(old, new);
        copy
    }

    #[track_caller]
    pub(super) fn without(&self, event: &str, part: &str) -> Self {
        let mut copy = self.clone();
        copy.0.remove(self.find(event, part));
        copy
    }

    /// Signs it anew.
    #[track_caller]
    pub(super) fn assert_fault(&self, expected: &str) {
        let (mut chain, mut file) = (Chain::default(), Vec::new());
        for line in &self.0 {
            let mut fields = json::parse(line.as_bytes(), 100).unwrap().as_object().unwrap().clone();
            fields.remove("prev");
            let kind = fields.remove("type").unwrap();
            file.extend(chain.line(kind.as_str().unwrap(), fields));
        }
        file.extend(chain.sign(&AuditKey::new(&[7; 32]), Object::new()));
        let why = verify(&file[..], None).unwrap_err().why;
        assert!(why.contains(expected), "{why}");
    }
}

#[test]
fn each_call_must_equal_its_approved_proposal_in_order_and_once() {
    let server = TestServer::new();
    let refund =
        start(&server, &format!("{ABOVE_100}, require: {{ /amount: {{ at_most: {{ path: inputs.total }} }} }}"));
    let claim = approved(&refund, &[&amount(200), SEND]);
    refund.execute(&claim, 1, "done", r#"{"id":"R-1"}"#);
    refund.execute(&claim, 2, "done", "");
    let record = Record::of(&refund);

    for (old, new) in [
        (r#""amount":200"#, r#""amount":201"#),
        (r#""amount":200"#, r#""amount":200,"to":"X""#),
        (r#""arguments":"#, r#""hashed":{"to":"00"},"arguments":"#),
        ("R-1", "R-2"),
        ("shop/refund", "shop/pay"),
    ] {
        record.replaced("call_begun", old, new).assert_fault("another call was proposed");
    }
    record.replaced("call_ended", "R-1", "R-2").assert_fault("another call was proposed");
    record.replaced("call_begun", r#""action":1"#, r#""other":1"#).assert_fault("without a proposal");
    record.replaced("call_begun", r#""action":1"#, r#""action":3"#).assert_fault("no fixed proposal");
    record.replaced("actions_fixed", "[1,2]", "[2,1]").assert_fault("before action 2 is done");
    record.replaced("started", r#""total":500"#, r#""total":200"#).assert_fault("/amount breaks its rule");
    record
        .replaced("calls_shown", r#""item":1,"actions":[1,2]"#, r#""item":1,"actions":[1]"#)
        .assert_fault("action 2, which the approval ok has not shown");
    record.without("completed", r#""decision":"approved""#).assert_fault("the approval ok has not shown");
    record.without("action_proposed", "$result").assert_fault("lacks the proposal of action 2");
    let mut repeated = record.clone();
    repeated.0.push(record.0[record.find("call_begun", "")].replace(r#""call":1"#, r#""call":3"#));
    repeated.assert_fault("executed or skipped before");
}

#[test]
fn without_an_approval_the_sum_must_pass_the_recorded_threshold() {
    let server = TestServer::new();
    let refund = start(&server, ABOVE_100);
    refund.assess(&[amount(60), amount(40)], "pay");
    let claim = refund.claim("pay");
    refund.execute(&claim, 1, "done", "");
    let record = Record::of(&refund);
    for other in ["41", "-1", r#""40""#] {
        let altered = record.replaced("action_proposed", r#""amount":40"#, &format!(r#""amount":{other}"#));
        altered.assert_fault("action 1, which the approval ok has not shown");
    }
    record.replaced("call_begun", "approval_if", "other").assert_fault("the approval ok has not shown");
}

#[test]
fn only_an_answer_of_a_person_allows_a_repeat_or_a_gap() {
    let server = TestServer::new();
    let refund = start(&server, "calls: 3");
    refund.execute(&approved(&refund, &[&amount(5), SEND, &amount(7)]), 1, "unknown", "");
    settle(&refund, "olga", 1, CallAnswer::NotHappened).unwrap();
    let claim = refund.claim("pay");
    refund.execute(&claim, 1, "done", "Created.\nid: R-1");
    refund.execute(&claim, 2, "failed", "No.");
    settle(&refund, "olga", 3, CallAnswer::Skip).unwrap();
    let claim = refund.claim("pay");
    refund.execute(&claim, 3, "done", "");
    assert_eq!(refusal(&refund.submit(&claim, "{}")), "");
    // A rework proposes a call that is done, and a new one.
    refund.decide("fin", "rejected");
    refund.assess(&[amount(5), amount(8)], "ok");
    refund.decide("fin", "approved");
    assert!(refund.stopped_at(&refund.claim("pay"), 4).contains("could repeat an earlier call"));
    assert_eq!(refund.allow_as(&caller("olga")), "");
    refund.execute(&refund.claim("pay"), 4, "done", "");
    let record = Record::of(&refund);
    record.without("call_settled", "not_happened").assert_fault("executed or skipped before");
    record.without("call_settled", "skip").assert_fault("before action 2 is done");
    record.replaced("call_begun", r#""calls":3"#, r#""calls":2"#).assert_fault("has 3 such actions");
}
