//! Compares the signed records of random runs with what people are shown.

use std::collections::{BTreeMap, BTreeSet};

use quorate_proto::views::EventKind;
use serde_json::{Value, json};

use super::player::{MIRA, OPS, Player};

const RUNS_MIN: u64 = 10;
/// More runs follow until each kind of event has occurred.
const RUNS_MAX: u64 = 40;
const MOVES_MAX: usize = 18;

/// A linear congruential generator. Its seed repeats a run.
struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.0 >> 33).unwrap() % end
    }
}

async fn agent_move(player: &Player, random: &mut Random, step: &str) {
    let claim = &mut player.claim(["agent-1", "agent-2"][random.below(2)], step).await;
    if random.below(2) == 0 {
        player.as_holder(claim, "quorate_report", json!({ "model": player.word() })).await;
    }
    for _ in 0..random.below(4) {
        match random.below(4) {
            0 => player.as_holder(claim, "submit", json!({ "output": {}, "summary": "Nothing." })).await,
            1 if step == "pay" => player.submit(claim, "refused", "[fail]").await,
            _ => player.as_holder(claim, "renew", json!({ "progress": player.word() })).await,
        }
    }
    let word = player.word();
    match random.below(11) {
        0 => player.wait().await,
        1 => {
            player.as_holder(claim, "quorate_give_back", json!({ "note": word, "pauseSeconds": 60 })).await;
            player.wait().await;
        }
        2 => player.as_holder(claim, "escalate", json!({ "note": word })).await,
        3 => player.admin(OPS, "runs/RUN/end-claim", json!({ "step": step, "reason": word })).await,
        4 => {
            player.wait().await;
            player.admin(OPS, "runs/RUN/escalate", json!({ "step": step, "reason": word })).await;
        }
        5 | 6 => player.submit(claim, &player.word(), &format!("{word} [unsure]")).await,
        7 if step == "review" => player.submit(claim, &player.word(), &format!("{word} [fail]")).await,
        _ => player.submit(claim, &player.word(), &word).await,
    }
}

async fn human_move(player: &Player, random: &mut Random, item: &Value) {
    let word = player.word();
    let is_escalated = item["escalation"].is_object();
    match random.below(16) {
        0 if item["assignedTo"]["group"] == "g_finance" => player.reassign(json!({ "group": "g_ops" }), &word).await,
        1 => player.wait().await,
        2 => {
            for (who, path) in [(OPS, "hold"), (OPS, "release"), (MIRA, "request-stop"), (OPS, "decline-stop")] {
                player.admin(who, &format!("runs/RUN/{path}"), json!({ "reason": player.word() })).await;
            }
        }
        3 if random.below(2) == 0 => {
            _ = player.call(OPS, "cancel", json!({ "runId": player.run, "reason": word })).await;
        }
        3 => player.decide("failed", json!({ "note": word })).await,
        4..10 if is_escalated => player.decide("returned", json!({ "note": word })).await,
        _ if is_escalated => {
            let result = player.work(item["stepId"].as_str().unwrap(), &word, &player.word()).await;
            player.decide("completed", result).await;
        }
        4..7 => player.decide("rejected", json!({ "note": word })).await,
        _ => player.decide("approved", json!({ "note": word })).await,
    }
}

async fn play(player: &Player, random: &mut Random) {
    let send_event = async || {
        player
            .call(OPS, "send_event", json!({ "runId": player.run, "name": "news", "data": { "text": player.word() } }))
            .await
    };
    if random.below(2) == 0 {
        send_event().await;
    }
    for _ in 0..MOVES_MAX {
        let view = player.view().await;
        if view["run"]["ended"].is_object() {
            return;
        } else if let Some(step) = view["steps"].as_array().unwrap().iter().find(|step| step["state"] == "ready") {
            agent_move(player, random, step["id"].as_str().unwrap()).await;
        } else if let Some(item) = view["workItems"].get(0) {
            human_move(player, random, item).await;
        } else {
            send_event().await;
        }
    }
}

