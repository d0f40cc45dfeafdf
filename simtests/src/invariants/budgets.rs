//! No payment passes a limit without the consent of enough people whom the limit names. No limit stops a call that has room.
//!
//! The bank keeps two bounds for each counter: what must count, and what may count. They differ by the calls that did not happen.

use std::collections::BTreeSet;
use std::time::Duration;

use agentprocess::time::Timestamp;
use quorate_model::view::instruction::in_utc;
use quorate_service::operations::Inspector;

use super::consents::CLOCK_SLACK_MS;
use crate::rare::{self, RareState};
use crate::report;
use crate::swarm::bank::{Bank, Entry, EntryKind};
use crate::swarm::limit::{Limit, Period, WhenFull};
use crate::swarm::order::{CURRENCIES, Order, PAYEES};
use crate::swarm::page::Page;
use crate::swarm::policy::PROCESS;
use crate::swarm::requests::operate;
use crate::world::world;

/// The interval of the job `limits`, and the time of one round.
const RELEASE_TIME: Duration = Duration::from_millis(2_500);

/// Before the bank books a call. Returns the people who have let it go past a limit, if no others have allowed that, too.
pub fn check_call(bank: &Bank, call: &Entry) -> Vec<&'static str> {
    // The tries of a call share the room that the first one has got.
    if bank.entries_of(call.case).any(|earlier| earlier.is_call() && earlier.order == call.order) {
        return Vec::new();
    }
    // So does a try that the bank has never seen. It may have got room under limits that have changed since.
    let denied = &bank.cases[call.case].run.denied_intent_records;
    if denied.iter().any(|(order, changes)| *order == call.order && *changes < bank.policy_changes) {
        return Vec::new();
    }
    let has_denied_try = denied.iter().any(|(order, _)| *order == call.order);
    let mut needed = Vec::new();
    let is_approved = bank.cases[call.case].run.is_approved(&call.order);
    for limit in bank.policy.limits.iter().filter(|limit| !(limit.unless_approved && is_approved)) {
        let can_judge = !limit.is_sum() || bank.policy.can_judge(&call.order);
        let total = least_used(bank, limit, &call.order) + limit.taken_by(&call.order, &call.order);
        if can_judge && total <= limit.at_most() {
            note_new_period(bank, limit, call);
            continue;
        }
        // People may also have let later calls go past the room of that try.
        let mut all_waivers = bank.cases.iter().flat_map(|case| &case.run.waivers);
        if has_denied_try && all_waivers.any(|waiver| waiver.limit == limit.name && waiver.order != call.order) {
            continue;
        }
        let waivers = &bank.cases[call.case].run.waivers;
        let waivers: Vec<_> = waivers.iter().filter(|it| it.limit == limit.name && it.order == call.order).collect();
        let people: BTreeSet<_> = waivers.iter().map(|waiver| waiver.by).collect();
        require!(
            limit.when_full != WhenFull::Refuse && people.len() >= bank.policy.people_for_limit(),
            "{} pays {:?}, and so brings {limit:?} to {total}; only {people:?} have allowed that",
            call.run,
            call.order
        );
        rare::reach(if can_judge { RareState::AllowedAboveLimit } else { RareState::UnjudgedAmount });
        if waivers.iter().any(|waiver| waiver.promised_for.is_some()) {
            rare::reach(RareState::AllowedByApproval);
        }
        needed.extend(people.iter().filter(|_| people.len() == bank.policy.people_for_limit()));
    }
    needed
}

/// For a call that the limit has just stopped, or has made wait.
pub fn check_stop(bank: &Bank, case: usize, order: &Order, limit: &Limit) {
    let run = &bank.cases[case].run;
    require!(
        !(limit.unless_approved && run.is_approved(order)),
        "{limit:?} stops the approved {order:?} of {:?}",
        run.id
    );
    // A restored counter also keeps the reservations of calls that were stopped.
    if bank.has_been_restored || (limit.is_sum() && !bank.policy.can_judge(order)) {
        return;
    }
    let total = most_used(bank, limit, order) + limit.taken_by(order, order);
    require!(total > limit.at_most(), "{limit:?} stops {order:?} of {:?}, although the sum is only {total}", run.id);
    let is_promised = run.proposals == 1
        && limit.when_full != WhenFull::Wait
        && run
            .waivers
            .iter()
            .any(|it| it.limit == limit.name && it.order == *order && it.promised_for == Some(bank.state()));
    require!(!is_promised, "{limit:?} asks about {order:?} of {:?}, although its approver has accepted that", run.id);
    if !limit.is_sum() {
        rare::reach(RareState::RepeatedInvoice);
    } else if limit.when_full == WhenFull::Refuse {
        rare::reach(RareState::FullHardLimit);
    }
    if bank
        .entries
        .iter()
        .any(|entry| entry.at < limit.since && entry.counts() && limit.taken_by(&entry.order, order) > 0)
    {
        rare::reach(RareState::StoppedByEarlierCalls);
    }
}

