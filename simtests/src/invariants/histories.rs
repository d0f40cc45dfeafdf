//! However many clusters descend from one backup, the [bank](super::bank) pays no invoice twice, and none whose cancellation was
//! acknowledged, unless a person has confirmed that afterwards, or an operator has waived a store.
//!
//! For example, a run is cancelled as fraud, and the cluster is restored to the second before. If the new cluster allows the payment
//! before an owner has confirmed the run there, the seed fails. Clusters are numbered in the order of their birth.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_raft::groups::Groups as _;

use crate::machine::Machine;
use crate::report;
use crate::shared::Shared;
use crate::world::{elapsed, within};

/// A start, a request to the store that gets no answer, and the next one.
const LEARNING_LIMIT: Duration = Duration::from_secs(15);

#[derive(Debug, Default)]
struct Invoice {
    /// Each with its cluster and its run.
    payments: Vec<(usize, &'static str)>,
    /// How often a person has returned its step although she was warned of an earlier payment. Each allows one more payment.
    returns: usize,
    /// How many workers are asking a cluster to allow its payment.
    askers: usize,
}

#[derive(Debug, Default)]
struct Decisions {
    /// The virtual time of each acknowledgement, and its cluster.
    cancelled: Vec<(Duration, usize)>,
    /// The clusters in which a person has tried to confirm, approve or return the run. People never go back to an older cluster.
    confirmed: Vec<usize>,
}

static INVOICES: Shared<BTreeMap<u64, Invoice>> = Shared::new(BTreeMap::new());
/// The last cluster that was released, and the virtual time of that answer.
static RELEASED: Shared<(usize, Duration)> = Shared::new((0, Duration::ZERO));
/// The cluster whose release or reclaim has no answer yet.
static CANDIDATE: Shared<Option<usize>> = Shared::new(None);
static HAS_WAIVER: Shared<bool> = Shared::new(false);
/// By run.
static DECISIONS: Shared<BTreeMap<String, Decisions>> = Shared::new(BTreeMap::new());

fn with_decisions<T>(run: &str, work: impl FnOnce(&mut Decisions) -> T) -> T {
    DECISIONS.with(|runs| work(runs.entry(run.to_owned()).or_default()))
}

/// Before the operator tells the cluster.
pub fn waive() {
    HAS_WAIVER.set(true);
}

pub fn has_waiver() -> bool {
    HAS_WAIVER.get()
}

/// Before a release or a reclaim.
pub fn ask_for_stores(cluster: usize) {
    CANDIDATE.set(Some(cluster));
}

/// After the cluster's answer. `is_unasked`: the old cluster runs, and the operator has stated nothing about it.
pub fn release(cluster: usize, is_unasked: bool) {
    require!(!is_unasked || has_waiver(), "cluster {cluster} replaces a running cluster without a question");
    CANDIDATE.set(None);
    RELEASED.set((cluster, elapsed()));
}

/// After the old cluster's answer.
pub fn reclaim(old: usize, new: usize, is_undone: bool) {
    CANDIDATE.set(None);
    report::count("event", if is_undone { "UndoneTakeover" } else { "FinalTakeover" });
    if is_undone {
        require!(!has_paid(new) || has_waiver(), "cluster {old} undoes the takeover of cluster {new}, which has paid");
        // Not even a call that the new cluster was asked for earlier may begin.
        RELEASED.set((old, Duration::ZERO));
    }
}

/// After a refused reclaim.
pub fn check_may_be_final(cluster: usize, has_had_worker: bool) {
    require!(has_had_worker || has_waiver(), "the takeover of cluster {cluster} is final, although nobody has used it");
}

/// After the cluster's answer.
pub fn cancel(cluster: usize, run: &str) {
    with_decisions(run, |decisions| decisions.cancelled.push((elapsed(), cluster)));
}

pub fn is_cancelled(run: &str) -> bool {
    with_decisions(run, |decisions| !decisions.cancelled.is_empty())
}

/// Before a person tells the cluster.
pub fn confirm(cluster: usize, run: &str) {
    with_decisions(run, |decisions| decisions.confirmed.push(cluster));
}

/// Before a person tells the cluster.
pub fn allow_again(invoice: u64) {
    INVOICES.with(|invoices| invoices.entry(invoice).or_default().returns += 1);
}

pub fn is_paid(invoice: u64) -> bool {
    INVOICES.with(|invoices| invoices.get(&invoice).is_some_and(|invoice| !invoice.payments.is_empty()))
}

/// Whether the invoice is paid. `None` while a payment may be on its way.
pub fn statement(invoice: u64) -> Option<bool> {
    let is_asked = INVOICES.with(|invoices| invoices.entry(invoice).or_default().askers > 0);
    Some(is_paid(invoice)).filter(|is_paid| *is_paid || !is_asked)
}

/// A worker asks a cluster to allow a payment.
pub async fn ask_to_pay<T>(invoice: u64, request: impl Future<Output = T>) -> T {
    INVOICES.with(|invoices| invoices.entry(invoice).or_default().askers += 1);
    let answer = request.await;
    INVOICES.with(|invoices| invoices.entry(invoice).or_default().askers -= 1);
    answer
}

/// `asked` is the virtual time at which the agent first asked the cluster to allow it.
pub fn pay(cluster: usize, run: &'static str, invoice: u64, asked: Duration) {
    report::note(format_args!("the bank pays invoice {invoice} of {run} for cluster {cluster}"));
    if !has_waiver() {
        judge(cluster, run, invoice, asked);
    }
    INVOICES.with(|invoices| invoices.entry(invoice).or_default().payments.push((cluster, run)));
}

fn judge(cluster: usize, run: &str, invoice: u64, asked: Duration) {
    let (last, since) = RELEASED.get();
    let may_act = cluster == last || CANDIDATE.get() == Some(cluster);
    require!(may_act || asked <= since, "cluster {cluster} pays {run} after the release of cluster {last}");
    with_decisions(run, |decisions| {
        for (at, by) in decisions.cancelled.iter().filter(|(at, _)| *at < asked) {
            let is_confirmed = *by < cluster && decisions.confirmed.contains(&cluster);
            require!(is_confirmed, "cluster {cluster} pays {run}, which cluster {by} has cancelled at {at:.3?}");
            report::count("event", "ConfirmedAfterCancellation");
        }
    });
    INVOICES.with(|invoices| {
        let known = invoices.entry(invoice).or_default();
        require!(known.payments.len() <= known.returns, "cluster {cluster} pays {run} again, after {known:?}");
    });
}

/// A cluster that was replaced reaches the store again.
pub async fn check_holds_itself(cluster: usize, machines: &[&Machine]) {
    if has_waiver() {
        return;
    }
    let has_learned =
        |machine: &&Machine| machine.node().is_some_and(|node| node.groups.authority().replacement().is_some());
    let all_have = async || machines.iter().all(has_learned).then_some(()).ok_or(format!("cluster {cluster} acts on"));
    within(LEARNING_LIMIT, all_have).await.unwrap_or_else(|why| violated!("{why}"));
    for node in machines.iter().filter_map(|machine| machine.node()) {
        let problems = node.ask(|node| (node.readiness)()).await;
        require!(!problems.is_ok_and(|it| it.blocking.is_empty()), "m{} is replaced, but ready", node.machine.number);
    }
    report::count("event", "ReturnedCluster");
}

pub fn payments_of(cluster: usize) -> usize {
    INVOICES.with(|invoices| {
        invoices.values().flat_map(|invoice| &invoice.payments).filter(|(by, _)| *by == cluster).count()
    })
}

pub fn has_paid(cluster: usize) -> bool {
    payments_of(cluster) > 0
}

/// After a long time with a store that is only slow, or waived.
pub fn check_has_paid_more(cluster: usize, before: usize) {
    require!(payments_of(cluster) > before, "cluster {cluster} pays nothing with a slow or waived store");
}

/// The last cluster does not just refuse everything.
pub async fn check_pays(cluster: usize) {
    eventually!(async || has_paid(cluster).then_some(()).ok_or(format!("cluster {cluster} pays nothing")));
}
