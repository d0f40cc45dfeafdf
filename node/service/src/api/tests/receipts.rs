//! The keys, the lifetime and the record of receipts (RECEIPT).

use std::sync::Arc;

use agentprocess::json::{self, Value};
use agentprocess::time::{Span, Timestamp};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use quorate_proto::GroupId;
use quorate_proto::catalog::{CatalogCommand, KeyChange};

use super::server::{TestGroups, TestServer, at, text, value, wait};
use super::tool_calls::{RECEIPT, RIGHT, Refund};

fn part(receipt: &str, index: usize) -> Value {
    json::parse(&URL_SAFE_NO_PAD.decode(receipt.split('.').nth(index).unwrap()).unwrap(), 9).unwrap()
}

fn expiry(receipt: &str) -> String {
    let seconds = at(&part(receipt, 1), "exp").and_then(Value::as_u64).unwrap();
    Timestamp(i64::try_from(seconds).unwrap() * 1000).to_string()
}

/// The ids of the published keys, from the oldest on.
fn published(server: &TestServer) -> Vec<String> {
    let set = wait(server.api.receipt_keys()).unwrap();
    set.get("keys").and_then(Value::as_array).unwrap().iter().map(|key| text(key, "kid")).collect()
}

fn change_keys(server: &TestServer, change: KeyChange) {
    server.catalog(CatalogCommand::ChangeKeys { org: "demo".to_owned(), by: "olga".to_owned(), change });
    server.api.update_keys(&server.groups.store(GroupId::Catalog)).unwrap();
}

fn other_node(server: &TestServer) -> TestServer {
    TestServer::over(Arc::clone(&server.groups), Arc::clone(&server.clock))
}

