//! Small processes that together use every kind of step.

use agentprocess::{Assignee, DataPath, EvidenceKind, FieldType, Process, StepKind, Target};

use super::process::{
    agent, approve, approve_to, choice, finish, join, minutes, one, parallel, process, role, step, task, wait,
    wait_for, with_check, with_due, with_evidence, with_output,
};

pub fn processes() -> Vec<Process> {
    let owner = DataPath::Output { step: 0, field: "owner".to_owned() };
    let linear = process(
        "linear",
        &[("boss", FieldType::Person)],
        vec![
            with_due(agent("a", choice(&[Target::Step(1), Target::Step(2)])), minutes(20)),
            with_evidence(task("c", role("finance"), one(2)), &[EvidenceKind::File]),
            approve("r", role("reviewer"), 3, Some(0)),
            approve("q", Assignee::Path(DataPath::Input("boss".to_owned())), 4, Some(2)),
            finish("done", "ok"),
        ],
    );
    let branches = process(
        "branches",
        &[],
        vec![
            agent("p", one(1)),
            parallel("f", &[2, 4, 6], 8),
            agent("l", choice(&[Target::Step(3), Target::Join])),
            agent("fix", join()),
            with_due(task("r", role("reviewer"), one(5)), minutes(30)),
            approve_to("rk", role("finance"), Target::Join, Some(4)),
            wait_for("w", "go", Some(minutes(30)), Target::Step(7), Target::Join),
            wait("w2", minutes(10), Target::Join),
            approve("z", role("finance"), 10, Some(1)),
            finish("stop", "stopped"),
            approve("y", role("reviewer"), 11, Some(0)),
            approve("x", role("reviewer"), 12, Some(9)),
            finish("done", "ok"),
        ],
    );
    let until = StepKind::WaitUntil { at: DataPath::Input("when".to_owned()), next: Target::Step(2) };
    let waits = process(
        "waits",
        &[("when", FieldType::Datetime)],
        vec![
            with_output(agent("a", one(1)), &[("owner", FieldType::Person)]),
            step("u", until),
            wait_for("g1", "go", None, Target::Step(3), Target::Step(3)),
            wait_for("g2", "go", Some(minutes(15)), Target::Step(4), Target::Step(6)),
            task("t", Assignee::Path(owner), one(5)),
            approve("v", Assignee::Initiator, 7, Some(2)),
            agent("late", one(4)),
            finish("done", "ok"),
        ],
    );
    let checked = process(
        "checked",
        &[],
        vec![
            with_check(agent("a", one(1)), false),
            with_check(task("t", role("finance"), one(2)), false),
            with_check(agent("b", one(3)), true),
            approve("r", role("reviewer"), 4, Some(0)),
            finish("done", "ok"),
        ],
    );
    vec![linear, branches, waits, checked]
}
