use std::path::Path;
use std::time::{Duration, Instant};

use futures_util::{StreamExt, TryStreamExt, stream};
use quorate_load::Error;
use quorate_load::actor::request_id;
use quorate_load::cli::QuorateCli;
use quorate_load::client::http;
use quorate_load::dev_server;
use quorate_load::stats::percentile_ms;
use quorate_load::test_process::{NAME, TestProcess, WITH_APPROVAL};
use reqwest::header::{CONTENT_TYPE, COOKIE, SET_COOKIE};
use reqwest::redirect::Policy;
use serde_json::{Value, json};

use super::{CLIENTS, Figures};

const START_TIMEOUT: Duration = Duration::from_mins(1);
/// How often each page is opened.
const VISITS: usize = 100;
/// People do not click faster, and the server limits how often somebody can call.
const PAUSE: Duration = Duration::from_millis(20);
const TARGET_P95_MS: f64 = 100.0;
/// An operator who may approve.
const PERSON: &str = "ops@example.com";

/// Starts runs that each wait for an agent and for a person. Then opens the pages of all nodes in turn, as this person.
pub(super) async fn measure(binary: &Path, data: &Path, open: usize, figures: &mut Figures) -> Result<(), Error> {
    let mut server = dev_server::process(binary, data, &["--nodes", "3"]);
    let site = dev_server::start(&mut server, data)?;
    let urls = |name: &str| -> Vec<String> {
        let urls = site[name].as_array().into_iter().flatten().filter_map(Value::as_str);
        urls.map(|url| url.trim_end_matches('/').to_owned()).collect()
    };
    let (mcp, admin, web) = (urls("mcp"), urls("admin"), urls("web"));
    let cli = QuorateCli { binary: binary.to_owned(), data: data.to_owned() };
    cli.publish(&admin[0], &TestProcess { text: WITH_APPROVAL.text, roles: &["approver=g_ops"] })?;

    let agents = cli.agents(&http(CLIENTS[1])?, &mcp, CLIENTS[1])?;
    let started_at = Instant::now();
    let start = async |n: usize| {
        let call = json!({ "process": NAME, "inputs": { "tag": format!("tag {n}") }, "requestId": request_id() });
        let is_late = || started_at.elapsed() > START_TIMEOUT * 20;
        agents[n % agents.len()].call_with_retries("start_run", &call, is_late).await.0.data()
    };
    let runs: Vec<Value> = stream::iter(0..open).map(start).buffer_unordered(CLIENTS[1]).try_collect().await?;
    println!("started {open} runs in {:.0} s", started_at.elapsed().as_secs_f64());

    let view = runs.get(open / 2).ok_or("there must be a run")?;
    let (run, items) = (view["run"]["id"].as_str().unwrap_or_default(), view["workItems"].as_array());
    let item = items.and_then(|items| items.first()?["id"].as_str()).ok_or("the run has no work item")?;
    let browser = Browser::sign_in(&web).await?;
    let mut slowest_ms: f64 = 0.0;
    for (name, path) in [
        ("inbox", "/".to_owned()),
        ("inbox_search", "/?q=tag+77".to_owned()),
        ("decision", format!("/runs/{run}/items/{item}")),
        ("runs", "/runs".to_owned()),
        ("runs_search", "/runs?q=tag+77".to_owned()),
        ("run", format!("/runs/{run}")),
        ("stuck", "/stuck".to_owned()),
        ("processes", "/processes".to_owned()),
        ("cluster", "/cluster".to_owned()),
    ] {
        let mut latencies = browser.open(&web, &path).await?;
        let (median_ms, p95_ms) = (percentile_ms(&mut latencies, 0.5), percentile_ms(&mut latencies, 0.95));
        println!("{name}: median {median_ms:.1} ms, p95 {p95_ms:.1} ms");
        figures.insert(format!("page_{name}_p95_ms"), json!(p95_ms));
        slowest_ms = slowest_ms.max(p95_ms);
    }
    figures.insert("pages_open_runs".to_owned(), json!(open));
    figures.insert("pages_target_met".to_owned(), json!(slowest_ms < TARGET_P95_MS));
    server.terminate().await
}

pub(super) struct Browser {
    http: reqwest::Client,
    cookie: String,
}

impl Browser {
    pub(super) async fn sign_in(web: &[String]) -> Result<Self, Error> {
        Self::sign_in_as(web, PERSON).await
    }

    pub(super) async fn sign_in_as(web: &[String], person: &str) -> Result<Self, Error> {
        let http = reqwest::Client::builder().redirect(Policy::none()).timeout(START_TIMEOUT).build()?;
        let form = format!("person={}&to=%2F", person.replace('@', "%40"));
        let request =
            http.post(format!("{}/sign-in", web[0])).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        let response = request.body(form).send().await?;
        let cookies = response.headers().get_all(SET_COOKIE).iter().filter_map(|cookie| cookie.to_str().ok());
        let cookies: Vec<_> = cookies.filter_map(|cookie| cookie.split(';').next()).collect();
        if cookies.is_empty() {
            return Err(format!("{person} cannot sign in: {}", response.status()).into());
        }
        Ok(Self { cookie: cookies.join("; "), http })
    }

    /// Opens a page at each node in turn, and returns how long each visit took.
    pub(super) async fn open(&self, web: &[String], path: &str) -> Result<Vec<Duration>, Error> {
        let mut latencies = Vec::new();
        for url in web.iter().cycle().take(VISITS) {
            let start = Instant::now();
            let response = self.http.get(format!("{url}{path}")).header(COOKIE, &self.cookie).send().await?;
            let status = response.status();
            response.bytes().await?;
            if !status.is_success() {
                return Err(format!("{path}: {status}").into());
            }
            latencies.push(start.elapsed());
            tokio::time::sleep(PAUSE).await;
        }
        Ok(latencies)
    }
}
