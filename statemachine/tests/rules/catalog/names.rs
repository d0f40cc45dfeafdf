use std::collections::BTreeSet;

use quorate_proto::catalog::CatalogCommand;
use quorate_proto::codec;
use quorate_statemachine::catalog::keys::Key;
use quorate_statemachine::catalog::names::{CANDIDATES_MAX, NAMES_MAX, by_id, label};
use quorate_statemachine::store::Store as _;

use super::World;

fn name(world: &mut World, id: &str, name: Option<&str>, address: Option<&str>) {
    let (name, address) = (name.map(str::to_owned), address.map(str::to_owned));
    world.run(&CatalogCommand::NamePerson { org: "o".to_owned(), id: id.to_owned(), name, address }).unwrap();
}

fn shown(world: &World, who: &str) -> String {
    label(&world.state, "o", who).unwrap().unwrap_or_default()
}

#[test]
fn a_person_is_found_by_id_and_by_address() {
    let mut world = World::default();
    name(&mut world, "7f3a", Some("Mira Lee"), Some("Mira@example.com"));
    name(&mut world, "7f3a", None, None);
    for who in ["7f3a", "mira@EXAMPLE.com"] {
        assert_eq!(shown(&world, who), "Mira Lee (Mira@example.com)");
        assert_eq!(label(&world.state, "other", who), Ok(None));
    }
    name(&mut world, "91bc", Some("Mira Lee"), None);
    assert_eq!(shown(&world, "91bc"), "Mira Lee (91bc)", "a name never stands alone");
}

#[test]
fn an_address_names_the_person_who_had_it_last() {
    let mut world = World::default();
    name(&mut world, "1", Some("First"), Some("desk@example.com"));
    name(&mut world, "2", Some("Second"), Some("desk@example.com"));
    name(&mut world, "1", None, Some("first@example.com"));
    assert_eq!(shown(&world, "desk@example.com"), "Second (desk@example.com)");
    name(&mut world, "2", None, Some("second@example.com"));
    assert_eq!(shown(&world, "desk@example.com"), "");
}

#[test]
fn a_person_of_feature_level_1_is_shown_by_address() {
    let mut world = World::default();
    let (org, id, address) = ("o".to_owned(), "7f3a".to_owned(), Some("mira@example.com".to_owned()));
    world.run(&CatalogCommand::RememberPerson { org, id, address, groups: BTreeSet::new(), choices: None }).unwrap();
    assert_eq!(shown(&world, "7f3a"), "mira@example.com");
}

/// A catalog that has room for so many names.
fn with_room(names: usize) -> World {
    let (mut world, count) = (World::default(), NAMES_MAX - u32::try_from(names).unwrap());
    world.state.put(Key::NameCount("o").encode(), codec::encode(&count));
    world
}

fn sign_in(world: &mut World, id: &str) {
    name(world, id, Some("Name"), None);
    let (org, id, groups) = ("o".to_owned(), id.to_owned(), BTreeSet::new());
    world.run(&CatalogCommand::RememberPerson { org, id, address: None, groups, choices: None }).unwrap();
}

fn has_name(world: &World, id: &str) -> bool {
    by_id(&world.state, "o", id).unwrap().is_some()
}

#[test]
fn at_the_limit_a_new_name_replaces_that_of_a_person_who_does_not_sign_in() {
    let mut world = with_room(3);
    sign_in(&mut world, "a");
    name(&mut world, "b", Some("Gone"), Some("gone@example.com"));
    name(&mut world, "b", Some("Renamed"), None);
    sign_in(&mut world, "d");
    assert!(has_name(&world, "b"), "a changed name does not count again");
    name(&mut world, "c", Some("New"), None);
    assert_eq!(["a", "b", "c", "d"].map(|id| has_name(&world, id)), [true, false, true, true]);
    assert_eq!(shown(&world, "gone@example.com"), "");
}

#[test]
fn a_new_name_considers_few_others() {
    let mut world = with_room(CANDIDATES_MAX + 1);
    for number in 0..CANDIDATES_MAX {
        sign_in(&mut world, &format!("b{number}"));
    }
    name(&mut world, "c", Some("Gone"), None);
    name(&mut world, "a", Some("New"), None);
    assert_eq!(["a", "b0", "b1", "c"].map(|id| has_name(&world, id)), [true, false, true, true]);
}
