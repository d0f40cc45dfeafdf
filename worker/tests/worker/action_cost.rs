//! Measures what an action costs in a short list and in the longest one.

use std::time::Instant;

use serde_json::json;

use crate::actions::{STEPS, all_at_once, finishes, proposes, publish};
use crate::bank::{Bank, Route};
use crate::chat::converse;
use crate::fixture::{Fixture, LONG_LEASE_S};
use crate::refunds::{CONFIG, ledger};

const ROUNDS: usize = 3;
const RULE: &str = "actions: { shop/refund: { require: { /amount: { at_most: 100000 } } } }";

async fn log_entries(fixture: &Fixture) -> u64 {
    let status = fixture.cluster.status(0).await.unwrap();
    let shards = status["groups"].as_array().unwrap().iter().filter(|group| group["group"] != "catalog");
    shards.map(|group| group["last"].as_u64().unwrap()).sum()
}

/// For each action of a run: the milliseconds to propose it and to make it, and the log entries to make it. The times are those of a
/// whole worker, from its start to its exit.
async fn measure(fixture: &Fixture, count: u32) -> [f64; 3] {
    let run = fixture.start("payout", "").await;
    let proposals = (0..count).map(|order| proposes(&json!({ "order": order.to_string(), "amount": 48 }).to_string()));
    let (status, mut body) = all_at_once(proposals);
    // The stand-in's count of tokens would look like a context that is cut.
    let (_, mut last) = finishes();
    (body["usage"], last["usage"]) = (json!(null), json!(null));
    let start = Instant::now();
    converse(fixture, &format!("{CONFIG} --max-calls=2000 --max-tokens=100000000"), &[(status, body), (status, last)])
        .await;
    let proposing = start.elapsed();
    fixture.approve_actions(&run).await;
    fixture.write("ledger.jsonl", "");
    let (before, start) = (log_entries(fixture).await, Instant::now());
    fixture.once(CONFIG).await.unwrap();
    let executing = start.elapsed();
    let entries = u32::try_from(log_entries(fixture).await - before).unwrap();
    assert_eq!((ledger(fixture).len(), &fixture.view(&run).await["run"]["state"]), (count as usize, &json!("ended")));
    // The claim, its renewals and the submission need some entries, too.
    assert!(entries <= 2 * count + 20, "{entries} log entries for {count} actions");
    [proposing.as_secs_f64() * 1e3, executing.as_secs_f64() * 1e3, entries.into()].map(|total| total / f64::from(count))
}

#[tokio::test]
#[ignore = "a benchmark: make bench NAME=actions"]
async fn an_action_costs_the_same_in_a_long_list() {
    let fixture = Fixture::new(3, LONG_LEASE_S).await;
    Bank::new(&fixture, Route::Stdio).await;
    publish(&fixture, STEPS, RULE);
    let mut least = [[f64::MAX; 3]; 2];
    for _ in 0..ROUNDS {
        for (least, count) in least.iter_mut().zip([100, 1000]) {
            let costs = measure(&fixture, count).await;
            let [propose_ms, make_ms, entries] = costs;
            println!(
                "{}",
                json!({ "actions": count, "propose_ms": propose_ms, "make_ms": make_ms, "log_entries": entries })
            );
            *least = std::array::from_fn(|index| least[index].min(costs[index]));
        }
    }
    let [propose, execute] = [0, 1].map(|index| least[1][index] / least[0][index]);
    println!("{}", json!({ "propose_ratio": propose, "make_ratio": execute }));
    assert!(propose <= 1.25 && execute <= 1.25);
}
