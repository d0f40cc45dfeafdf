//! A restored cluster whose nodes lack the key of the old backup.

use super::*;

/// The key has changed, was dropped, or is new.
fn worlds() -> [World; 3] {
    let keys = [(Some("old"), Some("new")), (Some("old"), None), (None, Some("new"))];
    keys.map(|(backup_key, node_key)| World { backup_key, node_key, ..World::new() })
}

/// Release 0.2.0 left only its backup in the store.
#[tokio::test(start_paused = true)]
async fn a_store_without_an_owner_counts_as_emptied_only_if_its_backup_is_gone() {
    for world in worlds() {
        world.back_up(1).await;
        let new = world.restore("b", NEW).await;
        world.delete(OLD, "").await;
        assert_refused(new.release(TakeoverConsent::None).await, "it was emptied or exchanged");
        world.back_up(1).await;
        new.release(TakeoverConsent::None).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn later_writes_of_the_old_cluster_stop_the_release() {
    for world in worlds() {
        drop(world.first().await);
        let new = world.restore("b", NEW).await;
        let source = new.source.as_ref().unwrap();
        assert_eq!(new.stores.later_backup(source).await, None);
        world.back_up(2).await;
        assert!(new.stores.later_backup(source).await.is_some());
        assert_refused(new.release(TakeoverConsent::None).await, "cluster a has run after the restore");
    }
}

#[tokio::test(start_paused = true)]
async fn an_old_cluster_that_answers_at_its_address_stops_the_release() {
    for world in worlds() {
        drop(world.first().await);
        *world.presence.lock().unwrap() = ProbeResult::Cluster("a".to_owned());
        let new = world.restore("b", NEW).await;
        assert_refused(new.release(TakeoverConsent::None).await, "cluster a still writes there");
    }
}

#[tokio::test(start_paused = true)]
async fn a_restore_still_ignores_progress_that_it_cannot_check() {
    for world in worlds() {
        world.back_up(1).await;
        let with_other_key = World { backup_key: world.node_key, ..world };
        assert_eq!(with_other_key.backup().progress().await.unwrap(), []);
    }
}
