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
    assert_in_order(&page, &["g_new", "Timeline", "<strong>Sign</strong>: reassigned", "New team"]);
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
    assert!(browser.show(Person, "/deputies").await.contains("You have no delegate."));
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
    assert_in_order(&audit, &["named a delegate", &format!("for {MIRA}, delegate g_seen from "), "with no end"]);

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
    assert!(browser.show(OtherOperator, "/deputies").await.contains("Nobody has a delegate."));
}

fn encoded(text: &str) -> String {
    percent_encoding::utf8_percent_encode(text, percent_encoding::NON_ALPHANUMERIC).to_string()
}

#[tokio::test]
async fn every_form_reads_a_person_as_the_start_form_does() {
    let (browser, _) = with_run().await;
    let mira = browser.server.authenticator.get().authenticate(browser.server.token(Person)).await.unwrap();
    browser.server.api.remember_person(&mira, None).await.unwrap();
    for (request, typed) in
        ["Mira Lee <mira@example.com>", "mira@example.com;", "Mira Lee (mira@example.com)", "mailto:mira@example.com"]
            .into_iter()
            .enumerate()
    {
        let to = encoded(typed);
        let saved = browser.send(Operator, "/deputies", Some(&format!("request={request}&to={to}&to_group="))).await;
        assert_eq!(saved.location, "/deputies", "{}", saved.text);
        assert!(browser.show(Operator, "/deputies").await.contains(">mira@example.com</span></td>"));
        let tried = browser.show(Operator, &format!("/reassign?group=g_seen&to={to}")).await;
        assert!(tried.contains("Work items for mira@example.com: 1"), "{tried}");
        assert!(browser.show(Person, &format!("/work?person={to}")).await.contains("Name a delegate"));
        let list = browser.server.ok("PUT", "/deputies", json!({ "deputy": { "person": typed } }).to_string()).await;
        assert!(list.to_string().contains(r#""deputy":{"person":"mira@example.com"}"#), "{list}");
    }
}

#[tokio::test]
async fn a_refused_deputy_or_reassignment_keeps_its_answers() {
    let (browser, _) = with_run().await;
    for (to, group, first, issue) in [
        ("Sam", "", "", "Person: must be an e-mail address"),
        ("a@x.org; b@x.org", "", "", "Person: must be an e-mail address"),
        ("sam@example,com", "", "", "Person: must be an e-mail address"),
        ("mira@example.com", "", "", "Delegate: must be another person"),
        ("sam@example.com", "g_seen", "", "either a person or a group"),
        ("", "", "", "either a person or a group"),
        ("", "g_seen", "0027-02-01", "First day: the year 0027 is unusual"),
        ("", "g_seen", "2020-02-01", "First day: is more than 180 days ago"),
        ("sam@example.com", "", "", "To confirm, send the form again."),
    ] {
        let form = format!("request=1&to={}&to_group={group}&first={first}&last=2027-02-03", encoded(to));
        let page = browser.send(Person, "/deputies", Some(&form)).await;
        assert_eq!(page.status, StatusCode::UNPROCESSABLE_ENTITY, "{form}");
        assert_in_order(&page.text, &["You have no delegate.", issue]);
        let kept: crate::form::FormData = browser::controls(&page.text).into_iter().collect();
        assert_eq!(
            ["to", "to_group", "first", "last"].map(|name| kept.one(name).unwrap()),
            [to, group, first, "2027-02-03"]
        );
        if let Some(warned) = kept.filled("warned") {
            let saved = browser.send(Person, "/deputies", Some(&format!("{form}&warned={warned}"))).await;
            assert_eq!(saved.location, "/deputies");
        }
    }
    assert!(!browser.show(Person, "/deputies").await.contains("You have no delegate."));
    let refused = browser.show(Operator, "/reassign?group=g_seen&to=Sam").await;
    assert_in_order(&refused, &["Person: must be an e-mail address", r#"value="Sam""#]);
    let (tried, reason) = (browser.show(Operator, "/reassign?group=g_seen&to_group=g_new").await, "x".repeat(20_000));
    let form = format!("item={}&to_group=g_new&reason={reason}&request=2", hidden(&tried, "item"));
    assert_in_order(&browser.send(Operator, "/reassign", Some(&form)).await.text, &["Reason: ", &reason]);
}

#[tokio::test]
async fn forms_offer_the_people_and_groups_of_the_organization() {
    let (browser, _) = with_run().await;
    browser.server.import_and_publish(&REVIEW.replace("title: string", "who: person"), json!({})).await;
    let mira = browser.server.authenticator.get().authenticate(browser.server.token(Person)).await.unwrap();
    browser.server.api.name_person(&mira, Some("Mira <b>".to_owned())).await.unwrap();
    browser.server.api.remember_person(&mira, None).await.unwrap();
    let people = [r#"list="people""#, r#"<option value="mira@example.com">Mira &#60;b&#62;</option>"#];
    assert_in_order(&browser.show(Operator, "/processes/review/start").await, &people);
    assert_in_order(&browser.show(Operator, "/editor?process=review").await, &people);
    for path in ["/deputies", "/work", "/reassign?group=g_seen"] {
        let page = browser.show(Operator, path).await;
        assert_in_order(&page, &people);
        assert_in_order(&page, &[r#"list="groups""#, r#"<option value="g_seen">"#]);
        assert!(!browser.show(OtherOperator, path).await.contains("mira@"));
    }
}

#[tokio::test]
async fn work_reaches_an_id_that_looks_like_an_address() {
    use quorate_proto::Caller;
    const SAM: &str = "sam@example.com";
    let (browser, _) = with_run().await;
    let (server, api) = (&browser.server, &browser.server.api);
    let mira = server.authenticator.get().authenticate(server.token(Person)).await.unwrap();
    let sam = Caller { id: SAM.to_owned(), person: None, groups: [].into(), ..mira };
    let item = server.ok("GET", "/work?group=g_seen", "").await["items"][0]["id"].clone();
    let reassign = async |to: Value| {
        server.ok("POST", "/work/reassign", json!({ "items": [item], "to": to, "reason": "r" }).to_string()).await
    };
    let has_work =
        async |who: &Caller| api.call(who, "get_work", "{}").await.unwrap().text.contains(item.as_str().unwrap());

    assert!(reassign(json!({ "person": SAM })).await["warnings"].to_string().contains("Nobody has signed in"));
    api.name_person(&sam, Some("Sam".to_owned())).await.unwrap();
    for typed in [SAM, "Sam@Example.com", "Sam <sam@example.com>;"] {
        assert!(!has_work(&sam).await);
        assert!(reassign(json!({ "person": typed })).await["warnings"].to_string().contains("not a verified address"));
        assert!(has_work(&sam).await, "{typed}");
        reassign(json!({ "group": "g_seen" })).await;
    }
    let human = quorate_service::operations::Human::new(&Arc::new(sam.clone())).unwrap();
    let unknown = quorate_model::admin::AssignedTo { group: None, person: Some("kim@example.com".to_owned()) };
    server.operations.check_assignee(&human, &unknown).await.unwrap_err();
    assert_eq!(server.operations.strangers(&human, [SAM.to_owned()].into()).await.unwrap().len(), 1);

    let owner = Caller { id: "u_sam".to_owned(), person: Some(SAM.to_owned()), ..sam.clone() };
    api.name_person(&owner, None).await.unwrap();
    reassign(json!({ "person": SAM })).await;
    assert!(has_work(&owner).await && !has_work(&sam).await, "a verified address counts first");
}

#[tokio::test]
async fn browsers_do_not_cut_a_pasted_reason() {
    let (browser, run) = with_run().await;
    let paths = [format!("/runs/{run}"), format!("/stuck/cancel?run={run}")];
    for (who, path) in [(Person, &paths[0]), (Operator, &paths[0]), (Operator, &paths[1])] {
        let page = browser.show(who, path).await;
        assert!(page.contains("data-length-max") && !page.contains("maxlength"), "{path}");
    }
}

#[tokio::test]
async fn an_operator_ends_the_sessions_of_one_person_and_sees_each_export() {
    let (browser, _) = with_run().await;
    browser.show(Person, "/runs.csv").await;
    assert_in_order(&browser.show(Operator, "/audit").await, &["exported runs", "runs: 1"]);
    let mira = browser.server.authenticator.get().authenticate(browser.server.token(Person)).await.unwrap();
    browser.server.api.remember_person(&mira, None).await.unwrap();
    let cookies = [browser.cookie(Person).await, browser.cookie(Operator).await];
    browser.server.ok("POST", "/sessions/end", r#"{"person":"Mira@example.com"}"#).await;
    assert!(browser.send_with(&cookies[0], "/runs", None).await.location.starts_with("/sign-in"));
    assert_eq!(browser.send_with(&cookies[1], "/runs", None).await.status, 200);
    // She can sign in again at once.
    browser.show(Person, "/runs").await;
}

#[tokio::test]
async fn who_may_not_start_a_process_gets_its_owner_instead_of_a_button() {
    let (browser, _) = with_run().await;
    browser
        .server
        .ok("PUT", "/processes/review/bindings", "access: { owners: [hana@example.com], starters: [] }")
        .await;
    for path in ["/processes", "/processes/review", "/processes/review/versions"] {
        let page = browser.show(Person, path).await;
        assert!(page.contains("ask hana@example.com") && !page.contains("/review/start"), "{page}");
        assert!(browser.show(Operator, path).await.contains("/review/start"));
    }
}

#[tokio::test]
async fn an_approver_sees_why_the_case_needs_her() {
    let (browser, run) = with_run().await;
    let gate = "gates: { z: [{ needs: sign, if: { inputs.title: { not_equals: Paper } } }] }";
    browser.server.ok("PUT", "/processes/review/bindings", gate).await;
    let item = &browser.server.ok("GET", &format!("/runs/{run}"), "").await["open"][0]["workItem"];
    let page = browser.show(Person, &format!("/runs/{run}/items/{}", item.as_str().unwrap())).await;
    assert_in_order(&page, &["Title is “", "Lumen”, not “Paper”."]);
    assert!(!page.contains("<b>Lumen"), "{page}");
}
