//! The decision page, the run's page, its print, `runs show` and `work show` tell the same story.

mod blind;
mod generated;
mod player;

use serde_json::{Value, json};

use player::{FIN, OPS, Player, assert_has};

async fn reviewed(finding: &str, summary: &str) -> Player {
    let player = Player::new().await;
    player.submit(&mut player.claim("agent-1", "review").await, finding, summary).await;
    player
}

#[tokio::test]
async fn the_second_approver_sees_the_result_its_failed_check_and_earlier_notes() {
    let player = reviewed("outside-policy", "[fail]").await;
    player.decide("approved", json!({ "note": "Only the hotel" })).await;
    let verdict = ["scripted", "Is each receipt there?", "Probability of yes: 0", "Not confirmed"];
    player.assert_told(&[&verdict[..], &["outside-policy", "Manager ok: approved by"]].concat()).await;
    for shown in player.briefings().await {
        let places = ["Not confirmed: Is each receipt there? (Review)", "605.72", "Only the hotel", "757.15"]
            .map(|text| if text == "757.15" { shown.rfind(text) } else { shown.find(text) });
        assert!(places[0].is_some() && places.is_sorted(), "{shown}");
    }
    let check = "Checked by the model “scripted”. The result is only advice";
    assert_has(&player.page(FIN, "").await, &[r#"605.72</span><p class="about">After limits</p>"#, check]);
}

#[tokio::test]
async fn a_double_payment_is_visible() {
    let player = reviewed("fine", "Fine.").await;
    player.decide("approved", json!({})).await;
    player.decide("approved", json!({})).await;
    let progress = json!({ "progress": "Transfer 4711 is sent" });
    player.as_holder(&mut player.claim("agent-1", "pay").await, "renew", progress).await;
    player.wait().await;
    player.submit(&mut player.claim("agent-2", "pay").await, "paid", "Transfer 4712 is sent").await;
    player.call(OPS, "send_event", json!({ "runId": player.run, "name": "news", "data": {} })).await;
    let first = ["Pay: not completed in time by agent-1", "Transfer 4711 is sent", "Claimed: "];
    player
        .assert_told(&[first, ["Pay: done by agent-2", "Transfer 4712 is sent", "Possibly done twice"]].concat())
        .await;
}

#[tokio::test]
async fn a_step_that_was_given_back_after_a_tool_call_may_be_done_twice() {
    let player = reviewed("fine", "Fine.").await;
    player.decide("approved", json!({})).await;
    player.decide("approved", json!({})).await;
    let mut claim = player.claim("agent-1", "pay").await;
    player.as_holder(&mut claim, "quorate_report", json!({ "tools": [{ "name": "transfer", "calls": 1 }] })).await;
    player.as_holder(&mut claim, "quorate_give_back", json!({})).await;
    player.submit(&mut player.claim("agent-2", "pay").await, "paid", "Transfer 4712 is sent").await;
    player.call(OPS, "send_event", json!({ "runId": player.run, "name": "news", "data": {} })).await;
    player.assert_told(&["Possibly done twice"]).await;
}

#[tokio::test]
async fn the_record_has_route_reason_instructions_and_hashes() {
    let player = reviewed("fine", "Fine.").await;
    let snapshot = player.item().await["snapshot"].take();
    player.decide("rejected", json!({ "note": "Look again" })).await;
    let mut work = player.work("review", "private", "No.").await;
    work["next"] = "refused".into();
    work["reason"] = "A private trip".into();
    player.as_holder(&mut player.claim("agent-1", "review").await, "submit", work).await;
    let records = player.records().await;
    for shown in records.iter().chain([&player.page(FIN, "").await]) {
        assert_has(shown, &["Route: Refused", "A private trip", "Outcome: refused"]);
        assert_has(shown, &["Hash of the process: ", "SHA-256: ", snapshot.as_str().unwrap()]);
    }
    assert_has(&records[0], &["Was word1000 agreed?", "Taxis cost at most 60 EUR."]);
}

#[tokio::test]
async fn each_try_has_its_values_and_files_and_an_approver_sees_what_changed() {
    let player = reviewed("first-try", "Fine.").await;
    player.decide("approved", json!({})).await;
    player.wait().await;
    player.decide("rejected", json!({ "note": "Wrong rate" })).await;
    player.wait().await;
    player.submit(&mut player.claim("agent-2", "review").await, "second-try", "Corrected.").await;
    player
        .assert_told(&["first-try.txt", "second-try.txt", "Finance ok: rejected by", "Wrong rate", "longer valid"])
        .await;
    let item = format!("/items/{}", player.item().await["id"].as_str().unwrap());
    for (who, since) in [(FIN, "Since your last decision"), (OPS, "Since it was sent back")] {
        assert_has(&player.page(who, &item).await, &[since, "<del>first-try</del>", "second-try</ins>"]);
    }
}

#[tokio::test]
async fn a_reassigned_item_names_those_who_have_it_now() {
    let player = reviewed("fine", "Fine.").await;
    let item = format!("/items/{}", player.item().await["id"].as_str().unwrap());
    for (to, deciders) in [
        (json!({ "group": "g_ops" }), "Anybody in Legal may decide"),
        (json!({ "group": "g_tax" }), "Anybody in g_tax may decide"),
        (json!({ "person": "sam@example.com" }), "Only sam@example.com may decide"),
        (json!({ "group": "g_finance" }), "Anybody in Finance may decide"),
    ] {
        player.reassign(to, "A contract").await;
        assert_has(&player.page(FIN, &item).await, &[deciders]);
    }
    player.assert_told(&["Manager ok: reassigned by", "from g_tax to sam@example.com", "A contract"]).await;
}

#[tokio::test]
async fn work_show_prints_json() {
    let player = reviewed("fine", "Fine.").await;
    let item = player.item().await;
    let shown = player.command(&["work", "show", item["id"].as_str().unwrap(), "--json"]);
    let shown: Value = serde_json::from_str(&shown).unwrap();
    assert_eq!(shown["workItem"], item);
    assert_eq!(shown["data"]["steps"]["review"]["output"]["finding"], "fine");
}
