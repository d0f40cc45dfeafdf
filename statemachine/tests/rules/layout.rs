//! The home shards of request ids.

use quorate_proto::{RunId, ShardedId};
use quorate_statemachine::layout::{Layout, is_ever_home};

fn home(initial: u16, shards: u16, request: &str) -> u16 {
    Layout { initial, shards }.home("demo", request)
}

#[test]
fn homes_never_change() {
    assert_eq!(home(u16::MAX, 0, "r1"), 14_952);
    assert_eq!([1, 6, 100, 4096].map(|shards| home(1, shards, "r1")), [0, 0, 68, 1933]);
}

#[test]
fn all_shards_get_an_equal_share() {
    for initial in [1, 4, 6] {
        let mut homes = [0u32; 6];
        for n in 0..6000 {
            homes[usize::from(home(initial, 6, &format!("r{n}")))] += 1;
        }
        assert!(homes.iter().all(|n| (880..1120).contains(n)), "{initial}: {homes:?}");
    }
}

#[test]
fn ids_move_only_to_added_shards() {
    for request in (0..200).map(|n| format!("r{n}")) {
        assert_eq!(home(3, 0, &request), home(3, 3, &request));
        for shards in 4..12 {
            let now = home(3, shards, &request);
            assert!(now == home(3, shards - 1, &request) || now == shards - 1);
            assert!(is_ever_home(3, now, "demo", &request));
        }
    }
}

#[test]
fn an_id_that_starts_with_a_run_is_at_home_in_its_shard() {
    let run = RunId(ShardedId { shard: 5, random: [1; 10] });
    let homes = |shards, separator: char| -> Vec<u16> {
        (0..20).map(|n| home(2, shards, &format!("{run}{separator}{n}"))).collect()
    };
    assert_eq!(homes(6, ':'), [5; 20]);
    assert_ne!(homes(6, '-'), [5; 20]);
    assert!(homes(0, ':').iter().all(|home| *home < 2));
    assert!(homes(5, ':').iter().all(|home| *home < 5), "the shard is no home yet");
}
