//! `quorate doctor` against services that work, refuse or stay silent.

mod public_url;
mod stand_ins;

use axum::extract::Request;
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};

use super::*;
use stand_ins::Received;

const SECRET: &str = "a-secret-for-all-services";
const CHANNEL_PATH: &str = "/services/T1/a-secret-path";

/// The output of `--json`.
struct Report {
    status: i32,
    text: String,
}

impl Report {
    /// `part` is in the check's detail or repair.
    #[track_caller]
    fn has(&self, service: &str, check: &str, status: &str, part: &str) {
        let report: Value = serde_json::from_str(&self.text).unwrap();
        let mut rows = report["checks"].as_array().unwrap().iter();
        let row = rows.find(|row| row["service"].as_str().unwrap().starts_with(service) && row["check"] == check);
        let row = row.unwrap_or_else(|| panic!("{service}, {check} is not in {report:#}"));
        assert!(row["status"] == status && format!("{} {}", row["detail"], row["repair"]).contains(part), "{row:#}");
    }
}

/// Returns the exit status and standard output. `store` is the endpoint for `s3://`.
async fn output(folder: &Folder, settings: &Value, store: &str, more: &[&str]) -> (i32, String) {
    let file = folder.file("doctor.yaml", &settings.to_string());
    let mut command = quorate(&[&["doctor", "--config", file.to_str().unwrap()], more].concat());
    command.env_clear().envs([("FOR_ALL", SECRET), ("AWS_ENDPOINT", store), ("AWS_ALLOW_HTTP", "true")]);
    command.envs([("AWS_ACCESS_KEY_ID", "test"), ("AWS_SECRET_ACCESS_KEY", SECRET), ("AWS_REGION", "test")]);
    let output = tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap();
    let (status, out, err) = binary::status_and_text(&output);
    assert!([SECRET, CHANNEL_PATH].iter().all(|secret| !out.contains(secret) && !err.contains(secret)), "{out}{err}");
    (status, out)
}

async fn doctor(folder: &Folder, settings: &Value, store: &str, more: &[&str]) -> Report {
    let (status, text) = output(folder, settings, store, &[more, &["--json"]].concat()).await;
    Report { status, text }
}

/// Every HTTP service is at `url`.
fn settings(folder: &Folder, url: &str, mail: &str, store: impl Fn(&str) -> String) -> Value {
    let mut auth = DevIssuer::open(&folder.0).unwrap().settings;
    let rules = auth["issuers"][0]["identities"].take();
    let client = |url: String| json!({ "url": url, "client_id": "quorate", "client_secret_env": "FOR_ALL" });
    json!({
        "data_dir": folder.0.join("data"), "public_url": url, "operator_group": "g_ops",
        "auth": { "issuers": [
            { "issuer": url, "audience": ["quorate"], "jwks_url": format!("{url}/keys"), "algorithms": ["EdDSA"],
              "sign_in": { "client_id": "quorate-dev-login", "client_secret_env": "FOR_ALL" }, "identities": rules },
            { "issuer": "opaque", "audience": ["quorate"], "introspection": client(format!("{url}/introspect")),
              "identities": rules },
        ] },
        "notices": { "email": {
            "server": mail, "insecure": true, "user": "quorate", "password_env": "FOR_ALL", "from": "quorate@example.com",
        } },
        "organizations": { "acme": { "members": { "finance": ["fin@example.com", format!("slack+{url}{CHANNEL_PATH}")] } } },
        "notifications": { "webhook_url": format!("{url}/hook"), "secret_env": "FOR_ALL", "private_addresses": true },
        "evaluator": { "kind": "http", "url": format!("{url}/ask"), "api_key_env": "FOR_ALL", "private_addresses": true },
        "backup": { "url": store("backup"), "key_env": "none" }, "upload_store": store("uploads"), "retention": { "archive": store("archive") },
    })
}

