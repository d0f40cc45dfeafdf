//! The pages about steps that agents could not complete.

use super::*;

impl Browser {
    /// Claims the first step, and calls a tool with the token.
    async fn with_claim(&self, run: &str, n: usize, tool: &str, mut arguments: Value) -> Value {
        let claim = json!({ "runId": run, "stepId": "check_vendor", "requestId": format!("{run}:c{n}") });
        arguments["token"] = self.tool("claim", claim).await["token"].take();
        arguments["requestId"] = json!(format!("{run}:w{n}"));
        self.tool(tool, arguments.clone()).await;
        arguments["token"].take()
    }
}

#[tokio::test]
async fn a_group_of_escalations_is_tried_and_given_back() {
    let browser = Browser::new().await;
    for (vendor, note) in [("Lumen", "<b>HTTP 503"), ("Northwind", "<b>HTTP 502"), ("Acme", "Unknown vendor")] {
        browser.with_claim(&browser.start(vendor).await, 0, "escalate", json!({ "note": note })).await;
    }
    assert!(browser.show(Operator, "/stuck").await.contains("Return many at once"));
    assert_ne!(browser.send(Person, "/escalations", None).await.status, StatusCode::OK);
    let list = browser.show(Operator, "/escalations").await;
    assert_in_order(&list, &["help with 3 steps", "Check vendor", "HTTP 50", ">2<", "Unknown vendor", ">1<"]);
    let path = format!("/escalations/{}", &list.split_once("href=\"/escalations/").unwrap().1[..10]);
    let tried = browser.show(Operator, &path).await;
    assert_in_order(&tried, &["Nothing has changed yet. 2 steps", "Return 2 steps", "Lumen"]);
    assert!(!list.contains("<b>") && !tried.contains("<b>") && !tried.contains("Acme"), "{tried}");
    let form = format!("note=Fixed&request=1&until={}", hidden(&tried, "until"));
    assert_ne!(browser.send(Person, &path, Some(&form)).await.status, StatusCode::SEE_OTHER);
    let done = browser.send(Operator, &path, Some(&form)).await;
    assert_in_order(&browser.show(Operator, &done.location).await, &["help with 1 step.", "Steps returned: 2."]);
}

#[tokio::test]
async fn an_operator_ends_a_claim_on_the_page_of_its_run() {
    let browser = Browser::new().await;
    let run = browser.start("Lumen").await;
    let path = format!("/runs/{run}");
    browser.claim(&run).await;
    assert!(!browser.show(Person, &path).await.contains("End this claim"));
    let page = browser.show(Operator, &path).await;
    let form = format!("step={}&holder={}&reason=It+hangs&request=1", hidden(&page, "step"), hidden(&page, "holder"));
    for _ in 0..2 {
        assert_eq!(browser.send(Operator, &format!("{path}/end-claim"), Some(&form)).await.location, path);
    }
    assert_in_order(&browser.show(Person, &path).await, &["An agent", "claim ended by", "It hangs", "Holder: agent-1"]);
}

#[tokio::test]
async fn the_page_of_a_run_stays_short_after_many_give_backs() {
    let browser = Browser::new().await;
    let run = browser.start("Lumen").await;
    let (path, mut lengths) = (format!("/runs/{run}"), Vec::new());
    for n in 0..600 {
        let arguments = json!({ "note": format!("Try {n} got HTTP 503"), "pauseSeconds": 60 });
        browser.with_claim(&run, n, "quorate_give_back", arguments).await;
        if n == 12 || n == 599 {
            let page = browser.show(Person, &path).await;
            assert_in_order(
                &page,
                &["Paused until", "Check vendor</strong>: claim released", &format!("Try {n} got"), "left out"],
            );
            lengths.push(page.len());
        }
    }
    assert!(lengths[1] < lengths[0] + 200, "{lengths:?}");
    let print = browser.show(Person, &format!("{path}?print=1")).await;
    assert!(print.matches("got HTTP 503").count() == 600 && !print.contains("left out"));
    assert_in_order(&browser.show(Operator, "/stuck").await, &["Agents wait", "600× released", "Try 599 got"]);
}

#[tokio::test]
async fn people_see_the_report_of_an_agent_beside_its_result_or_its_escalation() {
    let browser = Browser::new().await;
    let report =
        json!({ "model": "<b>m", "tools": [{ "name": "search", "calls": 2 }], "turns": 3, "inputTokens": 900 });
    let work = json!({ "output": { "ok": true }, "summary": "Looks fine." });
    for (tool, mut arguments) in [("submit", work), ("escalate", json!({ "note": "Looks odd." }))] {
        let run = browser.start(tool).await;
        arguments["token"] = browser.with_claim(&run, 0, "quorate_report", report.clone()).await;
        arguments["requestId"] = json!(format!("{run}:last"));
        let item = browser.tool(tool, arguments).await["workItems"][0]["id"].take();
        for path in [format!("/runs/{run}"), format!("/runs/{run}/items/{}", item.as_str().unwrap())] {
            let expected = "Agent’s report: model &#60;b&#62;m; called search (2×); 3 turns; 900 input tokens";
            assert_in_order(&browser.show(Operator, &path).await, &["Looks ", expected]);
        }
    }
}
