//! The supervision of all jobs of a node.
#![expect(clippy::unwrap_used, reason = "tests")]

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use agentprocess::time::Span;
use futures_util::future::BoxFuture;
use quorate_adapters::data_folder::DataFolder;
use quorate_adapters::object_storage::opener;
use quorate_cluster::cluster::fitness::HealthLimits;
use quorate_env::clock::Clock;
use quorate_env::delivery::{Credentials, WebhookError, WebhookSender};
use quorate_env::engine::memory::Memory;
use quorate_raft::groups::{GroupState, Groups, Leader, Shards, Unavailable, async_trait};
use quorate_testing::Folder;
use tokio::time::sleep;

use super::*;
use crate::api::Settings;
use crate::backup::{Backup, BackupCipher, BackupMonitor, BackupOptions};
use crate::jobs::retention::Rules;
use crate::runner::panics::JOBS;
use crate::runner::{Job, JobScope, NextRound};

struct Nobody;

impl WebhookSender for Nobody {
    fn post<'a>(
        &'a self,
        _: &'a str,
        _: &'a Credentials,
        _: &'a str,
        _: String,
    ) -> BoxFuture<'a, Result<(), WebhookError>> {
        unreachable!("no run exists")
    }
}

/// A node with one shard and all optional jobs.
async fn shared(folder: &Folder) -> jobs::JobDependencies {
    let clock = Arc::new(Clock::system());
    let groups =
        RaftGroups::start(raft::Options::alone(Some(1), Arc::clone(&clock), Arc::new(Memory::new()))).await.unwrap();
    let api = Arc::new(Api::new(Arc::clone(&groups) as _, Settings::new("https://q.example/"), Arc::clone(&clock)));
    let hour = Duration::from_hours(1);
    let url = format!("file://{}/backup", folder.path().display());
    let options = BackupOptions {
        url: url.clone(),
        seal: Arc::new(BackupCipher::new(None)),
        interval: hour,
        base_every: hour,
        keep: hour,
        start_empty: false,
    };
    let backup = Backup {
        groups: Arc::clone(&groups),
        clock: Arc::clone(&clock),
        options,
        open_store: opener(),
        cluster: "c".to_owned(),
        address: None,
        monitor: BackupMonitor::new(Arc::clone(&clock), hour),
    };
    let own = Live::fixed(crate::jobs::settings::ComparedSettings::default());
    let comparison = SettingsWatch::new(Arc::clone(&groups), own, String::new(), opener(), Box::new(BTreeMap::new));
    let urls = [("backup.url".to_owned(), url)].into();
    let stores = crate::backup::Stores::new(
        Arc::clone(&groups),
        opener(),
        quorate_adapters::other_cluster::asker(),
        urls,
        "c".to_owned(),
        None,
    );
    jobs::JobDependencies {
        retention: Retention {
            api,
            node: 1,
            rules: Rules::default(),
            archive: None,
            shares_store: Arc::new(|_| true),
            metrics: RetentionMetrics::default(),
        },
        notices: crate::jobs::notices::tests::context(&[], None),
        notifications: Live::fixed(()).map(|()| Arc::new(quorate_adapters::outbox::Destination::Log) as _),
        webhooks: Live::fixed(()).map(|()| Arc::new(Nobody) as _),
        outbox_metrics: OutboxMetrics::default(),
        schedule_metrics: ScheduleMetrics::default(),
        definitions: Arc::default(),
        counts_runs: true,
        comparison: Some(Arc::new(comparison)),
        backup: Some(backup),
        stores: Arc::new(stores),
        control: Control {
            groups,
            clock,
            folder: Arc::new(DataFolder(folder.path().to_owned())),
            health_limits: HealthLimits { disk_free_bytes_min: 0, digest_every_s: 1, ..HealthLimits::default() },
            member: None,
            unfit: SharedUnfit::default(),
            upgrade_after: Span(0),
            adds_shards: false,
        },
    }
}

/// The jobs that have a value of this metric other than 0.
fn jobs_with(metric: &str, runner: &Runner) -> BTreeSet<String> {
    let mut registry = prometheus_client::registry::Registry::default();
    registry.register_collector(Box::new(runner.clone()));
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
    let lines = text.lines().filter(|line| line.starts_with(metric) && !line.ends_with(" 0"));
    lines.map(|line| line.split('"').nth(1).unwrap().to_owned()).collect()
}

