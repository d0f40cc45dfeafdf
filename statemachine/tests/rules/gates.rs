//! Nobody gets around an approval (GATES).

use agentprocess::{FieldType, Process, Target};
use quorate_proto::bindings::{Exclusion, InstallRules, Principal, RunRules};
use quorate_proto::condition::Condition;
use quorate_proto::controls::{Gates, InvolvedPeople, Need};
use quorate_proto::shard::{Decision, ShardCommand, WriteAction};
use quorate_proto::{Assigned, Caller, Code, Grant, Outcome, RunId, StuckCause, StuckList};
use quorate_statemachine::gates::{prove, unchecked_routes};
use quorate_statemachine::replay;
use quorate_statemachine::shard::{read, stuck, verify};

use crate::support::process::{self, approve, choice, finish, minutes, object, one, process, role, task, wait_for};
use crate::support::{World, agent, approved, good, person, refused, rejected, submission, token};

const RELEASE: &str = r#"{"needs":"release"}"#;
const BUDGET: &str = r#"{"needs":"budget","if":{"steps.match.output.n":{"above":100}}}"#;

fn invoice() -> Process {
    let steps = vec![
        process::agent("match", choice(&[2, 1, 5].map(Target::Step))),
        approve("budget", role("reviewer"), 2, None),
        approve("release", role("reviewer"), 3, Some(0)),
        process::agent("pay", one(4)),
        finish("paid", "paid"),
        finish("duplicate", "duplicate"),
    ];
    process("p", &[("for", FieldType::Person)], steps)
}

fn gate(step: &str, needs: &[&str]) -> Gates {
    [(step.to_owned(), needs.iter().map(|need| Need::from_json(&object(need)).unwrap()).collect())].into()
}

pub fn world(process: &Process, gates: Gates) -> World {
    let mut w = World::new(std::slice::from_ref(process));
    replay::raise_shard(&mut w.store, replay::WIDE_FOUR_EYES.level()).unwrap();
    bind(&mut w, |rules| rules.controls.gates = gates);
    w
}

pub fn bind(w: &mut World, change: impl FnOnce(&mut RunRules)) {
    let mut rules = RunRules::default();
    change(&mut rules);
    let install = InstallRules { org: "o".to_owned(), process: "p".to_owned(), number: w.next_number(), rules };
    w.apply(ShardCommand::InstallRules(Box::new(install))).unwrap();
}

fn member(name: &str) -> Caller {
    person(name, &["g_rev", "g_ops"])
}

