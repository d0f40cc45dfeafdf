//! A request id has at most one effect. Its call always gets the original result, and a refused call leaves nothing behind.

use serde_json::{Value, json};

use crate::clients::call::{Answer, Requests, run_id};
use crate::record::Run;
use crate::world::world;

pub fn check(runs: &[Run], requests: &Requests) {
    let deleted: Vec<_> = runs.iter().filter(|run| run.may_be_deleted()).map(|run| run.id).collect();
    for (&request, attempts) in requests {
        let effects = world().record.with(|record| record.writes.get(request).cloned().unwrap_or_default());
        // Retention frees the ids of deleted runs and of their files.
        if effects.iter().any(|(run, _)| deleted.contains(run))
            || (attempts[0].call.tool == "upload" && !deleted.is_empty())
        {
            continue;
        }
        require!(effects.len() <= 1, "{request} took effect twice: in {} and {}", effects[0].0, effects[1].0);
        let accepted =
            attempts.iter().filter_map(|attempt| Some((attempt.call, attempt.answer?.received, attempt.data()?)));
        let Some((call, accepted_at, original)) = accepted.min_by_key(|(_, received, _)| *received) else {
            // The refusal of a call ends its claim if the writes are paused, or if a person gets the step.
            let ends_claim = |answer: &Answer| {
                answer
                    .result
                    .as_ref()
                    .is_err_and(|it| it["issues"][0] == "writes_paused" || it["issues"][1] == "escalated")
            };
            require!(
                effects.is_empty() || attempts.iter().any(|attempt| attempt.answer.is_none_or(ends_claim)),
                "{request} was refused, but took effect"
            );
            continue;
        };
        for attempt in attempts {
            match attempt.answer.map(|answer| &answer.result) {
                Some(Ok(data)) => {
                    // A repeated submission no longer shows the claim that it took in a deleted run.
                    let is_deleted = run_id(&original["claim"]["runId"]).is_some_and(|run| deleted.contains(&run));
                    require!(
                        attempt.call == call && (is_deleted || is_same(data, original)),
                        "{request} gave {original} and {data}"
                    );
                }
                Some(Err(error)) => {
                    require!(
                        attempt.call != call || attempt.sent < accepted_at,
                        "the replay of {request} gave {error}"
                    );
                }
                None => {}
            }
        }
    }
}

/// Each answer has new file URLs. Its receipt and its tools follow the present rules, and the bank checks them.
fn is_same(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Object(one), Value::Object(other)) => {
            one.keys().chain(other.keys()).all(|key| match (key.as_str(), one.get(key), other.get(key)) {
                ("url", Some(_), Some(_)) | ("receipt" | "tools", ..) => true,
                (_, Some(one), Some(other)) => is_same(one, other),
                ("extensions", Some(only), None) | ("extensions", None, Some(only)) => is_same(only, &json!({})),
                _ => false,
            })
        }
        (Value::Array(one), Value::Array(other)) => {
            one.len() == other.len() && one.iter().zip(other).all(|(one, other)| is_same(one, other))
        }
        _ => one == other,
    }
}