impl<G: TestGroups> Refund<'_, G> {
    pub(super) fn renew(&self, claim: &Value) -> Value {
        at(&self.with(claim, "renew", r#""progress":"p""#), "data").unwrap().clone()
    }

    pub(super) fn receipt_at(&self, node: &TestServer<G>, claim: &Value) -> String {
        let arguments = format!(r#"{{"token":"{}"}}"#, text(claim, "token"));
        text(&value(&wait(node.api.call(&self.agent, "quorate_receipt", arguments)).unwrap()), "data.receipt")
    }

    fn signer_at(&self, node: &TestServer<G>, claim: &Value) -> String {
        text(&part(&self.receipt_at(node, claim), 0), "kid")
    }

    fn recorded_receipts(&self) -> usize {
        self.journal().matches("receipt_issued").count()
    }
}

#[test]
fn the_first_key_is_published_before_anything_is_signed() {
    let server = TestServer::new();
    let cached = published(&server);
    // Another node has added a first key at the same moment.
    server.catalog(CatalogCommand::AddKey { secret: [9; 32] });
    let refund = Refund::new(&server, RECEIPT);
    assert_eq!(cached, [refund.signer_at(&other_node(&server), &refund.approve())]);
}

#[test]
fn each_node_publishes_a_new_key_ten_minutes_before_it_signs() {
    let server = TestServer::new();
    let refund = Refund::new(&server, RECEIPT);
    let mut claim = refund.approve();
    let lagging = other_node(&server);
    assert_eq!(published(&lagging).len(), 1);
    change_keys(&server, KeyChange::Rotate { secret: [2; 32] });
    server.advance(9);
    change_keys(&server, KeyChange::Rotate { secret: [3; 32] });
    let keys = published(&lagging);
    assert_eq!(keys.len(), 3);
    for (minutes, signer) in [(0, 0), (1, 1), (8, 1), (1, 2)] {
        server.advance(minutes);
        claim = refund.renew(&claim);
        for node in [&server, &lagging, &other_node(&server)] {
            assert_eq!(refund.signer_at(node, &claim), keys[signer]);
        }
    }
}

#[test]
fn a_withdrawn_key_leaves_the_signing_to_the_one_that_was_published_next() {
    let server = TestServer::new();
    let refund = Refund::new(&server, RECEIPT);
    let claim = refund.approve();
    for secret in [[2; 32], [3; 32]] {
        change_keys(&server, KeyChange::Rotate { secret });
    }
    let keys = published(&server);
    let claim = refund.renew(&claim);
    change_keys(&server, KeyChange::Withdraw { key: 1 });
    assert_eq!(published(&server), keys[1..]);
    assert_eq!(refund.signer_at(&server, &claim), keys[1]);
}

#[test]
fn a_receipt_ends_with_its_lease_or_after_five_minutes() {
    for (lease_ms, life_ms) in [(30_000, 30_000), (30_999, 30_000), (600_000, 300_000)] {
        let mut server = TestServer::new();
        Arc::get_mut(&mut server.api).unwrap().settings.lease = Span(lease_ms);
        let refund = Refund::new(&server, RECEIPT);
        let claim = refund.approve();
        let end = || server.clock.now().plus(Span(life_ms)).to_string();
        assert_eq!(expiry(&text(&claim, "extensions.receipt")), end());
        assert_eq!(expiry(&text(&refund.pay(&claim, RIGHT), "data.receipt")), end());
        server.clock.advance(Span(20_000));
        let lease_end = Timestamp::parse(&text(&claim, "expiresAt")).unwrap();
        assert!(Timestamp::parse(&expiry(&refund.receipt_at(&server, &claim))).unwrap() <= lease_end);
        assert_eq!(expiry(&refund.receipt_at(&server, &refund.renew(&claim))), end());
    }
}

#[test]
fn each_lease_with_a_receipt_is_on_the_record() {
    let server = TestServer::new();
    let refund = Refund::new(&server, RECEIPT);
    let claim = refund.approve();
    refund.receipt_at(&server, &claim);
    assert_eq!(refund.recorded_receipts(), 1, "the claim has recorded it");
    let claim = refund.renew(&claim);
    assert_eq!(refund.recorded_receipts(), 1, "a renewal has no receipt");
    for _ in 0..3 {
        refund.receipt_at(&server, &claim);
        assert_eq!(refund.recorded_receipts(), 2);
    }
    refund.give_back(&claim);
    let taken = refund.write(&refund.agent, "quorate_take", r#""processes":["refund"]"#);
    assert!(at(&taken, "data.claim.extensions.receipt").is_some(), "{taken}");
    assert_eq!(refund.recorded_receipts(), 3);
}

#[test]
fn bindings_that_change_during_a_claim_give_no_receipt_off_the_record() {
    let server = TestServer::new();
    let refund = Refund::new(&server, "{}");
    refund.give_back(&refund.approve());
    let ask = format!(r#"{{"runId":"{}","stepId":"pay","requestId":"again"}}"#, refund.run);
    let claim = server.ok("a1", "claim", &ask);
    refund.bind(RECEIPT);
    assert_eq!(at(&server.ok("a1", "claim", &ask), "extensions.receipt"), None);
    assert_eq!(refund.recorded_receipts(), 0);
    refund.receipt_at(&server, &claim);
    assert_eq!(refund.recorded_receipts(), 1);
}

#[test]
fn only_the_named_tool_gets_the_receipt() {
    let server = TestServer::new();
    let refund = Refund::new(&server, "receipts: { pay: { approval: ok, tool: shop/refund } }");
    let claim = refund.approve();
    for (tool, has_receipt) in [("mail/send", false), ("other/refund", false), ("shop/refund", true)] {
        let begun = refund.with(&claim, "quorate_begin_call", &format!(r#""tool":"{tool}","arguments":{{}}"#));
        assert_eq!(!at(&begun, "data.receipt").unwrap().is_null(), has_receipt, "{tool}");
        assert_eq!(refund.recorded_receipts(), 1 + usize::from(has_receipt), "{tool}");
    }
}
