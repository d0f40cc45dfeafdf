//! What operators read about a cluster with a problem.

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};

use super::dead_nodes::catalog_leader;
use super::remove::command;
use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_majority_is_reported_with_its_nodes() {
    let mut cluster = Cluster::new(3);
    cluster.start_first(3).await;
    let mut lost = [cluster.node_number(1).await, cluster.node_number(2).await];
    lost.sort_unstable();
    cluster.kill(1);
    cluster.kill(2);
    let readiness = cluster.wait_for_readiness(0, &["a majority of its voters [1, 2, 3] is unreachable"]).await;
    for node in lost {
        assert!(readiness.contains(&format!("Node {node} is unreachable")), "{readiness}");
    }
    assert!(readiness.contains("Start it again. If it is lost forever"), "{readiness}");
    // A node notices after a few seconds that a group which it led has no majority.
    let [one, two] = lost;
    let problems = ["the catalog group", "shard 0", "shard 1"].map(|group| {
        format!("There is no majority of {group}: of its 3 voters, these nodes are unreachable: {one}, {two}.")
    });
    let start = Instant::now();
    loop {
        let (_, status) = command(&cluster, 0, &["status"]);
        if problems.iter().all(|problem| status.contains(problem)) {
            let named = lost.iter().all(|node| status.contains(&format!("Node {node} is unreachable")));
            assert!(named && status.contains("Start it again. If it is lost forever"), "{status}");
            assert!(!status.contains("quorate cluster remove"), "no group can replace a node: {status}");
            return;
        }
        assert!(start.elapsed() < TIMEOUT, "{status}");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

/// The catalog still has a majority, but a shard has lost two of its three replicas.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_nodes_name_a_shard_without_majority_after_two_of_five_have_stopped() {
    let mut cluster = Cluster::new(5);
    for index in 0..5 {
        cluster.set(index, "shards", &json!(5));
    }
    cluster.start_first(5).await;
    let plan = cluster.plan(0).await;
    let shard = &plan["shards"][0];
    let (name, stopped) = (format!("shard {}", shard["shard"]), [&shard["planned"][0], &shard["planned"][1]]);
    let mut running = Vec::new();
    for index in 0..5 {
        if stopped.contains(&&json!(cluster.node_number(index).await)) {
            cluster.stop(index);
        } else {
            running.push(index);
        }
    }
    for index in running {
        let problems = [format!("There is no majority of {name}"), format!("{name} has no leader, because a majority")];
        cluster.wait_for_readiness(index, &problems.each_ref().map(String::as_str)).await;
        let start = Instant::now();
        while !command(&cluster, index, &["status"]).1.contains(&problems[0]) {
            assert!(start.elapsed() < TIMEOUT, "{}", command(&cluster, index, &["status"]).1);
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_lacks_log_entries_is_reported() {
    let mut cluster = Cluster::new(3);
    for index in 0..3 {
        cluster.set(index, "watch.behind_entries_max", &json!(1));
    }
    cluster.start_first(3).await;
    let start = Instant::now();
    for draft in 0.. {
        // Only the leader knows how far others are behind, and a new cluster may still move its leaders.
        let leader = catalog_leader(&cluster).await;
        let paused = (leader + 1) % 3;
        let number = cluster.node_number(paused).await;
        let behind = format!("ready\nThe replica of the catalog group on node {number} is ");
        // It is paused for a moment only. If it did not answer for longer, it would be reported as unreachable.
        cluster.signal(paused, Signal::STOP);
        for name in ["a", "b", "c"] {
            let steps = "steps:\n  - { id: z, finish: ok }";
            let file = format!("---\nname: {name}\ndescription: d{draft}\n{steps}\n---\n");
            cluster.admin(leader, "POST", "/drafts", &file).await;
        }
        let readiness = cluster.readiness(leader).await;
        cluster.signal(paused, Signal::CONT);
        if readiness.starts_with(&behind) {
            assert!(readiness.contains(" log entries behind."), "{readiness}");
            break;
        }
        assert!(start.elapsed() < TIMEOUT, "{readiness}");
    }
    cluster.wait_until_ready(0).await;
}

struct Authority {
    pem: String,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        let pem = params.self_signed(&key).unwrap().pem();
        Self { pem, issuer: Issuer::new(params, key) }
    }

    /// Gives a node a certificate of this authority. The node also trusts another one.
    fn certify(&self, cluster: &Cluster, index: usize, trusts: &Self) {
        self.certify_until(2100, cluster, index, trusts);
    }

    fn certify_until(&self, year: i32, cluster: &Cluster, index: usize, trusts: &Self) {
        let key = KeyPair::generate().unwrap();
        let mut certificate = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
        certificate.not_after = rcgen::date_time_ymd(year, 1, 1);
        let certificate = certificate.signed_by(&key, &self.issuer).unwrap();
        let file = |name: &str, text: &str| cluster.folder.file(&format!("tls-{index}/{name}"), text);
        let files = json!({
            "certificate": file("node.pem", &certificate.pem()), "key": file("node.key", &key.serialize_pem()),
            "authority": file("ca.pem", &(self.pem.clone() + &trusts.pem)),
        });
        cluster.set(index, "cluster.tls", &files);
        cluster.set(index, "cluster.insecure", &json!(false));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_node_is_reported_with_the_reason() {
    let (ours, other) = (Authority::new(), Authority::new());
    let mut cluster = Cluster::new(3);
    for index in 0..3 {
        ours.certify(&cluster, index, &ours);
    }
    cluster.start_first(3).await;
    let refused = cluster.node_number(2).await;
    cluster.stop(2);
    // The other nodes do not know the new authority yet.
    other.certify(&cluster, 2, &ours);
    cluster.start(2);

    let problem = format!("Node {refused} is unreachable: invalid peer certificate: ");
    // The other nodes have a majority, and elect new leaders.
    let readiness = cluster.wait_for_readiness(0, &[&format!("ready\n{problem}")]).await;
    assert!(readiness.contains("Its certificate must be signed by the authority in cluster.tls"), "{readiness}");
    let (_, status) = command(&cluster, 0, &["status"]);
    assert!(status.contains(&problem), "{status}");
    cluster.wait_for_readiness(2, &["does not accept the certificate of this node"]).await;

    ours.certify(&cluster, 2, &ours);
    cluster.stop(2);
    cluster.start(2);
    cluster.wait_until_ready(2).await;
    cluster.wait_until_ready(0).await;
}

/// Open connections go on, so the fault would only show at the next restart.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_status_shows_an_expired_certificate_and_unequal_settings() {
    let (authority, mut cluster) = (Authority::new(), Cluster::new(3));
    for index in 0..3 {
        authority.certify(&cluster, index, &authority);
    }
    cluster.start_first(3).await;
    let (_, status) = command(&cluster, 0, &["status"]);
    assert!(!status.contains("certificate") && !status.contains("differs"), "{status}");
    let (other, expired) = (cluster.node_number(1).await, cluster.node_number(2).await);
    cluster.stop(1);
    cluster.set(1, "lease_s", &json!(77));
    cluster.start(1);
    let problem = format!("its setting lease_s differs from that of the nodes [{other}]");
    cluster.wait_for_readiness(0, &[&problem]).await;
    cluster.wait_for_readiness(2, &[&problem]).await;

    authority.certify_until(2001, &cluster, 2, &authority);
    cluster.wait_for_readiness(2, &["cannot restart"]).await;
    let (_, status) = command(&cluster, 0, &["status"]);
    let line = status.lines().find(|line| line.contains(&format!("Node {expired}: "))).unwrap_or_default();
    assert!(line.contains("cannot restart") && line.contains("expired") && status.contains(&problem), "{status}");
    let can_stop =
        |node: u64, timeout| command(&cluster, 0, &["wait", "--timeout", timeout, "--can-stop", &node.to_string()]);
    let (status, text) = can_stop(expired, "0");
    assert!(status == 1 && text.contains(&format!("node {expired} cannot restart")), "{text}");
    let (_, metrics) = super::support::binary::http("GET", &format!("{}/metrics", cluster.admin_url(2)), "", "").await;
    assert!(metrics.as_str().unwrap().contains("\nquorate_cannot_restart 1\n"));
    authority.certify(&cluster, 2, &authority);
    assert_eq!(can_stop(expired, "60").0, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_moves_is_no_problem() {
    let mut cluster = Cluster::new(3);
    cluster.start_first(3).await;
    for _ in 0..4 {
        let node = cluster.status(0).await["groups"][1]["leader"].as_u64().expect("a leader");
        let (start, path) = (Instant::now(), format!("/cluster/nodes/{node}/drain"));
        cluster.admin(0, "PUT", &path, "").await;
        loop {
            let status = cluster.status(0).await;
            let groups = status["groups"].as_array().unwrap();
            assert!(groups.iter().all(|group| group["leader"].is_u64()) && start.elapsed() < TIMEOUT, "{status}");
            if groups.iter().all(|group| group["leader"] != node) {
                break;
            }
        }
        cluster.admin(0, "DELETE", &path, "").await;
    }
}
