//! Measures fleets of ordinary agents: they claim from the top of `get_work`, and use random UUIDs as request ids.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use futures_util::{StreamExt, TryStreamExt, stream};
use quorate_load::Error;
use quorate_load::actor::request_id;
use quorate_load::client::{Client, Outcome, http};
use quorate_load::cluster_status::list;
use quorate_load::listener::Listener;
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::stats::median;
use quorate_load::test_process::{NAME, TestProcess};
use quorate_load::testbed::Testbed;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::Figures;
use super::agent_loop::{call, claim, is_lost};

const TARGET_MET: &str = "fleet_target_met";
const STEP_TIME: Duration = Duration::from_millis(500);
const STEPS_PER_AGENT_AND_SECOND: u32 = 2;
/// For idle subscribers.
const START_INTERVAL: Duration = Duration::from_millis(250);
/// Time for the updates that a new subscription causes, and for the last ones of a step.
const SETTLE_TIME: Duration = Duration::from_secs(1);
/// A measurement ends after this many times its planned duration. The remaining steps count as starved.
const PATIENCE: u32 = 5;
/// A step starves if the work of this many seconds overtakes it.
const OVERTAKEN_SECONDS_MAX: u32 = 3;
const SHARE_MIN: f64 = 0.8;
const LOST_CLAIMS_MAX: f64 = 1.0;
const IN_ORDER_LOST_CLAIMS_MAX: f64 = 2.0;
const IDLE_LISTS_MAX: f64 = 10.0;

const ONE_STEP: TestProcess = TestProcess {
    text: "---
name: load-test
description: One step for agents, for load tests.
steps:
  - { id: work, agent: Work for half a second. }
  - { id: done, finish: done }
---
Created by the load generator.
",
    roles: &[],
};

#[derive(clap::Args)]
pub(super) struct Options {
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1000))]
    agents: u32,
    /// How long the work of one measurement takes at the possible rate
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=600))]
    seconds: u32,
    /// Sizes of the clusters
    #[arg(long, value_delimiter = ',', default_value = "1,3")]
    nodes: Vec<usize>,
    /// The cases to measure
    #[arg(long, value_delimiter = ',', default_value = "one-identity,many-identities,in-order,idle")]
    cases: Vec<Case>,
    /// Number of measurements of each case, in turn; the JSON line has the medians, but the total of starved steps
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
enum Case {
    /// All steps are ready at the start.
    OneIdentity,
    ManyIdentities,
    /// The agents have one identity. After a lost claim, they try the next item of their page.
    InOrder,
    /// The agents subscribe, and the steps arrive one by one.
    Idle,
}

impl Case {
    fn name(self) -> &'static str {
        match self {
            Self::OneIdentity => "one_identity",
            Self::ManyIdentities => "many_identities",
            Self::InOrder => "in_order",
            Self::Idle => "idle",
        }
    }
}

#[derive(Default)]
struct Counts {
    lists: u32,
    lost_claims: u32,
    done: u32,
    last_done: Option<Instant>,
    /// `readySince` of each step, in the order of the claims.
    claimed: Vec<String>,
}

#[derive(Clone, Default)]
struct SharedCounts(Arc<Mutex<Counts>>);

