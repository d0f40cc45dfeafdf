//! Commands that are proposed several times.

use quorate_proto::catalog::{CatalogCommand, CatalogReply, ChangeId};
use quorate_proto::{ClientInfo, Code};
use quorate_statemachine::catalog::EXECUTED_MAX;
use quorate_statemachine::catalog::keys::Tag;
use quorate_statemachine::catalog::keys::all;
use quorate_statemachine::catalog::read;
use quorate_statemachine::store::Read;

use super::World;

fn retire(request: u16, retired: bool) -> CatalogCommand {
    let (org, process, by) = ("demo".to_owned(), "p".to_owned(), "u_ops".to_owned());
    let mut id = ChangeId { request: [0; 16], body: [0; 16] };
    id.request[..2].copy_from_slice(&request.to_be_bytes());
    let command = Box::new(CatalogCommand::Retire { org, process, retired, by });
    CatalogCommand::Once { id, command, client: ClientInfo::default() }
}

#[test]
fn a_repeated_command_does_not_undo_a_later_one() {
    let mut world = World::default();
    world.import_and_publish("demo", "p", "one");
    let is_retired = |world: &World| read::head(&world.state, "demo", "p").unwrap().unwrap().retired;
    assert_eq!(world.run(&retire(1, true)), Ok(CatalogReply::Retired));
    assert!(is_retired(&world));
    world.run(&retire(2, false)).unwrap();
    assert_eq!(world.run(&retire(1, true)), Ok(CatalogReply::Retired), "the result of the first copy");
    assert!(!is_retired(&world));
    world.run(&retire(3, true)).unwrap();
    assert!(is_retired(&world), "a new call takes effect");
}

#[test]
fn a_refused_command_does_not_take_effect_later() {
    let mut world = World::default();
    let refused = world.run(&retire(1, true));
    assert_eq!(refused.as_ref().unwrap_err().code, Code::NotFound);
    world.import_and_publish("demo", "p", "one");
    assert_eq!(world.run(&retire(1, true)), refused);
    assert_eq!(read::list(&world.state, "demo", None, 10).unwrap().len(), 1);
}

#[test]
fn a_repeated_request_with_another_body_is_refused() {
    let mut world = World::default();
    world.import_and_publish("demo", "p", "one");
    world.run(&retire(1, true)).unwrap();
    let CatalogCommand::Once { mut id, command, client } = retire(1, false) else { unreachable!() };
    id.body = [1; 16];
    let refused = world.run(&CatalogCommand::Once { id, command, client }).unwrap_err();
    assert!(refused.code == Code::Invalid && refused.message.contains("Choose a new key"), "{refused:?}");
    assert!(read::head(&world.state, "demo", "p").unwrap().unwrap().retired);
}

#[test]
fn the_record_of_commands_is_limited() {
    let mut world = World::default();
    world.import_and_publish("demo", "p", "one");
    let max = u16::try_from(EXECUTED_MAX).unwrap();
    for request in 0..max + 5 {
        world.run(&retire(request, request % 2 == 0)).unwrap();
    }
    let rows = |world: &World| world.state.scan(all(Tag::Executed), false, usize::MAX).unwrap().len();
    assert_eq!(rows(&world), usize::from(max));
    let audit = |world: &World| read::audit_rows(&world.state, "demo", None, usize::MAX).unwrap().len();
    let before = audit(&world);
    world.run(&retire(5, false)).unwrap();
    assert_eq!(audit(&world), before, "still known");
}
