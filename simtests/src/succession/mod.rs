//! The operator restores the backup of a cluster that is not lost, once or twice. The old clusters run on, lose the store or crash, and
//! come back. Workers ask all of them for payments, and the bank judges those ([`histories`]).

mod clients;
pub mod cluster;

use agentprocess::time::Timestamp;
use futures_util::future::join;
use quorate_service::backup::RestoreOptions;
use quorate_service::operations::Owner;
use tokio::task::spawn_local;

use crate::clients::owner::{confirm_restored_runs, operate};
use crate::dice::dice;
use crate::invariants::{backup, histories, liveness};
use crate::ports::services::{Outage, Service};
use crate::report;
use crate::shared::Shared;
use crate::world::{sleep_ms, world};

use cluster::Cluster;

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
    IN_USE.set(Some(Cluster::boot(0)));
    liveness::wait_until_healthy().await;
    clients::publish().await;
    let mut workers = vec![clients::start_worker(in_use())];
    let _people = clients::start_people();
    // Each backup, with the time from which it can be restored.
    let mut backups = Vec::new();
    for number in 1..=dice().of(&[1, 2]) {
        backups.push(first_backup().await);
        world.has_had_fault.set(true);
        join(sleep_ms(dice().between(3000, 8000)), disturb_store()).await;
        let (old, source) = (in_use(), if dice().percent(80) { &backups[number - 1] } else { &backups[0] });
        if dice().percent(50) {
            old.cut_off();
            sleep_ms(dice().between(0, 3000)).await;
        }
        let new = restore(old, source).await;
        workers.push(clients::start_worker(new));
        sleep_ms(dice().between(0, 4000)).await;
        old.release_successor().await;
        histories::release(number);
        IN_USE.set(Some(new));
        let comes_back = async {
            clients::cancel_some().await;
            sleep_ms(dice().between(0, 8000)).await;
            old.bring_back();
            histories::check_holds_itself(old.number, &old.machines).await;
        };
        join(join(confirm_runs(), clients::request_again()), comes_back).await;
        sleep_ms(5000).await;
    }
    histories::check_pays(in_use().number).await;
    report::finish(None);
}

/// The id of the last cluster, and a time to which it can be restored.
async fn first_backup() -> (String, Timestamp) {
    let storage = backup::wait_for_copy().await;
    (storage.cluster().to_owned(), world().now())
}

async fn disturb_store() {
    if dice().percent(40) {
        let outage = (Service::Store, dice().of(&[Outage::Failing, Outage::Failing, Outage::Silent]));
        sleep_ms(dice().between(0, 5000)).await;
        world().services.outages.with(|outages| outages.insert(outage, 1));
        sleep_ms(dice().between(100, 4000)).await;
        world().services.outages.with(|outages| outages.insert(outage, 0));
    }
}

/// Starts a new cluster from the end of a backup, or from any time since its beginning.
async fn restore(old: &Cluster, (source, since): &(String, Timestamp)) -> &'static Cluster {
    let now = world().now();
    let options = |end: Timestamp| {
        let latest = end.max(*since);
        let any_time = Timestamp(dice().between(since.0.unsigned_abs(), latest.0.unsigned_abs()).cast_signed());
        RestoreOptions {
            at: dice().percent(70).then_some(any_time),
            accept_data_loss: true,
            keeps_protections: dice().percent(80),
            ..RestoreOptions::latest(now)
        }
    };
    old.restore(source, options).await
}

/// An owner confirms most runs that wait, and now and then one that was cancelled. She leaves the others waiting.
async fn confirm_runs() {
    let number = in_use().number;
    sleep_ms(dice().between(0, 3000)).await;
    let chooses = move |run: &str| {
        let confirms = dice().percent(if histories::is_cancelled(run) { 10 } else { 80 });
        if confirms {
            histories::confirm(number, run);
        }
        confirms
    };
    confirm_restored_runs(chooses).await.expect("an operator may confirm runs");
    let confirmed = operate(|operations, operator, id| async move {
        let owner: Owner = operations.allow(operator.shared()).await?;
        operations.confirm_limits(&owner, id, clients::PROCESS).await
    });
    confirmed.await.expect("an operator may confirm limits");
}
