//! The guarantee follows the cluster through other stores, and through emptied ones.

use super::*;

#[tokio::test(start_paused = true)]
async fn the_announcements_of_each_store_of_the_family_count() {
    let world = World::new();
    assert_eq!(world.first().await.call("a1").await, Call::Made);
    let second = world.successor("b", NEW).await;
    assert_eq!([second.call("a1").await, second.call("b2").await], [Call::GoesToPerson, Call::Made]);
    let second = second.stop();

    let third = world.successor("c", THIRD).await;
    assert_eq!([third.call("a1").await, third.call("b2").await], [Call::GoesToPerson, Call::GoesToPerson]);
    assert_eq!(second.start().await.reasons(), [BlockReason::Replaced]);
    assert_eq!(third.start_at(None).await.call("b2").await, Call::GoesToPerson, "without any backup");
}

#[tokio::test(start_paused = true)]
async fn a_relative_that_has_acted_since_the_restore_stops_the_release() {
    let world = World::new();
    drop(world.first().await);
    let late = world.restore("c", THIRD).await;
    assert_eq!(world.successor("b", NEW).await.call("b2").await, Call::Made);
    assert_refused(late.release(TakeoverConsent::None).await, "cluster b has run after the restore");
    late.release(TakeoverConsent::DataLoss).await.unwrap();
    assert_eq!(late.start().await.call("b2").await, Call::GoesToPerson);
}

#[tokio::test(start_paused = true)]
async fn another_url_does_not_hide_a_successor() {
    let world = World::new();
    let old = world.first().await.stop();
    drop(world.successor("b", OLD).await);
    old.set(OLD, Behaviour::Throttled);
    let old = old.start_at(Some(NEW)).await;
    assert_eq!(old.reasons(), [BlockReason::Unconfirmed]);
    old.set(OLD, Behaviour::Works);
    sleep(ROUND).await;
    assert_eq!(old.call("a1").await, Call::Waits(BlockReason::Replaced));
}

#[tokio::test(start_paused = true)]
async fn an_earlier_store_that_fails_is_not_taken_for_empty() {
    let world = World::new();
    assert_eq!(world.first().await.call("a1").await, Call::Made);
    let new = world.successor("b", NEW).await;
    new.set(OLD, Behaviour::Throttled);
    assert_eq!(new.call("a1").await, Call::Waits(BlockReason::EarlierStore));
    assert_eq!(new.reasons(), [BlockReason::EarlierStore]);
    new.waive(OLD).await;
    assert_eq!((new.call("a1").await, new.reasons()), (Call::Made, vec![]));
}

#[tokio::test(start_paused = true)]
async fn after_a_move_the_earlier_store_can_go() {
    let world = World::new();
    let old = world.first().await;
    let names: Vec<_> = (0..80).map(|number| format!("{:02}{number}", number % 2)).collect();
    for name in &names {
        assert_eq!(old.call(name).await, Call::Made);
    }
    assert!(old.stores.copy_intent_records(OLD, "").await.unwrap_err().message.contains("set the new backup.url"));
    let old = old.stop();
    let new = world.successor("b", NEW).await;
    new.set(OLD, Behaviour::Slow(2000));
    let mut parts = vec![new.stores.copy_intent_records(OLD, "").await.unwrap()];
    while let Some(after) = parts.last().unwrap().next.clone() {
        parts.push(new.stores.copy_intent_records(OLD, &after).await.unwrap());
    }
    assert!(parts.len() > 2 && parts.iter().map(|part| part.copied).sum::<u64>() == 80, "{parts:?}");
    new.change(StoreChange::Move { url: OLD.to_owned() }).await;
    sleep(ROUND).await;
    world.delete(OLD, "").await;

    let new = new.start().await;
    for name in &names {
        assert_eq!(new.call(name).await, Call::GoesToPerson);
    }
    assert!(!old.start().await.acts());
}

