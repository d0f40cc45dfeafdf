use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};
use quorate_proto::catalog::{CatalogCommand, KeyChange};
use quorate_proto::{Command, GroupId};
use quorate_raft::groups::Groups as _;
use serde_json::{Value, json};

use super::*;

/// The cookies of a sign-in that is not complete, and the address of its answer.
async fn attempt(nodes: &Nodes) -> (Browser, String) {
    let mut browser = Browser::default();
    let page = browser.get(&nodes.first, "/sign-in?to=%2F").await;
    let back = nodes.provider.sign_in(page.location());
    (browser, back)
}

#[tokio::test]
async fn an_answer_belongs_to_one_attempt() {
    let nodes = Nodes::start().await;
    let issuer = nodes.provider.issuer.clone();
    let part = |address: &str, name: &str| {
        address.split(['?', '&']).find_map(|part| part.strip_prefix(&format!("{name}="))).unwrap().to_owned()
    };
    let (other_browser, other) = attempt(&nodes).await;
    let refused = async |what: &str, (mut browser, address): (Browser, String), status: u16| {
        let page = browser.get(&nodes.first, &address).await;
        assert_eq!(page.status, status, "{what}: {}", page.text);
        assert!(!browser.0.contains_key("__Host-quorate"), "{what}");
    };
    let (browser, back) = attempt(&nodes).await;
    let with = |address: String| (browser.clone(), address);
    refused("no cookie", (Browser::default(), back.clone()), 403).await;
    refused("the cookie of another attempt", (other_browser, back.clone()), 403).await;
    refused("another state", with(back.replace(&part(&back, "state"), &part(&other, "state"))), 403).await;
    refused("no state", with(format!("/sign-in/callback?code={}", part(&back, "code"))), 403).await;
    refused("a stolen code", with(back.replace(&part(&back, "code"), &part(&other, "code"))), 503).await;
    refused("an invented code", with(back.replace(&part(&back, "code"), "x")), 503).await;
    refused("another issuer", with(back.replace(&format!("iss={issuer}"), "iss=https://evil.example")), 403).await;
    refused("no issuer", with(back.replace(&format!("&iss={issuer}"), "")), 403).await;
    let error = format!("/sign-in/callback?error=access_denied&state={}&iss={issuer}", part(&back, "state"));
    refused("the person says no", with(error), 403).await;
    let mut forged = browser.clone();
    for cookie in forged.0.values_mut() {
        cookie.replace_range(20..21, if &cookie[20..21] == "A" { "B" } else { "A" });
    }
    refused("a forged cookie", (forged, back.clone()), 403).await;
    let late = attempt(&nodes).await;
    nodes.wait_minutes(11);
    refused("too late", late, 403).await;

    for (what, id_token, access_token, status) in [
        ("an old ID token", json!({ "nonce": "x" }), Value::Null, 403),
        ("an expired ID token", json!({ "exp": 1 }), Value::Null, 403),
        ("an ID token for another client", json!({ "aud": "robot" }), Value::Null, 403),
        ("an ID token for several clients", json!({ "aud": ["pages", "robot"], "azp": "robot" }), Value::Null, 403),
        ("an ID token of another issuer", json!({ "iss": "https://evil.example" }), Value::Null, 403),
        ("an access token for another server", Value::Null, json!({ "aud": "other" }), 403),
        ("an agent", Value::Null, json!({ "azp": "robot" }), 403),
        ("a client without a rule", Value::Null, json!({ "azp": "other" }), 403),
    ] {
        let attempt = attempt(&nodes).await;
        nodes.provider.change(id_token, access_token);
        refused(what, attempt, status).await;
    }
}

#[tokio::test]
async fn forged_and_old_sessions_are_refused() {
    let (nodes, mut person) = (Nodes::start().await, Browser::default());
    person.sign_in(&nodes, "/").await;
    let session = person.0["__Host-quorate"].clone();
    let (_, attempt) = attempt(&nodes).await.0.0.into_iter().next().unwrap();
    let other_cluster = Nodes::start().await;
    let mut stranger = Browser::default();
    stranger.sign_in(&other_cluster, "/").await;
    let mut forged = vec!["v1..".to_owned(), "x".repeat(5000), attempt, stranger.0["__Host-quorate"].clone()];
    forged.extend((0..session.len()).step_by(7).map(|n| session[..n].to_owned()));
    forged.extend((3..session.len()).step_by(3).map(|n| {
        let new = if &session[n..=n] == "A" { "Q" } else { "A" };
        format!("{}{new}{}", &session[..n], &session[n + 1..])
    }));
    for text in forged {
        let mut browser = Browser([("__Host-quorate".to_owned(), text.clone())].into());
        let page = browser.get(&nodes.first, "/").await;
        assert_eq!((page.status, page.location()), (StatusCode::SEE_OTHER, "/sign-in?to=%2F"), "{text}");
    }
    assert_eq!(person.get(&nodes.second, "/").await.status, StatusCode::OK);
    for change in [KeyChange::Rotate { secret: [7; 32] }, KeyChange::Withdraw { key: 1 }] {
        let command = CatalogCommand::ChangeKeys { org: "acme".to_owned(), by: "olga".to_owned(), change };
        nodes.groups.propose(GroupId::Catalog, Command::Catalog(command)).await.unwrap().unwrap();
    }
    nodes.api.update_keys(&nodes.groups.store(GroupId::Catalog)).unwrap();
    let page = person.get(&nodes.first, "/").await;
    assert_eq!(page.location(), "/sign-in?to=%2F", "its key was withdrawn");
}

