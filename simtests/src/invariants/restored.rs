//! After a restore or a recovery, nothing is sent before the release, no protection of the backup is missing, and no agent gets a
//! step whose call the backup knows, even if an owner has confirmed its run.

use quorate_model::admin::SkipRequest;
use quorate_proto::controls::Need;
use quorate_proto::{GroupId, RunId, codec};
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::{agent_keys, bindings, held, protections, read, schedules};
use quorate_statemachine::shard::head::Head;
use quorate_statemachine::shard::keys::{Key, Tag};
use quorate_statemachine::shard::rules;
use quorate_statemachine::store::Read as _;

use super::{States, digests};
use crate::clients::owner::{confirm_restored_runs, operate};
use crate::clients::payments::refund;
use crate::dice::dice;
use crate::report;
use crate::shared::Shared;
use crate::world::sleep_ms;

/// From the loss of the cluster until the release of the new one.
pub static IS_HELD: Shared<bool> = Shared::new(false);

pub fn check_may_send(what: &str) {
    require!(!IS_HELD.get(), "{what} was sent before the release");
}

/// `backup` is its latest state, or empty without a backup.
pub async fn check_and_release(backup: &States) {
    let before = digests::check().await;
    let catalog = &before[&GroupId::Catalog];
    require!(held::is_held(catalog) == Ok(true), "the cluster is not held");
    if let Some(later) = backup.get(&GroupId::Catalog) {
        check_catalog(catalog, later);
        check_runs(&before, backup);
    }
    sleep_ms(2000).await;
    let after = digests::check().await;
    let revision = |states: &States| schedules::revision(&states[&GroupId::Catalog]);
    require!(revision(&before) == revision(&after), "a schedule has moved on before the release");

    let items = held::items(catalog).expect("readable items").into_iter();
    let items: Vec<_> = items
        .filter(|(_, item)| item.repeat.is_some() && dice().percent(50))
        .map(|(number, _)| number)
        .take(500)
        .collect();
    // It is refused without items.
    let _ = operate(move |operations, operator, id| async move {
        operations.skip_repeats(&operator, id, SkipRequest { items }).await
    })
    .await;
    IS_HELD.set(false);
    eventually!(async || operate(
        |operations, operator, id| async move { operations.resume_deletion(&operator, id).await }
    )
    .await);

    let _ = confirm_restored_runs(|_| true).await;
    for run in lost_payments(&before, backup) {
        report::count("event", "LostPayment");
        require!(!refund::can_pay_unasked(run).await, "an agent gets the payment of {run}, which the backup knows");
    }
}

fn check_catalog(own: &GroupState, later: &GroupState) {
    for row in agent_keys::all(own).expect("readable keys") {
        require!(matches!(agent_keys::find(later, &row.key.id), Ok(Some(_))), "the revoked key {} is back", row.key.id);
    }
    let withdrawn = read::withdrawn_keys(later).expect("readable keys");
    for (key, _) in read::keys(own).expect("readable keys") {
        require!(!withdrawn.contains_key(&key), "the withdrawn key {key} is back");
    }
    for row in schedules::all(later).expect("readable schedules").iter().filter(|row| row.is_paused) {
        let restored = schedules::get(own, &row.id).expect("a readable schedule");
        require!(restored.is_none_or(|restored| restored.is_paused), "{:?} is not paused", row.id);
    }
}

fn heads(state: &GroupState) -> Vec<Head> {
    let rows = state.scan(Tag::Head.all(), false, usize::MAX).expect("readable rows");
    rows.iter().map(|(_, row)| codec::decode(row).expect("a head")).collect()
}

fn check_runs(own: &States, backup: &States) {
    let catalog = &backup[&GroupId::Catalog];
    let erasures = protections::erasures(catalog).expect("a readable audit log");
    for (group, state) in own.range(GroupId::Shard(0)..) {
        let Some(later) = backup.get(group) else { continue };
        for head in heads(state) {
            let (run, key) = (head.run, Key::Head { run: head.run }.encode());
            let Some(row) = later.get(&key).expect("a readable row") else {
                require!(!erasures.contains(&run), "the erased run {run} is back");
                continue;
            };
            let is_held = codec::decode::<Head>(&row).expect("a head").legal_hold;
            require!(head.legal_hold || !is_held, "{run} has lost its legal hold");
            let wanted = bindings::get(catalog, &head.org, &head.process).expect("readable bindings");
            let wanted = wanted.unwrap_or_default().bindings.rules;
            let found = rules::get(state, &head.org, &head.process).expect("readable rules");
            require!(found.access.readers.is_some() || wanted.access.readers.is_none(), "{run} is not restricted");
            for (step, needs) in &wanted.controls.gates {
                let own = found.controls.gates.get(step).map_or(&[][..], Vec::as_slice);
                let has = |need| own.iter().any(|own| is_as_strict(own, need));
                require!(needs.iter().all(has), "{run} has lost the gate of {step}");
            }
        }
    }
}

/// A need that always applies also stands for the same need with a condition.
fn is_as_strict(own: &Need, wanted: &Need) -> bool {
    let has_no_other_condition = own.condition.0.iter().all(|part| wanted.condition.0.contains(part));
    own.ids().eq(wanted.ids()) && has_no_other_condition
}

/// The open runs that lack a payment of the backup. A few are enough, since each takes time.
fn lost_payments(own: &States, backup: &States) -> Vec<RunId> {
    let mut runs = Vec::new();
    for (group, state) in own.range(GroupId::Shard(0)..) {
        for head in heads(state).iter().filter(|head| head.process == refund::NAME && head.ended.is_none()) {
            let key = Key::ToolCalls { run: head.run, position: refund::PAYMENT }.encode();
            let has_called = |state: &GroupState| matches!(state.get(&key), Ok(Some(_)));
            runs.extend((backup.get(group).is_some_and(has_called) && !has_called(state)).then_some(head.run));
        }
    }
    runs.truncate(5);
    runs
}
