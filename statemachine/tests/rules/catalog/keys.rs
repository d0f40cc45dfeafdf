//! The key ring.

use quorate_proto::Code;
use quorate_proto::catalog::KeyChange;
use quorate_statemachine::catalog::read;
use quorate_statemachine::catalog::rows::AuditAction;

use super::*;

fn change(world: &mut World, change: KeyChange) -> Result<CatalogReply, Code> {
    let command = CatalogCommand::ChangeKeys { org: "demo".to_owned(), by: "u_ops".to_owned(), change };
    world.run(&command).map_err(|refusal| refusal.code)
}

#[test]
fn the_newest_key_signs_and_only_older_ones_can_be_withdrawn() {
    let mut world = World::default();
    world.run(&CatalogCommand::AddKey { secret: [1; 32] }).unwrap();
    assert_eq!(change(&mut world, KeyChange::Withdraw { key: 1 }), Err(Code::Conflict), "it signs");
    assert_eq!(change(&mut world, KeyChange::Rotate { secret: [2; 32] }), Ok(CatalogReply::KeyAdded { key: 2 }));
    assert_eq!(change(&mut world, KeyChange::Withdraw { key: 3 }), Err(Code::NotFound));
    for _ in 0..2 {
        assert_eq!(change(&mut world, KeyChange::Withdraw { key: 1 }), Ok(CatalogReply::KeyWithdrawn));
    }
    assert_eq!(read::keys(&world.state).unwrap(), [(2, [2; 32])], "the secret is deleted");
    assert_eq!(read::withdrawn_keys(&world.state).unwrap().into_keys().collect::<Vec<_>>(), [1]);
    assert_eq!(change(&mut world, KeyChange::Rotate { secret: [3; 32] }), Ok(CatalogReply::KeyAdded { key: 3 }));
    let record = read::audit_rows(&world.state, "demo", None, 9).unwrap();
    let actions: Vec<_> = record.into_iter().map(|(_, row)| row.action).collect();
    let added = |key| AuditAction::KeyAdded { key };
    assert_eq!(actions, [added(3), AuditAction::KeyWithdrawn { key: 1 }, added(2)]);
}