#[tokio::test(start_paused = true)]
async fn an_emptied_store_is_reported_and_gets_the_takeover_again() {
    for prefix in ["", "calls"] {
        let world = World::new();
        let old = world.first().await;
        assert_eq!(old.call("a1").await, Call::Made);
        let old = old.stop();
        let new = world.successor("b", OLD).await;
        assert_eq!(new.call("b2").await, Call::Made);
        world.delete(OLD, prefix).await;
        assert_eq!(new.call("a1").await, Call::Waits(BlockReason::StoreEmptied), "before the next check");
        assert_eq!(old.start().await.reasons(), [BlockReason::Replaced]);
        assert_eq!(new.reasons(), [BlockReason::StoreEmptied]);

        new.waive(OLD).await;
        sleep(ROUND).await;
        assert_eq!((new.call("c3").await, new.reasons()), (Call::Made, vec![]));
        world.delete(OLD, prefix).await;
        sleep(ROUND).await;
        assert_eq!(new.reasons(), [BlockReason::StoreEmptied], "the waiver covers only the first loss");
    }
}

#[tokio::test(start_paused = true)]
async fn an_old_cluster_does_not_act_at_an_emptied_store_while_its_successor_is_down() {
    let world = World::new();
    let old = world.first().await.stop();
    let new = world.successor("b", OLD).await.stop();
    world.delete(OLD, "").await;
    let old = old.start().await;
    assert_eq!(old.reasons(), [BlockReason::Unconfirmed, BlockReason::StoreEmptied]);
    let _running = new.start().await;
    assert_eq!(old.reasons(), [BlockReason::Replaced]);
}

#[tokio::test(start_paused = true)]
async fn the_release_notices_a_store_that_was_emptied_after_the_restore() {
    for url in [OLD, NEW] {
        let world = World::new();
        drop(world.first().await);
        let new = world.restore("b", url).await;
        world.delete(OLD, "").await;
        assert_refused(new.release(TakeoverConsent::None).await, "it was emptied or exchanged");
        new.release(TakeoverConsent::DataLoss).await.unwrap();
        assert_eq!(new.start().await.call("a1").await, Call::Made);
    }
}

#[tokio::test(start_paused = true)]
async fn no_call_is_announced_in_an_exchanged_store() {
    let world = World::new();
    let cluster = world.first().await;
    world.delete(OLD, "").await;
    assert_eq!(cluster.call("a1").await, Call::Waits(BlockReason::StoreEmptied));
}

#[tokio::test(start_paused = true)]
async fn a_cluster_that_has_dropped_its_backup_still_announces() {
    let world = World::new();
    assert_eq!(world.first().await.start_at(None).await.call("a1").await, Call::Made);
    assert_eq!(world.successor("b", NEW).await.call("a1").await, Call::GoesToPerson);
}

#[tokio::test(start_paused = true)]
async fn a_store_that_was_left_counts_again_if_a_relative_has_used_it() {
    let world = World::new();
    drop(world.first().await);
    assert_eq!(world.successor("b", NEW).await.call("b2").await, Call::Made);
    let mut known = History::default();
    known.apply(&StoreChange::Move { url: NEW.to_owned() });
    let family =
        RelatedBackups::find(&world.backup(), &BackupSearch { history: known, ..BackupSearch::default() }).await;
    let found = family.intent_record(&IntentRecord { name: "b2".to_owned(), number: 0 }).await.unwrap();
    assert_eq!(found.unwrap().cluster.unwrap(), "b");
}

#[tokio::test(start_paused = true)]
async fn giving_up_later_writes_does_not_waive_a_store_that_fails_just_then() {
    let world = World::new();
    drop(world.first().await);
    let new = world.restore("b", NEW).await;
    new.stores.ask_at_start().await.unwrap();
    new.set(OLD, Behaviour::Throttled);
    assert_refused(new.release(TakeoverConsent::DataLoss).await, "can be executed a second time");
    new.release(TakeoverConsent::DataLoss).await.unwrap();
}

