//! Runs meet each question of the server, and people try each way of answering, also those whom the rules exclude.
//!
//! The story has two days. On the first, each run has a [twist](case::Twist), and a gate, a pause and a crash [interrupt](interruptions)
//! some. On the second, periods and approvals have ended, and all runs must end. Then the cluster is [restored](restore).

mod agent;
mod case;
mod interruptions;
pub mod kind;
pub mod people;
mod policy;
mod restore;
mod second_effect;
mod ways;

use agentprocess::time::Span;
use futures_util::future::{join, join_all};
use tokio::task::spawn_local;

use crate::dice::dice;
use crate::invariants::{self, counters, exclusions, limits, liveness, progress, unsettled};
use crate::ports::store::URL;
use crate::report;
use crate::succession::cluster::Cluster;
use crate::world::{sleep_ms, world};

use case::{Case, Twist};
use kind::Question;

/// Longer than each period, and than the validity of an approval.
const NIGHT: Span = Span(25 * 3_600_000);
/// The counters have then dropped the reservations of calls that were not made.
const SETTLING_MS: u64 = 5000;

const FIRST_DAY: [Twist; 13] = [
    Twist::Plain,
    Twist::AboveLimit,
    Twist::AboveLimit,
    Twist::ByHand,
    Twist::ByHandAndRework,
    Twist::ChangedTool,
    Twist::FailedCall,
    Twist::UnknownCall,
    Twist::LateAnswer,
    Twist::Correction,
    Twist::Rework,
    Twist::WaitForRoom,
    Twist::Overnight,
];

pub async fn scenario() {
    let world = world();
    report::note(format_args!("{:?}", world.setup));
    spawn_local(world.links.ping());
    let cluster = Cluster::boot(URL);
    liveness::wait_until_healthy().await;
    let mut owners = policy::publish().await;
    world.has_had_fault.set(true);

    let mut cases = Vec::from_iter(interruptions::close_gate(&mut owners[dice().of(&[0, 1])]).await);
    cases.extend(start(&FIRST_DAY).await);
    join(play(&mut cases), second_effect::play()).await;
    cases.extend(interruptions::pause_writes().await);
    cases.extend(interruptions::silence_counters().await);
    play(&mut cases).await;
    sleep_ms(SETTLING_MS).await;
    counters::check().await;

    report::note(format_args!("the night passes"));
    liveness::skip_and_wait_for_clocks(NIGHT).await;
    second_day(&mut cases).await;
    counters::check().await;
    limits::check_none_stays_reserved().await;
    unsettled::check().await;
    invariants::check_history();

    restore::play(cluster).await;
    invariants::audit::check().await;
    report::finish(None);
}

async fn start(twists: &[Twist]) -> Vec<Case> {
    let starts = twists.iter().map(|twist| Case::start(dice().of(&policy::PROCESSES), *twist));
    join_all(starts).await.into_iter().flatten().collect()
}

/// Takes each run as far as it gets now.
async fn play(cases: &mut [Case]) {
    join_all(cases.iter_mut().map(Case::play)).await;
}

async fn finish(cases: &mut [Case]) {
    join_all(cases.iter_mut().map(|case| progress::check_ends(async || case.try_to_end().await))).await;
}

async fn second_day(cases: &mut Vec<Case>) {
    for case in cases.iter_mut().filter(|case| case.is_held) {
        case.is_held = false;
        exclusions::expect(case.run, 1, &[Question::Expired]);
    }
    let sequels = join_all(cases.iter().map(Case::start_sequel)).await;
    cases.extend(sequels.into_iter().flatten());
    join(finish(cases), crash_sometimes()).await;
    liveness::wait_until_healthy().await;
}

async fn crash_sometimes() {
    if dice().percent(50) {
        sleep_ms(dice().between(0, 1000)).await;
        drop(dice().of(&world().machines.get()).crash());
    }
}
