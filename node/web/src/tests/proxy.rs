//! The pages behind a reverse proxy. [`Browser`] checks the size of all headers.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::*;

/// Random names do not compress.
fn groups(count: usize) -> BTreeSet<String> {
    (0..count).map(|_| format!("Team {}", uuid::Uuid::new_v4())).collect()
}

#[tokio::test]
async fn a_person_in_hundreds_of_groups_can_sign_in_and_out() {
    let nodes = Nodes::start().await;
    for count in [0, 15, 30, 50, 300, 900] {
        for path in ["/".to_owned(), format!("/?q={}", "x".repeat(1000))] {
            let (mut browser, groups) = (Browser::default(), groups(count));
            nodes.provider.change(json!({ "groups": groups }), json!({ "groups": groups }));
            assert_eq!(browser.sign_in(&nodes, &path).await.location(), path, "{count}");
            let session = nodes.api.session(&browser.0["__Host-quorate"]).await.unwrap().unwrap();
            assert_eq!(session.caller.groups, groups);
            assert_eq!(browser.get(&nodes.second, "/").await.status, StatusCode::OK);
            browser.send(&nodes.second, Method::POST, "/sign-out", "").await;
            assert!(browser.0.is_empty(), "{:?}", browser.0);
        }
    }
}

#[tokio::test]
async fn a_session_never_gets_the_groups_of_another_sign_in() {
    let (nodes, mut phone, mut laptop) = (Nodes::start().await, Browser::default(), Browser::default());
    let (before, after) = (json!({ "groups": groups(300) }), json!({ "groups": groups(300) }));
    for browser in [&mut phone, &mut laptop] {
        nodes.provider.change(Value::Null, before.clone());
        browser.sign_in(&nodes, "/").await;
    }
    assert_eq!(phone.get(&nodes.second, "/").await.status, StatusCode::OK);
    nodes.provider.change(Value::Null, after);
    laptop.sign_in(&nodes, "/sign-in?to=%2F").await;
    assert_eq!(laptop.get(&nodes.second, "/").await.status, StatusCode::OK);
    assert_eq!(phone.get(&nodes.second, "/").await.location(), "/sign-in?to=%2F");
}

#[tokio::test]
async fn abandoned_sign_ins_do_not_fill_the_cookies() {
    let (nodes, mut browser) = (Nodes::start().await, Browser::default());
    for _ in 0..40 {
        browser.get(&nodes.first, "/sign-in?to=%2F").await;
    }
    assert!(browser.0.len() < 20, "{:?}", browser.0.keys());
    assert_eq!(browser.sign_in(&nodes, "/").await.location(), "/");
}

#[tokio::test]
async fn redirects_pages_and_cookies_keep_the_path_of_the_public_url() {
    let (nodes, mut browser) = (Nodes::start_at(&format!("{PUBLIC_URL}/work")).await, Browser::default());
    assert_eq!(browser.get(&nodes.first, "/me").await.location(), "/work/sign-in?to=%2Fme");
    let page = browser.get(&nodes.first, "/sign-in?to=%2Fme").await;
    let back = nodes.provider.sign_in(page.location());
    let page = browser.get(&nodes.first, back.strip_prefix("/work").unwrap()).await;
    assert_eq!(page.location(), "/work/me");
    for cookie in page.headers.get_all(header::SET_COOKIE) {
        assert!(cookie.to_str().unwrap().contains("; Path=/work/"), "{cookie:?}");
    }
    assert!(browser.0.contains_key("__Secure-quorate"), "{:?}", browser.0.keys());
    for path in ["/", "/me", "/runs", "/processes", "/sign-in", "/nothing"] {
        let text = browser.get(&nodes.first, path).await.text;
        assert!(text.contains("src=\"/work/assets/") && text.contains("data-base=\"/work/\""), "{path}: {text}");
        for start in ["href=\"/", "src=\"/", "action=\"/"] {
            assert!(text.split(start).skip(1).all(|rest| rest.starts_with("work/")), "{path}: {text}");
        }
    }
}
