//! The [bank](super::bank) pays no more than the limits across runs allow, and no reservation stays behind (LIMITS).
//!
//! The bank knows the limits, what it was asked to pay, and what people have approved or allowed. It reads no counter. For example, a
//! limit allows 200 a day, and the bank has paid 180. If the cluster allows an order of 30 that no person has allowed, the seed fails.

use std::collections::BTreeMap;
use std::time::Duration;

use agentprocess::time::{Span, Timestamp};
use quorate_proto::tools::CallOutcome;
use quorate_proto::{GroupId, RunId};
use quorate_statemachine::shard::limits::counters::pending;
use serde_json::{Value, json};

use super::{bank, tool_calls};
use crate::clients::payments::order::{Order, Request};
use crate::rare::{self, RareState};
use crate::report;
use crate::rules::{self, ActionRule, Limit, Measure};
use crate::shared::Shared;
use crate::world::{elapsed, world};

/// A run, and the number of one of its actions.
pub(super) type ActionId = (&'static str, u32);

#[derive(Default)]
struct Books {
    /// The virtual time at which an agent first asked to begin each action, and the earliest time of day that the cluster had then.
    asked: BTreeMap<ActionId, (Duration, Timestamp)>,
    returns: Vec<Return>,
    /// What each paid action has added, by counter.
    counters: BTreeMap<String, BTreeMap<ActionId, u64>>,
    /// A person has said that these did not happen, or has skipped them.
    written_off: Vec<(String, u32)>,
}

/// A person gives a step back to the agents. That allows the actions which a limit has stopped.
struct Return {
    run: &'static str,
    until: Duration,
}

static BOOKS: Shared<Option<Books>> = Shared::new(None);

fn with_books<T>(work: impl FnOnce(&mut Books) -> T) -> T {
    BOOKS.with(|books| work(books.get_or_insert_default()))
}

/// Before an agent asks the cluster.
pub fn announce(run: &'static str, action: u32) {
    let asked = (elapsed(), world().now());
    with_books(|books| _ = books.asked.entry((run, action)).or_insert(asked));
}

/// Runs `send`, which returns a step. Unless it succeeds, that can take effect at any later time.
pub async fn allow<T>(run: &'static str, send: impl Future<Output = Option<T>>) -> Option<T> {
    let place = with_books(|books| {
        books.returns.push(Return { run, until: Duration::MAX });
        books.returns.len() - 1
    });
    let answer = send.await?;
    with_books(|books| books.returns[place].until = elapsed());
    Some(answer)
}

/// Before a person tells the cluster.
pub fn write_off(run: &str, action: Option<u32>) {
    with_books(|books| books.written_off.extend(action.map(|action| (run.to_owned(), action))));
}

/// `is_paid` is false for an order that has no effect. It is judged as if it had one.
pub fn check_order(order: &Order, is_paid: bool) {
    let Request { origin, tool, arguments, .. } = &order.request;
    let Some(id) = order.action.map(|action| (origin.run, action)) else { return };
    let (asked, _) = with_books(|books| books.asked[&id]);
    for (rule, limit) in certain_limits(origin.process, tool, asked, elapsed()) {
        if with_books(|books| books.may_be_allowed(id)) {
            report::count("event", "AllowedAboveLimit");
        } else if !(limit.unless_approved && bank::has_approved(id.0, id.1)) {
            let Some((counter, amount)) = share(origin.process, arguments, rule, limit) else {
                violated!("{limit:?} cannot judge {order:?}, but no person has allowed it")
            };
            report::count("event", "LimitedAction");
            with_books(|books| {
                let mut shares = books.counters.get(&counter).cloned().unwrap_or_default();
                shares.insert(id, amount);
                if is_paid {
                    books.counters.insert(counter.clone(), shares.clone());
                }
                shares.retain(|id, _| !books.is_written_off(*id));
                let of_all_times: u64 = shares.values().sum();
                shares.retain(|id, _| books.is_in_period(*id, limit));
                let sum: u64 = shares.values().sum();
                require!(sum <= limit.at_most, "{} brings {counter} to {sum}, above {limit:?}: {shares:?}", id.0);
                if of_all_times > limit.at_most {
                    rare::reach(RareState::EndOfPeriod);
                }
            });
        }
    }
}

/// The limits that a tool has had all the time between two virtual times, each with a rule that has it.
fn certain_limits(
    process: &str,
    tool: &str,
    from: Duration,
    until: Duration,
) -> Vec<(&'static ActionRule, &'static Limit)> {
    let possible = rules::possible(process, from, until);
    let rules: Option<Vec<_>> = possible.into_iter().map(|rules| rules.actions.get(tool)).collect();
    let Some(rules) = rules else { return Vec::new() };
    let first = rules[0];
    let is_certain =
        |limit: &&Limit| rules.iter().all(|rule| rule.limits.contains(limit) && rule.has_lines == first.has_lines);
    first.limits.iter().filter(is_certain).map(|limit| (first, limit)).collect()
}

/// Those that an agent has asked to begin.
pub(super) fn asked_actions() -> Vec<ActionId> {
    with_books(|books| books.asked.keys().copied().collect())
}

/// The names of the limits that must count an action now, each with its amount. It has begun before the virtual time `until`.
pub(super) fn certain_shares(
    id: ActionId,
    process: &str,
    tool: &str,
    arguments: &Value,
    until: Duration,
) -> Vec<(&'static str, u64)> {
    let is_approved = bank::has_approved(id.0, id.1);
    with_books(|books| {
        let is_exempt = |limit: &Limit| limit.unless_approved && (is_approved || books.may_be_allowed(id));
        let mut limits = certain_limits(process, tool, books.asked[&id].0, until);
        limits.retain(|(_, limit)| !is_exempt(limit) && books.is_in_period(id, limit));
        let amount = |(rule, limit): (_, &Limit)| Some((limit.name, share(process, arguments, rule, limit)?.1));
        limits.into_iter().filter_map(amount).collect()
    })
}

/// The counter of a call, and what it adds. `None` if a value is missing or wrong.
fn share(process: &str, arguments: &Value, rule: &ActionRule, limit: &Limit) -> Option<(String, u64)> {
    let payee = if limit.is_for_each_payee { arguments["to"].as_str()? } else { "all" };
    let counter = format!("{process}/{}/{payee}", limit.name);
    Some(match limit.measure {
        Measure::Count => (counter, 1),
        Measure::Sum if arguments["lines"] == json!([]) => (counter, 0),
        Measure::Sum => (counter, rule.sum([arguments])?),
        Measure::Invoice => {
            let digits = arguments["invoice"].as_str()?.trim_start_matches(|letter: char| !letter.is_ascii_digit());
            (format!("{counter}/{}", digits.parse::<u64>().ok()?), 1)
        }
    })
}

impl Books {
    fn may_be_allowed(&self, id: ActionId) -> bool {
        let (asked, _) = self.asked[&id];
        self.returns.iter().any(|it| it.run == id.0 && it.until >= asked)
    }

    fn is_written_off(&self, id: ActionId) -> bool {
        self.written_off.contains(&(id.0.to_owned(), id.1))
    }

    /// False if the action may have left the period.
    fn is_in_period(&self, id: ActionId, limit: &Limit) -> bool {
        let (since, asked) = self.asked[&id];
        // One clock may have been behind then, and another may be ahead now.
        let latest = world().now().plus(Span(2 * world().skew_max.get().0));
        let is_in_period =
            |minutes: u64| latest < asked.plus(Span(minutes * 60_000)) && world().clocks_ahead_until.get() < since;
        limit.minutes.is_none_or(is_in_period)
    }
}

/// After the last fault, only a call of unknown or failed outcome keeps its reservation, or one that a person wants to be made again.
pub async fn check_none_stays_reserved() {
    eventually!(async || {
        for node in world().nodes() {
            for replica in node.groups.stats().into_iter().filter(|replica| replica.group != GroupId::Catalog) {
                let state = node.groups.local_state(replica.group).map_err(|error| error.0)?;
                for (_, hold) in pending(&state, None, usize::MAX).expect("readable rows") {
                    if !is_in_doubt(hold.run, hold.action) {
                        return Err(format!("{:?} keeps {hold:?} of {}", replica.group, hold.run));
                    }
                }
            }
        }
        Ok(())
    });
}

fn is_in_doubt(run: RunId, action: u32) -> bool {
    let mut calls = tool_calls::calls_of(&run.to_string());
    calls.retain(|call| call.action == Some(action));
    calls.iter().all(|call| call.outcome != CallOutcome::Done)
        && calls.iter().any(|call| call.outcome != CallOutcome::NotExecuted || call.is_freed)
}
