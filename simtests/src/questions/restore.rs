//! The cluster is lost, and restored to a time at which some runs waited for their payment. Three of them have begun a call since.

use futures_util::future::{join, join_all};
use quorate_service::backup::RestoreOptions;
use quorate_service::operations::Owner;

use super::case::{Case, Twist};
use super::kind::Question;
use super::policy::PROCESSES;
use crate::clients::owner::operate;
use crate::clients::payments::order::Fate;
use crate::dice::dice;
use crate::invariants::{backup, exclusions, liveness};
use crate::ports::store::URL;
use crate::succession::cluster::{Backup, Cluster};
use crate::succession::operator;
use crate::world::{sleep_ms, world};

/// What becomes of the lost calls.
const FATES: [Fate; 3] = [Fate::RequestLost, Fate::RequestLost, Fate::Paid];
const RUNS: usize = 5;

pub async fn play(old: &Cluster) {
    let mut cases = super::start(&[Twist::Plain; RUNS]).await;
    join_all(cases.iter_mut().map(Case::prepare)).await;
    // A base of the backup lies before the time of the restore.
    backup::wait_for_copy().await;
    let at = world().now();
    sleep_ms(100).await;
    for (case, fate) in cases.iter_mut().zip(FATES) {
        if let Some(claim) = case.claim_payment().await {
            case.make(&claim, 1, fate).await;
        }
    }
    let cluster = backup::wait_for_copy().await.cluster().to_owned();
    world().record.with(|record| record.is_closed = true);
    old.give_up();
    let options = |_| RestoreOptions { at: Some(at), accept_data_loss: true, ..RestoreOptions::latest(world().now()) };
    let new = old.restore(&Backup { url: URL, cluster, since: at }, URL, options).await;
    operator::release(new, old).await;
    liveness::wait_until_healthy().await;
    for case in &cases {
        exclusions::expect(case.run, 1, &[Question::RestoredRun, Question::RestoredCall]);
        exclusions::check_waits_after_restore(case.run, case.is_listed().await);
    }
    join(super::finish(&mut cases), confirm_limits()).await;
}

/// Until then, each limit with a period asks a person.
async fn confirm_limits() {
    for process in PROCESSES {
        sleep_ms(dice().between(500, 3000)).await;
        let confirmed = operate(move |operations, operator, id| async move {
            let owner: Owner = operations.allow(operator.shared()).await?;
            operations.confirm_limits(&owner, id, process).await
        });
        confirmed.await.expect("an operator may confirm limits");
    }
}