/// Counts the texts of an event that people must see. A new field is one of them, unless it is listed here.
fn count_facts(key: &str, value: &Value, facts: &mut BTreeMap<String, usize>) {
    const WORDED_OR_TECHNICAL: &str =
        "what step steps next kind at by due until expiresAt mode process version advisory verdict";
    let text = match value {
        _ if WORDED_OR_TECHNICAL.split(' ').any(|known| known == key) => return,
        Value::Object(fields) => return fields.iter().for_each(|(key, value)| count_facts(key, value, facts)),
        Value::Array(items) => return items.iter().for_each(|item| count_facts(key, item, facts)),
        // A file is shown by its name and hash, and the issue of a check by its question and answer.
        Value::String(text) if text.starts_with("f_") || text.starts_with("check: ") => return,
        Value::String(text) if key == "result" && text == "fail" => "Not confirmed".to_owned(),
        Value::String(text) if key == "result" => text[..1].to_uppercase() + &text[1..],
        Value::String(text) => text.clone(),
        Value::Number(_) if key == "answer" => format!("Probability of yes: {value}"),
        Value::Number(_) | Value::Bool(_) | Value::Null => value.to_string(),
    };
    *facts.entry(text).or_default() += 1;
}

#[tokio::test]
async fn each_holder_value_note_and_verdict_of_the_signed_record_is_in_the_print_and_in_runs_show() {
    let mut player = Player::new().await;
    let mut unseen: BTreeSet<_> = EventKind::TAGS.iter().copied().collect();
    // It needs an evaluator that does not answer.
    unseen.remove("check_ended");
    // These need bindings.
    unseen.retain(|name| !["blocked", "rule_held", "reader_removed", "receipt_issued"].contains(name));
    // The tests of the pages find these in the story.
    unseen.retain(|name| !["answered", "commented", "one_of_several", "verdict_hidden", "sample_ended"].contains(name));
    // The tests of the commands for actions find these in the story.
    unseen.retain(|name| {
        !["action_proposed", "actions_withdrawn", "actions_fixed", "action_skipped", "calls_shown"].contains(name)
    });
    unseen
        .retain(|name| !["actions_amended", "approvals_voided", "tool_described", "refusal_explained"].contains(name));
    // The tests of restores find these in the story.
    unseen.retain(|name| !["restored", "confirmed"].contains(name));
    // The tests of the worker find these in the story.
    unseen.retain(|name| !name.starts_with("call_") && !["tool_read", "tokens_used"].contains(name));
    for seed in 0..RUNS_MAX {
        if seed >= RUNS_MIN && unseen.is_empty() {
            break;
        }
        play(&player, &mut Random(seed)).await;
        let mut facts = BTreeMap::new();
        for line in player.page(OPS, "/record").await.lines() {
            let line: Value = serde_json::from_str(line).unwrap();
            for key in ["fileName", "snapshot"] {
                line.get(key).inspect(|value| count_facts(key, value, &mut facts));
            }
            for event in line["events"].as_array().into_iter().flatten() {
                unseen.remove(event["what"].as_str().unwrap());
                count_facts("", event, &mut facts);
                let by = line["by"].as_str().unwrap();
                if event["what"] == "claimed" {
                    *facts.entry(format!(" by {by}")).or_default() += 1;
                } else if by != "server" {
                    facts.entry(by.to_owned()).or_insert(1);
                }
            }
        }
        for shown in player.records().await {
            let shown = shown.replace("&#34;", "\"").replace("&#39;", "'");
            for (text, count) in &facts {
                assert!(shown.matches(text).count() >= *count, "seed {seed}: {text} is not {count} times in\n{shown}");
            }
        }
        player.start().await;
    }
    assert!(unseen.is_empty(), "the runs lack these events: {unseen:?}");
}