fn start(w: &mut World) -> RunId {
    w.start(&member("mira"), "p", r#"{"for":"kim@example.com"}"#).unwrap()
}

fn report(w: &mut World, by: &Caller, run: RunId, difference: u32, next: &str) -> Outcome {
    let claim = w.claim(by, run, "match").unwrap();
    w.submit(by, &claim, submission(&format!(r#"{{"n":{difference}}}"#), "Done.", Some(next)))
}

fn escalate(w: &mut World, run: RunId) {
    let claim = w.claim(&agent("a"), run, "match").unwrap();
    let action = WriteAction::Escalate { token: token(&claim), note: "Help.".to_owned(), may_have_members: true };
    w.write(&agent("a"), action).unwrap();
}

fn complete(difference: u32, next: &str) -> Decision {
    Decision::Completed(submission(&format!(r#"{{"n":{difference}}}"#), "Done.", Some(next)))
}

fn blocked(w: &World) -> usize {
    stuck_count(w, StuckCause::Blocked)
}

fn stuck_count(w: &World, cause: StuckCause) -> usize {
    let list = StuckList::Cause(cause);
    stuck::stuck_page(&w.store, &w.machine.definitions, ("o", &list), (None, 1000), w.at).unwrap().rows.len()
}

#[test]
fn neither_an_agent_nor_an_assistant_nor_an_operator_leads_around_an_approval() {
    let mut w = world(&invoice(), gate("pay", &[RELEASE, BUDGET]));
    let why = "next: release is not allowed, since pay needs the approval budget. N is 80,000, above 100. \
               Choose one of budget, duplicate";
    for by in [agent("a"), agent("assistant:mira")] {
        let run = start(&mut w);
        assert_eq!(refused(report(&mut w, &by, run, 80_000, "release")), (Code::NotAccepted, vec![why.to_owned()]));
    }
    let run = start(&mut w);
    escalate(&mut w, run);
    assert_eq!(refused(w.decide(&member("mira"), run, "match", complete(80_000, "release"))).1, [why]);
    w.decide(&member("mira"), run, "match", complete(100, "release")).unwrap();
}

#[test]
fn rework_takes_an_approval_back() {
    let mut w = world(&invoice(), gate("pay", &[RELEASE, BUDGET]));
    let run = start(&mut w);
    report(&mut w, &agent("a"), run, 101, "budget").unwrap();
    w.decide(&member("sam"), run, "budget", approved()).unwrap();
    w.decide(&member("sam"), run, "release", rejected("Again.")).unwrap();
    assert_eq!(refused(report(&mut w, &agent("a"), run, 101, "release")).0, Code::NotAccepted);
}

#[test]
fn a_new_gate_holds_for_all_open_runs_at_once_and_its_removal_frees_them() {
    let mut w = world(&invoice(), Gates::new());
    let mut runs = Vec::new();
    for _ in 0..70 {
        let run = start(&mut w);
        report(&mut w, &agent("a"), run, 500, "release").unwrap();
        w.decide(&member("sam"), run, "release", approved()).unwrap();
        runs.push(run);
    }
    bind(&mut w, |rules| rules.controls.gates = gate("pay", &[BUDGET]));
    assert_eq!(w.claim(&agent("a"), runs[0], "pay").unwrap_err().code, Code::Conflict, "before any tick");
    w.tick();
    w.tick();
    assert_eq!((blocked(&w), w.work_of(&agent("a"), None).len()), (70, 0));
    verify::verify(&w.store).unwrap();
    bind(&mut w, |_| {});
    w.tick();
    w.tick();
    assert_eq!((blocked(&w), w.work_of(&agent("a"), None).len()), (0, 70));
    w.work(&agent("a"), runs[0], "pay");
    verify::verify(&w.store).unwrap();
}

#[test]
fn a_time_out_does_not_pass_a_gated_finish() {
    let steps = vec![
        wait_for("wait", "go", Some(minutes(1)), Target::Step(1), Target::Step(2)),
        approve("release", role("reviewer"), 2, None),
        finish("paid", "paid"),
    ];
    let (process, gates) = (process("p", &[], steps), gate("paid", &[RELEASE]));
    assert_eq!(prove(&process, &gates).stuck.unwrap().path, [0, 2]);
    let mut w = world(&process, gates);
    let run = w.start(&member("mira"), "p", "{}").unwrap();
    w.advance(minutes(2));
    assert_eq!((w.state(run, "paid").as_str(), blocked(&w)), ("waiting", 1));
}

#[test]
fn an_older_version_escapes_no_gate_and_only_an_owner_starts_one() {
    let mut w = world(&process("p", &[], vec![process::agent("pay", one(1)), finish("paid", "paid")]), Gates::new());
    let mut starts = |gates: Gates, protected: bool| {
        bind(&mut w, |rules| {
            rules.controls.gates = gates;
            rules.controls.first_version = 2;
            rules.controls.protected = protected;
        });
        [person("mira", &[]), member("olga")].map(|by| w.start(&by, "p", "{}").is_ok())
    };
    assert_eq!(starts(Gates::new(), false), [false, true]);
    assert_eq!(starts(Gates::new(), true), [false, false]);
    assert_eq!(starts(gate("pay", &[RELEASE]), false), [false, false]);
    assert_eq!(starts(gate("renamed", &[RELEASE]), false), [false, false]);
}

#[test]
fn a_route_around_an_approval_is_noted_until_a_gate_checks_it() {
    assert_eq!(unchecked_routes(&invoice(), &gate("pay", &[RELEASE])), [(0, 2, 1)]);
    assert_eq!(unchecked_routes(&invoice(), &gate("pay", &[BUDGET])), []);
}

#[test]
fn four_eyes_cover_escalations_workers_and_the_person_in_a_field() {
    let mut w = world(&invoice(), Gates::new());
    bind(&mut w, |rules| {
        rules.four_eyes.insert("match".to_owned(), Exclusion { requester: true, ..Exclusion::default() });
        rules.four_eyes.insert("release".to_owned(), Exclusion::default());
        let rule =
            InvolvedPeople { people_in: ["inputs.for".to_owned()].into(), workers_of: ["match".to_owned()].into() };
        rules.controls.excluded.insert("release".to_owned(), rule);
    });
    let run = start(&mut w);
    escalate(&mut w, run);
    assert_eq!(refused(w.decide(&member("mira"), run, "match", complete(1, "release"))).0, Code::Forbidden);
    w.decide(&member("sam"), run, "match", complete(1, "release")).unwrap();
    w.decide(&member("lee"), run, "release", rejected("Again.")).unwrap();
    let mut assistant = agent("bot");
    assistant.grant(Grant::ActsFor("ida@example.com"));
    report(&mut w, &assistant, run, 1, "release").unwrap();
    for excluded in ["Kim", "sam", "ida"] {
        assert_eq!(refused(w.decide(&member(excluded), run, "release", approved())).0, Code::Forbidden, "{excluded}");
    }
    w.decide(&member("lee"), run, "release", approved()).unwrap();
}

#[test]
fn an_excluded_person_cannot_choose_a_deputy_who_decides() {
    let steps = vec![task("check", agentprocess::Assignee::Initiator, one(1)), finish("done", "done")];
    let mut w = world(&process("p", &[], steps), Gates::new());
    bind(&mut w, |rules| {
        rules.four_eyes.insert("check".to_owned(), Exclusion { requester: true, ..Exclusion::default() });
    });
    let run = w.start(&person("mira", &[]), "p", "{}").unwrap();
    let [mira, junior] = ["mira", "junior"].map(|name| Assigned::Person(format!("{name}@example.com")));
    w.apply(ShardCommand::HandOver { org: "o".to_owned(), person: mira, deputy: junior }).unwrap();
    assert_eq!(refused(w.decide(&person("junior", &[]), run, "check", Decision::Completed(good()))).0, Code::Forbidden);
}

#[test]
fn only_the_named_senders_send_an_event_and_a_removed_agent_sends_none() {
    let mut w = world(&invoice(), Gates::new());
    bind(&mut w, |rules| {
        rules.access.agents.insert("*".to_owned(), [Principal::Agent("a".to_owned())].into());
        rules.controls.senders.insert("paid".to_owned(), [Principal::Agent("bank".to_owned())].into());
    });
    let run = start(&mut w);
    for (name, sender) in [("paid", "bank"), ("other", "a")] {
        for by in [agent("a"), agent("bank"), agent("removed")] {
            assert_eq!(w.event(&by, run, name, "{}").is_ok(), by.id == sender, "{name} {}", by.id);
        }
    }
    assert_eq!(refused(w.event(&member("olga"), run, "paid", "{}")).0, Code::Forbidden);
}

#[test]
fn the_former_id_of_a_renamed_approval_counts_in_older_runs() {
    let mut w = world(&invoice(), gate("pay", &[RELEASE]));
    let run = start(&mut w);
    report(&mut w, &agent("a"), run, 1, "release").unwrap();
    w.decide(&member("sam"), run, "release", approved()).unwrap();
    for (need, is_blocked) in [(r#"{"needs":"sign"}"#, 1), (r#"{"needs":"sign","formerly":["release"]}"#, 0)] {
        bind(&mut w, |rules| rules.controls.gates = gate("pay", &[need]));
        w.tick();
        assert_eq!(blocked(&w), is_blocked, "{need}");
    }
}

#[test]
fn an_approval_stays_stuck_with_the_excluded_requester_and_the_owners_are_told() {
    let steps = vec![approve("ok", agentprocess::Assignee::Initiator, 1, None), finish("done", "done")];
    let mut w = world(&process("p", &[], steps), Gates::new());
    bind(&mut w, |rules| {
        rules.access.owners.insert(Principal::Person("hana@example.com".to_owned()));
        rules.four_eyes.insert("ok".to_owned(), Exclusion { requester: true, ..Exclusion::default() });
    });
    let run = w.start(&person("mira", &[]), "p", "{}").unwrap();
    let [mira, junior] = ["mira", "junior"].map(|name| Assigned::Person(format!("{name}@example.com")));
    w.apply(ShardCommand::HandOver { org: "o".to_owned(), person: mira, deputy: junior }).unwrap();
    assert_eq!(refused(w.decide(&person("junior", &[]), run, "ok", approved())).0, Code::Forbidden);
    assert_eq!(stuck_count(&w, StuckCause::NoApprover), 1);
    let (_, notice) = read::notices(&w.store, 0, 9).unwrap().pop().unwrap();
    assert_eq!((notice.kind.as_str(), notice.people), ("deputy_excluded", vec!["hana@example.com".to_owned()]));
}

#[test]
fn from_level_5_a_tick_reviews_fewer_runs_and_fires_fewer_timers_if_gates_are_costly() {
    let need = format!(r#"{{"needs":"release","if":{{"inputs.n":{{"one_of":{:?}}}}}}}"#, [1; 100]);
    let steps = vec![process::wait("wait", minutes(1), Target::Step(1)), finish("paid", "paid")];
    for (level, expected) in [(replay::WIDE_FOUR_EYES.level(), [5, 5, 5]), (replay::GATE_COSTS.level(), [2, 4, 5])] {
        for gated in ["wait", "paid"] {
            let mut w = world(&process("p", &[], steps.clone()), Gates::new());
            replay::raise_shard(&mut w.store, level).unwrap();
            for _ in 0..5 {
                w.start(&member("mira"), "p", "{}").unwrap();
            }
            bind(&mut w, |rules| rules.controls.gates = gate(gated, &[need.as_str(); 12]));
            w.advance(minutes(if gated == "paid" { 2 } else { 0 }));
            for count in expected {
                w.tick();
                assert_eq!(blocked(&w), count, "{gated} at level {level}");
            }
        }
    }
}

#[test]
fn a_list_that_is_too_long_to_search_needs_the_approval() {
    let need = r#"{"needs":"release","if":{"inputs.codes":{"contains":7}}}"#;
    let mut w =
        world(&process("p", &[("codes", FieldType::List)], vec![finish("paid", "paid")]), gate("paid", &[need]));
    let starts =
        [250, 251].map(|count| w.start(&agent("a"), "p", &format!(r#"{{"codes":{:?}}}"#, vec![1; count])).is_ok());
    assert_eq!(starts, [true, false]);
}

#[test]
fn one_of_compares_numbers_like_equals() {
    let values = ["0", "-0.0", "100", "1e2", "100.00", "-100", "0.1", "1E-1", "1e21", "1000000000000000000000", "true"];
    let comparison = |text: String| Condition::from_json(&object(&text)).unwrap().0.remove(0);
    for own in values {
        let one_of = comparison(format!(r#"{{"inputs.n":{{"one_of":[{own}]}}}}"#));
        let equals = comparison(format!(r#"{{"inputs.n":{{"equals":{own}}}}}"#));
        for found in values.map(process::json) {
            assert_eq!(one_of.holds(Some(&found)), equals.holds(Some(&found)), "{own} and {found}");
        }
    }
}
