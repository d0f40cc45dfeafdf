//! The rules of the circuit breaker, without processes and without waiting.

#[path = "../../src/breaker.rs"]
mod rules;

use std::time::Duration;

use rules::{Breaker, Fault, ProbePreference, StepKey};
use tokio::time::Instant;

/// `a1` is the step of kind `a` in run 1.
fn step(name: &str) -> StepKey {
    StepKey { kind: name[..1].to_owned(), run: name[1..].to_owned() }
}

/// Each event is a step after `+` (success), `-` (crash), `?` (bad result) or `!` (broken).
/// Returns the escalated steps, and the paused kind: `*` for all.
fn play(slots: usize, events: &str) -> (String, String) {
    let (mut breaker, now, mut escalated) = (Breaker::new(slots), Instant::now(), Vec::new());
    for (event, name) in events.split(' ').map(|event| event.split_at(1)) {
        let fault =
            [("-", Fault::Crash), ("?", Fault::BadResult), ("!", Fault::Broken)].into_iter().find(|f| f.0 == event);
        match fault {
            None => breaker.succeeded(&step(name), now),
            Some((_, fault)) => escalated.extend(breaker.failed(&step(name), fault, "why", now).then_some(name)),
        }
    }
    (escalated.join(" "), breaker.problem().map_or("", |(kind, _)| kind.unwrap_or("*")).to_owned())
}

#[test]
fn steps_are_blamed_until_several_fail_in_a_row() {
    for (slots, events, escalated, paused) in [
        (4, "-a1 -a1 -a1 -a1", "a1 a1 a1 a1", ""),
        (4, "-a1 -a2 +a3 -a4 -a5", "a1 a2 a4 a5", ""),
        (4, "-a1 -a2 -a3 -a4 -a3", "a1 a2", "a"),
        (1, "-a1 -a2", "a1", "a"),
        (4, "-a1 -b2 -c3 -d4", "a1 b2", "*"),
        (4, "-a1 -a2 -a3 +a4", "a1 a2", ""),
        // Another kind neither resumes the paused one, nor is paused by its probes.
        (4, "-a1 -a2 -a3 +b4 -a5 +b6 -a7 -a8 -a9", "a1 a2", "a"),
        // Poisonous steps are escalated once another one has succeeded.
        (4, "-a1 -a2 -a3 -a4 -a5 +a6 -a3 -a4 -a5", "a1 a2 a3 a4 a5", ""),
        // A second outage does not escalate all probes of the first one.
        (4, "-a1 -a2 -a3 -a4 -a5 -a6 -a7 -a8 +a9 -a3 -a4 -a5 -a6 -a7 -a8", "a1 a2 a3 a4 a5 a6", "a"),
        (4, "!a1 !a2 !a3 !a4 +a5 !a1 +b6 !a2 +b7 !a3 !a4", "a1 a2", "*"),
        (4, "!a1", "", "*"),
        (4, "!a1 !b2 +c3", "", ""),
        (4, "!a1 +a2 !a1", "a1", ""),
        (4, "?a1 ?a2 ?a3 ?a4", "a1 a2 a3 a4", ""),
        (4, "?a1 ?a2 ?a3 ?a4 ?a5", "a1 a2 a3 a4 a5", "a"),
    ] {
        assert_eq!(play(slots, events), (escalated.to_owned(), paused.to_owned()), "{events}");
    }
}

#[test]
fn one_probe_runs_at_a_time_and_prefers_what_has_not_failed() {
    let (mut breaker, before) = (Breaker::new(4), Instant::now());
    let at = |seconds| before + Duration::from_secs(seconds);
    breaker.failed(&step("a1"), Fault::Broken, "bad key", at(1));
    breaker.succeeded(&step("a0"), before);
    assert_eq!((breaker.choices(at(1)), breaker.next_probe(at(1))), (None, Some(at(2))));
    let best = |name| breaker.choices(at(2)).unwrap().iter().find(|new| breaker.admits(&step(name), **new, at(2)));
    assert_eq!(
        ["b2", "a2", "a1"].map(best),
        [ProbePreference::NewKind, ProbePreference::NewStep, ProbePreference::Any].each_ref().map(Some)
    );

    breaker.started(&step("a2"));
    breaker.forget_old_failures(at(10_000));
    assert!(breaker.is_paused(&step("b3")) && !breaker.admits(&step("b3"), ProbePreference::Any, at(10_000)));
    breaker.still_broken("no credit", at(10_000));
    breaker.ended(&step("a2"), at(10_000));
    assert_eq!((breaker.problem(), breaker.next_probe(at(10_000))), (Some((None, "no credit")), Some(at(10_030))));
    breaker.forget_old_failures(at(20_000));
    assert_eq!(breaker.problem(), None);
}
