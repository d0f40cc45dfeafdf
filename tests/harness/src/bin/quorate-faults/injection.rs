use std::path::Path;
use std::time::{Duration, Instant};

use quorate_load::Error;
use quorate_load::cluster::Cluster;
use quorate_load::faults::{self, Fault};
use quorate_load::quorate_cluster::QuorateCluster;
use quorate_load::report::Report;
use quorate_load::test_process::WITH_APPROVAL;
use quorate_load::testbed::Testbed;
use quorate_load::workload::Workload;
use rand::RngExt;
use rand::seq::SliceRandom;

use super::Options;

/// Twice the time after which a server answers that it does not know the outcome of a write.
pub(super) const GRACE: Duration = Duration::from_secs(20);

/// Runs one test.
pub(super) async fn run(options: &Options, nodes: usize, data: &Path) -> Result<Report, Error> {
    std::fs::create_dir_all(data)?;
    let mut report = Report::default();
    let (mut testbed, mut faults) = (Testbed::shared(), Vec::new());
    if nodes > 1 {
        testbed = Testbed::new(&options.binary, data, nodes);
        report.unavailable = faults::unavailable(&testbed);
        for (fault, why) in &report.unavailable {
            println!("skipped: fault not available: {fault}: {why}");
        }
        faults.extend(Fault::ALL.into_iter().filter(|fault| !report.unavailable.contains_key(fault.name())));
        faults.retain(|fault| options.only.is_empty() || options.only.iter().any(|name| name == fault.name()));
        if faults.is_empty() {
            return Err("this machine supports none of the requested faults".into());
        }
    }
    let mut cluster = QuorateCluster::start_with(&options.binary, data, nodes, testbed, &WITH_APPROVAL).await?;
    // With several shards, most writes also need the shard that knows their request id.
    cluster.cli.operate(&cluster.nodes[0].admin_url, &["cluster", "add-shards", "2"])?;
    let pause = Duration::from_millis(options.pause_ms);
    let mut workload = Workload::new(options.agents, pause, &cluster.cli, cluster.mcp_urls())?;
    workload.start();
    let recovered = if nodes > 1 {
        inject_faults(options, &faults, &mut cluster, &workload, &mut report).await
    } else {
        kill_repeatedly(options, &mut cluster, &workload, &mut report).await
    };
    // A cluster that did not recover will not answer retries either.
    let grace = if recovered.is_ok() { GRACE } else { Duration::ZERO };
    if let Err(why) = recovered {
        report.violations.push(why.to_string());
    }
    workload.stop(grace, &mut report).await?;
    workload.check(&mut report).await;
    Ok(report)
}

/// Kills a single node at random moments.
async fn kill_repeatedly(
    options: &Options,
    cluster: &mut QuorateCluster,
    workload: &Workload,
    report: &mut Report,
) -> Result<(), Error> {
    let interval = Duration::from_secs(options.seconds) / options.kills.max(1);
    for kill in 1..=options.kills {
        tokio::time::sleep(interval.mul_f64(rand::rng().random_range(0.5..=1.0))).await;
        let killed_at = Instant::now();
        cluster.process(0).kill().await?;
        cluster.process(0).start()?;
        cluster.wait_until_ready().await.map_err(|e| format!("no recovery from kill {kill}: {e}"))?;
        let (ready_ms, writes) = (killed_at.elapsed().as_millis(), workload.history.count());
        report.add_fault("kill_alone", workload.history.longest_gap_since_ms(killed_at));
        println!("kill {kill} of {}: ready after {ready_ms} ms, {writes} writes so far", options.kills);
    }
    if options.kills == 0 {
        tokio::time::sleep(interval).await;
    }
    Ok(())
}

/// Injects one fault after another in random order, each kind once before any is repeated. Fails if the cluster does
/// not recover.
async fn inject_faults(
    options: &Options,
    faults: &[Fault],
    cluster: &mut QuorateCluster,
    workload: &Workload,
    report: &mut Report,
) -> Result<(), Error> {
    let deadline = Instant::now() + Duration::from_secs(options.seconds);
    let mut queue = Vec::new();
    while Instant::now() < deadline {
        let pause_ms = rand::rng().random_range(500..=2000);
        tokio::time::sleep(Duration::from_millis(pause_ms)).await;
        if queue.is_empty() {
            queue.extend_from_slice(faults);
            queue.shuffle(&mut rand::rng());
        }
        let Some(fault) = queue.pop() else { return Ok(()) };
        let (name, start) = (fault.name(), Instant::now());
        let no_recovery = |e| format!("no recovery from {name}: {e}");
        let description = fault.inject(cluster).await.map_err(no_recovery)?;
        let fault_ms = start.elapsed().as_millis();
        cluster.wait_until_ready().await.map_err(no_recovery)?;
        let ready_ms = start.elapsed().as_millis();
        let (gap_ms, writes) = (workload.history.longest_gap_since_ms(start), workload.history.count());
        report.add_fault(name, gap_ms);
        println!(
            "{name} ({description}): lasted {fault_ms} ms, all nodes ready after {ready_ms} ms, \
             longest gap in writes {gap_ms} ms, {writes} writes so far"
        );
    }
    Ok(())
}
