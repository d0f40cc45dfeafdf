//! The pages that repair runs.

use super::*;

const REVIEW: &str = "---\nname: review\ndescription: d\ninputs: { title: string }\nsteps:\n  \
     - { id: sign, approve: Fine?, person: lead, next: z }\n  - { id: z, finish: ok }\n---\n";

/// A browser, and a run of mira that waits for the group `g_seen`.
async fn with_run() -> (Browser, String) {
    let browser = Browser::new().await;
    browser.server.import_and_publish(REVIEW, json!({ "lead": "g_seen" })).await;
    let mira = browser.server.authenticator.get().authenticate(browser.server.token(Person)).await.unwrap();
    let call = json!({ "process": "review", "inputs": { "title": "<b>Lumen" }, "requestId": "r" });
    let started = browser.server.api.call(&mira, "start_run", call.to_string()).await.unwrap();
    let started: Value = serde_json::from_str(&started.text).unwrap();
    (browser, started["data"]["run"]["id"].as_str().unwrap().to_owned())
}

#[tokio::test]
async fn binding_a_role_offers_to_reassign_its_open_work() {
    let (browser, run) = with_run().await;
    browser.server.import_and_publish(&format!("{REVIEW}Newer."), json!({})).await;
    let offer = browser.send(Operator, "/processes/review/roles", Some("request=1&role.lead=g_new")).await;
    assert_in_order(&offer.text, &["In version 1, lead is still", "still wait for", "Reassign them to g_new"]);
    let tried = browser.show(Operator, "/reassign?group=g_seen&process=review&role=lead&kind=group&to=g_new").await;
    assert_in_order(&tried, &["Nothing has changed yet. Possible: 1.", "in version 1 of review still go to g_seen"]);
    assert!(!tried.contains("<b>"), "{tried}");
    let form = format!("item={}&kind=group&to=g_new&reason=New+team&request=2", hidden(&tried, "item"));
    let refused = browser.send(Person, "/reassign", Some(&form)).await;
    assert_in_order(&refused.text, &["Done: 0. Not done: 1.", "Only an operator"]);
    for _ in 0..2 {
        let done = browser.send(Operator, "/reassign", Some(&form)).await;
        assert_in_order(&browser.show(Operator, &done.location).await, &["reassigned: 1", "Open work items: 1"]);
    }
    let page = browser.show(Person, &format!("/runs/{run}")).await;
    assert_in_order(&page, &["g_new", "Timeline", "reassigned <strong>Sign</strong>", "New team"]);
}

