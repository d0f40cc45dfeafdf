//! A company pays in several currencies under a [policy] with tiers and limits, on a [weekend](calendar) with a change of the clock.
//!
//! Runs come in rounds before, at and after the two midnights. In some rounds, the [owner] changes the limits during a fault. The bank
//! keeps its own [books], and uses none of the product's code for money, calendars or spellings.

mod agent;
mod approvers;
pub mod books;
mod calendar;
pub mod case;
mod director;
pub mod limit;
mod owner;
pub mod page;
pub mod payment;
pub mod policy;

use agentprocess::time::{Span, Timestamp};
use futures_util::future::{join, join_all};
use tokio::task::spawn_local;

use crate::dice::dice;
use crate::invariants::{self, acknowledged, digests, figures, homes, indexes, limits, liveness, progress};
use crate::ports::store::URL;
use crate::report;
use crate::succession::cluster::Cluster;
use crate::world::{sleep_ms, world};

use books::BOOKS;
use calendar::{HOUR_MS, MINUTE_MS, Midnight, WEEKENDS};
use case::{Case, Goal};
use policy::Policy;

pub const PROCESS: &str = "payment-money";
const RUNS_PER_ROUND: usize = 6;
/// The nodes follow a jump of their clocks within this time.
const FOLLOWING_MS: i64 = 4000;

pub async fn scenario() {
    let weekend = dice().of(&WEEKENDS.each_ref());
    let [sunday_begins, sunday_ends] = weekend.midnights;
    report::note(format_args!("{:?} {weekend:?}", world().setup));
    jump_to(sunday_begins.plus_ms(-25 * MINUTE_MS)).await;
    spawn_local(world().links.ping());
    Cluster::boot(URL);
    liveness::wait_until_healthy().await;
    owner::publish(Policy::generate(weekend)).await;
    world().has_had_fault.set(true);

    let mut cases = Vec::new();
    calm_round(&mut cases).await;
    round_with_change(&mut cases).await;
    round_at_midnight(&mut cases, sunday_begins).await;
    // With the offset of Saturday, one of the next two times would fall on the wrong day.
    jump_to(sunday_ends.plus_ms(-25 * MINUTE_MS)).await;
    round_with_change(&mut cases).await;
    calm_round(&mut cases).await;
    jump_to(sunday_ends.plus_ms(5 * MINUTE_MS)).await;
    calm_round(&mut cases).await;
    round_with_change(&mut cases).await;
    if !cases.is_empty() {
        owner::change(Policy::without_waiting).await;
        jump_to(sunday_ends.plus_ms(2 * HOUR_MS)).await;
        play(&mut cases, Goal::Paid, 0).await;
        settle(&mut cases).await;
    }
    progress::check_none_is_open(&cases);

    let states = digests::check().await;
    acknowledged::check(&states, world().now());
    indexes::check(&states);
    figures::check(&states);
    invariants::check_history();
    invariants::audit::check().await;
    report::finish(None);
}

/// The runs hardly overlap, so the bank knows the counters almost exactly.
async fn calm_round(cases: &mut Vec<Case>) {
    start(cases).await;
    play(cases, Goal::Paid, 50 * write_ms()).await;
    settle(cases).await;
}

/// Most runs are approved under the old limits, and ask to pay just when the new ones arrive.
async fn round_with_change(cases: &mut Vec<Case>) {
    start(cases).await;
    play(&mut cases[2..], Goal::Approved, 0).await;
    let pay = async {
        owner::wait_for_recount().await;
        play(cases, Goal::Paid, write_ms()).await;
    };
    join(owner::change_under_fault(), pay).await;
    homes::wait_until_settled().await;
    liveness::wait_until_healthy().await;
    progress::check_ends(async || {
        (!owner::is_recounting()).then_some(()).ok_or_else(|| "a recount does not end".to_owned())
    })
    .await;
    settle(cases).await;
}

/// The day can end between the reservation of a call and its beginning.
async fn round_at_midnight(cases: &mut Vec<Case>, midnight: Midnight) {
    start(cases).await;
    play(cases, Goal::Approved, 0).await;
    jump_to(midnight.plus_ms(-FOLLOWING_MS)).await;
    sleep_ms(ms_until(midnight.plus_ms(0)).saturating_sub(5 * write_ms())).await;
    play(cases, Goal::Paid, 5 * write_ms()).await;
    settle(cases).await;
}

async fn start(cases: &mut Vec<Case>) {
    cases.extend(join_all((0..RUNS_PER_ROUND).map(|_| Case::start())).await);
}

async fn play(cases: &mut [Case], goal: Goal, delay_ms_max: u64) {
    let play_one = async |case: &mut Case| {
        sleep_ms(dice().between(0, delay_ms_max)).await;
        case.play_until(goal).await;
    };
    join_all(cases.iter_mut().map(play_one)).await;
}

/// Afterwards, the counters have exactly the paid actions.
async fn settle(cases: &mut Vec<Case>) {
    cases.retain(|case| !case.has_ended);
    limits::check_none_stays_reserved().await;
    BOOKS.with(|books| {
        books.is_calm = true;
        for entry in books.entries.values_mut() {
            entry.asked = None;
        }
    });
}

/// About the time of one write.
fn write_ms() -> u64 {
    world().setup.flush_ms + 2 * world().setup.latency_ms
}

fn ms_until(time: Timestamp) -> u64 {
    u64::try_from(time.0 - world().now().0).unwrap_or(0)
}

async fn jump_to(time: Timestamp) {
    report::note(format_args!("the clocks jump to {time}"));
    liveness::skip_and_wait_for_clocks(Span(ms_until(time))).await;
}