async fn working_services(folder: &Folder, received: &Received) -> String {
    let keys = DevIssuer::open(&folder.0).unwrap().settings["issuers"][0]["jwks"].clone();
    let received = received.clone();
    let receive = post(move |body: String| {
        received.push(body);
        std::future::ready(())
    });
    stand_ins::http(|url| {
        let (authorize, token) = (format!("{url}/authorize"), format!("{url}/token"));
        let metadata = json!({ "issuer": url, "authorization_endpoint": authorize, "token_endpoint": token });
        Router::new()
            .route("/.well-known/openid-configuration", get(Json(metadata)))
            .route("/keys", get(Json(keys)))
            .route("/token", post((StatusCode::BAD_REQUEST, Json(json!({ "error": "invalid_grant" })))))
            .route("/introspect", post(Json(json!({ "active": false }))))
            .route("/ask", post(Json(json!({ "model": "small", "answers": [{ "probability": 1 }] }))))
            .route("/hook", receive.clone())
            .route(CHANNEL_PATH, receive)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn working_services_get_a_message_only_on_request() {
    let (folder, posts) = (Folder::new(), Received::default());
    let url = working_services(&folder, &posts).await;
    let (mail, commands) = stand_ins::smtp("235 accepted").await;
    let kept = folder.file("backup/5d0c7f3e-8a41-4b6e-9c55-0f2b7d1e6a90/base", "kept");
    let mut settings = settings(&folder, &url, &mail, |name| format!("file://{}/{name}", folder.0.display()));

    let report = doctor(&folder, &settings, &url, &[]).await;
    for (service, check, status, part) in [
        ("issuer http", "keys", "works", "/keys: 1"),
        ("issuer http", "clock", "works", "Date"),
        ("issuer http", "discovery", "works", "metadata"),
        ("issuer http", "token endpoint", "works", "invalid_grant"),
        ("issuer http", "sign-in", "not_tried", "/sign-in/callback"),
        ("issuer opaque", "introspection", "works", "not active"),
        ("issuer opaque", "sign-in", "not_configured", "sign_in"),
        ("mail", "connection", "works", "without TLS, logged in as quorate"),
        ("mail", "message", "not_tried", "--send-mail"),
        ("channel organizations.acme.members.finance[1]", "connection", "works", "host"),
        ("channel", "message", "not_tried", "--send-test"),
        ("webhook", "message", "not_tried", "--send-test"),
        ("evaluator", "question", "works", "small"),
        ("backup store", "probe object", "works", "backup there: 1"),
        ("upload store", "probe object", "works", "deleted"),
        ("archive store", "probe object", "works", "deleted"),
        ("public URL", "MCP endpoint", "failed", "must strip it"),
        ("public URL", "upload size", "not_tried", "endpoint failed"),
    ] {
        report.has(service, check, status, part);
    }
    assert_eq!((report.status, posts.count(""), commands.count("AUTH"), commands.count("MAIL FROM")), (1, 0, 1, 0));
    assert!(kept.exists() && !folder.0.join("uploads").exists() && !folder.0.join("data").exists());
    assert_eq!(std::fs::read_dir(folder.0.join("backup")).unwrap().count(), 1);

    settings["auth"]["issuers"][0]["algorithms"] = json!(["RS256"]);
    let report = doctor(&folder, &settings, &url, &["--send-test", "--send-mail", "mira@example.com"]).await;
    report.has("issuer http", "keys", "failed", "Set algorithms");
    for service in ["mail", "channel", "webhook"] {
        report.has(service, "message", "works", "accepted");
    }
    assert_eq!((posts.count("Test message from quorate doctor"), posts.count(r#""kind":"test""#)), (1, 1));
    assert_eq!((commands.count("RCPT TO"), commands.count("RCPT TO:<mira@example.com>")), (1, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_show_the_error_and_a_repair_but_no_secret() {
    let folder = Folder::new();
    let url = stand_ins::http(|url| {
        let (authorize, token) = (format!("{url}/authorize"), format!("{url}/token"));
        let metadata = json!({ "issuer": url, "authorization_endpoint": authorize, "token_endpoint": token });
        Router::new().route("/.well-known/openid-configuration", get(Json(metadata))).fallback(|request: Request| {
            let error = format!("invalid_client {SECRET} \u{1b}[2J at {}", request.uri().path());
            let date = [("date", "Sat, 01 Jan 2000 00:00:00 GMT")];
            std::future::ready((StatusCode::UNAUTHORIZED, date, Json(json!({ "error": error }))))
        })
    })
    .await;
    let (mail, commands) = stand_ins::smtp("535 5.7.8 a-secret-for-all-services is \u{1b}[2Jwrong").await;
    let mut settings = settings(&folder, &url, &mail, |name| format!("s3://bucket/{name}"));
    settings["upload_store"] = json!(format!("file://{}/not-mounted/uploads", folder.0.display()));
    let flags = ["--send-test", "--send-mail", "mira@example.com"];

    let report = doctor(&folder, &settings, &url, &flags).await;
    for (service, check, part) in [
        ("issuer http", "keys", "401"),
        ("issuer http", "clock", "ahead of the issuer"),
        ("issuer http", "token endpoint", "invalid_client ***"),
        ("issuer opaque", "introspection", "may introspect"),
        ("mail", "message", "5.7.8 [hidden]"),
        ("channel", "message", "still valid"),
        ("webhook", "message", "secret_env"),
        ("evaluator", "question", "api_key_env"),
        ("backup store", "probe object", "cannot write"),
        ("upload store", "probe object", "Mount the volume"),
        ("public URL", "MCP endpoint", "own authentication"),
    ] {
        report.has(service, check, "failed", part);
    }
    assert_eq!((report.status, commands.count("AUTH")), (1, 1));

    let (status, text) = output(&folder, &settings, &url, &flags).await;
    assert!(status == 1 && text.contains("FAILED") && text.contains("repair: Synchronize"), "{text}");
    assert!(!text.contains('\u{1b}'), "{text:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_works_at_a_silent_service() {
    let folder = Folder::new();
    let (_listener, address) = stand_ins::listen().await;
    let url = format!("http://{address}");
    let settings = settings(&folder, &url, &format!("smtp://{address}"), |name| format!("s3://bucket/{name}"));
    let report = doctor(&folder, &settings, &url, &["--timeout", "1"]).await;
    for (service, check) in [
        ("issuer http", "keys"),
        ("issuer opaque", "introspection"),
        ("mail", "connection"),
        ("channel", "connection"),
        ("webhook", "connection"),
        ("evaluator", "question"),
        ("archive store", "probe object"),
        ("public URL", "MCP endpoint"),
    ] {
        report.has(service, check, "failed", "firewall");
    }
    let only_the_settings = serde_json::from_str::<Value>(&report.text).unwrap()["works"] == 1;
    assert!(report.status == 1 && only_the_settings, "{}", report.text);
}

#[test]
fn errors_in_the_settings_are_failures() {
    let folder = Folder::new();
    let file = folder.file("quorate.yaml", "data_dir: data\nbackup: none\n");
    let (status, text, _) = run(&["doctor", "--json", "--config", file.to_str().unwrap()]);
    let report = Report { status, text };
    report.has("settings", "values", "failed", "public_url");
    assert!(report.status == 1 && !report.text.contains("evaluator"), "{}", report.text);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_ignores_the_condition_of_a_write_fails() {
    let (folder, posts) = (Folder::new(), Received::default());
    let (url, (mail, _)) = (working_services(&folder, &posts).await, stand_ins::smtp("235 accepted").await);
    let accept = axum::routing::put(|_: String| std::future::ready([("etag", "\"1\"")]));
    let store = stand_ins::http(|_| Router::new().route("/{*object}", accept)).await;
    let report = doctor(&folder, &settings(&folder, &url, &mail, |name| format!("s3://{name}")), &store, &[]).await;
    report.has("backup store", "probe object", "failed", "a create-only write has overwritten an object");
}

/// S3 answers so if a policy allows only one prefix of the bucket.
#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_forbids_to_read_a_missing_object_fails() {
    let (folder, posts) = (Folder::new(), Received::default());
    let (url, (mail, _)) = (working_services(&folder, &posts).await, stand_ins::smtp("235 accepted").await);
    for (missing, status, part) in
        [(StatusCode::NOT_FOUND, "works", "backup there: 0"), (StatusCode::FORBIDDEN, "failed", "403")]
    {
        let store = stand_ins::bucket(missing).await;
        let report = doctor(&folder, &settings(&folder, &url, &mail, |name| format!("s3://{name}")), &store, &[]).await;
        report.has("backup store", "probe object", status, part);
    }
}
