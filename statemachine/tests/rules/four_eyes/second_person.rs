//! With `second_person`, nobody alone brings an approval to herself.

use quorate_proto::bindings::Principal;
use quorate_statemachine::replay;
use quorate_statemachine::shard::keys::Tag;

use super::*;
use crate::support::process::with_output;
use crate::support::submission;

fn demand(w: &mut World, process: &str) {
    let mut rules = RunRules { second_person: true, ..RunRules::default() };
    rules.access.owners.insert(Principal::Person("hana@example.com".to_owned()));
    install(w, process, rules);
}

/// Kim has the approval.
fn asked() -> (World, RunId) {
    let mut w = world_at(replay::CHOOSERS.level());
    demand(&mut w, "typed");
    let run = ask(&mut w, &member("mira"), "kim");
    (w, run)
}

fn group() -> Assigned {
    Assigned::Group("g_rev".to_owned())
}

#[test]
fn neither_an_owner_nor_an_operator_takes_over_an_approval() {
    for by in [member("hana"), person("olga", &["g_ops", "g_rev"])] {
        let (mut w, run) = asked();
        for to in [address(&by.id), address(&by.id.to_uppercase()), Assigned::Identity(by.id.clone())] {
            assert_eq!(refused(reassign(&mut w, &by, first(run), to)).0, Code::Forbidden);
        }
        let mut assistant = agent(&format!("assistant:{}", by.id));
        assistant.grant(Grant::ActsFor(&by.id));
        assert_eq!(refused(reassign(&mut w, &assistant, first(run), address(&by.id))).0, Code::Forbidden);

        reassign(&mut w, &by, first(run), address("alias")).unwrap();
        assert_excluded(&mut w, &Caller { person: Some("alias@example.com".to_owned()), ..by.clone() }, run, "a");

        hand_over(&mut w, "alias", address(&by.id));
        assert_eq!(assignee(&mut w, run), "alias@example.com");
        hand_over(&mut w, "alias", group());
        assert_excluded(&mut w, &by, run, "a");

        w.write(&member("sam"), WriteAction::TakeItem { item: first(run) }).unwrap();
        w.write(&by, WriteAction::ReleaseItem { item: first(run) }).unwrap();
        assert_eq!(refused(w.write(&by, WriteAction::TakeItem { item: first(run) })).0, Code::Forbidden);

        reassign(&mut w, &person("otto", &["g_ops"]), first(run), address(&by.id)).unwrap();
        w.decide(&by, run, "a", approved()).unwrap();
        verify::verify(&w.store).unwrap();
        w.apply(ShardCommand::DeleteRuns { runs: vec![run], ended_for: Span(0) }).unwrap();
        assert_eq!(w.store.scan(Tag::Choosers.all(), false, 1).unwrap(), []);
    }
}

#[test]
fn an_assignee_who_shares_her_own_approval_can_still_give_it() {
    let (mut w, run) = asked();
    reassign(&mut w, &member("kim"), first(run), group()).unwrap();
    w.decide(&member("kim"), run, "a", approved()).unwrap();
}

#[test]
fn a_new_rule_covers_earlier_reassignments_and_a_second_move_does_not_lift_it() {
    let mut w = world_at(replay::CHOOSERS.level());
    let by = person("olga", &["g_ops", "g_rev"]);
    let run = ask(&mut w, &member("mira"), "kim");
    reassign(&mut w, &by, first(run), address("olga")).unwrap();
    reassign(&mut w, &by, first(run), group()).unwrap();
    assert_eq!(waiting(&w, &by), 1);
    demand(&mut w, "typed");
    assert_excluded(&mut w, &by, run, "a");
    w.decide(&member("sam"), run, "a", approved()).unwrap();
}

#[test]
fn level_4_records_no_chooser() {
    let mut w = world_at(replay::WIDE_FOUR_EYES.level());
    let run = ask(&mut w, &member("mira"), "kim");
    reassign(&mut w, &olga(), first(run), address("olga")).unwrap();
    assert_eq!(w.store.scan(Tag::Choosers.all(), false, 1).unwrap(), []);
}

#[test]
fn nobody_enters_herself_as_the_approver() {
    let (mut w, _) = asked();
    for by in [member("hana"), agent("assistant:hana")] {
        let run = ask(&mut w, &by, "hana");
        assert_excluded(&mut w, &member("hana"), run, "a");
    }
    let pick = with_output(task("pick", role("reviewer"), one(1)), &[("boss", FieldType::Person)]);
    let boss = Assignee::Path(DataPath::Output { step: 0, field: "boss".to_owned() });
    w.install(&process("picked", &[], vec![pick, approve("a", boss, 2, None), finish("done", "ok")]), 1).unwrap();
    demand(&mut w, "picked");
    let run = w.start(&member("mira"), "picked", "{}").unwrap();
    reassign(&mut w, &olga(), first(run), address("olga")).unwrap();
    let work = submission(r#"{"boss":"olga@example.com"}"#, "Done.", None);
    w.decide(&olga(), run, "pick", Decision::Completed(work)).unwrap();
    assert_excluded(&mut w, &olga(), run, "a");
}