/// What the page of an approval says about the limits is true. It also counts the earlier actions of the same page.
pub fn check_findings(bank: &Bank, case: usize, page: &Page) {
    let actions = page.actions();
    for finding in page.findings().iter().filter(|_| !bank.has_been_restored) {
        let limit = bank.policy.limits.iter().find(|limit| finding["limit"] == limit.name).expect("a present limit");
        let order = &actions.iter().find(|action| finding["action"] == action.number).expect("a shown action").order;
        let of_page: u64 = actions.iter().map(|action| limit.taken_by(&action.order, order)).sum();
        let is_true = match finding["state"].as_str() {
            // The tries of a call share one place in the counter.
            Some("fits") if bank.entries_of(case).any(Entry::is_call) => true,
            Some("fits") => least_used(bank, limit, order) + limit.taken_by(order, order) <= limit.at_most(),
            Some("full" | "repeated") => most_used(bank, limit, order) + of_page > limit.at_most(),
            Some("cannot_judge") => !bank.policy.can_judge(order),
            _ => continue,
        };
        require!(is_true, "{} says {finding} about {order:?} under {limit:?}", page.id());
        report::count("event", "TrueFinding");
    }
}

/// What an owner reads about each sum lies between the bounds, once the counters have got all calls.
pub async fn check_usage(bank: &Bank) {
    if bank.has_been_restored {
        return;
    }
    eventually!(async || {
        let usage = operate("director-1", |node, caller, _| async move {
            let inspector: Inspector = node.operations.allow(&caller).await?;
            node.operations.action_limits(&inspector, PROCESS, &in_utc).await
        });
        for item in usage.await.expect("an owner reads the limits").items {
            let limit = bank.policy.limits.iter().find(|limit| limit.name == item.name).expect("a present limit");
            let Some(currency) = CURRENCIES.into_iter().find(|it| item.currency.as_deref() == Some(it.code)) else {
                continue;
            };
            let orders = PAYEES.map(|payee| Order { payee, ..Order::new(0, currency) });
            let highest = |bound: fn(&Bank, &Limit, &Order) -> u64| {
                orders.iter().map(|order| bound(bank, limit, order)).max().unwrap_or_default()
            };
            let bounds = highest(least_used)..=highest(most_used);
            if !bounds.contains(&currency.minor_units(&item.used)) {
                return Err(format!("{limit:?} has {} {}, and the bank expects {bounds:?}", item.used, currency.code));
            }
        }
        Ok(())
    });
}

/// A new limit finds the earlier calls in their runs. At the previous feature level, it lacks the steps that people have completed.
fn can_be_recounted(bank: &Bank, limit: &Limit, entry: &Entry) -> bool {
    let finds_completions = bank.bound_at_old_level.is_none_or(|at| at < limit.since);
    (entry.kind != EntryKind::Completion || finds_completions) && !bank.erased_runs.contains(entry.run)
}

fn least_used(bank: &Bank, limit: &Limit, order: &Order) -> u64 {
    let now = Timestamp(world().now().0 + CLOCK_SLACK_MS);
    let mut counted = Vec::new();
    for entry in bank.entries.iter().filter(|entry| entry.counts() && !(limit.unless_approved && entry.has_consent)) {
        let is_known = !entry.is_unrecorded && (limit.since < entry.at || can_be_recounted(bank, limit, entry));
        let is_judged = !limit.is_sum() || bank.policy.can_judge(&entry.order);
        // A completion counts only the actions without a call.
        let is_called = |call: &Entry| call.is_call() && call.order == entry.order;
        let has_call = entry.has_open_call || bank.entries_of(entry.case).any(is_called);
        let has_own_use = entry.kind != EntryKind::Completion || !has_call;
        let id = (entry.case, &entry.order, entry.is_call());
        if is_known && is_judged && has_own_use && !counted.contains(&id) {
            counted.extend(limit.still_counts(Timestamp(entry.at.0 - CLOCK_SLACK_MS), now).then_some(id));
        }
    }
    counted.into_iter().map(|(_, other, _)| limit.taken_by(other, order)).sum()
}

/// Such a call keeps its room for a next try. Each attempt at that starts its period again, even if another limit stops it.
fn awaits_retry(bank: &Bank, entry: &Entry) -> bool {
    entry.is_denied && !bank.cases[entry.case].run.has_ended
}

/// After the end of its run, a background job releases that room.
pub async fn wait_for_release(bank: &Bank, case: usize) {
    if bank.entries_of(case).any(|entry| awaits_retry(bank, entry)) {
        tokio::time::sleep(RELEASE_TIME).await;
    }
}

fn most_used(bank: &Bank, limit: &Limit, order: &Order) -> u64 {
    let now = Timestamp(world().now().0 - CLOCK_SLACK_MS);
    let may_count = |entry: &&Entry| {
        // A recount also passes over a try that did not happen. Its room can go to the next try, with the longer of both periods.
        let was_denied = entry.is_denied || entry.corrected_at.is_some();
        let has_older_period = entry.at < limit.since && (was_denied || !can_be_recounted(bank, limit, entry));
        let latest_attempt = entry.corrected_at.unwrap_or(entry.at);
        entry.kind != EntryKind::Skip
            && (has_older_period
                || awaits_retry(bank, entry)
                || limit.still_counts(Timestamp(latest_attempt.0 + CLOCK_SLACK_MS), now))
    };
    bank.entries.iter().filter(may_count).map(|entry| limit.taken_by(&entry.order, order)).sum()
}

/// Counts a call that fits only because a period has ended.
fn note_new_period(bank: &Bank, limit: &Limit, call: &Entry) {
    let ever = Limit { period: Period::Hours(1_000_000), ..*limit };
    if limit.is_sum() && least_used(bank, &ever, &call.order) + call.order.amount > limit.at_most() {
        let is_rolling = matches!(limit.period, Period::Hours(_));
        rare::reach(if is_rolling { RareState::EndOfPeriod } else { RareState::NewCalendarPeriod });
    }
}
