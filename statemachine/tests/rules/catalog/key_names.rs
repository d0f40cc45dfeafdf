//! Names in the keys of rows.

use quorate_statemachine::catalog::keys::{Key, Tag, process_of, processes};

#[test]
fn names_round_trip_and_do_not_run_into_each_other() {
    for name in ["a", "supplier-onboarding", "", "\0", "\0\u{1}"] {
        assert_eq!(process_of(&Key::Active("o\0rg", name).encode()).as_deref(), Some(name));
        assert!(processes(Tag::Active, "o\0rg", None).contains(&Key::Active("o\0rg", name).encode()));
        assert!(!processes(Tag::Active, "o", None).contains(&Key::Active("o\0rg", name).encode()));
        assert!(!processes(Tag::Active, "o\0rg", Some(name)).contains(&Key::Active("o\0rg", name).encode()));
    }
    assert!(processes(Tag::Active, "o", Some("a")).contains(&Key::Active("o", "a-b").encode()));
    assert_ne!(Key::Head("ab", "c").encode(), Key::Head("a", "bc").encode());
}