/// Another site must not show a page in a frame, where people would click on it without knowing.
#[tokio::test]
async fn no_answer_can_be_framed_or_run_foreign_scripts() {
    let (nodes, mut person) = (Nodes::start().await, Browser::default());
    person.sign_in(&nodes, "/").await;
    let addresses = [
        "/",
        "/sign-in",
        "/sign-in/callback",
        "/sign-out",
        "/runs",
        "/runs/r_1",
        "/runs/r_1/items/w_1",
        "/stuck",
        "/processes",
        "/processes/p",
        "/processes/p/versions",
        "/processes/p/start",
        "/import",
        "/drafts/p",
        "/cluster",
        "/audit",
        "/me",
        "/nothing",
        "/assets/x/style.css",
        "/assets/x/../../Cargo.toml",
        "/assets/x/%2e%2e%2fmod.rs",
    ];
    for browser in [&mut person, &mut Browser::default()] {
        for (method, address) in [Method::GET, Method::POST].iter().flat_map(|method| addresses.map(|a| (method, a))) {
            let mut browser = browser.clone();
            let page = browser.send(&nodes.first, method.clone(), address, "a=b").await;
            let policy = page.headers[header::CONTENT_SECURITY_POLICY].to_str().unwrap();
            assert!(policy.contains("frame-ancestors 'none'") && policy.contains("default-src 'none'"), "{address}");
            assert_eq!(page.headers[header::X_FRAME_OPTIONS], "DENY", "{method} {address}");
            assert_eq!(page.headers[header::X_CONTENT_TYPE_OPTIONS], "nosniff", "{method} {address}");
            assert!(!page.text.contains("[package]") && !page.text.contains("pub struct"), "{address}");
            assert_ne!(page.status, StatusCode::INTERNAL_SERVER_ERROR, "{method} {address}: {}", page.text);
        }
    }
}

#[tokio::test]
async fn a_session_has_the_rate_of_a_token() {
    // The node counts as busy at any load.
    let sharing =
        FairSharing { busy_percent: 0, requests_per_s: 10, yield_ms: 60_000, wait_s: 0, ..FairSharing::default() };
    let (nodes, mut busy, mut other) =
        (Nodes::start_with(PUBLIC_URL, sharing).await, Browser::default(), Browser::default());
    busy.sign_in(&nodes, "/").await;
    nodes.provider.change(Value::Null, json!({ "sub": "other" }));
    other.sign_in(&nodes, "/").await;
    let until_refused = async {
        loop {
            assert_eq!(other.get(&nodes.first, "/").await.status, StatusCode::OK);
            let flood = join_all((0..100).map(|_| async { busy.clone().get(&nodes.first, "/").await.status })).await;
            if flood.contains(&StatusCode::TOO_MANY_REQUESTS) {
                break;
            }
        }
    };
    tokio::time::timeout(Duration::from_mins(1), until_refused).await.unwrap();
    assert_eq!(other.get(&nodes.first, "/").await.status, StatusCode::OK);
}

#[tokio::test]
async fn forms_are_limited_in_size_and_time() {
    let nodes = Nodes::start().await;
    let large = format!("person={}", "x".repeat(3 << 20));
    let page = Browser::default().send(&nodes.first, Method::POST, "/sign-in", &large).await;
    assert_eq!(page.status, StatusCode::PAYLOAD_TOO_LARGE);
    let slow = stream::once(async { Ok::<_, std::io::Error>("person=") }).chain(stream::pending());
    let request = Request::post("/sign-in")
        .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
        .body(Body::from_stream(slow));
    let answer = tokio::time::timeout(Duration::from_secs(5), nodes.first.clone().oneshot(request.unwrap())).await;
    assert_eq!(answer.expect("in time").unwrap().status(), StatusCode::BAD_REQUEST);
}