impl SharedCounts {
    fn get(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Measurement {
    steps_per_s: f64,
    lost_claims_per_step: f64,
    lists_per_step: f64,
    starved: usize,
}

pub(super) async fn measure(binary: &Path, data: &Path, options: &Options, figures: &mut Figures) -> Result<(), Error> {
    let mut all = BTreeMap::<(usize, Case), Vec<Measurement>>::new();
    for run in 1..=options.runs {
        for nodes in &options.nodes {
            for &case in &options.cases {
                // A new cluster knows nothing of the agents.
                let folder = data.join(format!("{run}-{nodes}-{}", case.name()));
                let one = measure_case(binary, &folder, (*nodes, case), options).await?;
                let Measurement { steps_per_s, lost_claims_per_step, lists_per_step, starved } = &one;
                println!(
                    "run {run}, {nodes} node(s), {}: {steps_per_s:.0} steps/s, {lost_claims_per_step:.2} lost claims and \
                     {lists_per_step:.2} get_work calls a step, {starved} starved",
                    case.name()
                );
                all.entry((*nodes, case)).or_default().push(one);
            }
        }
    }
    let (possible, mut is_met) = (f64::from(options.agents * STEPS_PER_AGENT_AND_SECOND), true);
    for ((nodes, case), runs) in all {
        let rate = median(runs.iter().map(|one| one.steps_per_s));
        let lost = median(runs.iter().map(|one| one.lost_claims_per_step));
        let lists = median(runs.iter().map(|one| one.lists_per_step));
        let starved: usize = runs.iter().map(|one| one.starved).sum();
        let mut insert =
            |name: &str, value: Value| figures.insert(format!("fleet_{nodes}_{}_{name}", case.name()), value);
        insert("lost_claims_per_step", json!(lost));
        insert("get_work_per_step", json!(lists));
        insert("starved", json!(starved));
        if case == Case::Idle {
            is_met &= lists <= IDLE_LISTS_MAX;
        } else {
            insert("steps_per_s", json!(rate));
            insert("share_of_possible", json!(rate / possible));
            is_met &= if case == Case::InOrder {
                lost <= IN_ORDER_LOST_CLAIMS_MAX
            } else {
                rate / possible >= SHARE_MIN && lost <= LOST_CLAIMS_MAX
            };
        }
        is_met &= starved == 0;
    }
    figures.insert("runs".to_owned(), json!(options.runs));
    figures.insert(TARGET_MET.to_owned(), json!(is_met));
    Ok(())
}

async fn measure_case(
    binary: &Path,
    data: &Path,
    (nodes, case): (usize, Case),
    options: &Options,
) -> Result<Measurement, Error> {
    let cluster = QuorateCluster::start_with(binary, data, nodes, Testbed::shared(), &ONE_STEP).await?;
    let (count, urls) = (usize::try_from(options.agents)?, cluster.mcp_urls());
    let identities = if matches!(case, Case::OneIdentity | Case::InOrder) { 1 } else { count };
    let tokens = (0..identities).map(|n| cluster.cli.agent_token(&format!("fleet-{n}")));
    let (tokens, http) = (tokens.collect::<Result<Vec<_>, _>>()?, http(count)?);
    let agent = |n: usize| Client::new(http.clone(), urls.clone(), n, tokens[n % identities].as_str());
    let (counts, mut agents) = (SharedCounts::default(), JoinSet::new());
    let (planned, per_second) =
        (Duration::from_secs(options.seconds.into()), options.agents * STEPS_PER_AGENT_AND_SECOND);
    let (steps, start) = if case == Case::Idle {
        for n in 0..count {
            let listener = Listener::open(&http, &urls[n % nodes], &tokens[n], &["work://ready"]).await?;
            agents.spawn(wait_and_work(listener, agent(n), counts.clone()));
        }
        sleep(SETTLE_TIME).await;
        *counts.get() = Counts::default();
        let (mut steps, start) = (0u32, Instant::now());
        while start.elapsed() < planned {
            start_run(agent(usize::try_from(steps)?)).await?;
            steps += 1;
            sleep(START_INTERVAL).await;
        }
        (steps, start)
    } else {
        let steps = per_second * options.seconds;
        let starts = stream::iter(0..usize::try_from(steps)?).map(|n| start_run(agent(n)));
        starts.buffer_unordered(count).try_collect::<()>().await?;
        let start = Instant::now();
        for n in 0..count {
            agents.spawn(work(agent(n), case, counts.clone()));
        }
        (steps, start)
    };
    let all_done = async {
        while counts.get().done < steps {
            sleep(START_INTERVAL).await;
        }
    };
    let is_complete = timeout(planned * PATIENCE, all_done).await.is_ok();
    let stopped = Instant::now();
    sleep(SETTLE_TIME).await;
    while let Some(ended) = agents.try_join_next() {
        ended??;
    }
    agents.shutdown().await;

    let counts = std::mem::take(&mut *counts.get());
    let (done, end) = (f64::from(counts.done.max(1)), counts.last_done.filter(|_| is_complete).unwrap_or(stopped));
    let overtaken = overtaken(&counts.claimed, usize::try_from(per_second * OVERTAKEN_SECONDS_MAX)?);
    Ok(Measurement {
        steps_per_s: f64::from(counts.done) / end.duration_since(start).as_secs_f64(),
        lost_claims_per_step: f64::from(counts.lost_claims) / done,
        lists_per_step: f64::from(counts.lists) / done,
        starved: overtaken + usize::try_from(steps.saturating_sub(counts.done))?,
    })
}

/// How many steps were claimed only after more than `limit` newer ones. Timestamps sort as text.
fn overtaken(claimed: &[String], limit: usize) -> usize {
    let (mut earlier, mut count) = (Vec::<&String>::new(), 0);
    for since in claimed {
        let place = earlier.partition_point(|other| *other <= since);
        count += usize::from(earlier.len() - place > limit);
        earlier.insert(place, since);
    }
    count
}

async fn wait_and_work(mut listener: Listener, agent: Client, counts: SharedCounts) -> Result<(), Error> {
    loop {
        work(agent.clone(), Case::Idle, counts.clone()).await?;
        listener.changed().await?.ok_or("the server has ended a subscription")?;
    }
}

/// Until the list is empty.
async fn work(agent: Client, case: Case, counts: SharedCounts) -> Result<(), Error> {
    loop {
        counts.get().lists += 1;
        let page = call(&agent, "get_work", json!({})).await.data()?;
        let items = list(&page["items"]);
        if items.is_empty() {
            return Ok(());
        }
        let tried = if case == Case::InOrder { items } else { &items[..1] };
        let Some((item, outcome)) = claim_in_order(&agent, tried, &counts).await else { continue };
        let token = outcome.data()?["token"].take();
        let since = item["readySince"].as_str().ok_or("an item lacks `readySince`")?;
        counts.get().claimed.push(since.to_owned());
        sleep(STEP_TIME).await;
        let submit = json!({ "token": token, "output": {}, "summary": "Done.", "requestId": request_id() });
        call(&agent, "submit", submit).await.data()?;
        counts.get().done += 1;
        counts.get().last_done = Some(Instant::now());
    }
}

/// Returns the first item whose claim is not lost, and the outcome of that claim.
async fn claim_in_order<'a>(agent: &Client, items: &'a [Value], counts: &SharedCounts) -> Option<(&'a Value, Outcome)> {
    for item in items {
        let outcome = claim(agent, &item["runId"], &item["stepId"]).await;
        if !is_lost(&outcome) {
            return Some((item, outcome));
        }
        counts.get().lost_claims += 1;
    }
    None
}

async fn start_run(client: Client) -> Result<(), Error> {
    call(&client, "start_run", json!({ "process": NAME, "inputs": {}, "requestId": request_id() }))
        .await
        .data()
        .map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_starves_if_many_newer_ones_overtake_it() {
        let claimed = ["2", "3", "3", "1", "5", "4"].map(str::to_owned);
        assert_eq!([0, 1, 3].map(|limit| overtaken(&claimed, limit)), [2, 1, 0]);
    }
}
