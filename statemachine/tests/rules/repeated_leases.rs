//! The delay of a step whose leases keep ending.

use quorate_statemachine::shard::repeated_leases::delay;

#[test]
fn the_delay_grows_and_is_bounded() {
    assert_eq!([0, 1, 4, 5, u32::MAX].map(|beyond| delay(beyond).0 / 60_000), [10, 20, 160, 240, 240]);
}
