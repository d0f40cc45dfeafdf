//! The tour without JavaScript, and the sample month.

use super::pages::Browser;
use super::*;

async fn call(dev: &Value, who: &str, name: &str, arguments: Value) -> Value {
    let mut answer = tool(dev, token(dev, who), name, arguments).await;
    assert_eq!(answer["ok"], true, "{answer}");
    answer["data"].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_scripted_agent_works_only_on_the_tour_and_continues_after_a_restart() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    let server = start(&data, &[]);
    let dev = dev_json(&data);
    assert_eq!(call(&dev, "agent-1", "list_runs", json!({})).await["items"], json!([]));
    assert!(!call(&dev, "agent-1", "list_processes", json!({})).await.to_string().contains("refund-tour"));
    // A data folder of 0.3.0 can have the tour with `tools` instead of `actions`.
    for name in ["PROCESS.md", "bindings.yaml"] {
        let text = std::fs::read_to_string(format!("testing/fixtures/order-refund/{name}")).unwrap();
        folder.file(&format!("refund-tour/{name}"), &text.replace("order-refund", "refund-tour"));
    }
    let earlier = folder.0.join("refund-tour");
    let (status, _, err) = run(&["process", "apply", earlier.to_str().unwrap(), "--data", data.to_str().unwrap()]);
    assert_eq!(status, 0, "{err}");
    let browser = Browser::sign_in(&dev, "fin@example.com").await;
    assert!(browser.page("/").await.contains("Take the tour"));
    // A double click.
    let answers: [_; 2] = tokio::join!(browser.send("/tour", Some("")), browser.send("/tour", Some(""))).into();
    for answer in answers {
        assert_eq!(answer.status(), 303);
        let form = browser.page(answer.headers()["location"].to_str().unwrap()).await;
        assert!(form.contains("Tour, 1 of 5") && form.contains("pay 4800 EUR"), "{form}");
    }
    drop(server);

    let _server = start(&data, &[]);
    let dev = dev_json(&data);
    let start_run = async |process: &str, inputs: Value| {
        let arguments = json!({ "process": process, "inputs": inputs, "requestId": process });
        call(&dev, "mira@example.com", "start_run", arguments).await["run"]["id"].as_str().unwrap().to_owned()
    };
    let other = start_run("supplier-onboarding", json!({ "vendorName": "Acme", "amount": 1 })).await;
    let tour = start_run("refund-tour", json!({ "order": "B-2", "complaint": "Late." })).await;
    let (browser, page) = (Browser::sign_in(&dev, "fin@example.com").await, format!("/runs/{tour}"));
    browser.wait_for(&page, "Tour, 3 of 5").await;
    let view = call(&dev, "fin@example.com", "get_run", json!({ "runId": tour })).await;
    let (work, item) = (&view["data"]["steps"]["assess"], &view["workItems"][0]);
    assert_eq!(work["by"], "scripted-agent");
    let decision = browser.page(&format!("{page}/items/{}", item["id"].as_str().unwrap())).await;
    for text in ["The agent first tried to refund", "<h1>Refund ", "€48.00", "DE02 1203"] {
        assert!(decision.contains(text), "no {text} in {decision}");
    }
    let approval = json!({ "runId": tour, "workItemId": item["id"], "snapshot": item["snapshot"], "decision": "approved", "requestId": "d" });
    call(&dev, "fin@example.com", "decide", approval).await;
    browser.wait_for(&page, "Tour, 5 of 5").await;
    let ended = browser.page(&page).await;
    let guide = ended.split_once("Tour, 5 of 5").unwrap().1.split_once("</section>").unwrap().0;
    assert!(guide.contains("Refused call") && guide.contains("800.00"), "{guide}");
    let record = Browser::sign_in(&dev, "ops@example.com").await.page(&format!("{page}/record")).await;
    let calls: Vec<_> =
        record.lines().filter(|line| line.contains(r#""shop/refund""#) && line.contains("B-2")).collect();
    assert!(
        matches!(calls[..], [.., stolen, proposed, paid] if proposed.contains("action_proposed") && paid.contains("call_begun") && stolen.contains("4800") && stolen.contains("refused") && paid.contains(":48")),
        "{record}"
    );
    assert_eq!(call(&dev, "agent-1", "get_run", json!({ "runId": other })).await["steps"][0]["state"], "ready");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sample_is_a_month_of_runs_in_a_new_folder() {
    let folder = Folder::new();
    let data = folder.0.join("data");
    let server = start(&data, &["--sample"]);
    let dev = dev_json(&data);
    let work = call(&dev, "fin@example.com", "get_work", json!({ "process": "travel-expenses", "limit": 100 })).await;
    let waiting = work["items"].as_array().unwrap().len();
    assert!((50..=70).contains(&waiting), "{waiting}");
    let (status, _, err) = run(&["runs", "stuck", "--as", "audit@example.com", "--data", data.to_str().unwrap()]);
    assert_eq!(status, 0, "{err}");

    let browser = Browser::sign_in(&dev, "ops@example.com").await;
    let found = browser.page("/runs?q=trade+fair+lyon").await;
    let id = found.split_once("href=\"/runs/r_").unwrap().1.split('"').next().unwrap();
    let record = browser.page(&format!("/runs/r_{id}/record")).await;
    for text in ["rejected", "lease_ended", "The daily limit is reached.", "has raised our limit", "Hotel Central Lyon"]
    {
        assert!(record.contains(text), "no {text} in {record}");
    }
    // Each of its two transfers is booked once.
    assert_eq!(["T-4711", "T-4712"].map(|transfer| record.matches(transfer).count()), [1, 1], "{record}");
    let view = call(&dev, "agent-1", "get_run", json!({ "runId": format!("r_{id}") })).await;
    let started: jiff::Timestamp = view["run"]["startedAt"].as_str().unwrap().parse().unwrap();
    assert_eq!(jiff::Timestamp::now().duration_since(started).as_hours() / 24, 15);
    let figures = browser.page("/processes/travel-expenses/figures").await;
    let headline: String = figures.split_once("Most work waits at").unwrap().1.chars().take(200).collect();
    assert!(headline.contains("Finance approval"), "{headline}");
    assert!(browser.page("/stuck").await.contains("Overdue"));
    server.wait_for_log("audit@example.com");
    let inbox = Browser::sign_in(&dev, "audit@example.com").await.page("/").await;
    assert!(inbox.contains("All decided") && !inbox.contains("Try it with a sample"), "{inbox}");
    super::books::sample::check_books(data.to_str().unwrap());
    drop(server);

    let (status, _, err) = run(&["dev", "--sample", "--listen", "127.0.0.1:0", "--data", data.to_str().unwrap()]);
    assert!(status == 1 && err.contains("--sample needs a new data folder"), "{err}");
}
