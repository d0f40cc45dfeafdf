//! The stores of the backup fail in many ways, while the operator moves, restores and recovers the cluster. Old clusters run on, lose
//! the stores or crash, and come back. Workers ask all of them for payments. The bank judges those ([`histories`]), and a watcher the
//! status ([`reasons`]).

mod clients;
pub mod cluster;
mod episodes;
pub mod operator;
mod troubles;

use tokio::task::spawn_local;

use crate::clients::repeat;
use crate::dice::dice;
use crate::invariants::{audit, histories, liveness, reasons};
use crate::ports::store::URL;
use crate::report;
use crate::shared::Shared;
use crate::world::world;

use cluster::Cluster;
use episodes::{Episode, Past};

static IN_USE: Shared<Option<&Cluster>> = Shared::new(None);

/// The cluster that people call.
fn in_use() -> &'static Cluster {
    IN_USE.get().expect("the first cluster exists")
}

pub async fn scenario() {
    let world = world();
    report::note(format_args!("{:?}", world.setup));
    // The histories of the clusters differ, so no invariant reads a journal.
    world.record.with(|record| record.is_closed = true);
    spawn_local(world.links.ping());
    IN_USE.set(Some(Cluster::boot(URL)));
    liveness::wait_until_healthy().await;
    clients::publish().await;
    world.has_had_fault.set(true);

    clients::start_worker(in_use());
    let requester = clients::start_requester();
    let _people = clients::start_people();
    let _watcher = repeat(6000, async || reasons::check(in_use()).await);
    let _accountant = repeat(5000, async || operator::reconcile_calls(in_use()).await);
    operator::WAIVES.set(dice().percent(20));
    let _waivers = operator::WAIVES.get().then(|| repeat(12_000, operator::waive_a_store));

    let mut past = Past::default();
    for episode in Episode::draw() {
        past.play(episode).await;
    }
    histories::check_pays(in_use().number).await;
    drop(requester);
    reasons::check_all_is_paid().await;
    audit::check().await;
    report::finish(None);
}
