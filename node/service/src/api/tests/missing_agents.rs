//! An upgrade can leave a restricted process without agents for a step. Its owners must hear of that.

use quorate_proto::GroupId;
use quorate_raft::groups::Groups as _;
use quorate_statemachine::shard::read;

use super::actions::{ABOVE_100, start};
use super::server::{TestServer, wait};
use crate::jobs::notices::NO_AGENT;
use crate::jobs::rules::RepairRules;
use crate::runner::Job as _;

#[test]
fn the_owners_are_told_once_that_a_step_has_no_agent() {
    let server = TestServer::new();
    let run = start(&server, ABOVE_100);
    let shard = GroupId::Shard(0);
    let mut job = RepairRules { groups: &*server.groups, shard, compared: None, told: [].into() };
    let mut bindings = wait(server.api.bindings("demo", "refund")).unwrap();
    bindings.rules.access.agents.clear();
    for (readers, expected) in [(None, &[][..]), (Some([].into()), &["refund"]), (Some([].into()), &["refund"])] {
        bindings.rules.access.readers = readers;
        run.store(bindings.clone());
        wait(job.round()).unwrap();
        let notices = read::notices(&wait(server.groups.state(shard)).unwrap(), 0, 100).unwrap();
        let told = notices.iter().filter(|(_, notice)| notice.kind == NO_AGENT).map(|(_, notice)| &notice.process);
        assert_eq!(told.collect::<Vec<_>>(), expected);
    }
}