/// A restart leaves a node as ignorant as another one that gets the next command.
#[tokio::test(start_paused = true)]
async fn giving_up_later_writes_does_not_waive_a_store_that_has_failed_since_a_restart() {
    for is_emptied in [false, true] {
        let world = World::new();
        drop(world.first().await);
        let new = world.restore("b", NEW).await;
        world.back_up(2).await;
        assert_refused(new.release(TakeoverConsent::None).await, "To give up those writes");
        if is_emptied {
            world.delete(OLD, "").await;
        } else {
            new.set(OLD, Behaviour::Throttled);
        }
        let new = new.start().await;
        assert_refused(new.release(TakeoverConsent::DataLoss).await, "be executed a second time");
        new.start().await.release(TakeoverConsent::DataLoss).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_release_names_each_store_that_the_next_one_would_waive() {
    let world = World::new();
    drop(world.first().await);
    drop(world.successor("b", NEW).await);
    let third = world.restore("c", THIRD).await;
    world.delete(OLD, "calls/").await;
    world.delete(NEW, "calls/").await;
    for url in [OLD, NEW] {
        assert_refused(third.release(TakeoverConsent::None).await, &format!("cannot take over {url}, which"));
    }
}

impl World {
    /// The stores that a restore of `a` would need.
    async fn needed_stores(&self) -> Vec<String> {
        RelatedBackups::find(&self.backup(), &BackupSearch::default()).await.history.needed().cloned().collect()
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_store_is_needed_only_once_it_can_have_announcements() {
    for behaviour in [Behaviour::Throttled, Behaviour::ReadOnly(""), Behaviour::ReadOnly("calls/")] {
        let world = World::new();
        let cluster = world.first().await;
        cluster.set(NEW, behaviour);
        let cluster = cluster.start_at(Some(NEW)).await;
        assert_eq!(world.needed_stores().await, [OLD], "{behaviour:?}");
        cluster.set(NEW, Behaviour::Works);
        sleep(ROUND).await;
        assert_eq!(world.needed_stores().await, [NEW, OLD], "{behaviour:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_first_call_and_a_move_leave_the_link_to_the_new_store() {
    for moves in [false, true] {
        let world = World::new();
        let cluster = world.first().await;
        // The new store has passed its test. It gets its mark only after the last regular check.
        cluster.set(NEW, Behaviour::ReadOnly("calls/mark"));
        cluster.set(OLD, Behaviour::ReadOnly(""));
        let cluster = cluster.start_at(Some(NEW)).await.stop();
        cluster.set(OLD, Behaviour::Works);
        cluster.set(NEW, Behaviour::Slow(100));
        cluster.stores.note(|findings| {
            for url in [OLD, NEW] {
                findings.of(url).fault = None;
            }
        });
        if moves {
            cluster.stores.copy_intent_records(OLD, "").await.unwrap();
        } else {
            assert_eq!(cluster.call("a1").await, Call::Made);
        }
        let mut history = History { replaced: ["a".to_owned()].into(), ..History::default() };
        let mut chain = Chain::default();
        chain.update(&world.buckets[OLD]).await.unwrap();
        family::learn(&mut history, &chain);
        assert!(history.mark(NEW).is_some(), "{moves}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_link_without_a_mark_leads_to_a_store_that_has_one() {
    let world = World::new();
    drop(world.first().await);
    let link = format!(r#"{{"uses":{{"cluster":"a","url":"{NEW}","mark":null}}}}"#);
    world.buckets[OLD].put(&".quorate-owner-1".into(), link.into()).await.unwrap();
    assert_eq!(world.needed_stores().await, [OLD]);
    world.buckets[NEW].put(&chain::MARK.into(), "0123".into()).await.unwrap();
    assert_eq!(world.needed_stores().await, [NEW, OLD]);
}

#[tokio::test(start_paused = true)]
async fn the_release_notices_later_writes_in_another_store() {
    let world = World::new();
    drop(world.first().await.start_at(Some(NEW)).await);
    let elsewhere =
        Storage::new(Arc::new(world.buckets[NEW].clone()), Arc::new(BackupCipher::new(None)), "a".to_owned());
    let mut groups = world.backup().progress().await.unwrap();
    for (id, index, is_refused) in [("b", 2, true), ("c", 1, false)] {
        let new = world.restore(id, THIRD).await;
        groups[0] = GroupProgress { index, through: Timestamp(9), ..groups[0].clone() };
        elsewhere.write_progress(&NodeProgress { node: 1, groups: groups.clone(), address: None }).await.unwrap();
        let released = new.release(TakeoverConsent::None).await;
        assert_eq!(released.is_err_and(|why| why.contains("cluster a has run after the restore")), is_refused);
    }
    assert_eq!(world.owner().await, "c");
}
