//! A real server behind a proxy with the usual mistakes.

use std::sync::{Arc, Mutex};

use quorate_load::ports::free_ports;

use super::stand_ins::Proxy;
use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn mistakes_of_the_proxy_are_named() {
    let folder = Folder::new();
    let issuer = DevIssuer::open(&folder.0).unwrap();
    let [listen, admin] = free_ports(2).unwrap().try_into().unwrap();
    let good = Proxy { body_bytes_max: usize::MAX, host: None, drops: "x-unused" };
    let proxy = Arc::new(Mutex::new(good));
    let current = Arc::clone(&proxy);
    let forward = move |request: Request| {
        let proxy = *current.lock().unwrap();
        proxy.forward(format!("http://127.0.0.1:{listen}"), request)
    };
    let url = stand_ins::http(|_| Router::new().fallback(forward)).await;
    let settings = json!({
        "data_dir": folder.0.join("data"), "backup": "none", "listen": format!("127.0.0.1:{listen}"),
        "admin_listen": format!("127.0.0.1:{admin}"), "public_url": url, "operator_group": "g_ops",
        "auth": issuer.settings, "upload_bytes_max": 300_000,
    });
    doctor(&folder, &settings, &url, &[]).await.has("public URL", "MCP endpoint", "failed", "Start the server");

    let file = folder.file("quorate.yaml", &settings.to_string());
    let server = Server::start(&folder.0, &["serve", "--config", file.to_str().unwrap()]);
    let (status, out, err) = run(&["ready", "--wait", "60", &format!("http://127.0.0.1:{admin}")]);
    assert_eq!(status, 0, "{out}{err}{}", server.log());
    let (who, organization) = (DevIdentity::Agent("agent-1".to_owned()), "acme".to_owned());
    let token = DevToken { who, organization, groups: Vec::new(), operator: false, ttl: Duration::from_mins(5) };
    let token = issuer.token(&token).unwrap();
    let token_file = folder.file("token", &token);
    let with_token = ["--token-file", token_file.to_str().unwrap()];

    let report = doctor(&folder, &settings, &url, &with_token).await;
    for check in ["MCP endpoint", "resource metadata", "pages", "access token", "upload size"] {
        report.has("public URL", check, "works", "");
    }
    report.has("mail", "connection", "not_configured", "notices.email");
    assert!(report.status == 0 && !report.text.contains(&token), "{}", report.text);
    let report = doctor(&folder, &settings, &url, &[]).await;
    report.has("public URL", "upload size", "not_tried", "--token-file");
    assert_eq!(report.status, 0, "{}", report.text);

    for (mistake, flags, check, repair) in [
        // Enough for the file, but not for its base64.
        (Proxy { body_bytes_max: 350_000, ..good }, &[][..], "upload size", "client_max_body_size"),
        (Proxy { host: Some("upstream.example"), ..good }, &[][..], "MCP endpoint", "allowed_hosts"),
        (Proxy { drops: "authorization", ..good }, &with_token[..], "access token", "Authorization header"),
    ] {
        *proxy.lock().unwrap() = mistake;
        let report = doctor(&folder, &settings, &url, flags).await;
        report.has("public URL", check, "failed", repair);
        assert_eq!(report.status, 1);
    }
}
