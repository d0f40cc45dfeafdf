//! Replaces all machines of a loaded cluster whose log is purged. The operator knows nothing but `quorate cluster wait`, and destroys
//! a machine as soon as that command allows it.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::time::{Duration, Instant};

use quorate_load::Error;
use quorate_load::actor::request_id;
use quorate_load::client::{Client, http};
use quorate_load::cluster::Cluster as _;
use quorate_load::cluster_status::list;
use quorate_load::load_balancer::balance;
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::report::Report;
use quorate_load::test_process::WITH_APPROVAL;
use quorate_load::testbed::Testbed;
use quorate_load::workload::Workload;
use serde_json::{Value, json};

use super::Options;

const NODES: usize = 3;
const FILE_MIB: u32 = 3;
/// A shard purges its log for the first time after twice 64 MiB.
const MIB_MIN: u32 = 140;
const BASE64: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
const GATE_TIMEOUT_S: &str = "900";
const STATUS_INTERVAL: Duration = Duration::from_millis(500);
const GRACE: Duration = Duration::from_mins(1);

struct Operator {
    cluster: QuorateCluster,
    /// The machines for which the status has shown a snapshot that had partly arrived, by their node numbers.
    seen_copies: BTreeSet<u64>,
}

/// Returns the number of violations.
pub(super) async fn run(options: &Options, mib: u32, data: &Path) -> Result<usize, Error> {
    if mib < MIB_MIN {
        return Err(format!("--replace-machines: with less than {MIB_MIN} MiB, the log is not purged").into());
    }
    let mut operator = Operator { cluster: start(&options.binary, data).await?, seen_copies: BTreeSet::new() };
    let cluster = &operator.cluster;
    let mut workload =
        Workload::new(options.agents, Duration::from_millis(options.pause_ms), &cluster.cli, cluster.mcp_urls())?;
    let urls = cluster.nodes.iter().map(|node| (node.admin_url.clone(), node.mcp_url.clone())).collect();
    let load_balancer = tokio::spawn(balance(http(1)?, urls, workload.endpoints.clone()));
    let uploader = Client::new(http(1)?, workload.endpoints.clone(), 0, cluster.cli.agent_token("uploader")?);
    let files = Files::upload(uploader, mib).await?;
    workload.start();

    let mut report = Report::default();
    let mut outcome = Ok(());
    for (name, old, step) in [("singly", 0, 1), ("at_once", NODES, NODES)] {
        let start = Instant::now();
        for first in (old..old + NODES).step_by(step) {
            if outcome.is_ok() {
                outcome = operator.replace(first..first + step).await;
            }
        }
        report.add_fault(name, workload.history.longest_gap_since_ms(start));
        println!("{name}: {:.0} s, {} writes so far", start.elapsed().as_secs_f32(), workload.history.count());
    }
    workload.stop(if outcome.is_ok() { GRACE } else { Duration::ZERO }, &mut report).await?;
    load_balancer.abort();
    let Operator { cluster, seen_copies } = &operator;
    workload
        .endpoints
        .set(cluster.started_nodes().into_iter().map(|node| cluster.nodes[node].mcp_url.clone()).collect());
    if let Err(why) = outcome {
        report.violations.push(why.to_string());
    } else {
        if seen_copies.len() < 2 * NODES {
            report
                .violations
                .push(format!("the status showed the progress of a copy only for the nodes {seen_copies:?}"));
        }
        report.violations.extend(files.check().await.err().map(|why| why.to_string()));
        workload.check(&mut report).await;
    }
    report.print_violations();
    let mut result = report.to_json();
    result["uploaded_mib"] = json!(mib.next_multiple_of(FILE_MIB));
    result["copies_with_progress"] = json!(seen_copies.len());
    println!("{result}");
    Ok(report.violations.len())
}

/// Starts the first three of nine machines. All data are in one shard.
async fn start(binary: &Path, data: &Path) -> Result<QuorateCluster, Error> {
    let mut cluster = QuorateCluster::with_initial_nodes(binary, data, 3 * NODES, NODES, Testbed::shared())?;
    let secret = data.join("secret");
    std::fs::write(&secret, request_id())?;
    for node in &cluster.nodes {
        node.set("cluster", "secret_file", json!(secret))?;
        node.change_settings(|settings| settings["shards"] = json!(1))?;
    }
    for node in 0..NODES {
        cluster.process(node).start()?;
    }
    cluster.wait_until_ready().await?;
    cluster.cli.publish(&cluster.nodes[0].admin_url, &WITH_APPROVAL)?;
    Ok(cluster)
}

