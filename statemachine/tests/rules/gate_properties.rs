//! Compares the shard and the proof with a search through all paths, for generated processes, gates and moves (GATES).

use std::collections::{BTreeMap, BTreeSet};

use agentprocess::{FieldType, Next, Process, StepKind, Target};
use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};
use quorate_proto::controls::{Gates, Need};
use quorate_proto::shard::{Decision, WriteAction};
use quorate_proto::{Code, RunId};
use quorate_statemachine::gates::prove;
use quorate_statemachine::shard::verify;

use crate::support::process::{self, approve, approve_to, choice, finish, minutes, object, role};
use crate::support::{World, agent, approved, at, person, rejected, submission, text, token};

/// Where a need finds its number. It applies unless that is known to be small.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Input,
    Step(usize),
}

/// A step leads only to later ones, except by a rejection. The branches of a parallel step are the next two.
#[derive(Debug)]
struct Case {
    process: Process,
    /// The gated step, the approval, and the source of the condition.
    needs: Vec<(usize, usize, Option<Source>)>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Known {
    approved: BTreeSet<usize>,
    small: BTreeSet<Source>,
}

fn cases() -> impl Strategy<Value = Case> {
    let steps = prop::collection::vec((0..8u8, 0..3usize, 0..9usize), 3..7);
    let needs = prop::collection::vec((0..99usize, 0..99usize, 0..6usize), 1..4);
    (steps, needs).prop_map(|(shapes, needs)| {
        let mut starts = vec![0];
        for (kind, ..) in &shapes {
            starts.push(starts[starts.len() - 1] + if *kind == 7 { 3 } else { 1 });
        }
        starts.push(starts[shapes.len()] + 1);
        let mut steps = Vec::new();
        for (n, (kind, skip, more)) in shapes.iter().enumerate() {
            let (own, next) = (starts[n], starts[n + 1]);
            let (id, other) = (format!("s{own}"), starts[(n + 2 + skip).min(starts.len() - 1)]);
            let routes = || choice(&[next, other].map(Target::Step));
            let branch = |n: usize| approve_to(&format!("s{}", own + n), role("reviewer"), Target::Join, None);
            match kind {
                0 | 1 => steps.push(process::agent(&id, routes())),
                2 => steps.push(process::task(&id, role("reviewer"), routes())),
                3..=5 => steps.push(approve(&id, role("reviewer"), next, (n > 0 && *more < 6).then_some(0))),
                6 => {
                    steps.push(process::wait_for(
                        &id,
                        "go",
                        Some(minutes(90)),
                        Target::Step(next),
                        Target::Step(other),
                    ));
                }
                _ => steps.extend([process::parallel(&id, &[own + 1, own + 2], next), branch(1), branch(2)]),
            }
        }
        steps.extend([0, 1].map(|n| finish(&format!("s{}", starts[shapes.len()] + n), "done")));
        let such = |test: fn(&agentprocess::Step) -> bool| (0..steps.len()).filter(|n| test(&steps[*n])).collect();
        let approvals: Vec<_> = such(|step| step.kind_name() == "approve");
        let workers: Vec<_> = such(|step| step.work().is_some());
        let need = |(step, approval, source): (usize, usize, usize)| {
            let approval = *approvals.get(approval % approvals.len().max(1))?;
            let source =
                if source == 0 { Some(Source::Input) } else { workers.get(source / 2).map(|n| Source::Step(*n)) };
            Some((approval + 1 + step % (steps.len() - approval - 1), approval, source))
        };
        let needs = needs.into_iter().filter_map(need).collect();
        Case { process: process::process("p", &[("n", FieldType::Number)], steps), needs }
    })
}

impl Case {
    fn gates(&self) -> Gates {
        let mut gates = Gates::new();
        for (step, approval, source) in &self.needs {
            let condition = match source {
                None => String::new(),
                Some(Source::Input) => r#""inputs.n":{"above":100}"#.to_owned(),
                Some(Source::Step(step)) => format!(r#""steps.s{step}.output.n":{{"above":100}}"#),
            };
            let need = Need::from_json(&object(&format!(r#"{{"needs":"s{approval}","if":{{{condition}}}}}"#)));
            gates.entry(format!("s{step}")).or_default().extend(need);
        }
        gates
    }

    fn is_open(&self, step: usize, known: &Known) -> bool {
        self.needs.iter().filter(|need| need.0 == step).all(|(_, approval, source)| {
            known.approved.contains(approval) || source.is_some_and(|source| known.small.contains(&source))
        })
    }

    /// The steps after one, and what is known there if all approve. `None` at a closed gate.
    fn pass(&self, step: usize, known: &Known) -> Option<(Vec<usize>, Known)> {
        let own = &self.process.steps[step];
        let entered = step..=step + if own.is_parallel() { 2 } else { 0 };
        let mut next: Vec<_> = own.next_targets().into_iter().filter_map(Target::step).collect();
        if let StepKind::WaitFor { on_timeout, .. } = own.kind {
            next.extend(on_timeout.step());
        }
        let mut after = known.clone();
        after.approved.extend(entered.clone());
        entered.into_iter().all(|step| self.is_open(step, known)).then_some((next, after))
    }

    /// `hopes`: later steps may produce small numbers.
    fn has_way(&self, step: usize, known: &Known, hopes: bool) -> bool {
        let Some((next, mut after)) = self.pass(step, known) else { return false };
        after.small.extend(hopes.then_some(Source::Step(step)));
        next.is_empty() || next.iter().any(|next| self.has_way(*next, &after, hopes))
    }

    /// Whether a run comes to a closed gate although all choose routes that leave a way.
    fn gets_stuck(&self, step: usize, known: &Known) -> bool {
        let Some((mut next, after)) = self.pass(step, known) else { return true };
        if self.process.steps[step].work().is_some() {
            next.retain(|next| self.has_way(*next, &after, false));
            if next.is_empty() {
                return true;
            }
        }
        next.iter().any(|next| self.gets_stuck(*next, &after))
    }
}

/// A run, and what the test has done in it.
struct Play<'a> {
    case: &'a Case,
    w: World,
    run: RunId,
    known: Known,
    seen: &'a mut BTreeMap<&'static str, u32>,
}

impl Play<'_> {
    /// Checks the gates of the steps that the run has passed into, and makes a move.
    fn next(&mut self, (choice, is_small, is_odd): (usize, bool, bool)) {
        let (Case { process, .. }, run) = (self.case, self.run);
        let (sam, view) = (person("sam", &["g_rev", "g_ops"]), self.w.view(run));
        let items = at(&view, "workItems").as_array().unwrap();
        let mut offered = Vec::new();
        for (n, step) in process.steps.iter().enumerate() {
            let state = self.w.step_state(run, n);
            let is_offered = state == "ready" || items.iter().any(|item| text(item, "stepId") == step.id);
            let is_finished = state == "done" && step.kind_name() == "finish";
            assert!(!(is_offered || is_finished) || self.case.is_open(n, &self.known), "{} {view}", step.id);
            if is_finished && self.case.needs.iter().any(|need| need.0 == n) {
                *self.seen.entry("gated finish").or_default() += 1;
            }
            offered.extend(is_offered.then_some(n));
        }
        let Some(step) = offered.get(choice % offered.len().max(1)).copied() else {
            if is_odd {
                let _ = self.w.event(&agent("a"), run, "go", "{}");
            }
            return self.w.advance(minutes(100));
        };
        let own = &process.steps[step];
        if let Some(work) = own.work() {
            self.work(step, &work.next, (choice, is_small, is_odd));
        } else if is_odd && matches!(own.kind, StepKind::Approve { on_reject: Some(_), .. }) {
            self.known.approved.clear();
            self.known.small.retain(|source| *source == Source::Input);
            *self.seen.entry("rework").or_default() += 1;
            self.w.decide(&sam, run, &own.id, rejected("Again.")).unwrap();
        } else {
            self.known.approved.insert(step);
            self.w.decide(&sam, run, &own.id, approved()).unwrap();
        }
    }

    fn work(&mut self, step: usize, next: &Next, (choice, is_small, escalates): (usize, bool, bool)) {
        let (w, run, id) = (&mut self.w, self.run, format!("s{step}"));
        let routes: Vec<_> = next.targets().into_iter().filter_map(Target::step).collect();
        let route = routes[choice % 2];
        let work =
            submission(if is_small { r#"{"n":100}"# } else { r#"{"n":101}"# }, "Done.", Some(&format!("s{route}")));
        let claim = w.claim(&agent("a"), run, &id).ok();
        let escalate = |w: &mut World| {
            let action =
                |claim| WriteAction::Escalate { token: token(claim), note: "?".to_owned(), may_have_members: true };
            claim.as_ref().map(|claim| w.write(&agent("a"), action(claim)).unwrap())
        };
        let outcome = if let Some(claim) = claim.as_ref().filter(|_| !escalates) {
            w.submit(&agent("a"), claim, work).inspect_err(|_| drop(escalate(w)))
        } else {
            escalate(w);
            w.decide(&person("sam", &["g_rev", "g_ops"]), run, &id, Decision::Completed(work))
        };
        let mut after = self.known.clone();
        after.small.extend(is_small.then_some(Source::Step(step)));
        let has_way = |route: &usize| self.case.has_way(*route, &after, true);
        // A run that had no way before goes on to its gate.
        let was_lost = !self.case.has_way(step, &self.known, true);
        assert_eq!(outcome.is_ok(), has_way(&route) || was_lost, "{id} to s{route}: {outcome:?}");
        *self.seen.entry(if outcome.is_ok() { "accepted" } else { "refused" }).or_default() += 1;
        match outcome {
            Ok(_) => self.known = after,
            Err(refusal) => assert_eq!(refusal.code, Code::NotAccepted),
        }
    }
}

fn runner(cases: u32) -> TestRunner {
    let config = ProptestConfig { failure_persistence: None, cases, ..ProptestConfig::default() };
    TestRunner::new_with_rng(config, TestRng::deterministic_rng(RngAlgorithm::ChaCha))
}

#[test]
fn no_run_passes_a_closed_gate_and_each_route_with_a_way_is_accepted() {
    let seen = std::cell::RefCell::new(BTreeMap::new());
    let moves = prop::collection::vec((0..6usize, prop::bool::weighted(0.3), prop::bool::weighted(0.3)), 14);
    let result = runner(500).run(&(cases(), any::<bool>(), moves), |(case, is_small, moves)| {
        let mut w = crate::gates::world(&case.process, case.gates());
        let known = Known { small: is_small.then_some(Source::Input).into_iter().collect(), ..Known::default() };
        let started = w.start(&agent("a"), "p", if is_small { r#"{"n":1}"# } else { r#"{"n":1e3}"# });
        assert_eq!(started.is_ok(), case.has_way(0, &known, true), "{started:?}");
        if let Ok(run) = started {
            let mut play = Play { case: &case, w, run, known, seen: &mut seen.borrow_mut() };
            for next in moves {
                play.next(next);
            }
            verify::verify(&play.w.store).unwrap();
        }
        Ok(())
    });
    result.unwrap();
    let seen = seen.into_inner();
    assert!(seen.len() == 4 && seen.values().all(|count| *count >= 20), "{seen:?}");
}

#[test]
fn the_proof_agrees_with_a_search_through_all_paths() {
    let verdicts = std::cell::RefCell::new([0, 0]);
    let result = runner(3000).run(&cases(), |case| {
        let sources: BTreeSet<_> = case.needs.iter().filter_map(|need| need.2).collect();
        let gets_stuck = sources.iter().map(Some).chain([None]).any(|large| {
            let small = sources.iter().filter(|source| Some(*source) != large).copied().collect();
            case.gets_stuck(0, &Known { small, ..Known::default() })
        });
        assert_eq!(prove(&case.process, &case.gates()).stuck.is_some(), gets_stuck);
        verdicts.borrow_mut()[usize::from(gets_stuck)] += 1;
        Ok(())
    });
    result.unwrap();
    assert!(verdicts.borrow().iter().all(|count| *count > 200), "{verdicts:?}");
}
