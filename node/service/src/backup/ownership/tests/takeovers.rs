//! The release of a restored cluster, and its undoing.

use serde_json::{Value, json};

use super::*;

impl World {
    async fn first_file(&self) -> Value {
        let object = self.buckets[OLD].get(&".quorate-owner".into()).await.unwrap();
        serde_json::from_slice(&object.bytes().await.unwrap()).unwrap()
    }

    async fn put_first_file(&self, file: &Value) {
        self.buckets[OLD].put(&".quorate-owner".into(), file.to_string().into()).await.unwrap();
    }

    /// Production, and a rehearsal that has replaced it while the store throttled it.
    async fn mistake(&self, url: &str) -> (TestCluster, TestCluster) {
        let production = self.first().await;
        production.set(OLD, Behaviour::Throttled);
        let rehearsal = self.successor("b", url).await;
        production.set(OLD, Behaviour::Works);
        sleep(ROUND).await;
        (production, rehearsal)
    }
}

#[tokio::test(start_paused = true)]
async fn silence_does_not_outweigh_a_sign_of_life() {
    for sign in ["an answer", "its backup"] {
        let world = World::new();
        let old = world.first().await;
        let new = world.restore("b", OLD).await;
        if sign == "an answer" {
            assert_refused(new.release(TakeoverConsent::DataLoss).await, "cluster a still writes there");
        } else {
            world.back_up(2).await;
        }
        old.set(OLD, Behaviour::Throttled);
        assert_refused(
            new.release(TakeoverConsent::Replaces("a".to_owned())).await,
            "cluster a has run after the restore",
        );
        assert!(old.acts() && world.owner().await == "a", "{sign}");

        new.release(TakeoverConsent::DataLoss).await.unwrap();
        new.release(TakeoverConsent::None).await.unwrap();
        old.set(OLD, Behaviour::Works);
        sleep(ROUND).await;
        assert!(!old.acts() && world.owner().await == "b", "{sign}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_throttled_cluster_is_asked_at_its_address_and_silence_needs_its_id() {
    let world = World::new();
    let old = world.first().await;
    old.set(OLD, Behaviour::Throttled);
    let new = world.restore("b", OLD).await;
    let named = TakeoverConsent::Replaces("a".to_owned());
    *world.presence.lock().unwrap() = ProbeResult::Cluster("a".to_owned());
    for consent in [TakeoverConsent::None, named.clone(), TakeoverConsent::DataLoss] {
        assert_refused(new.release(consent).await, "cluster a still writes there");
    }
    *world.presence.lock().unwrap() = ProbeResult::Unknown("timed out".to_owned());
    for consent in [TakeoverConsent::None, TakeoverConsent::Replaces("other".to_owned())] {
        assert_refused(new.release(consent).await, "--replaces a");
    }
    assert_eq!(world.owner().await, "a");
    new.release(named).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_takeover_that_has_not_acted_can_be_undone() {
    for url in [OLD, NEW] {
        let world = World::new();
        let (production, rehearsal) = world.mistake(url).await;
        let production = production.start().await;
        assert!(!production.acts() && !production.stores.allows_deletion(BACKUP));
        assert!(production.stores.groups.problems().await.blocking[0].contains("quorate cluster reclaim"));
        assert_eq!(production.stores.reclaim(true).await.unwrap(), "b");
        assert_eq!(world.owner().await, "b");

        let cluster = production.stores.reclaim(false).await.unwrap();
        assert_eq!(rehearsal.call("a1").await, Call::Waits(BlockReason::Replaced), "before its next check");
        production.change(StoreChange::UndoTakeover { cluster }).await;
        sleep(ROUND).await;
        assert_eq!(production.call("b2").await, Call::Made);
        assert!(rehearsal.stores.reclaim(false).await.is_err());
        assert!(production.start().await.acts() && world.owner().await == "a");
        assert_eq!(world.successor("c", OLD).await.stores.earlier_urls(), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_call_or_an_hour_makes_a_takeover_final() {
    for has_called in [true, false] {
        let (production, rehearsal) = World::new().mistake(NEW).await;
        if has_called {
            assert_eq!(rehearsal.call("a1").await, Call::Made);
        } else {
            tokio::time::advance(Duration::from_hours(1)).await;
            sleep(ROUND).await;
        }
        assert!(
            production.stores.reclaim(false).await.unwrap_err().message.contains("cluster b has left maintenance mode")
        );
        assert!(rehearsal.acts() && !production.acts());
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_once_store_changes_its_owner() {
    let world = World::new();
    let restore = async |id| {
        let cluster = world.restore(id, OLD).await;
        cluster.set(OLD, Behaviour::WriteOnce);
        cluster
    };
    let mut old = world.first().await;
    old.set(OLD, Behaviour::WriteOnce);
    assert_refused(restore("staging").await.release(TakeoverConsent::None).await, "cluster a still writes there");
    for id in ["b", "c"] {
        old.job = None;
        let new = restore(id).await;
        new.release(TakeoverConsent::None).await.unwrap();
        assert!(!old.start().await.acts());
        old = new.start().await;
        assert!(old.acts() && world.owner().await == id);
    }
    assert_eq!(world.first_file().await["cluster"], "a");
}

#[tokio::test(start_paused = true)]
async fn of_two_releases_at_once_only_one_succeeds() {
    let world = World::new();
    drop(world.first().await);
    let b = world.restore("b", OLD).await;
    let c = world.restore("c", OLD).await;
    let (first, second) = tokio::join!(b.release(TakeoverConsent::None), c.release(TakeoverConsent::None));
    assert_refused(first, "another restored cluster");
    second.unwrap();
    let _running = c.start().await;
    assert_refused(b.release(TakeoverConsent::None).await, "cluster c still writes there");
}

#[tokio::test(start_paused = true)]
async fn the_source_is_asked_although_the_settings_name_another_store() {
    let world = World::new();
    let production = world.first().await;
    let staging = world.restore("b", NEW).await;
    assert_refused(
        staging.release(TakeoverConsent::None).await,
        "s3://old, which it was restored from: cluster a still writes",
    );
    staging.set(OLD, Behaviour::Throttled);
    assert_refused(staging.release(TakeoverConsent::None).await, "Let this node read and write there");
    assert!(production.acts());
    // The source is gone, with its region.
    staging.release(TakeoverConsent::DataLoss).await.unwrap();
    assert_eq!(staging.start().await.call("a1").await, Call::Made);
}

#[tokio::test(start_paused = true)]
async fn an_unrelated_owner_keeps_a_shared_store() {
    let world = World::new();
    let other = world.cluster("other", OLD).await.start().await;
    world.restore("b", OLD).await.release(TakeoverConsent::None).await.unwrap();
    assert!(!world.first().await.acts());
    assert!(other.acts() && world.owner().await == "other");
}

#[tokio::test(start_paused = true)]
async fn a_cluster_of_0_3_0_must_be_named_and_is_told_in_its_file() {
    let world = World::new();
    world.put_first_file(&json!({ "cluster": "a", "replaced": [], "challenger": null })).await;
    let new = world.restore("b", OLD).await;
    for consent in [TakeoverConsent::None, TakeoverConsent::Replaces("other".to_owned())] {
        assert_refused(new.release(consent).await, "repeat the command with: --replaces a");
    }
    assert_eq!(world.first_file().await["cluster"], "a");
    new.release(TakeoverConsent::Replaces("a".to_owned())).await.unwrap();
    assert_eq!(world.first_file().await, json!({ "cluster": "b", "replaced": ["a"] }));
    assert!(new.start().await.acts());
}