impl Operator {
    /// "Replace machines" in docs/operators/cluster.md.
    async fn replace(&mut self, old: Range<usize>) -> Result<(), Error> {
        let running = self.cluster.started_nodes();
        let join: Vec<_> = running.iter().map(|node| self.cluster.nodes[*node].address.clone()).collect();
        let asked = old.start + NODES;
        for new in asked..old.end + NODES {
            self.cluster.nodes[new].set("cluster", "join", json!(join))?;
            self.cluster.process(new).start()?;
        }
        self.wait(asked, ["--nodes", &(NODES + old.len()).to_string()]).await?;
        let mut numbers = Vec::new();
        for node in old.clone() {
            let number = self.cluster.status(node).await?["answeredBy"].to_string();
            println!(
                "{}",
                self.cluster.cli.operate(&self.cluster.nodes[asked].admin_url, &["cluster", "remove", &number])?
            );
            numbers.push(number);
        }
        for (node, number) in old.zip(numbers) {
            self.wait(asked, ["--can-stop", &number]).await?;
            self.cluster.process(node).kill().await?;
            std::fs::remove_dir_all(&self.cluster.nodes[node].data_folder)?;
        }
        Ok(())
    }

    /// Runs `quorate cluster wait` for a node, and watches its status meanwhile.
    async fn wait(&mut self, asked: usize, option: [&str; 2]) -> Result<(), Error> {
        println!("quorate cluster wait {}", option.join(" "));
        let (cli, url, [name, value]) =
            (self.cluster.cli.clone(), self.cluster.nodes[asked].admin_url.clone(), option.map(str::to_owned));
        let gate = tokio::task::spawn_blocking(move || {
            cli.operate(&url, &["cluster", "wait", &name, &value, "--timeout", GATE_TIMEOUT_S])
        });
        while !gate.is_finished() {
            let status = self.cluster.status(asked).await.unwrap_or_default();
            for copy in list(&status["groups"]).iter().flat_map(|group| list(&group["copies"])) {
                let node = copy["node"].as_u64().filter(|_| copy["copiedBytes"].as_u64() > Some(0));
                if node.is_some_and(|node| self.seen_copies.insert(node)) {
                    println!("  copying: {copy}");
                }
            }
            tokio::time::sleep(STATUS_INTERVAL).await;
        }
        println!("  {}", gate.await??);
        Ok(())
    }
}

/// Uploads of random bytes, which cannot be compressed.
struct Files {
    client: Client,
    content: String,
    /// The request id and the answer of each.
    uploads: Vec<(String, Value)>,
}

impl Files {
    async fn upload(client: Client, mib: u32) -> Result<Self, Error> {
        let letter = |_| char::from(BASE64[usize::from(rand::random::<u8>() % 64)]);
        let mut files =
            Self { client, content: (0..(FILE_MIB << 20) / 3 * 4).map(letter).collect(), uploads: Vec::new() };
        for _ in 0..mib.div_ceil(FILE_MIB) {
            let id = request_id();
            let answer = files.send(&id).await?;
            files.uploads.push((id, answer));
        }
        println!("uploaded {} files of {FILE_MIB} MiB", files.uploads.len());
        Ok(files)
    }

    async fn send(&self, id: &str) -> Result<Value, Error> {
        let file =
            json!({"fileName": "f", "contentType": "text/plain", "contentBase64": self.content, "requestId": id});
        let start = Instant::now();
        self.client.call_with_retries("upload", &file, || start.elapsed() > GRACE).await.0.data()
    }

    /// A repeated upload returns the same file.
    async fn check(&self) -> Result<(), Error> {
        for (id, first) in &self.uploads {
            let again = self.send(id).await?;
            if first["id"].is_null() || again["id"] != first["id"] {
                return Err(format!("the upload {id} was answered with {first}, and now with {again}").into());
            }
        }
        Ok(())
    }
}
