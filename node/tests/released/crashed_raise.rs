//! All nodes of an old release start with this one, and are killed while they raise their groups to the floor.

use std::time::{Duration, Instant};

use crate::sample::Sample;
use crate::services::Services;
use crate::support::cluster::{Cluster, TIMEOUT};
use crate::{cluster_of, finish_years_later};

#[tokio::test(flavor = "multi_thread")]
async fn release_896ce22() {
    loses_nothing(&Sample::unpack("896ce22", "three-nodes")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn release_5427eaf() {
    loses_nothing(&Sample::unpack("5427eaf", "three-nodes")).await;
}

/// The first crash follows the raise of the catalog. The second follows that of a shard, whose backfills have then begun.
async fn loses_nothing(sample: &Sample) {
    let services = Services::start().await;
    let mut cluster = cluster_of(sample, &services);
    for group in ["catalog", "shard"] {
        (0..cluster.size()).for_each(|index| cluster.start(index));
        wait_for_raise(&cluster, group).await;
        (0..cluster.size()).for_each(|index| cluster.kill(index));
    }
    finish_years_later(sample, cluster, &services).await;
}

async fn wait_for_raise(cluster: &Cluster, group: &str) {
    let start = Instant::now();
    let is_raise = |line: &str| line.contains("raised a group to a feature level") && line.contains(group);
    while !(0..cluster.size()).any(|index| cluster.log(index).lines().any(is_raise)) {
        assert!(start.elapsed() < TIMEOUT, "no {group} was raised: {}", cluster.log(0));
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}