#[tokio::test(start_paused = true)]
async fn each_job_runs_again_after_a_panic_and_the_status_names_it() {
    let folder = Folder::new();
    let shared = shared(&folder).await;
    let groups = Arc::clone(&shared.control.groups);
    let (runner, stop) = (Runner::new(Arc::clone(&groups) as _), CancellationToken::new());
    let tasks = jobs::start(shared, &runner, &stop);
    sleep(Duration::from_secs(11)).await;
    let all = JOBS.with_borrow(Clone::clone);
    assert_eq!(all.len(), tasks.len(), "each job has its own name, and runs");
    assert_eq!(jobs_with("job_last_success_timestamp_seconds", &runner).len(), tasks.len());
    assert_eq!(runner.problems(), [""; 0]);
    for (name, (starts, demand)) in all {
        demand.notify_one();
        sleep(Duration::from_secs(5)).await;
        assert_eq!(JOBS.with_borrow(|jobs| jobs[name].0), starts + 1, "{name}");
        assert!(
            runner.problems().iter().any(|problem| problem.contains(&format!("job {name} has panicked"))),
            "{name}"
        );
        assert!(jobs_with("job_panicked", &runner).contains(name));
    }
    assert_eq!(runner.broken_job(), None);
    stop.cancel();
    futures_util::future::try_join_all(tasks).await.unwrap();
    groups.shutdown().await;
}

/// One shard, whose leader the test chooses.
#[derive(Default)]
struct Stage {
    follows: AtomicBool,
    fails: AtomicBool,
    panics: AtomicBool,
    hangs: AtomicBool,
    created: AtomicU32,
    rounds: AtomicU32,
}

#[async_trait]
impl Groups for Stage {
    fn shards(&self) -> Shards {
        Shards { initial: 1, total: 1 }
    }

    fn leader(&self, _: GroupId) -> Leader {
        if self.follows.load(Ordering::Relaxed) { Leader::Unknown } else { Leader::Here }
    }

    async fn propose(&self, _: GroupId, _: quorate_proto::Command) -> Result<quorate_proto::Outcome, Unavailable> {
        unreachable!("the runner proposes nothing")
    }

    async fn state(&self, _: GroupId) -> Result<GroupState, Unavailable> {
        unreachable!("the runner reads nothing")
    }
}

impl Job for Arc<Stage> {
    const NAME: &'static str = "stage";
    const SCOPE: JobScope = JobScope::LedShards;
    const INTERVAL: Duration = Duration::from_secs(1);

    async fn round(&mut self) -> Result<NextRound, String> {
        self.rounds.fetch_add(1, Ordering::Relaxed);
        if self.panics.load(Ordering::Relaxed) {
            std::panic::resume_unwind(Box::new("always"));
        }
        if self.hangs.load(Ordering::Relaxed) {
            std::future::pending::<()>().await;
        }
        if self.fails.load(Ordering::Relaxed) { Err("no".to_owned()) } else { Ok(NextRound::Later) }
    }
}

fn stage() -> (Arc<Stage>, Runner) {
    let stage = Arc::new(Stage::default());
    let runner = Runner::new(Arc::clone(&stage) as _);
    let (job, running) = (Arc::clone(&stage), runner.clone());
    let new = move |_| {
        job.created.fetch_add(1, Ordering::Relaxed);
        Arc::clone(&job)
    };
    tokio::spawn(async move { running.run(new).await });
    (stage, runner)
}

#[tokio::test(start_paused = true)]
async fn only_repeated_panics_end_the_node() {
    let (stage, runner) = stage();
    for _ in 0..20 {
        for panics in [true, false] {
            stage.panics.store(panics, Ordering::Relaxed);
            sleep(Duration::from_secs(6)).await;
        }
    }
    assert_eq!(runner.broken_job(), None, "it has recovered each time");
    stage.panics.store(true, Ordering::Relaxed);
    sleep(Duration::from_secs(40)).await;
    assert_eq!(runner.broken_job(), Some("stage"));
}

#[tokio::test(start_paused = true)]
async fn a_failing_job_backs_off_and_a_former_leader_forgets_it() {
    let (stage, runner) = stage();
    stage.fails.store(true, Ordering::Relaxed);
    sleep(Duration::from_mins(6)).await;
    assert!(stage.rounds.load(Ordering::Relaxed) < 100);
    assert!(runner.problems()[0].contains("job stage has failed for"));
    assert_eq!(jobs_with("job_last_success", &runner), BTreeSet::new());

    stage.follows.store(true, Ordering::Relaxed);
    sleep(Duration::from_secs(5)).await;
    let rounds = stage.rounds.load(Ordering::Relaxed);
    sleep(Duration::from_mins(1)).await;
    assert_eq!((stage.rounds.load(Ordering::Relaxed), runner.problems()), (rounds, Vec::new()));
    stage.follows.store(false, Ordering::Relaxed);
    sleep(Duration::from_secs(2)).await;
    assert_eq!(stage.created.load(Ordering::Relaxed), 2);
}

#[tokio::test(start_paused = true)]
async fn a_round_that_hangs_is_dropped_and_reported() {
    let (stage, runner) = stage();
    stage.hangs.store(true, Ordering::Relaxed);
    sleep(Duration::from_secs(16 * 60 + 30)).await;
    // The alert reads the same time, and fires after 15 minutes.
    assert_eq!(runner.problems(), ["its background job stage has failed for 16 minutes; see its log"]);
    assert_eq!(stage.created.load(Ordering::Relaxed), 2);
    stage.hangs.store(false, Ordering::Relaxed);
    sleep(Duration::from_mins(5)).await;
    assert_eq!((runner.problems(), stage.created.load(Ordering::Relaxed)), (Vec::new(), 3));
}
