//! What an operator sees and does while a store fails, moves, or was taken over by mistake.

use super::super::support::binary::http;
use super::*;

const PAY: &str = "---\nname: pay\ndescription: d\nsteps: [{ id: pay, agent: Pay. }, { id: z, finish: paid }]\n---\n";

impl Cluster {
    /// Each node has its own table of file systems, through which [`Self::set_store_down`] takes the store from it.
    fn start_with_own_mounts(&mut self, index: usize) {
        let table = self.folder.0.join(format!("fstab-{index}"));
        self.environment.push(("LIBMOUNT_FSTAB".to_owned(), table.display().to_string()));
        self.start(index);
        self.environment.pop();
    }

    fn set_store_down(&self, index: usize, is_down: bool) {
        let line = format!("nas:/quorate {} nfs defaults 0 0\n", self.backup().display());
        self.folder.file(&format!("fstab-{index}"), if is_down { &line } else { "" });
    }

    /// In a folder, also during the proofs with object stores.
    pub(super) fn with_backup_folder(nodes: usize) -> Self {
        let cluster = Self::with_backup(nodes, 3600);
        for index in 0..nodes {
            cluster.set(index, "backup.url", &json!(cluster.folder_url()));
        }
        cluster
    }

    pub(super) fn folder_url(&self) -> String {
        format!("file://{}", self.backup().display())
    }

    pub(super) async fn wait_for_blockers(&self, index: usize, expected: &[&str]) {
        let reasons = async || {
            let status = self.admin(index, "GET", "/cluster", "").await;
            status["blockers"].as_array().unwrap().iter().map(|blocker| blocker["reason"].clone()).collect::<Value>()
        };
        wait_for(reasons, |reasons| *reasons == json!(expected)).await;
    }

    async fn wait_for_audit_entry(&self, what: &str) {
        wait_for(async || self.admin(0, "GET", "/record", "").await.to_string(), |log| log.contains(what)).await;
    }

    /// Also waits until the cluster has recorded its store, which an announced call needs.
    pub(super) async fn publish_and_pay(&self) {
        self.apply(0, PAY, &json!({ "tools": { "pay": { "shop/refund": { "announce": true } } } })).await;
        self.pay(&self.start_payment().await).await;
    }

