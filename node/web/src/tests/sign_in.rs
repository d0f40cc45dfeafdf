use serde_json::{Value, json};

use super::*;

#[tokio::test]
async fn a_sign_in_can_start_at_one_node_and_end_at_another() {
    let (nodes, mut browser) = (Nodes::start().await, Browser::default());
    let page = browser.get(&nodes.first, "/?view=mine").await;
    assert_eq!((page.status, page.location()), (StatusCode::SEE_OTHER, "/sign-in?to=%2F%3Fview%3Dmine"));
    let page = browser.get(&nodes.first, "/sign-in?to=%2F%3Fview%3Dmine").await;
    let back = nodes.provider.sign_in(page.location());
    let page = browser.get(&nodes.second, &back).await;
    assert_eq!((page.status, page.location()), (StatusCode::SEE_OTHER, "/?view=mine"), "{}", page.text);
    let page = browser.get(&nodes.first, "/?view=mine").await;
    assert!(page.status == StatusCode::OK && page.text.contains("mira"), "{}", page.text);
    assert!(!page.text.contains("/cluster"), "no operator");
    // The code works once, and the browser has forgotten the attempt.
    assert_eq!(browser.get(&nodes.first, &back).await.status, StatusCode::FORBIDDEN);
}

#[tokio::test]
async fn signing_out_ends_both_sessions() {
    let (nodes, mut browser) = (Nodes::start().await, Browser::default());
    browser.sign_in(&nodes, "/").await;
    assert!(browser.get(&nodes.first, "/sign-in").await.text.contains("You are signed in as mira"));
    let id_token = browser.0["quorate-id"].clone();
    let mut with_old_cookie = Browser(browser.0.clone());
    let page = browser.send(&nodes.second, Method::POST, "/sign-out", "").await;
    for node in [&nodes.first, &nodes.second] {
        assert!(with_old_cookie.get(node, "/runs").await.location().starts_with("/sign-in"));
    }
    let refresh = page.headers[header::REFRESH].to_str().unwrap();
    let url = reqwest::Url::parse(refresh.strip_prefix("0; url=").unwrap()).unwrap();
    let query: BTreeMap<_, _> = url.query_pairs().into_owned().collect();
    assert!(url.as_str().starts_with(&format!("{}/end?", nodes.provider.issuer)), "{url}");
    assert_eq!(query["id_token_hint"], id_token);
    assert_eq!(query["post_logout_redirect_uri"], format!("{PUBLIC_URL}/sign-in"));
    assert!(browser.0.is_empty(), "{:?}", browser.0);
    // There, nobody is sent to the provider again without asking.
    assert_eq!(browser.get(&nodes.first, "/sign-in").await.status, StatusCode::OK);
}

/// A person who was removed at the provider gets no page after a quarter of an hour, and can do nothing after an hour.
#[tokio::test]
async fn the_provider_is_asked_again_before_a_session_ends() {
    let (nodes, mut browser) = (Nodes::start().await, Browser::default());
    browser.sign_in(&nodes, "/").await;
    nodes.wait_minutes(14);
    assert_eq!(browser.get(&nodes.first, "/").await.status, StatusCode::OK);
    nodes.wait_minutes(2);
    assert_eq!(browser.get(&nodes.first, "/").await.status, StatusCode::SEE_OTHER);
    let mut other = browser.clone();
    assert_eq!(browser.sign_in(&nodes, "/").await.location(), "/", "the provider knows the person");
    assert_eq!(browser.get(&nodes.first, "/").await.status, StatusCode::OK);
    // Forms are accepted for the rest of the hour.
    assert_eq!(other.send(&nodes.form, Method::POST, "/form", "a=b").await.text, "saved");
    nodes.wait_minutes(45);
    let page = other.send(&nodes.form, Method::POST, "/form", "a=b").await;
    assert!(page.status == StatusCode::FORBIDDEN && page.text.contains("Nothing was changed"), "{}", page.text);
    let page = other.get(&nodes.first, "/").await;
    assert_eq!(page.location(), "/sign-in?to=%2F");
    assert!(other.get(&nodes.first, "/sign-in").await.text.contains("Continue with"), "the session is over");
}

#[tokio::test]
async fn tabs_can_sign_in_at_the_same_time() {
    let (nodes, mut browser) = (Nodes::start().await, Browser::default());
    let mut answers = Vec::new();
    for path in ["/runs", "/me", "/processes"] {
        let page = browser.get(&nodes.first, &format!("/sign-in?to={path}")).await;
        answers.push((path, nodes.provider.sign_in(page.location())));
    }
    for (path, back) in answers {
        assert_eq!(browser.get(&nodes.second, &back).await.location(), path);
    }
    assert!(!browser.0.keys().any(|name| name.contains("sign-in")), "{:?}", browser.0.keys());
}

#[tokio::test]
async fn the_id_token_and_user_info_replace_an_opaque_access_token() {
    let (nodes, mut browser) = (Nodes::start().await, Browser::default());
    let answer = |info: Value| *nodes.provider.user_info.lock().unwrap() = Some(info);
    answer(json!({ "sub": "mira", "groups": ["Finance Approvers"] }));
    assert_eq!(browser.sign_in(&nodes, "/").await.location(), "/");
    let caller = nodes.api.session(&browser.0["__Host-quorate"]).await.unwrap().unwrap().caller;
    assert!(caller.id == "mira" && caller.groups.contains("Finance Approvers"), "{caller:?}");

    nodes.provider.change(json!({ "aud": "robot" }), Value::Null);
    assert_eq!(Browser::default().sign_in(&nodes, "/").await.status, StatusCode::FORBIDDEN);
    answer(json!({ "sub": "olga", "groups": ["Operators"] }));
    let page = Browser::default().sign_in(&nodes, "/").await;
    assert!(page.status == StatusCode::FORBIDDEN && page.text.contains("for another person"), "{}", page.text);
}

#[tokio::test]
async fn a_person_learns_of_a_group_overage() {
    let nodes = Nodes::start().await;
    nodes.provider.change(Value::Null, json!({ "_claim_names": { "groups": "src1" } }));
    let page = Browser::default().sign_in(&nodes, "/").await;
    assert!(page.status == StatusCode::FORBIDDEN && page.text.contains("there are too many"), "{}", page.text);
}
