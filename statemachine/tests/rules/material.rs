//! The run data that an evaluator gets.

use quorate_statemachine::shard::data;
use quorate_statemachine::shard::submission::material::truncate;

/// R/K-14
#[test]
fn the_oldest_steps_are_removed_first_and_the_inputs_last() {
    let text = r#"{"inputs":{"n":1},"steps":{"c":{"v":"33"},"a":{"v":"1"},"b":{"v":"2"}}}"#;
    let truncated = |bytes_max: u64| {
        let mut data = agentprocess::json::parse(text.as_bytes(), 10).unwrap();
        let truncated = truncate(&mut data, ["a", "b", "c"].into_iter(), bytes_max);
        assert!(data::value_bytes(&data) <= bytes_max.max(24), "{data}");
        (truncated, data.to_string())
    };
    let all = text.len() as u64;
    assert_eq!(truncated(all), (false, text.to_owned()));
    let without_a = r#"{"inputs":{"n":1},"steps":{"c":{"v":"33"},"b":{"v":"2"}}}"#;
    assert_eq!(truncated(all - 1), (true, without_a.to_owned()));
    assert_eq!(truncated(without_a.len() as u64), (true, without_a.to_owned()));
    let only_c = r#"{"inputs":{"n":1},"steps":{"c":{"v":"33"}}}"#;
    assert_eq!(truncated(without_a.len() as u64 - 1), (true, only_c.to_owned()));
    let no_steps = r#"{"inputs":{"n":1},"steps":{}}"#;
    assert_eq!(truncated(only_c.len() as u64 - 1), (true, no_steps.to_owned()));
    assert_eq!(truncated(no_steps.len() as u64), (true, no_steps.to_owned()));
    assert_eq!(truncated(1), (true, r#"{"inputs":{},"steps":{}}"#.to_owned()));
}
