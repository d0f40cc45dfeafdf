//! An evaluator that passes all work, and a webhook.

use std::sync::{Arc, Mutex};

use axum::http::HeaderMap;
use axum::routing::post;
use axum::{Json, Router};
use serde_json::{Value, json};

use crate::answers::differences;
use crate::eventually;
use crate::sample::{list, text};

pub struct Services {
    url: String,
    notifications: Arc<Mutex<Vec<Value>>>,
}

impl Services {
    pub async fn start() -> Self {
        let notifications = Arc::new(Mutex::new(Vec::new()));
        let received = Arc::clone(&notifications);
        let notify = move |headers: HeaderMap, Json(body): Json<Value>| async move {
            assert_eq!(headers["webhook-id"], text(&body["id"]).replace('.', "_"));
            received.lock().unwrap().push(body);
        };
        let routes = Router::new().route("/evaluate", post(evaluate)).route("/notify", post(notify));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, routes).into_future());
        Self { url, notifications }
    }

    pub fn evaluator_url(&self) -> String {
        format!("{}/evaluate", self.url)
    }

    pub fn webhook_url(&self) -> String {
        format!("{}/notify", self.url)
    }

    /// The run of each message that an outbound webhook has sent.
    pub fn runs(&self) -> Vec<Value> {
        self.notifications.lock().unwrap().iter().filter_map(|body| body.pointer("/data/run")).cloned().collect()
    }

    /// Waits for the notifications or messages that the release could not deliver. They keep their ids.
    pub async fn wait_for_notifications(&self, pending: &Value) {
        for old in list(pending) {
            eventually(async || {
                let received = self.notifications.lock().unwrap();
                let is_received = received.iter().any(|new| differences("", old, new).is_empty());
                is_received.then_some(()).ok_or(format!("{old} is not among {received:?}"))
            })
            .await;
        }
    }
}

async fn evaluate(Json(request): Json<Value>) -> Json<Value> {
    let answer = |question: &Value| match text(&question["kind"]) {
        "choice" => json!({ "choice": "friendly", "confidence": 1 }),
        "rubric" => json!({ "level": 2, "confidence": 1 }),
        _ => json!({ "probability": 1 }),
    };
    Json(json!({ "model": "script", "answers": list(&request["questions"]).iter().map(answer).collect::<Value>() }))
}
