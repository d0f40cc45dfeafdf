//! An empty start, a wrong cluster and an old backup must not look like success.

use quorate_load::faketime::Faketime;

use super::super::support::binary::{BINARY, environment, http, status_and_text};
use super::*;

const HAS_BACKUP: &str = "has the backup of cluster";

impl Cluster {
    /// Without cluster settings.
    fn single_with_backup() -> Self {
        let cluster = Self::with_backup(1, 3600);
        cluster.set(0, "cluster", &json!(null));
        cluster
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty_nodes_wait_beside_their_backup_until_one_is_restored() {
    let mut cluster = Cluster::with_backup(3, 3600);
    cluster.share_secret();
    cluster.start_first(3).await;
    let run = cluster.start_run(0, "before").await;
    cluster.back_up_now(0);
    let id = cluster.backup_id(0).await;
    cluster.destroy();

    for index in 0..3 {
        cluster.start(index);
    }
    for index in 0..3 {
        let answer = cluster.wait_for_readiness(index, &[&format!("{HAS_BACKUP} {id}")]).await;
        assert!(answer.starts_with("not ready") && answer.contains("quorate restore"), "{answer}");
        cluster.wait_for_log(index, "backup.start_empty").await;
    }
    let error = cluster.command(&["restore"], 1).unwrap_err();
    assert!(error.contains("Stop its node"), "{error}");
    cluster.stop(1);
    cluster.command(&["restore"], 1).unwrap();
    cluster.start(1);
    // The others join by themselves.
    for index in 0..3 {
        cluster.wait_until_ready(index).await;
        cluster.assert_has_run(index, &run).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restore_and_drill_do_not_choose_an_empty_start() {
    let mut cluster = Cluster::single_with_backup();
    cluster.start_first(1).await;
    let mut runs = Vec::new();
    for request in 0..20 {
        runs.push(cluster.start_run(0, &format!("run-{request}")).await);
    }
    cluster.back_up_now(0);
    cluster.wait_until_owner(0).await;
    let full = cluster.backup_id(0).await;
    cluster.destroy();

    cluster.start(0);
    cluster.wait_for_readiness(0, &[HAS_BACKUP]).await;
    cluster.wait_for_log(0, HAS_BACKUP).await;
    cluster.stop(0);
    cluster.set(0, "backup.start_empty", &json!(true));
    cluster.start_and_wait(0).await;
    cluster.back_up_now(0);
    let empty = cluster.backup_id(0).await;
    cluster.destroy();

    let error = cluster.command(&["restore"], 0).unwrap_err();
    assert!(error.contains("backups of 2 clusters; choose one with --cluster ID"), "{error}");
    let open_runs = |id: &str| error.lines().find(|line| line.starts_with(id))?.split_whitespace().nth(3);
    assert_eq!((open_runs(&full), open_runs(&empty)), (Some("20"), Some("0")), "{error}");
    let output = cluster.command(&["backup", "drill"], 0).unwrap();
    assert!(output.contains(&full) && output.contains(" 20 runs"), "the owner of the store: {output}");
    cluster.command(&["restore", "--cluster", &full], 0).unwrap();
    cluster.set(0, "backup.start_empty", &json!(false));
    cluster.start_and_wait(0).await;
    for run in &runs {
        cluster.assert_has_run(0, run).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_restore_does_not_read_the_backup_of_the_first() {
    let mut cluster = Cluster::with_backup(1, 3600);
    cluster.start_first(1).await;
    cluster.back_up_now(0);
    let early = time_between_writes().await;
    let run = cluster.start_run(0, "between").await;
    let late = time_between_writes().await;
    cluster.back_up_now(0);
    let original = cluster.backup_id(0).await;
    cluster.destroy();

    let error = cluster.command(&["restore", "--at", "2999-01-01T00:00:00Z"], 0).unwrap_err();
    assert!(error.contains("the backup ends at ") && error.contains("--accept-data-loss"), "{error}");
    cluster.command(&["restore", "--at", &early], 0).unwrap();
    cluster.start_and_wait(0).await;
    cluster.back_up_now(0);
    cluster.destroy();

    let error = cluster.command(&["restore", "--at", &late], 0).unwrap_err();
    assert!(error.contains("choose one with --cluster ID") && error.contains(&original), "{error}");
    cluster.command(&["restore", "--at", &late, "--cluster", &original], 0).unwrap();
    cluster.start_and_wait(0).await;
    cluster.assert_has_run(0, &run).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_empty_node_waits_for_a_store_that_does_not_answer() {
    let mut cluster = Cluster::single_with_backup();
    cluster.set(0, "backup.url", &json!(format!("file://{}/not-mounted/backup", cluster.folder.0.display())));
    cluster.start(0);
    let answer = cluster.wait_for_readiness(0, &["cannot check whether"]).await;
    assert!(answer.starts_with("not ready") && answer.contains("backup.start_empty"), "{answer}");
    cluster.stop(0);

    for start_empty in [true, false] {
        cluster.set(0, "backup.start_empty", &json!(start_empty));
        cluster.start(0);
        let is_ready = |text: &String| text.starts_with("ready\n") && text.contains("has not answered since this node");
        wait_for(async || cluster.readiness(0).await, is_ready).await;
        // The alert needs this series, although the store has never answered.
        let (_, metrics) = http("GET", &format!("{}/metrics", cluster.admin_url(0)), "", "").await;
        assert!(metrics.as_str().unwrap().contains("quorate_backup_age_seconds{group=\"catalog\"}"), "{metrics}");
        cluster.stop(0);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_drill_of_an_old_backup_fails() {
    let mut cluster = Cluster::single_with_backup();
    cluster.start_first(1).await;
    cluster.back_up_now(0);
    cluster.destroy();
    cluster.command(&["backup", "drill"], 0).unwrap();
    let error = cluster.command(&["backup", "drill", "--max-age", "0m"], 0).unwrap_err();
    assert!(error.contains("the backup is too old"), "{error}");

    if std::env::var_os("TEST_BACKUP_URL").is_some() {
        return eprintln!("skipped: S3 refuses requests from a wrong clock");
    }
    let in_30_days = match Faketime::find(BINARY.as_ref()) {
        Ok(faketime) => faketime.wrapper(30 * 24 * 3600),
        Err(why) => return eprintln!("skipped: the default age limit, {why}"),
    };
    let drill = |more: &[&str]| {
        let mut command = std::process::Command::new(&in_30_days[0]);
        command.args(&in_30_days[1..]).args([BINARY, "backup", "drill"]).args(more).envs(environment());
        status_and_text(&command.arg("--config").arg(cluster.folder.0.join("node-0.yaml")).output().unwrap())
    };
    let (status, _, error) = drill(&[]);
    assert!(status == 1 && error.contains("more than 300 min ago"), "{error}");
    let (status, _, error) = drill(&["--max-age", "31d"]);
    assert_eq!(status, 0, "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_empty_node_waits_for_the_mount_of_its_backup() {
    let mut cluster = Cluster::single_with_backup();
    let point = cluster.folder.0.join("mount point");
    std::fs::create_dir(&point).unwrap();
    let line = format!("nas:/quorate {} nfs defaults 0 0\n", point.display().to_string().replace(' ', "\\040"));
    let table = cluster.folder.file("fstab", &line);
    cluster.environment.push(("LIBMOUNT_FSTAB".to_owned(), table.display().to_string()));
    cluster.set(0, "backup.url", &json!(format!("file://{}/backup", point.display())));
    cluster.start(0);
    cluster.wait_for_readiness(0, &["mount point is listed in /etc/fstab, but is not mounted"]).await;
    assert!(!point.join("backup").exists());
    std::fs::write(table, format!("# {line}")).unwrap();
    cluster.wait_until_ready(0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_drill_waits_for_the_first_backup_and_names_a_lost_file() {
    let mut cluster = Cluster::with_backup(1, 10);
    let uploads = cluster.folder.0.join("uploads");
    cluster.set(0, "upload_store", &json!(format!("file://{}", uploads.display())));
    cluster.start_first(1).await;
    cluster.command(&["backup", "drill"], 0).unwrap();

    cluster.admin(0, "POST", "/drafts", super::super::scrub::PROCESS).await;
    cluster.admin(0, "POST", "/processes/note/publish", "{}").await;
    let run = super::super::scrub::run_with_file(&cluster, "text", "one", "AAAA").await;
    cluster.back_up_now(0);
    assert!(cluster.command(&["backup", "drill"], 0).unwrap().contains(" 1 files"));
    let names = std::fs::read_dir(&uploads).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
    let file = names.max().unwrap();
    for fault in ["damaged", "missing"] {
        let path = uploads.join(&file);
        if fault == "damaged" { std::fs::write(path, "other") } else { std::fs::remove_file(path) }.unwrap();
        let error = cluster.command(&["backup", "drill"], 0).unwrap_err();
        assert!(error.contains(&format!("the file {file} is {fault}")), "{error}");
        let error = cluster.operate(0, &format!("audit export {run}")).unwrap_err();
        assert!(error.contains(&format!("The file {file} of this run is missing or damaged")), "{error}");
    }
}
