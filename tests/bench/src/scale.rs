//! Measures the CPU time that a write takes on the busiest node, which bounds a real cluster, as the cluster grows.

use std::path::Path;
use std::time::{Duration, Instant};

use quorate_load::Error;
use quorate_load::actor::request_id;
use quorate_load::calls::write_until;
use quorate_load::client::{Client, http};
use quorate_load::cluster::Cluster as _;
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::stats::median;
use quorate_load::test_process::AGENTS_ONLY;
use quorate_load::testbed::Testbed;
use serde_json::json;

use super::Figures;
use super::agent_loop::{STEPS, Source, THREE_STEPS, work};
use super::phase::{Pace, Phase};
use super::settling::settle;
use super::steady::FixedRate;

const CLIENTS_FOR_THREE_NODES: usize = 64;
const WARM_UP: Duration = Duration::from_secs(1);

#[derive(clap::Args)]
pub(super) struct Options {
    /// Sizes of the clusters that are compared with three nodes and one shard
    #[arg(long, value_delimiter = ',', default_value = "3,6,9")]
    sizes: Vec<usize>,
    /// Also measure clusters that this binary of an earlier release has created with three nodes and one shard
    #[arg(long, value_name = "PATH")]
    grown_from: Option<std::path::PathBuf>,
    /// Start the request ids of claims and submissions with the id of their run, as the sample agents do
    #[arg(long)]
    run_bound: bool,
    /// Run the loop of `quorate_take` and `quorate_submit`. Its figures count a run as one write
    #[arg(long, conflicts_with_all = ["grown_from", "run_bound"])]
    take: bool,
    /// Duration of each measurement, in seconds
    #[arg(long, default_value_t = 8)]
    seconds: u64,
    /// Number of measurements of each cluster, in turn
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    #[command(flatten)]
    steady: FixedRate,
}

/// A cluster under measurement. It only runs during its turn.
struct Subject {
    name: String,
    cluster: QuorateCluster,
    clients: Vec<Client>,
    costs: Vec<Cost>,
}

#[derive(Clone, Copy)]
struct Cost {
    per_s: f64,
    total_ms: f64,
    busiest_ms: f64,
}

pub(super) async fn measure(binary: &Path, data: &Path, options: &Options, figures: &mut Figures) -> Result<(), Error> {
    if !options.steady.only_steady {
        measure_saturated(binary, data, options, figures).await?;
    }
    options.steady.compare_sizes(binary, data, &options.sizes, options.runs, figures).await
}

async fn measure_saturated(binary: &Path, data: &Path, options: &Options, figures: &mut Figures) -> Result<(), Error> {
    let mut subjects = vec![Subject::create("3_nodes_1_shard".to_owned(), binary, data, 3, Origin::OneShard).await?];
    for &size in &options.sizes {
        subjects.push(Subject::create(format!("{size}_nodes"), binary, data, size, Origin::Default).await?);
        if let Some(release) = &options.grown_from {
            let name = format!("{size}_nodes_grown");
            subjects.push(Subject::create(name, binary, data, size, Origin::Release(release)).await?);
        }
    }
    for client in subjects.iter_mut().flat_map(|subject| &mut subject.clients) {
        client.binds_ids = options.run_bound;
    }
    for subject in subjects.iter_mut().filter(|_| options.take) {
        subject.cluster.start().await?;
        subject.cluster.cli.publish(&subject.cluster.nodes[0].admin_url, &THREE_STEPS)?;
        stop(&mut subject.cluster).await?;
    }
    for run in 1..=options.runs {
        println!("run {run} of {}", options.runs);
        for subject in &mut subjects {
            subject.measure(Duration::from_secs(options.seconds), options.take).await?;
        }
    }
    println!("median of {} runs", options.runs);
    for Subject { name, costs, .. } in &subjects {
        let median_of = |figure: fn(&Cost) -> f64| median(costs.iter().map(figure));
        let cost = Cost {
            per_s: median_of(|cost| cost.per_s),
            total_ms: median_of(|cost| cost.total_ms),
            busiest_ms: median_of(|cost| cost.busiest_ms),
        };
        let ratio = median(costs.iter().zip(&subjects[0].costs).map(|(own, base)| own.busiest_ms / base.busiest_ms));
        println!("{name}: {cost}, {ratio:.2} times that of three nodes with one shard");
        figures.insert(format!("scale_{name}_writes_per_s"), json!(cost.per_s.round()));
        figures.insert(format!("scale_{name}_total_cpu_ms"), json!(cost.total_ms));
        figures.insert(format!("scale_{name}_busiest_cpu_ms"), json!(cost.busiest_ms));
        figures.insert(format!("scale_{name}_busiest_ratio"), json!(ratio));
    }
    Ok(())
}

