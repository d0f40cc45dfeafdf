//! Measures the CPU time of gates in the largest processes that can be published (`make bench NAME=gates`). It needs Linux.
#![expect(clippy::unwrap_used, clippy::disallowed_methods, reason = "a benchmark")]

use std::process::ExitCode;
use std::time::Duration;

use agentprocess::{FieldType, Process, Target};
use quorate_proto::FeatureLevels;
use quorate_proto::bindings::{InstallRules, RunRules};
use quorate_proto::controls::{Gates, NEEDS_MAX, Need};
use quorate_proto::shard::ShardCommand;
use quorate_statemachine::gates::cost::{self, ROUTES_MAX, STEPS_MAX};
use quorate_statemachine::gates::{prove, unchecked_routes};
use quorate_statemachine::replay::raise_shard;
use quorate_testing::shard::process::{self, approve, choice, finish, object, role};
use quorate_testing::shard::{World, agent, approved, person, routed};

const ENTRY_MAX: Duration = Duration::from_millis(10);
const PROOF_MAX: Duration = Duration::from_secs(1);
const ROUNDS: usize = 5;
const GATED: usize = STEPS_MAX - 3;

/// A run can skip each approval, so each combination of needs reaches all later steps. The last choice can avoid the gate.
fn largest_process() -> Process {
    let mut steps = Vec::new();
    let fan_out = (ROUTES_MAX - 2 * NEEDS_MAX) / (GATED - 2 * NEEDS_MAX);
    for step in 0..=GATED {
        let id = format!("s{step}");
        let choose = |targets: Vec<usize>| {
            process::agent(&id, choice(&targets.into_iter().map(Target::Step).collect::<Vec<_>>()))
        };
        steps.push(if step < 2 * NEEDS_MAX && step % 2 == 1 {
            approve(&id, role("reviewer"), step + 1, Some(0))
        } else if !(2 * NEEDS_MAX..GATED - 1).contains(&step) {
            choose(vec![step + 1, step + 2])
        } else {
            choose((step + 1..GATED).take(fan_out).collect())
        });
    }
    steps.extend([finish("dropped", "dropped"), finish("paid", "paid")]);
    process::process("p", &[("n", FieldType::Number)], steps)
}

/// The first `conditions` needs each compare with 100 numbers.
fn gates(conditions: usize) -> Gates {
    let numbers: Vec<_> = (0..100).map(|n| format!("{n}.5")).collect();
    let numbers = format!(r#""inputs.n":{{"one_of":[{}]}}"#, numbers.join(","));
    let need = |n: usize| {
        let condition = if n < conditions { &numbers } else { "" };
        Need::from_json(&object(&format!(r#"{{"needs":"s{}","if":{{{condition}}}}}"#, 2 * n + 1))).unwrap()
    };
    [(format!("s{GATED}"), (0..NEEDS_MAX).map(need).collect())].into()
}

fn cpu_time() -> Duration {
    // The kernel updates the figure when it schedules.
    std::thread::yield_now();
    let figures = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap();
    Duration::from_nanos(figures.split(' ').next().unwrap().parse().unwrap())
}

fn measure<T>(times: &mut Vec<Duration>, work: impl FnOnce() -> T) -> T {
    let start = cpu_time();
    let result = work();
    times.push(cpu_time().saturating_sub(start));
    result
}

/// The times of a run's start and submissions, and of a tick that reviews it at its gate. Without approvals, the gate refuses its route.
fn play(process: &Process, gates: &Gates, approves: bool) -> Vec<Duration> {
    let mut w = World::new(std::slice::from_ref(process));
    w.context.run_data_bytes_max = 1 << 20;
    raise_shard(&mut w.store, FeatureLevels::SERVED.newest).unwrap();
    let mut rules = RunRules::default();
    rules.controls.gates.clone_from(gates);
    let install = InstallRules { org: "o".to_owned(), process: "p".to_owned(), number: 1, rules };
    w.apply(ShardCommand::InstallRules(Box::new(install))).unwrap();
    let mut times = Vec::new();
    // The longest number that a caller can send.
    let inputs = format!(r#"{{"n":99.5{}}}"#, "0".repeat(997));
    let run = measure(&mut times, || w.start(&agent("a"), "p", &inputs)).unwrap();
    let mut step = 0;
    while step < GATED {
        let own = &process.steps[step];
        let is_direct = (approves && step < 2 * NEEDS_MAX) || step == GATED - 1;
        step = if is_direct { step + 1 } else { own.next_targets().pop().unwrap().step().unwrap() };
        if own.work().is_none() {
            w.decide(&person("sam", &["g_rev"]), run, &own.id, approved()).unwrap();
            continue;
        }
        let claim = w.claim(&agent("a"), run, &own.id).unwrap();
        let outcome = measure(&mut times, || w.submit(&agent("a"), &claim, routed(&process.steps[step].id)));
        assert_eq!(outcome.is_ok(), approves || step < GATED || gates.is_empty());
    }
    measure(&mut times, || w.tick());
    times
}

fn median(mut times: Vec<Duration>) -> Duration {
    times.sort();
    times[times.len() / 2]
}

fn slowest_entry(process: &Process, gates: &Gates) -> Duration {
    let slowest = |approves| {
        let rounds: Vec<_> = (0..ROUNDS).map(|_| play(process, gates, approves)).collect();
        (0..rounds[0].len()).map(|entry| median(rounds.iter().map(|times| times[entry]).collect())).max().unwrap()
    };
    slowest(true).max(slowest(false))
}

fn main() -> ExitCode {
    let process = largest_process();
    let baseline = slowest_entry(&process, &Gates::new());
    println!("Medians of {ROUNDS}. Without gates, the slowest entry takes {baseline:.1?}.");
    let mut code = ExitCode::SUCCESS;
    // One condition is the worst case of the proof, and all are that of an entry.
    for conditions in [0, 1, NEEDS_MAX] {
        let gates = gates(conditions);
        assert_eq!(cost::excess(&process, &gates), None);
        let mut proofs = Vec::new();
        for _ in 0..ROUNDS {
            let (proof, _) = measure(&mut proofs, || (prove(&process, &gates), unchecked_routes(&process, &gates)));
            assert_eq!(proof.stuck, None);
        }
        let proof = median(proofs);
        let added = slowest_entry(&process, &gates).saturating_sub(baseline);
        let units = cost::units(&process, &gates);
        println!("{conditions} conditions, {units} units: gates add {added:.1?}, and the proof takes {proof:.0?}.");
        if added > ENTRY_MAX || proof > PROOF_MAX {
            println!("error: the limits are {ENTRY_MAX:?} and {PROOF_MAX:?}");
            code = ExitCode::FAILURE;
        }
    }
    code
}
