//! A worker and a gateway meet a pause of writes.

use serde_json::json;

use crate::bank::{Bank, Route, outcomes, paying_script, payments};
use crate::fixture::{Fixture, LONG_LEASE_S, assert_contains, eventually};
use crate::gateway_fixture::{FIND, PAY, Site};

fn writes(fixture: &Fixture, verb: &str, scope: &str) -> String {
    fixture.operate(&["writes", verb, scope, "--reason=A test."])
}

#[tokio::test]
async fn a_script_between_two_calls_goes_on_after_the_resume_and_repeats_nothing() {
    let fixture = Fixture::new(1, LONG_LEASE_S).await;
    let _bank = Bank::new(&fixture, Route::Stdio).await;
    paying_script(
        &fixture,
        r#"pay >/dev/null; echo paid >> progress
until [ -e paused ]; do sleep 0.05; done
order=B; pay >/dev/null
echo '{"output": {"text": "t"}, "summary": "Paid."}'"#,
    );
    let run = fixture.start("job", "A").await;
    let _worker = fixture.worker("--tries=1 --escalate-after=1s -- ./script");
    fixture.wait_for("progress", "paid").await;
    assert_contains(&writes(&fixture, "pause", "--process=job"), "No further call begins");
    fixture.write("paused", "");
    fixture.wait_for("worker.log", "The writes of the process job are paused").await;
    assert_eq!((fixture.ready_steps().await, payments(&fixture, "B").len()), (0, 0));
    assert_contains(&fixture.operate(&["writes", "list"]), "A test.");

    writes(&fixture, "resume", "--process=job");
    fixture.accepted(&run).await;
    assert_eq!((payments(&fixture, "A").len(), payments(&fixture, "B").len()), (1, 1));
    assert_eq!(outcomes(&fixture, &run), "done done");
}

#[tokio::test]
async fn a_gateway_holds_the_calls_of_a_paused_agent_and_makes_those_of_others() {
    let mut site = Site::new().await;
    site.hold_with("{ approval_if: { /amount: { above: 100 } } }");
    let agent = site.start("--hold agent-calls").await;
    writes(&site.fixture, "pause", "--agent=bot");
    assert_contains(&agent.call(FIND, json!({})).await.ok(), "found");
    let other = crate::gateway_fixture::Agent { url: agent.url.clone(), ..site.direct("other") };
    let (held, executed) = tokio::join!(
        agent.call(PAY, json!({ "order": "A", "amount": 1 })),
        other.call(PAY, json!({ "order": "B", "amount": 2 }))
    );
    assert_eq!(other.result_of(executed.id()).await.ok(), "payment 1");
    eventually("the pause", async || site.fixture.story(held.id()).contains("the agent bot are paused")).await;
    assert_eq!(site.shop.payments().len(), 1);

    writes(&site.fixture, "resume", "--agent=bot");
    assert_eq!(agent.result_of(held.id()).await.ok(), "payment 2");
}
