//! Sign-in: of a gateway at a tool server, and of an agent at a gateway. `make check NAME=gateway-login` uses a real provider.

use std::collections::HashMap;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};

use crate::fixture::{LONG_LEASE_S, assert_contains, download, eventually, serve};
use crate::gateway_desk::desk_tools;
use crate::gateway_fixture::{self, Agent, FIND, HOLD, PAY, STEPS, Site, json_of};

const COMMAND: &str = "quorate gateway login shop";
const FOUND: &str = "found with Bearer [secret]";

/// Only the latest tokens work, and the use of an older refresh token ends them.
#[derive(Default)]
struct Grant {
    issued: usize,
    access: Option<String>,
    refresh: Option<String>,
    provider: Provider,
    /// The queries of the sign-ins.
    asked: Vec<HashMap<String, String>>,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum Provider {
    #[default]
    Plain,
    /// Like Entra ID, it refreshes only with `scope`.
    DemandsScopes,
    RefusesScopes,
    /// As the standard allows, it sends a refresh token only after `prompt=consent`.
    DemandsConsent,
    /// Its sign-in page has another origin than its issuer.
    SignsInElsewhere,
    AdvertisesIss,
}

type SharedGrant = Arc<Mutex<Grant>>;

fn fields(form: &str) -> HashMap<String, String> {
    form_urlencoded::parse(form.as_bytes()).into_owned().collect()
}

async fn metadata(State(grant): State<SharedGrant>, headers: HeaderMap) -> Response {
    let url = format!("http://{}", headers["host"].to_str().unwrap());
    let provider = grant.lock().unwrap().provider;
    let page = if provider == Provider::SignsInElsewhere { url.replace("127.0.0.1", "localhost") } else { url.clone() };
    json_of(&json!({
        "authorization_response_iss_parameter_supported": provider == Provider::AdvertisesIss,
        "issuer": url, "authorization_endpoint": page, "token_endpoint": format!("{url}/token"), "scopes_supported": ["offline_access"],
    }))
}

async fn token(State(grant): State<SharedGrant>, form: String) -> Response {
    // Without a lock, the other gateway would now send the same refresh token.
    tokio::time::sleep(Duration::from_millis(300)).await;
    let mut grant = grant.lock().unwrap();
    let refuses = if fields(&form).contains_key("scope") { Provider::RefusesScopes } else { Provider::DemandsScopes };
    if fields(&form).contains_key("refresh_token") && grant.provider == refuses {
        return (StatusCode::BAD_REQUEST, json_of(&json!({ "error": "invalid_request" }))).into_response();
    }
    if fields(&form).get("refresh_token").is_some_and(|sent| Some(sent) != grant.refresh.as_ref()) {
        *grant = Grant { issued: grant.issued, ..Grant::default() };
        return (StatusCode::BAD_REQUEST, json_of(&json!({ "error": "invalid_grant" }))).into_response();
    }
    grant.issued += 1;
    grant.access = Some(format!("access-token-{}", grant.issued));
    let has_consent = grant.asked.last().is_some_and(|asked| asked.contains_key("prompt"));
    let can_refresh = has_consent || grant.provider != Provider::DemandsConsent;
    grant.refresh = can_refresh.then(|| format!("refresh-token-{}", grant.issued));
    json_of(&json!({ "token_type": "Bearer", "access_token": grant.access, "refresh_token": grant.refresh }))
}

async fn demand_token(State(grant): State<SharedGrant>, request: Request, next: Next) -> Response {
    let sent = request.headers().get("authorization").and_then(|value| value.to_str().ok()?.strip_prefix("Bearer "));
    if sent.is_none() || sent != grant.lock().unwrap().access.as_deref() {
        return (StatusCode::UNAUTHORIZED, [("www-authenticate", "Bearer")]).into_response();
    }
    let (head, body) = request.into_parts();
    let body = axum::body::to_bytes(body, usize::MAX).await.unwrap();
    if String::from_utf8_lossy(&body).contains("forbidden order") {
        let challenge = r#"Bearer error="insufficient_scope", scope="orders:write""#;
        return (StatusCode::FORBIDDEN, [("www-authenticate", challenge)]).into_response();
    }
    next.run(Request::from_parts(head, body.into())).await
}

async fn protect_shop(site: &Site) -> SharedGrant {
    let grant = SharedGrant::default();
    let shop = post(gateway_fixture::answer).with_state(site.shop.clone());
    let routes = axum::Router::new()
        .route("/mcp", shop.layer(from_fn_with_state(grant.clone(), demand_token)))
        .route("/.well-known/oauth-authorization-server", get(metadata).with_state(grant.clone()))
        .route("/token", post(token).with_state(grant.clone()));
    site.add_server("shop", json!({ "url": format!("{}/mcp", serve(routes).await) }));
    grant
}

/// Pastes the redirect of another sign-in, and then its own with this `result`. Returns the file of the tokens, or the errors.
async fn log_in(site: &Site, grant: &SharedGrant, result: &str) -> Result<PathBuf, String> {
    let words = site.words("login shop --client-id=gateway --port=0");
    let mut command = tokio::process::Command::new(&words[0]);
    command.args(&words[1..]).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut login = command.kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(login.stdout.take().unwrap()).lines();
    let mut file = PathBuf::new();
    while let Some(line) = lines.next_line().await.unwrap() {
        if let Some((_, query)) = line.split_once('?') {
            let asked = fields(query);
            let pasted =
                format!("{0}?code=c&state=old\n{0}?{result}&state={1}\n", asked["redirect_uri"], asked["state"]);
            grant.lock().unwrap().asked.push(asked);
            login.stdin.as_mut().unwrap().write_all(pasted.as_bytes()).await.unwrap();
        } else if let Some(path) = line.strip_prefix("Saved the tokens in ") {
            file = site.fixture.path(path.trim_end_matches('.'));
        }
    }
    let output = login.wait_with_output().await.unwrap();
    if output.status.success() { Ok(file) } else { Err(String::from_utf8(output.stderr).unwrap()) }
}

async fn wait_for_answer(agent: &Agent, text: &str) {
    eventually(text, async || agent.call(FIND, json!({})).await.text().contains(text)).await;
}

#[tokio::test]
async fn two_gateways_share_a_login_until_it_is_revoked() {
    let mut site = Site::before_init(LONG_LEASE_S).await;
    let grant = protect_shop(&site).await;
    site.add_desk(json!({ "stateless": true }), &desk_tools());
    assert_contains(&site.command("init --agents bot --name first-try").await.unwrap(), COMMAND);
    let file = log_in(&site, &grant, "code=c").await.unwrap();
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    site.init().await;
    site.apply("agent-calls");
    let one = site.start(HOLD).await;
    let other = site.start(HOLD).await;

    grant.lock().unwrap().access = None;
    tokio::join!(wait_for_answer(&one, FOUND), wait_for_answer(&other, FOUND));
    assert_eq!(grant.lock().unwrap().issued, 2);
    assert_eq!(one.desk("echo", "refresh-token-2").await.ok(), "[secret]");

    let held = one.ask(PAY, json!({ "amount": 48 })).await;
    *grant.lock().unwrap() = Grant { issued: 2, ..Grant::default() };
    site.fixture.approve_actions(held.id()).await;
    wait_for_answer(&one, COMMAND).await;
    assert_contains(&other.ask(FIND, json!({})).await.error(), "not executed");
    assert!(site.shop.payments().is_empty());

    log_in(&site, &grant, "code=c").await.unwrap();
    assert_eq!(other.result_of(held.id()).await.ok(), "payment 1");
}

#[tokio::test]
async fn a_login_that_cannot_work_names_the_fix_and_keeps_its_refresh_token() {
    let site = Site::before_init(LONG_LEASE_S).await;
    let error_of = async |options| site.command(options).await.unwrap_err();
    assert_contains(&error_of("login other").await, "choose from shop");
    assert_contains(&error_of("login shop").await, "the header Authorization");
    let grant = protect_shop(&site).await;
    assert_contains(&error_of("login shop --port=0").await, "set --client-id");
    assert_contains(&log_in(&site, &grant, "error=access_denied").await.unwrap_err(), "has refused: access_denied");

    let file = log_in(&site, &grant, "code=c").await.unwrap();
    site.init().await;
    grant.lock().unwrap().access = None;
    // Unlike permissions, a folder in its place also stops root.
    std::fs::create_dir(file.with_extension("new")).unwrap();
    assert_contains(&error_of("accept").await, "cannot write");
    std::fs::remove_dir(file.with_extension("new")).unwrap();
    site.command("accept").await.unwrap();

    std::fs::write(file, "{").unwrap();
    assert_contains(&error_of("accept").await, "is damaged");
    // The same name with another URL.
    protect_shop(&site).await;
    assert_contains(&error_of("accept").await, "nobody has signed in");
}

#[tokio::test]
async fn each_kind_of_provider_gives_a_refresh_token_that_works() {
    let site = Site::before_init(LONG_LEASE_S).await;
    for (provider, prompts) in [
        (Provider::DemandsScopes, &[None][..]),
        (Provider::RefusesScopes, &[None]),
        (Provider::DemandsConsent, &[None, Some("consent")]),
    ] {
        let grant = protect_shop(&site).await;
        grant.lock().unwrap().provider = provider;
        log_in(&site, &grant, "code=c").await.unwrap();
        let asked = grant.lock().unwrap().asked.clone();
        assert_eq!(asked.iter().map(|query| query.get("prompt").map(String::as_str)).collect::<Vec<_>>(), prompts);
        assert_eq!(asked[0]["scope"], "offline_access");
        grant.lock().unwrap().access = None;
        site.command("accept").await.unwrap();
    }
}

#[tokio::test]
async fn only_a_provider_that_advertises_iss_must_send_it_and_a_wrong_one_is_never_believed() {
    let site = Site::before_init(LONG_LEASE_S).await;
    let grant = protect_shop(&site).await;
    grant.lock().unwrap().provider = Provider::SignsInElsewhere;
    log_in(&site, &grant, "code=c").await.unwrap();
    for (provider, result) in [
        (Provider::SignsInElsewhere, "code=c&iss=https://forged.example"),
        (Provider::Plain, "error=access_denied&error_description=forged&iss=https://other.example"),
        (Provider::AdvertisesIss, "error=access_denied&error_description=forged"),
        (Provider::AdvertisesIss, "code=c"),
    ] {
        grant.lock().unwrap().provider = provider;
        let error = log_in(&site, &grant, result).await.unwrap_err();
        assert!(error.contains("in iss") && !error.contains("forged"), "{error}");
    }
    assert_eq!(grant.lock().unwrap().issued, 1);
}

#[tokio::test]
async fn a_missing_scope_names_the_command_that_adds_it() {
    let mut site = Site::before_init(LONG_LEASE_S).await;
    log_in(&site, &protect_shop(&site).await, "code=c").await.unwrap();
    site.init().await;
    site.apply("agent-calls");
    let agent = site.start(HOLD).await;
    let error = site.finish(&agent, &agent.ask(PAY, json!({ "order": "forbidden order" })).await).await.error();
    assert_contains(&error, "lacks the scope orders:write");
    assert_contains(&error, &format!("{COMMAND} --scope 'offline_access orders:write'"));
}

#[tokio::test]
async fn the_metadata_name_exactly_the_url_that_a_client_has_called() {
    let mut site = Site::new().await;
    for base in [site.start(STEPS).await.url, site.direct("bot").url] {
        for query in ["", "?tools=none", "?tools=steps", "?tools=all"] {
            let stranger = Agent { url: format!("{base}{query}"), token: "wrong".to_owned() };
            for method in ["ping", "tools/list"] {
                let refusal = stranger.post(json!({ "jsonrpc": "2.0", "id": 1, "method": method }).to_string()).await;
                let url = refusal.headers()["www-authenticate"].to_str().unwrap().split('"').nth(1).unwrap();
                let metadata: Value = serde_json::from_str(&download(url).await).unwrap();
                assert_eq!(metadata["resource"], stranger.url);
            }
        }
    }
}
