use std::collections::BTreeSet;

use quorate_proto::catalog::CatalogCommand;

use super::World;
use crate::catalog::names::label;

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