#[tokio::test]
async fn stuck_runs_name_who_is_late_and_who_asks_to_stop() {
    let (browser, run) = with_run().await;
    browser.server.ok("POST", "/test/clock", r#"{"advance":"8d"}"#).await;
    let (path, form) = (format!("/runs/{run}"), Some("reason=Ordered+twice&request=1"));
    assert!(browser.show(Person, &path).await.contains("Ask the operators to stop this run"));
    assert_eq!(browser.send(Person, &format!("{path}/request-stop"), form).await.location, path);
    let stuck = browser.show(Operator, "/stuck").await;
    assert_in_order(
        &stuck,
        &["Asked to stop", "Ordered twice", "Open for long", "/work?group=", "g_seen", "/reassign?item="],
    );
    assert_eq!(browser.send(Operator, &format!("{path}/decline-stop"), form).await.location, path);
    assert!(!browser.show(Operator, "/stuck").await.contains("Asked to stop"));
    for act in ["stop_requested", "stop_declined"] {
        let log = browser.server.ok("GET", &format!("/audit/entries?text={act}"), "").await;
        assert_eq!(log["items"][0]["what"], act, "{log}");
    }
}

#[tokio::test]
async fn a_version_is_retired_and_its_runs_are_cancelled() {
    let (browser, run) = with_run().await;
    browser.server.import_and_publish(&format!("{REVIEW}Newer."), json!({})).await;
    let retired = browser.send(Operator, "/processes/review/versions/1/retire", Some("request=1")).await;
    assert_in_order(&browser.show(Operator, &retired.location).await, &["Current", "Retired", "Restore"]);
    assert_eq!(names(&browser.show(Person, "/runs?process=review&version=2").await).len(), 0);
    assert!(browser.show(Operator, "/runs?process=review&version=1").await.contains("Cancel all open runs"));
    assert_eq!(hidden(&browser.show(Operator, "/stuck/cancel?process=review&version=1").await, "run"), run);
}

#[tokio::test]
async fn people_name_and_remove_their_deputy() {
    let browser = Browser::new().await;
    let form = "request=1&kind=group&to=g_seen&first=2027-02-01&last=2027-02-03";
    assert_eq!(browser.send(Person, "/deputies", Some(form)).await.location, "/deputies");
    assert_in_order(
        &browser.show(Operator, "/deputies").await,
        &["Absences", "g_seen", "2027-02-01T00", ">1 February 2027<", "2027-02-04T00", ">3 February 2027<"],
    );
    for days in ["first=2027-02-03&last=2027-02-02", "last=2027-01-14"] {
        let refused = browser.send(Person, "/deputies", Some(&format!("request=3&kind=group&to=g_seen&{days}"))).await;
        assert!(refused.text.contains("The last day must not be"), "{days}: {}", refused.text);
    }
    browser.send(Person, "/deputies/remove", Some("request=2")).await;
    assert!(browser.show(Person, "/deputies").await.contains("You have no deputy."));
}

#[tokio::test]
async fn repairs_show_people_by_name() {
    const MIRA: &str = "Mira Lee (mira@example.com)";
    let (browser, run) = with_run().await;
    let mira = browser.server.authenticator.get().authenticate(browser.server.token(Person)).await.unwrap();
    browser.server.api.name_person(&mira, Some("Mira Lee".to_owned())).await.unwrap();
    let tried = browser.show(Operator, "/reassign?group=g_seen&to=mira%40example.com").await;
    assert_in_order(&tried, &["Work items for ", MIRA]);
    let form = format!("item={}&to=mira%40example.com&reason=Hers&request=1", hidden(&tried, "item"));
    let done = browser.send(Operator, "/reassign", Some(&form)).await;
    assert_in_order(&browser.show(Operator, &done.location).await, &["Open work items: 1", MIRA]);
    let back = browser.show(Operator, "/reassign?person=mira%40example.com&kind=group&to=g_seen").await;
    assert_in_order(&back, &[&format!("Sign, from {MIRA}"), &format!("{MIRA} has left")]);
    let moved = format!("to {MIRA}");
    assert_in_order(&browser.show(Operator, &format!("/runs/{run}")).await, &["Timeline", &moved]);

    browser.send(Person, "/deputies", Some("request=2&kind=group&to=g_seen&first=2028-02-01")).await;
    assert_in_order(&browser.show(Operator, "/deputies").await, &["Absences", MIRA]);
    let audit = browser.show(Operator, "/audit").await;
    assert_in_order(&audit, &["reassigned work in", &moved, "“Hers”"]);
    assert_in_order(&audit, &["named a deputy", &format!("for {MIRA}, deputy g_seen from "), "with no end"]);

    browser.server.ok("POST", "/test/clock", r#"{"advance":"8d"}"#).await;
    browser.send(Person, &format!("/runs/{run}/request-stop"), Some("reason=Twice&request=3")).await;
    let stuck = browser.show(Operator, "/stuck").await;
    assert_in_order(&stuck, &[&format!("{MIRA}: “Twice”"), "Open for long", MIRA]);
    for path in ["/runs", "/runs/stuck", "/deputies"] {
        assert_eq!(browser.server.ok("GET", path, "").await["people"]["mira@example.com"], MIRA, "{path}");
    }
}

#[tokio::test]
async fn repairs_need_the_right_person_in_the_right_organization() {
    let (browser, run) = with_run().await;
    let (ask, form) = (format!("/runs/{run}/request-stop"), Some("reason=%3Cb%3ETwice&request=1"));
    for who in [Operator, OtherOperator] {
        assert!(browser.send(who, &ask, form).await.status.is_client_error());
    }
    assert_eq!(browser.send(Person, &ask, form).await.location, format!("/runs/{run}"));
    for who in [Person, OtherOperator] {
        assert!(browser.send(who, &format!("/runs/{run}/decline-stop"), form).await.status.is_client_error());
    }
    let stuck = browser.show(Operator, "/stuck").await;
    assert!(stuck.contains("Twice") && !stuck.contains("<b>"), "{stuck}");
    assert!(browser.show(Person, "/work?group=g_seen").await.contains("Open work items: 1"));
    assert!(browser.show(OtherOperator, "/work?group=g_seen").await.contains("Open work items: 0"));
    for path in ["/processes/review/figures", "/processes/review/figures.csv", "/editor?process=review"] {
        assert!(browser.send(OtherOperator, path, None).await.status.is_client_error(), "{path}");
    }
    browser.send(Person, "/deputies", Some("request=2&kind=group&to=g_seen")).await;
    assert!(browser.show(OtherOperator, "/deputies").await.contains("Nobody has a deputy."));
}
