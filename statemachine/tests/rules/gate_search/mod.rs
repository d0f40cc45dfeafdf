//! Compares the search for ways and the proof with those of release 0.3.0, on generated processes (GATES).

mod reference;

use std::collections::BTreeMap;

use agentprocess::{Process, Step, Target};
use quorate_proto::controls::{Gates, NEEDS_MAX, Need};
use quorate_statemachine::gates::{Graph, Needs, OpenRoutes, following, prove, unchecked_routes};

use crate::support::process::{self, agent, approve_to, choice, finish, minutes, object, parallel, role, wait_for};

/// A linear congruential generator.
struct Generator(u64);

impl Generator {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.0 >> 33).unwrap() % end
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    /// It leads to the first of `later`, and perhaps to others. A rejection leads to any of its `peers`.
    fn step(&mut self, own: usize, later: &[Target], peers: &[usize]) -> Step {
        let id = format!("s{own}");
        match self.below(8) {
            0..=2 => agent(&id, choice(&[self.pick(later), later[0], self.pick(later)])),
            3 => wait_for(&id, "go", Some(minutes(1)), later[0], self.pick(later)),
            4 => approve_to(&id, role("reviewer"), later[0], Some(self.pick(peers))),
            _ => approve_to(&id, role("reviewer"), later[0], None),
        }
    }

    /// Each parallel step has three branches of three steps.
    fn process(&mut self) -> Process {
        let mut starts = vec![0];
        for n in 0..3 + self.below(8) {
            starts.push(starts[n] + if self.below(5) == 0 { 10 } else { 1 });
        }
        let end = starts[starts.len() - 1];
        let mut steps = Vec::new();
        for (n, pair) in starts.windows(2).enumerate() {
            let own = pair[0];
            if pair[1] == own + 1 {
                let later: Vec<_> = starts[n + 1..].iter().copied().chain([end + 1]).map(Target::Step).collect();
                steps.push(self.step(own, &later, &starts));
                continue;
            }
            steps.push(parallel(&format!("s{own}"), &[own + 4, own + 1, own + 7], pair[1]));
            for entry in [own + 1, own + 4, own + 7] {
                let peers = [entry, entry + 1, entry + 2];
                for step in peers {
                    let later: Vec<_> = (step + 1..entry + 3).map(Target::Step).chain([Target::Join]).collect();
                    steps.push(self.step(step, &later, &peers));
                }
            }
        }
        steps.extend([end, end + 1].map(|own| finish(&format!("s{own}"), self.pick(&["paid", "dropped"]))));
        process::process("p", &[], steps)
    }

    fn gates(&mut self, process: &Process) -> Gates {
        let count = process.steps.len();
        let mut gates = Gates::new();
        for _ in 0..self.pick(&[1, 2, 3, 7, NEEDS_MAX]) {
            let from = self.below(count - 2);
            let approval = (from..count).find(|step| process.steps[*step].kind_name() == "approve").unwrap_or(from);
            let target = if self.below(8) == 0 { from } else { approval + 1 + self.below(count - approval - 1) };
            let condition = format!(r#""steps.s{}.output.n":{{"above":1}}"#, self.below(count));
            let condition = self.pick(&["", &condition]);
            let need = Need::from_json(&object(&format!(r#"{{"needs":"s{approval}","if":{{{condition}}}}}"#)));
            gates.entry(format!("s{target}")).or_default().extend(need);
        }
        gates
    }

    /// The step, and one of each other branch that has not joined yet.
    fn open_steps(&mut self, process: &Process, step: usize) -> Vec<usize> {
        let mut open = vec![step];
        let Some(own) = process.steps[step].branch else { return open };
        for entry in [1, 4, 7].map(|offset| own.parallel + offset) {
            if entry != own.entry && self.below(3) > 0 {
                open.push(entry + self.below(3));
            }
        }
        open
    }
}

#[test]
fn each_route_has_the_same_way_or_the_same_stops() {
    let mut seen = [0, 0];
    for seed in 0..600 {
        let mut random = Generator(seed);
        let process = random.process();
        let gates = random.gates(&process);
        let old = reference::Graph::new(&process, &gates).with_unknown_outputs();
        let graph = Graph::new(&process, &gates).with_unknown_outputs();
        assert_eq!(OpenRoutes::new(&graph, &[]).stops(0, 0), old.way(0, &[], 0).err(), "seed {seed}");
        for (step, own) in process.steps.iter().enumerate() {
            let open = random.open_steps(&process, step);
            let ways = OpenRoutes::new(&graph, &open);
            let met = Needs::try_from(random.below(1 << graph.needs.len())).unwrap();
            assert_eq!(ways.stops(step, met), old.way(step, &open[1..], met).err(), "seed {seed}, {open:?}");
            for (route, target) in own.work().iter().flat_map(|work| work.next.targets()).enumerate() {
                let (entry, others) = old.entry(step, target, &open[1..]).unwrap();
                let stops = ways.stops(ways.next(step)[route], met);
                assert_eq!(stops, old.way(entry, &others, met).err(), "seed {seed}, {open:?}, route {route}");
                seen[usize::from(stops.is_some())] += 1;
            }
            let without = Some(random.below(process.steps.len()));
            assert_eq!(following(&process, [step], without), reference::following(&process, [step], without));
        }
    }
    assert!(seen.iter().all(|count| *count > 1000), "{seen:?}");
}

#[test]
fn the_proof_finds_the_same_paths_and_routes() {
    let mut seen = BTreeMap::<_, u32>::new();
    for seed in 0..1000 {
        let mut random = Generator(seed);
        let process = random.process();
        let gates = random.gates(&process);
        let old = reference::prove(&process, &gates);
        let new = prove(&process, &gates);
        assert_eq!((&new.stuck, &new.dead_routes), (&old.stuck, &old.dead_routes), "seed {seed}");
        *seen.entry((new.stuck.is_some(), new.dead_routes.is_empty())).or_default() += 1;
        // The reference repeats itself for a repeated route.
        let mut routes = Vec::new();
        for route in reference::unchecked_routes(&process, &gates) {
            if !routes.contains(&route) {
                routes.push(route);
            }
        }
        assert_eq!(unchecked_routes(&process, &gates), routes, "seed {seed}");
    }
    assert!(seen.len() == 3 && seen.values().all(|count| *count > 50), "{seen:?}");
}
