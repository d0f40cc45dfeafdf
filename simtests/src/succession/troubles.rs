//! Begins a trouble of the stores, restarts nodes during it, and repairs it. There is one at a time.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::TryStreamExt as _;
use futures_util::future::join;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStore as _, ObjectStoreExt as _, PutPayload};
use tokio::sync::Mutex;
use tokio::task::spawn_local;

use super::operator::WAIVES;
use super::{clients, in_use};
use crate::dice::dice;
use crate::invariants::histories;
use crate::ports::store::objects;
use crate::ports::troubles::{Symptom, TROUBLE, Trouble};
use crate::report;
use crate::world::{elapsed, sleep_ms, world};

/// Actions are still made with such a store.
const SLOW: Symptom = Symptom::Slow(1700);
const SYMPTOMS: [Symptom; 10] = [
    Symptom::Unreachable,
    SLOW,
    Symptom::Slow(6000),
    Symptom::Throttled,
    Symptom::ReadOnly,
    Symptom::DeniesCalls,
    Symptom::Overwrites,
    Symptom::OtherBucket,
    Symptom::Emptied,
    Symptom::Emptied,
];
const LONG_MS: u64 = 75_000;

static TURN: Mutex<()> = Mutex::const_new(());

type Urls = BTreeSet<&'static str>;

pub fn start_sometimes(stores: &Urls) {
    let stores = stores.clone();
    spawn_local(async move { happen_sometimes(&stores).await });
}

/// Returns after the repair, also of an earlier trouble.
pub async fn happen_sometimes(stores: &Urls) {
    let _turn = TURN.lock().await;
    if dice().percent(70) {
        sleep_ms(dice().between(0, dice().of(&[500, 500, 5000, 20_000]))).await;
        clients::order_runs(2);
        happen(draw(stores), dice().between(1000, 20_000)).await;
    }
}

pub async fn wait_for_repair() {
    drop(TURN.lock().await);
}

pub async fn last_long(stores: &Urls) {
    let trouble = draw(stores);
    // The waiver of a store that works now and then ends by itself.
    let is_steady = trouble.machine.is_none() && !matches!(trouble.symptom, Symptom::Slow(_) | Symptom::Throttled);
    let must_pay = trouble.symptom == SLOW || (WAIVES.get() && is_steady);
    let later_runs = async {
        sleep_ms(LONG_MS / 5).await;
        clients::order_runs(6);
        histories::payments_of(in_use().number)
    };
    let (before, ()) = join(later_runs, happen(trouble, LONG_MS)).await;
    if must_pay {
        histories::check_has_paid_more(in_use().number, before);
    }
}

/// Only a store that is in use loses objects. A cluster cannot know that its new bucket is the wrong one.
fn draw(stores: &Urls) -> Trouble {
    let symptom = dice().of(&SYMPTOMS);
    let is_of_one_store = matches!(symptom, Symptom::OtherBucket | Symptom::Emptied) || dice().percent(40);
    let is_of_one_machine = symptom != Symptom::Emptied && dice().percent(35);
    let urls: Vec<_> = stores.iter().copied().collect();
    Trouble {
        symptom,
        url: is_of_one_store.then(|| dice().of(&urls)),
        machine: is_of_one_machine.then(|| dice().of(&world().machines.get()).number),
        since: elapsed(),
        other_bucket: Arc::default(),
    }
}

async fn happen(trouble: Trouble, lasts_ms: u64) {
    let Trouble { symptom, url, machine, .. } = trouble;
    report::note(format_args!("FAULT {symptom:?} in the store {url:?} for the machine {machine:?}"));
    report::count("trouble", &format!("{symptom:?}"));
    TROUBLE.set(Some(trouble));
    let mut lost = None;
    if let Some(url) = url.filter(|_| symptom == Symptom::Emptied) {
        lost = Some((url, expire(url).await.expect("a store in memory")));
    }
    let restart_ms = dice().between(0, lasts_ms.min(5000));
    sleep_ms(restart_ms).await;
    if dice().percent(35) {
        for node in world().nodes().iter().filter(|node| machine.is_none_or(|own| own == node.machine.number)) {
            node.machine.crash();
        }
    }
    sleep_ms(lasts_ms - restart_ms).await;
    if let Some((url, lost)) = lost.filter(|_| !WAIVES.get()) {
        for (path, content) in lost {
            objects(url).put(&path, content).await.expect("a store in memory");
        }
    }
    TROUBLE.set(None);
    report::note(format_args!("FAULT {symptom:?} ends"));
}

/// Deletes the intent records, and often the chain of owners. Returns these objects.
async fn expire(url: &'static str) -> object_store::Result<Vec<(Path, PutPayload)>> {
    let store = objects(url);
    let prefixes = &["calls/", ".quorate-owner"][..dice().of(&[1, 2])];
    let all: Vec<ObjectMeta> = store.list(None).try_collect().await?;
    let mut lost = Vec::new();
    for ObjectMeta { location, .. } in all {
        if prefixes.iter().any(|prefix| location.as_ref().starts_with(prefix)) {
            let content = store.get(&location).await?.bytes().await?;
            store.delete(&location).await?;
            lost.push((location, content.into()));
        }
    }
    Ok(lost)
}