    async fn start_payment(&self) -> String {
        let started = self.worker("start_run", json!({ "process": "pay", "inputs": {} })).await;
        started["data"]["run"]["id"].as_str().unwrap_or_else(|| panic!("{started}")).to_owned()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_during_an_outage_is_explained_everywhere_and_has_a_way_out() {
    let mut cluster = Cluster::with_backup_folder(1);
    cluster.start_first(1).await;
    cluster.publish_and_pay().await;
    let waive = format!("backup waive {}", cluster.folder_url());
    assert!(cluster.operate(0, &format!("{waive} --yes")).unwrap_err().contains("works, so nothing waits"));
    cluster.kill(0);
    cluster.set_store_down(0, true);
    cluster.start_with_own_mounts(0);
    let readiness = cluster.wait_for_readiness(0, &["is not mounted; mount it). Schedules"]).await;
    assert!(readiness.starts_with("ready\n") && readiness.contains("quorate backup waive"), "{readiness}");
    cluster.wait_for_blockers(0, &["unconfirmed"]).await;
    let (_, metrics) = http("GET", &format!("{}/metrics", cluster.admin_url(0)), "", "").await;
    assert!(metrics.as_str().unwrap().contains("\nquorate_blocked{reason=\"unconfirmed\"} 1\n"));
    assert!(cluster.operate(0, "cluster wait --timeout 0").unwrap_err().contains("quorate backup waive"));
    let run = cluster.start_payment().await;
    let refusal = cluster.claim_payment(&run).await.to_string();
    assert!(refusal.contains("The reason is unconfirmed") && !refusal.contains("file://"), "{refusal}");

    assert!(cluster.operate(0, "backup waive s3://typo --yes").unwrap_err().contains("does not need the store"));
    let asked = cluster.operate(0, &waive).unwrap_err();
    assert!(asked.contains("a second time") && asked.contains("add --yes"), "{asked}");
    cluster.operate(0, &format!("{waive}/ --yes")).unwrap();
    cluster.pay(&run).await;
    cluster.wait_for_audit_entry("store_waived").await;
    cluster.set_store_down(0, false);
    cluster.wait_for_audit_entry("store_resumed").await;
    cluster.wait_for_blockers(0, &[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_the_store_learns_from_its_peers_and_does_not_lead() {
    let mut cluster = Cluster::with_backup_folder(3);
    cluster.start_first(3).await;
    cluster.publish_and_pay().await;
    cluster.kill(2);
    cluster.set_store_down(2, true);
    cluster.start_with_own_mounts(2);
    let readiness = cluster.wait_for_readiness(2, &["gives up leadership"]).await;
    assert!(readiness.starts_with("ready\n") && readiness.contains("the store of the backup fails"), "{readiness}");
    let leads_nothing = |status: &Value| {
        let mut groups = status["groups"].as_array().unwrap().iter();
        groups.all(|group| !group["leader"].is_null() && group["leader"] != status["answeredBy"])
    };
    wait_for(async || cluster.admin(2, "GET", "/cluster", "").await, leads_nothing).await;
    for _ in 0..9 {
        cluster.pay(&cluster.start_payment().await).await;
    }
    let advice = cluster.operate(0, "cluster wait --can-stop 1 --timeout 60").unwrap();
    assert!(advice.contains("is not mounted") && advice.contains("one node at a time"), "{advice}");

    let takeover = json!({ "takeover": { "cluster": "next", "replaced": [cluster.backup_id(0).await] } });
    let link = cluster.folder.file("link", &takeover.to_string());
    std::fs::rename(link, cluster.backup().join(".quorate-owner-1")).unwrap();
    cluster.wait_for_readiness(2, &["the restored cluster next has taken over"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rehearsal_without_copy_does_not_stop_production_for_good() {
    let mut cluster = Cluster::with_backup_folder(2);
    for index in 0..2 {
        cluster.set(index, "cluster", &json!(null));
        cluster.set(index, "operated_by", &json!("demo"));
    }
    cluster.start_with_own_mounts(0);
    cluster.wait_until_ready(0).await;
    assert!(!cluster.back_up_now(0).contains("1970-"));
    cluster.publish_and_pay().await;
    cluster.back_up_now(0);
    cluster.set_store_down(0, true);
    cluster.wait_for_blockers(0, &["store_fails"]).await;
    cluster.command(&["restore"], 1).unwrap();
    cluster.start_and_wait(1).await;
    assert!(cluster.operate(1, "cluster release --yes").unwrap_err().contains("restore again with --copy"));

    // Now the rehearsal is released during a restart of production.
    cluster.kill(0);
    cluster.operate(1, "cluster release --yes").unwrap();
    cluster.start(0);
    cluster.wait_for_readiness(0, &["quorate cluster reclaim"]).await;
    let backup = cluster.back_up_now(0);
    assert!(backup.contains("PROBLEM: the restored cluster") && !backup.contains("1970-"), "{backup}");
    cluster.operate(0, "cluster reclaim --yes").unwrap();
    cluster.wait_until_ready(0).await;
    cluster.pay(&cluster.start_payment().await).await;
    cluster.wait_for_audit_entry("takeover_undone").await;
    cluster.wait_for_readiness(1, &["has taken back the store"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_that_hangs_does_not_stop_its_successor() {
    let mut cluster = Cluster::with_backup_folder(1);
    cluster.start_first(1).await;
    cluster.publish_and_pay().await;
    cluster.kill(0);
    cluster.set(0, "backup.url", &json!(format!("file://{}/healthy", cluster.folder.0.display())));
    cluster.hang(0, "paths", &cluster.backup().display().to_string());
    cluster.start_with_hangs(0);
    cluster.wait_for_readiness(0, &["ready\n"]).await;
    // Each check leaves a thread in the old store.
    tokio::time::sleep(Duration::from_secs(40)).await;
    let blockers = cluster.status(0).await["blockers"].to_string();
    assert!(blockers.contains(&cluster.folder_url()) && !blockers.contains("healthy"), "{blockers}");
    cluster.operate(0, &format!("backup waive {} --yes", cluster.folder_url())).unwrap();
    cluster.wait_for_blockers(0, &[]).await;
    cluster.pay(&cluster.start_payment().await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_moves_to_another_store() {
    let mut cluster = Cluster::with_backup_folder(1);
    cluster.start_first(1).await;
    cluster.publish_and_pay().await;
    let command = format!("backup move --from {}", cluster.folder_url());
    assert!(cluster.operate(0, &command).unwrap_err().contains("set the new backup.url"));
    cluster.kill(0);
    cluster.set(0, "backup.url", &json!(format!("{}-new", cluster.folder_url())));
    cluster.start_and_wait(0).await;
    assert!(cluster.back_up_now(0).contains("Calls still need the earlier store"));
    assert!(cluster.operate(0, &command).unwrap().contains("Intent records copied: 1."));
    assert!(cluster.operate(0, &command).unwrap().contains("no longer needs"));
    cluster.wait_for_audit_entry("store_moved").await;

    cluster.back_up_now(0);
    cluster.destroy();
    std::fs::remove_dir_all(cluster.backup()).unwrap();
    assert!(!cluster.command(&["restore"], 0).unwrap().contains("PROBLEM"));
    cluster.start_and_wait(0).await;
    cluster.operate(0, "cluster release --yes").unwrap();
    cluster.pay(&cluster.start_payment().await).await;
}
