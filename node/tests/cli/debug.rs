//! `quorate debug`.

use std::collections::BTreeMap;
use std::io::Read as _;

use quorate::version::{COMMIT, VERSION_AND_COMMIT};
use quorate_load::ports::free_ports;

use super::*;

const CANARY: &str = "canary-0123456789abcdef";
const PROCESS: &str =
    "---\nname: p\ndescription: d\nsteps:\n  - { id: a, agent: do it, next: z }\n  - { id: z, finish: ok }\n---\n";

fn files(bundle: &std::path::Path) -> BTreeMap<String, String> {
    let archive = flate2::read::GzDecoder::new(std::fs::File::open(bundle).unwrap());
    let mut files = BTreeMap::new();
    for entry in tar::Archive::new(archive).entries().unwrap() {
        let (mut entry, mut text) = (entry.unwrap(), String::new());
        entry.read_to_string(&mut text).unwrap();
        files.insert(entry.path().unwrap().file_name().unwrap().to_str().unwrap().to_owned(), text);
    }
    files
}

/// Each setting that names or could contain a secret has one. A failing notification and a failing collector are in the log.
#[tokio::test(flavor = "multi_thread")]
async fn a_bundle_has_what_support_needs_and_no_secrets() {
    let folder = Folder::new();
    let issuer = DevIssuer::open(&folder.0).unwrap();
    let [listen, admin] = free_ports(2).unwrap().try_into().unwrap();
    let (listen, admin) = (format!("127.0.0.1:{listen}"), format!("127.0.0.1:{admin}"));
    let mut auth = issuer.settings.clone();
    let mut provider = auth["issuers"][0].clone();
    provider["issuer"] = json!("http://127.0.0.1:1");
    provider["sign_in"] = json!({ "client_id": "pages", "client_secret_env": "PAGES_SECRET" });
    auth["issuers"].as_array_mut().unwrap().push(provider);
    let secret_url = format!("http://127.0.0.1:1/{CANARY}");
    let settings = json!({
        "data_dir": folder.0.join("data"), "backup": "none", "listen": listen, "admin_listen": admin, "lease_s": 77,
        "public_url": format!("http://{listen}"), "operator_group": "g_ops", "operated_by": "demo", "auth": auth,
        "organizations": { "demo": { "groups": ["g_known"] } },
        "notifications": { "webhook_url": secret_url, "secret_env": "HOOK_SECRET", "private_addresses": true },
        "evaluator": { "url": format!("http://127.0.0.1:1/?key={CANARY}"), "private_addresses": true, "api_key_env": "MODEL_KEY" },
        "tracing": { "otlp_endpoint": secret_url, "sample": 1 },
    });
    let file = folder.file("quorate.yaml", &settings.to_string());
    let mut command = quorate(&["serve", "--config", file.to_str().unwrap()]);
    command.env("HOOK_SECRET", CANARY).env("MODEL_KEY", CANARY).env("PAGES_SECRET", CANARY);
    let server = Server::new(&folder.0, &command).spawn();
    let token = |who, operator| {
        let (organization, ttl) = ("demo".to_owned(), Duration::from_mins(5));
        issuer.token(&DevToken { who, organization, groups: Vec::new(), operator, ttl }).unwrap()
    };
    let ops = token(DevIdentity::Human("ops@example.com".to_owned()), true);
    let agent = token(DevIdentity::Agent("agent-1".to_owned()), false);
    let (base, started) = (format!("http://{admin}"), std::time::Instant::now());
    let client = quorate::http::client::client(Duration::from_secs(5)).unwrap();
    server.wait_until_ready(&base).await;

    // Nobody is known to be in the group of the operators, so that its escalations cause a notification.
    assert_eq!(http("POST", &format!("{base}/admin/v1/drafts"), &ops, PROCESS).await.0, 200);
    assert_eq!(http("POST", &format!("{base}/admin/v1/processes/p/publish"), &ops, "{}").await.0, 200);
    let dev = json!({ "mcp": [format!("http://{listen}/mcp")] });
    let started_run = tool(&dev, &agent, "start_run", json!({ "process": "p", "inputs": {}, "requestId": "1" })).await;
    let id = &started_run["data"]["run"]["id"];
    let claim = tool(&dev, &agent, "claim", json!({ "runId": id, "stepId": "a", "requestId": "2" })).await;
    let escalate = json!({ "token": claim["data"]["token"], "note": "help", "requestId": "3" });
    assert_eq!(tool(&dev, &agent, "escalate", escalate).await["ok"], true);
    while !["operator alerts", "traces"].iter().all(|text| server.log().contains(text)) {
        assert!(started.elapsed() < Duration::from_mins(1), "{}", server.log());
        tokio::time::sleep(Duration::from_millis(50)).await;
    }

    // Callers have secrets, too: in headers, cookies and signed addresses.
    for (method, path) in [
        ("GET", "/".to_owned()),
        ("GET", "/sign-in?with=http%3A%2F%2F127.0.0.1%3A1".to_owned()),
        ("GET", format!("/sign-in/callback?code={CANARY}&state={CANARY}")),
        ("POST", "/sign-out".to_owned()),
        ("POST", "/mcp".to_owned()),
        ("GET", format!("/files/f_1?s={CANARY}")),
        ("GET", format!("/nothing?token={CANARY}")),
    ] {
        let request = client.request(method.parse().unwrap(), format!("http://{listen}{path}")).bearer_auth(CANARY);
        let request =
            request.header("cookie", format!("quorate={CANARY}; quorate-sign-in={CANARY}; quorate-id={CANARY}"));
        let response = request.send().await.unwrap();
        let answer = format!("{:?} {}", response.headers().clone(), response.text().await.unwrap());
        assert!(!answer.contains(CANARY), "{path}: {answer}");
    }

    let (bundle, token_file) = (folder.0.join("bundle.tar.gz"), folder.file("token", &ops));
    let (output, token_file) = (bundle.to_str().unwrap(), token_file.to_str().unwrap());
    let (status, out, err) =
        run(&["debug", "bundle", "--server", &base, "--token-file", token_file, "--output", output]);
    assert!(status == 0 && out.contains("metrics.txt"), "{out}{err}");
    let files = files(&bundle);
    for (name, part) in [
        ("version.txt", VERSION_AND_COMMIT),
        ("node.json", concat!("\"version\": \"", env!("CARGO_PKG_VERSION"), "\"")),
        ("node.json", &format!("\"commit\": \"{COMMIT}\"")),
        ("cluster.json", &format!("\"commit\": \"{COMMIT}\"")),
        ("cluster.json", "\"leader\": 1"),
        ("ready.txt", "ready"),
        ("metrics.txt", "quorate_group_leads"),
        ("node.json", "\"lease_s\": 77"),
        ("node.json", "http://127.0.0.1:1/(hidden)"),
        ("log.txt", "serving"),
        ("log.txt", "operator alerts"),
    ] {
        assert!(files[name].contains(part), "{name} has no {part}: {}", files[name]);
    }
    for (name, text) in &files {
        for secret in [CANARY, &ops, &agent] {
            assert!(!text.contains(secret), "{name} has a secret: {text}");
        }
    }
    assert!(!server.log().contains(CANARY), "{}", server.log());
}
