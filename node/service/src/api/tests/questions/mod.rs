//! Who may answer what the server asks (`docs/reference/who-may-answer.md`).

mod cases;
mod consents;
mod effects;
mod full_limits;
mod ledger;
mod notes;
mod scenes;
mod table;
mod ways;

use quorate_proto::amount::Amount;
use quorate_proto::codec::{self, Named};
use quorate_proto::limits::{CounterId, LateUse, UseId};
use quorate_proto::{Command, GroupId, StateRow};
use quorate_statemachine::shard::keys::Key;

use self::ways::Way;
pub(super) use self::ways::new_change;
use super::action_limits::{ONCE, Payouts};
use super::server::{TestGroups, TestServer, caller, wait};

/// One stopped call is allowed, and one is executed by hand.
pub(super) fn write_samples<G: TestGroups>(server: &TestServer<G>) {
    effects::write_samples(server);
    ledger::write_samples(server);
    let limits = ONCE.replace("/invoice", "/invoice, allowed_by: group:g_ops");
    let mut payouts = Payouts::new(server, &format!("valid_for: 7d, {limits}")).after(100);
    payouts.pay(r#""amount":1,"invoice":6"#);
    for way in [Way::Return, Way::ExecutedByHand] {
        let run = payouts.via("pay", r#""amount":1,"invoice":6"#);
        run.attempt("done");
        run.answer(&caller("olga"), way).unwrap();
    }
}

/// A leader sends such a row on at once, so an entry stands in for a write whose counter does not answer.
pub(super) fn write_late_use<G: TestGroups>(server: &TestServer<G>, run: &str) {
    let [org, process, limit] = ["demo", "refund", "invoice"].map(str::to_owned);
    let counter = CounterId { org, process, limit, currency: String::new(), values: [6; 16] };
    let (id, run) = (UseId { counter, call: [7; 16] }, run.parse().unwrap());
    let key = Key::LateUse { id: id.clone() }.encode();
    let late = LateUse { id, run, amount: Amount::ONE, at: server.clock.now(), per: None };
    let rows = vec![StateRow { key: key.clone(), value: codec::encode(&Named(late)) }];
    let command = Command::ReplaceRows { keys: key.clone()..[key.as_slice(), &[0]].concat(), rows };
    wait(server.groups.propose(GroupId::Shard(run.0.shard), command)).unwrap().unwrap();
}
