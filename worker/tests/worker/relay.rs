//! Stands between workers and the server, and holds their calls at a chosen point.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use axum::body::Body;
use axum::http::{HeaderMap, Response};
use quorate_load::client::{self, Client};
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::fixture::{Fixture, eventually, serve};

/// With the name of a tool.
#[derive(Clone, Copy, PartialEq)]
pub enum Hold<'a> {
    /// The server never gets it.
    Request(&'a str),
    Answer(&'a str),
}

pub struct Relay {
    hold: watch::Sender<Option<Hold<'static>>>,
    /// Of the claims whose calls it holds.
    tokens: Mutex<BTreeSet<String>>,
    http: reqwest::Client,
    url: String,
}

impl Relay {
    /// The next workers of the fixture connect through it.
    pub async fn new(fixture: &mut Fixture) -> Arc<Self> {
        let url = fixture.cluster.nodes[0].mcp_url.clone();
        let http = client::http(8).unwrap();
        let relay = Arc::new(Self { hold: watch::Sender::new(None), tokens: Mutex::default(), http, url });
        let shared = relay.clone();
        let forward = move |headers: HeaderMap, text: String| async move { shared.forward(headers, text).await };
        let address = serve(axum::Router::new().route("/mcp", axum::routing::post(forward))).await;
        fixture.connection[0] = format!("--server={address}");
        relay
    }

    async fn forward(&self, mut headers: HeaderMap, text: String) -> Response<Body> {
        let message: Value = serde_json::from_str(&text).unwrap();
        let tool = message["params"]["name"].as_str().unwrap_or_default();
        if self.stops_at(Hold::Request(tool), &message).await {
            return Response::default();
        }
        headers.remove("host");
        let answer = self.http.post(&self.url).headers(headers).body(text).send().await.unwrap();
        self.stops_at(Hold::Answer(tool), &message).await;
        Response::<reqwest::Body>::from(answer).map(Body::new)
    }

    async fn stops_at(&self, point: Hold<'_>, message: &Value) -> bool {
        let mut hold = self.hold.subscribe();
        if *hold.borrow() != Some(point) {
            return false;
        }
        self.tokens.lock().unwrap().insert(message["params"]["arguments"]["token"].as_str().unwrap().to_owned());
        hold.changed().await.unwrap();
        true
    }

    /// Releases the calls that it holds.
    pub fn hold(&self, point: Option<Hold<'static>>) {
        self.tokens.lock().unwrap().clear();
        self.hold.send_replace(point);
    }

    pub async fn wait_for(&self, claims: usize) {
        eventually("the held calls", async || self.tokens.lock().unwrap().len() == claims).await;
    }

    /// Ends the claims of a killed worker, without waiting for their leases.
    pub async fn end_claims(&self, fixture: &Fixture) {
        let agent = Client::new(self.http.clone(), vec![self.url.clone()], 0, fixture.read("token"));
        let tokens = self.tokens.lock().unwrap().clone();
        for token in tokens {
            let arguments = json!({ "token": token, "requestId": uuid::Uuid::new_v4().to_string() });
            agent.call("quorate_give_back", &arguments).await.data().unwrap();
        }
    }
}
