//! Importing and publishing drafts.

use quorate_statemachine::replay;
use std::collections::BTreeMap;

use agentprocess::time::Timestamp;
use quorate_proto::Code;
use quorate_proto::catalog::CatalogCommand;
use quorate_proto::shard::{InstallVersion, ShardCommand};
use quorate_statemachine::catalog::read;
use quorate_statemachine::catalog::restore::add_installed_versions;
use quorate_statemachine::shard::Definitions;
use quorate_statemachine::store::MemoryStore;

use super::{World, process, role_map};

/// D/B-01: operators see drafts. Nobody can list or start them.
#[test]
fn a_draft_is_no_version() {
    let mut world = World::default();
    world.import("demo", &process("p", &["lead"]), "one");
    assert_eq!(read::latest(&world.state, "demo", "p"), Ok(None));
    assert_eq!(read::list(&world.state, "demo", None, 10), Ok(vec![]));
    let drafts = read::drafts(&world.state, "demo", None, 10).unwrap();
    assert_eq!(drafts.len(), 1);
    assert_eq!((drafts[0].draft.hash.as_str(), drafts[0].imported_at), ("hash of one", Timestamp(1)));
    assert_eq!(read::drafts(&world.state, "demo", Some("p"), 10), Ok(vec![]));
}

/// D/B-02
#[test]
fn publishing_needs_a_group_for_each_role_and_no_other_role() {
    let mut world = World::default();
    world.import("demo", &process("p", &["lead", "desk"]), "one");
    let refused = world.publish("demo", "p", &[("lead", "g_1"), ("extra", "g_2")]).unwrap_err();
    assert_eq!(refused.code, Code::Invalid);
    assert_eq!(refused.issues.len(), 2, "{refused:?}");
    assert!(refused.issues[0].starts_with("roles.extra: "), "{refused:?}");
    assert!(refused.issues[1].starts_with("roles.desk: "), "{refused:?}");
    let refused = world.publish("demo", "p", &[("lead", "g_1"), ("desk", "  ")]).unwrap_err();
    assert!(refused.issues[0].starts_with("roles.desk: "), "{refused:?}");
    assert_eq!(read::latest(&world.state, "demo", "p"), Ok(None));

    assert_eq!(world.publish("demo", "p", &[("lead", "g_1"), ("desk", "g_2")]), Ok((1, true)));
    assert_eq!(world.import_and_publish("demo", "q", "one"), (1, true));
}

#[test]
fn group_names_can_have_spaces_from_feature_level_2() {
    let mut world = World::default();
    replay::raise_catalog(&mut world.state, 1).unwrap();
    world.import("demo", &process("p", &["lead"]), "one");
    let refused = world.publish("demo", "p", &[("lead", "Finance Approvers")]).unwrap_err();
    assert_eq!(refused.issues, ["roles.lead: not a group id; write 1 to 256 bytes without spaces"]);

    replay::raise_catalog(&mut world.state, 2).unwrap();
    for group in ["", " ", " Finance", "Finance ", "Finance\tApprovers", "Finance\nApprovers"] {
        assert!(world.publish("demo", "p", &[("lead", group)]).is_err(), "{group:?}");
    }
    assert_eq!(world.publish("demo", "p", &[("lead", "Finance Approvers")]), Ok((1, true)));
    let roles = role_map(&[("lead", "Head of Finance")]);
    let (org, process, by) = ("demo".to_owned(), "p".to_owned(), "u_ops".to_owned());
    world.run(&CatalogCommand::MapRoles { org, process, version: 1, roles: roles.clone(), by }).unwrap();
    assert_eq!(read::latest(&world.state, "demo", "p").unwrap().unwrap().roles, roles);
}

/// D/B-03
#[test]
fn version_numbers_have_no_gaps() {
    let mut world = World::default();
    assert_eq!(world.import_and_publish("demo", "p", "one"), (1, true));
    world.import("demo", &process("p", &["lead"]), "two");
    assert!(world.publish("demo", "p", &[]).is_err());
    assert_eq!(world.publish("demo", "p", &[("lead", "g")]), Ok((2, true)));
    assert_eq!(world.import_and_publish("demo", "p", "three"), (3, true));
    let numbers = read::versions(&world.state, "demo", "p", None, 10).unwrap();
    assert_eq!(numbers.iter().map(|v| v.number).collect::<Vec<_>>(), [3, 2, 1]);
    assert_eq!(read::versions(&world.state, "demo", "p", Some(3), 1).unwrap()[0].number, 2);
}