#[derive(Clone, Copy)]
enum Origin<'a> {
    OneShard,
    Default,
    /// Three nodes of this binary create the cluster and write to it. Then they are upgraded, and the others join.
    Release(&'a Path),
}

impl Subject {
    async fn create(name: String, binary: &Path, data: &Path, size: usize, origin: Origin<'_>) -> Result<Self, Error> {
        let (first, initial) = if let Origin::Release(release) = origin { (release, 3) } else { (binary, size) };
        let mut cluster =
            QuorateCluster::with_initial_nodes(first, &data.join(&name), size, initial, Testbed::shared())?;
        for node in &mut cluster.nodes[..initial] {
            if let Origin::OneShard = origin {
                node.change_settings(|settings| settings["shards"] = json!(1))?;
            }
            node.process.start()?;
        }
        cluster.wait_until_ready().await?;
        cluster.cli.publish(&cluster.nodes[0].admin_url, &AGENTS_ONLY)?;
        let count = CLIENTS_FOR_THREE_NODES * size / 3;
        let clients = cluster.cli.agents(&http(count)?, &cluster.mcp_urls(), count)?;
        if let Origin::Release(_) = origin {
            write(&clients[..initial], WARM_UP).await?;
            stop(&mut cluster).await?;
            // The new nodes need it to join.
            let secret = data.join(&name).join("cluster-secret");
            std::fs::write(&secret, request_id())?;
            for node in &mut cluster.nodes {
                node.set("cluster", "secret_file", json!(secret))?;
                node.set("cluster", "upgrade_after_s", json!(0))?;
                node.set("cluster", "add_shards_after_s", json!(0))?;
                node.replace_binary(binary)?;
            }
            cluster.start().await?;
        }
        let shards = settle(&cluster).await?;
        println!("{name}: {shards} shard(s), {count} clients");
        stop(&mut cluster).await?;
        Ok(Self { name, cluster, clients, costs: Vec::new() })
    }

    async fn measure(&mut self, duration: Duration, takes: bool) -> Result<(), Error> {
        self.cluster.start().await?;
        settle(&self.cluster).await?;
        self.load(WARM_UP, takes).await?;
        let (start, before) = (Instant::now(), self.cpu_ms()?);
        let writes = self.load(duration, takes).await?;
        let per_s = writes / start.elapsed().as_secs_f64();
        let used: Vec<_> = self.cpu_ms()?.iter().zip(before).map(|(now, before)| (now - before) / writes).collect();
        let cost = Cost { per_s, total_ms: used.iter().sum(), busiest_ms: used.iter().copied().fold(0.0, f64::max) };
        println!("{}: {cost}", self.name);
        self.costs.push(cost);
        stop(&mut self.cluster).await
    }

    async fn load(&self, duration: Duration, takes: bool) -> Result<f64, Error> {
        if !takes {
            return write(&self.clients, duration).await;
        }
        let clients = std::sync::Arc::new(self.clients.clone());
        let one_loop = move |number: usize| work(clients[number].clone(), Source::Take, STEPS.len());
        Ok(Phase::measure(&[], Pace::Clients(self.clients.len()), duration, one_loop).await?.loops)
    }

    /// The CPU time that each node has used so far.
    fn cpu_ms(&self) -> Result<Vec<f64>, Error> {
        let used = self.cluster.nodes.iter().map(|node| node.process.cpu_ms().ok_or("a node has ended"));
        used.map(|ms| Ok(f64::from(u32::try_from(ms?)?))).collect()
    }
}

impl std::fmt::Display for Cost {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { per_s, total_ms, busiest_ms } = self;
        write!(f, "{per_s:.0} writes/s, CPU time per write {total_ms:.3} ms, on the busiest node {busiest_ms:.3} ms")
    }
}

/// Returns the number of writes.
async fn write(clients: &[Client], duration: Duration) -> Result<f64, Error> {
    let mut writes = 0;
    for client in write_until(Instant::now() + duration, clients) {
        writes += client.await??.len();
    }
    Ok(f64::from(u32::try_from(writes)?))
}

async fn stop(cluster: &mut QuorateCluster) -> Result<(), Error> {
    for node in &mut cluster.nodes {
        node.process.kill().await?;
    }
    Ok(())
}
