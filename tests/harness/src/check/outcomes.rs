//! Checks that need no server: whether the recorded outcomes fit together.

use std::collections::BTreeMap;

use crate::client::Outcome;
use crate::history::{Staleness, Write};

pub(super) fn check(writes: &[Write]) -> Vec<String> {
    let mut violations = unexpected_outcomes(writes);
    violations.extend(steps_taken_twice(writes));
    violations.extend(request_ids_used_twice(writes));
    violations.extend(decisions_on_old_data(writes));
    violations
}

/// The load sends valid calls only, so few refusals are expected.
fn unexpected_outcomes(writes: &[Write]) -> Vec<String> {
    let is_expected = |w: &&Write| match (&w.outcome, w.staleness) {
        (Outcome::Done(_), staleness) => staleness != Staleness::OldToken,
        (Outcome::NotAccepted(_) | Outcome::Unknown(_), _) => false,
        (Outcome::Refused(code, _), Staleness::Current) => w.tool == "claim" && code == "conflict",
        (Outcome::Refused(code, _), Staleness::OldToken) => code == "stale",
        (Outcome::Refused(code, _), Staleness::ReadAt(_)) => ["stale", "conflict"].contains(&code.as_str()),
    };
    let violation = |w: &Write| format!("unexpected outcome: {} {}: {:?}", w.tool, w.arguments, w.outcome);
    writes.iter().filter(|w| !is_expected(w)).map(violation).collect()
}

/// A step has one actor at a time (§6.2). Claims do not expire during a test and no step is reworked, so each step is
/// claimed or decided at most once.
fn steps_taken_twice(writes: &[Write]) -> Vec<String> {
    let mut taken: BTreeMap<_, &Write> = BTreeMap::new();
    let mut violations = Vec::new();
    for write in writes.iter().filter(|w| ["claim", "decide"].contains(&w.tool) && w.acknowledged().is_some()) {
        let Some(step) = &write.step else { continue };
        if let Some(other) = taken.insert(step, write) {
            let (one, other) = (write.request_id(), other.request_id());
            violations.push(format!("step {step:?} was taken twice: by {other} and {one}"));
        }
    }
    violations
}

/// Of several calls with one request id, at most one takes effect (IDEM-ORIGINAL).
fn request_ids_used_twice(writes: &[Write]) -> Vec<String> {
    let mut used: BTreeMap<_, &Write> = BTreeMap::new();
    let mut violations = Vec::new();
    for write in writes.iter().filter(|w| w.acknowledged().is_some()) {
        if let Some(other) = used.insert(write.request_id(), write) {
            let (one, other) = (&write.arguments, &other.arguments);
            violations.push(format!("request id {} took effect twice: {other} and {one}", write.request_id()));
        }
    }
    violations
}

/// A decision must be based on the run's current data (§3.4). It was not if a submission was both sent after the
/// decider's read and acknowledged before the decision was sent.
fn decisions_on_old_data(writes: &[Write]) -> Vec<String> {
    let mut submissions: BTreeMap<&str, Vec<&Write>> = BTreeMap::new();
    for write in writes.iter().filter(|w| w.tool == "submit" && w.acknowledged().is_some()) {
        if let Some((run, _)) = &write.step {
            submissions.entry(run).or_default().push(write);
        }
    }
    let mut violations = Vec::new();
    for decision in writes.iter().filter(|w| w.acknowledged().is_some()) {
        let (Staleness::ReadAt(read_at), Some((run, _))) = (decision.staleness, &decision.step) else { continue };
        let is_between = |w: &&&Write| w.sent_at > read_at && w.settled_at < decision.sent_at;
        if let Some(submission) = submissions.get(run.as_str()).and_then(|writes| writes.iter().find(is_between)) {
            let (decision, submission) = (decision.request_id(), submission.request_id());
            violations.push(format!("decision {decision} on run {run} used data from before submission {submission}"));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;
    use std::time::{Duration, Instant};

    use serde_json::{Value, json};

    use super::*;

    static START: LazyLock<Instant> = LazyLock::new(Instant::now);

    fn second(second: u64) -> Instant {
        *START + Duration::from_secs(second)
    }

    fn write(tool: &'static str, request: &str, step: &str, sent_s: u64, staleness: Staleness) -> Write {
        Write {
            actor: 0,
            tool,
            arguments: json!({"requestId": request, "step": step}),
            step: Some(("r".to_owned(), step.to_owned())),
            outcome: Outcome::Done(Value::Null),
            node: 0,
            sent_at: second(sent_s),
            settled_at: second(sent_s + 1),
            staleness,
        }
    }

    #[test]
    fn finds_decisions_on_old_data() {
        let violations = |read_s| {
            let submission = write("submit", "1", "first", 2, Staleness::Current);
            let decision = write("decide", "2", "approve", 4, Staleness::ReadAt(second(read_s)));
            decisions_on_old_data(&[submission, decision]).len()
        };
        assert_eq!(violations(1), 1);
        assert_eq!(violations(3), 0, "the read may have shown a submission that was sent before it");
    }

    #[test]
    fn finds_what_happened_twice() {
        let claim = |request, step| write("claim", request, step, 1, Staleness::Current);
        assert_eq!(steps_taken_twice(&[claim("1", "first"), claim("2", "first")]).len(), 1);
        assert_eq!(request_ids_used_twice(&[claim("1", "first"), claim("1", "second")]).len(), 1);
        assert!(check(&[claim("1", "first"), claim("2", "second")]).is_empty());
    }

    #[test]
    fn finds_an_accepted_old_token() {
        assert_eq!(check(&[write("submit", "3", "first", 1, Staleness::OldToken)]).len(), 1);
    }
}