/// D/B-04: only the latest version counts. A draft that equals an older one becomes a new version.
#[test]
fn publishing_the_latest_version_again_creates_nothing() {
    let mut world = World::default();
    world.import_and_publish("demo", "p", "one");
    let latest = read::latest(&world.state, "demo", "p").unwrap();
    assert_eq!(world.publish("demo", "p", &[]), Ok((1, false)));
    assert_eq!(world.import_and_publish("demo", "p", "one"), (1, false));
    assert_eq!(read::latest(&world.state, "demo", "p").unwrap(), latest);
    assert_eq!(world.import_and_publish("demo", "p", "two"), (2, true));
    assert_eq!(world.import_and_publish("demo", "p", "one"), (3, true));
    let back = read::latest(&world.state, "demo", "p").unwrap().unwrap();
    assert_eq!((back.number, back.hash.as_str()), (3, "hash of one"));
}

/// D/B-07
#[test]
fn a_version_never_changes() {
    let mut world = World::default();
    world.import_and_publish("demo", "p", "one");
    let first = read::version(&world.state, "demo", "p", 1).unwrap().unwrap();
    world.import("demo", &process("p", &["lead"]), "two");
    assert_eq!(read::version(&world.state, "demo", "p", 1).unwrap().as_ref(), Some(&first));
    world.publish("demo", "p", &[("lead", "g")]).unwrap();
    assert_eq!(read::version(&world.state, "demo", "p", 1).unwrap(), Some(first));
    assert_eq!(read::source(&world.state, "demo", "p", 1).unwrap().as_deref(), Some("source of one"));
}

#[test]
fn a_draft_that_the_publisher_has_not_seen_is_refused() {
    let mut world = World::default();
    world.import("demo", &process("p", &[]), "two");
    let mut publish = |hash: &str| {
        world.run(&CatalogCommand::Publish {
            org: "demo".to_owned(),
            process: "p".to_owned(),
            roles: role_map(&[]),
            escalations: None,
            by: "u_ops".to_owned(),
            hash: Some(hash.to_owned()),
        })
    };
    assert_eq!(publish("hash of one").unwrap_err().code, Code::Conflict);
    assert!(publish("hash of two").is_ok());
    assert_eq!(World::default().publish("demo", "p", &[]).unwrap_err().code, Code::NotFound);
}

#[test]
fn a_restored_catalog_knows_the_versions_that_shards_use() {
    let mut world = World::default();
    world.import_and_publish("o", "p", "first");
    let mut shard = MemoryStore::default();
    for version in 1..=2 {
        let install = InstallVersion {
            org: "o".to_owned(),
            version,
            hash: format!("hash of {version}"),
            roles: BTreeMap::new(),
            mapping: 0,
            escalations: "g_ops".to_owned(),
            operators: "g_ops".to_owned(),
            process: process("p", &[]),
            body: version.to_string(),
        };
        let workflows = [("a".to_owned(), agentprocess::json::Object::new())].into();
        let command = ShardCommand::InstallWithWorkflows {
            install: Box::new(install),
            workflows,
            source: "from the shard".to_owned(),
        };
        quorate_statemachine::shard::apply(&mut shard, &Definitions::default(), Timestamp(7), &command)
            .unwrap()
            .unwrap();
    }
    add_installed_versions(&mut world.state, &shard).unwrap();
    let latest = read::latest(&world.state, "o", "p").unwrap().unwrap();
    assert_eq!((latest.number, latest.hash.as_str(), latest.body.as_str()), (2, "hash of 2", "2"));
    let first = read::version(&world.state, "o", "p", 1).unwrap().unwrap();
    assert_eq!(first.hash, "hash of first");
    let sources = [1, 2].map(|number| read::source(&world.state, "o", "p", number).unwrap().unwrap());
    assert_eq!(sources, ["source of first", "from the shard"]);
    assert_eq!(world.import_and_publish("o", "p", "third"), (3, true));
}
