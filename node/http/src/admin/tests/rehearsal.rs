use axum::http::StatusCode;
use serde_json::json;
use tokio::sync::oneshot;

use super::{TestCaller, TestServer, with_role};
use crate::admin::queue_rehearsal;

#[tokio::test]
async fn a_person_rehearses_and_nothing_is_stored() {
    let server = TestServer::new();
    let moves = json!([{ "do": "start", "inputs": {} }, { "do": "submit", "summary": "Done." }, { "do": "approve" }]);
    let body = json!({ "source": with_role("Body.\n"), "moves": moves }).to_string();
    let (status, answer) = server.call(TestCaller::Person, "POST", "/rehearsals", body.clone()).await;
    assert_eq!((status, &answer["outcome"]), (StatusCode::OK, &json!("ok")), "{answer}");
    for list in ["/drafts", "/processes", "/runs"] {
        assert_eq!(server.ok("GET", list, "").await["items"], json!([]), "{list}");
    }
    assert_eq!(server.send(None, "POST", "/admin/v1/rehearsals", body).await.0, StatusCode::UNAUTHORIZED);
}

#[tokio::test]
async fn errors_name_their_place() {
    let server = TestServer::new();
    let source = with_role("Body.\n");
    for (body, place) in [
        (json!({ "source": source.replace("next: b", "next: c") }), "steps[0].next"),
        (json!({ "source": source, "moves": [{ "do": "start" }, { "do": "dance" }] }), "moves[1].do"),
    ] {
        let (code, issues) = server.error("POST", "/rehearsals", body.to_string()).await;
        assert!(code == "invalid" && issues.iter().any(|issue| issue.contains(place)), "{issues:?}");
    }
}

#[tokio::test]
async fn an_organization_uses_one_thread() {
    let ((started, has_started), (finish, may_finish)) = (oneshot::channel(), oneshot::channel());
    let first = tokio::spawn(queue_rehearsal("busy", move |_| {
        started.send(()).unwrap();
        may_finish.blocking_recv().unwrap()
    }));
    has_started.await.unwrap();
    let second = tokio::spawn(queue_rehearsal("busy", |_| 2));
    tokio::task::yield_now().await;
    assert_eq!(queue_rehearsal("quiet", |_| 3).await, Ok(3));
    assert!(!second.is_finished());
    finish.send(1).unwrap();
    assert_eq!((first.await.unwrap(), second.await.unwrap()), (Ok(1), Ok(2)));
}
