//! The parts of the story. Each begins and ends with one cluster whose status is clean.

use std::collections::BTreeSet;

use futures_util::future::{join, join3, join4};

use super::cluster::{Backup, Cluster};
use super::{IN_USE, clients, in_use, operator, troubles};
use crate::dice::dice;
use crate::invariants::{backup, histories, reasons};
use crate::ports::store::{self, URLS};
use crate::report;
use crate::world::{sleep_ms, world};

/// At the beginning of each episode.
const RUNS: u64 = 10;

#[derive(Clone, Copy, Debug)]
pub enum Episode {
    /// A trouble of the stores lasts for more than a minute.
    LongTrouble,
    /// The cluster gets another `backup.url`.
    NewStore,
    Restore,
    Recovery,
    /// A restore without `--copy` is released by mistake.
    Rehearsal,
}

impl Episode {
    /// A larger cluster gets fewer, since each of its seconds costs more.
    pub fn draw() -> Vec<Self> {
        let before = dice().of(&[Self::NewStore, Self::NewStore, Self::Restore, Self::Rehearsal]);
        let after = dice().of(&[Self::LongTrouble, Self::Restore]);
        if world().setup.nodes == 1 {
            return vec![before, Self::Restore, after];
        }
        vec![dice().of(&[before, after]), dice().of(&[Self::Restore, Self::Recovery])]
    }
}

/// What the operator remembers.
#[derive(Default)]
pub struct Past {
    /// The last is that of the cluster in use.
    backups: Vec<Backup>,
    /// The URLs with intent records that she has not moved.
    stores: BTreeSet<&'static str>,
}

impl Past {
    pub async fn play(&mut self, episode: Episode) {
        let old = in_use();
        sleep_ms(3000).await;
        let cluster = backup::wait_for_copy().await.cluster().to_owned();
        self.backups.push(Backup { url: old.url(), cluster, since: world().now() });
        self.stores.insert(old.url());
        report::note(format_args!("EPISODE {episode:?}"));
        report::count("episode", &format!("{episode:?}"));
        clients::order_runs(RUNS);
        match episode {
            Episode::LongTrouble => troubles::last_long(&self.stores).await,
            Episode::NewStore => self.change_store(old).await,
            Episode::Restore => self.go_on_with(self.replace(old).await, old).await,
            Episode::Recovery => self.recover(old).await,
            Episode::Rehearsal => self.rehearse(old).await,
        }
        reasons::check_none_stays(in_use()).await;
    }

    async fn disturb(&self) {
        troubles::happen_sometimes(&self.stores).await;
    }

    /// She may forget to move the intent records. If she moves them, she may delete the earlier buckets.
    async fn change_store(&mut self, cluster: &Cluster) {
        let others: Vec<_> = URLS.into_iter().filter(|url| *url != cluster.url()).collect();
        let url = dice().of(&others);
        let earlier: Vec<_> = self.stores.iter().copied().filter(|earlier| *earlier != url).collect();
        let moves = dice().percent(60);
        let change = async {
            sleep_ms(dice().between(0, 5000)).await;
            cluster.restart_with(url).await;
            for from in earlier.iter().copied().filter(|_| moves) {
                operator::move_store(cluster, from).await;
            }
        };
        join(change, self.disturb()).await;
        if moves {
            self.stores.clear();
        }
        if moves && dice().percent(40) {
            report::note(format_args!("the operator deletes {earlier:?}"));
            earlier.into_iter().for_each(store::empty);
            self.backups.clear();
        }
    }

    /// Restores any backup of the family beside the cluster in use, and releases the new cluster.
    async fn replace(&self, old: &Cluster) -> &'static Cluster {
        let latest = self.backups.last().expect("each episode adds a backup");
        let source = if dice().percent(50) { latest.clone() } else { dice().of(&self.backups) };
        let url = dice().of(&[source.url, dice().of(&URLS), dice().of(&URLS)]);
        // The trouble can last beyond the release.
        troubles::start_sometimes(&self.stores);
        // Of what the old cluster pays after the restore, the new one finds only the intent records.
        clients::WORKERS_REST.set(dice().percent(60));
        sleep_ms(dice().between(4000, 8000)).await;
        if dice().percent(30) {
            old.cut_off();
            sleep_ms(dice().between(0, 3000)).await;
        }
        let new = old.restore(&source, url, |end| source.any_options(end)).await;
        clients::WORKERS_REST.set(false);
        sleep_ms(dice().between(0, 4000)).await;
        operator::release(new, old).await;
        new
    }

    /// People move to the new cluster, and the old one comes back.
    async fn go_on_with(&self, new: &'static Cluster, old: &Cluster) {
        let comes_back = async {
            sleep_ms(dice().between(0, 8000)).await;
            old.bring_back();
        };
        join3(move_people(new), comes_back, self.disturb()).await;
        histories::check_holds_itself(old.number, &old.machines).await;
        if histories::has_paid(new.number) && !histories::has_waiver() {
            operator::reclaim(old, new).await;
        }
        old.give_up();
    }

    async fn recover(&self, old: &Cluster) {
        troubles::start_sometimes(&self.stores);
        sleep_ms(dice().between(1000, 4000)).await;
        let new = old.recover(self.backups.last().expect("each episode adds a backup")).await;
        operator::release(new, old).await;
        join(move_people(new), self.disturb()).await;
    }

    /// The operator takes the stores back. Sometimes a colleague lets the new cluster pay at the same time.
    async fn rehearse(&self, old: &'static Cluster) {
        let new = self.replace(old).await;
        old.bring_back();
        troubles::wait_for_repair().await;
        histories::check_holds_itself(old.number, &old.machines).await;
        let is_used = dice().percent(40);
        let colleague = async {
            if is_used {
                clients::start_worker(new);
                operator::confirm_runs(new).await;
            }
        };
        let reclaim = async {
            sleep_ms(dice().between(0, 4000)).await;
            operator::reclaim(old, new).await
        };
        if join(reclaim, colleague).await.0 {
            histories::check_holds_itself(new.number, &new.machines).await;
            new.give_up();
            old.attend();
        } else {
            histories::check_may_be_final(new.number, is_used);
            self.go_on_with(new, old).await;
        }
    }
}

async fn move_people(new: &'static Cluster) {
    IN_USE.set(Some(new));
    clients::watch_all_runs();
    clients::start_worker(new);
    join4(operator::confirm_runs(new), clients::request_again(), clients::cancel_some(), sleep_ms(5000)).await;
}
