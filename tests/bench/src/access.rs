//! Compares the lists of a person who may read few runs with those of an operator.

use std::path::Path;
use std::time::Duration;

use quorate_load::calls::{call, start_runs};
use quorate_load::cli::QuorateCli;
use quorate_load::client::{Client, http};
use quorate_load::stats::percentile_ms;
use quorate_load::test_process::{AGENTS_ONLY, NAME};
use quorate_load::{Error, dev_server};
use serde_json::{Value, json};

use super::pages::Browser;
use super::{CLIENTS, Figures};

const TARGET_MET: &str = "access_target_met";
const RATIO_MAX: f64 = 1.5;
const PERSON: &str = "mira@example.com";
/// The runs that she has started. Both get pages of this size.
const OWN_RUNS: usize = 10;
const CALLS: usize = 100;
const BINDINGS: &str = "access: { readers: [], agents: { '*': ['agent:load-0'] } }\n";

pub(super) async fn measure(binary: &Path, data: &Path, runs: usize, figures: &mut Figures) -> Result<(), Error> {
    let mut server = dev_server::process(binary, data, &["--nodes", "3"]);
    let site = dev_server::start(&mut server, data)?;
    let urls = |name: &str| -> Vec<String> {
        let urls = site[name].as_array().into_iter().flatten().filter_map(Value::as_str);
        urls.map(|url| url.trim_end_matches('/').to_owned()).collect()
    };
    let (mcp, admin, web) = (urls("mcp"), urls("admin"), urls("web"));
    let cli = QuorateCli { binary: binary.to_owned(), data: data.to_owned() };
    cli.publish(&admin[0], &AGENTS_ONLY)?;
    let file = data.join("bindings.yaml");
    std::fs::write(&file, BINDINGS)?;
    cli.operate(&admin[0], &["process", "bindings", NAME, "--set", &file.to_string_lossy()])?;

    let http = http(CLIENTS[1])?;
    let agents = cli.agents(&http, &mcp, CLIENTS[1])?;
    let tokens = [cli.person_token(PERSON, "g_requesters")?, cli.operator_token()?];
    let readers = tokens.map(|token| Client::new(http.clone(), mcp.clone(), 0, token));
    for _ in 0..OWN_RUNS {
        start_runs(&readers[..1], 1).await?;
        start_runs(&agents, (runs / OWN_RUNS).saturating_sub(1)).await?;
    }

    let mut worst: f64 = 0.0;
    for (name, mut arguments) in [
        ("list", json!({})),
        ("list_by_process", json!({ "process": NAME })),
        ("list_by_state_and_input", json!({ "state": "active", "inputs": { "tag": "bench" } })),
    ] {
        arguments["limit"] = json!(OWN_RUNS);
        worst = worst.max(report(name, list(&readers, &arguments).await?, figures));
    }
    let person = Browser::sign_in_as(&web, PERSON).await?;
    let operator = Browser::sign_in(&web).await?;
    for (name, search) in [("page", ""), ("page_search", "&q=bench")] {
        let path = format!("/runs?limit={OWN_RUNS}{search}");
        let latencies = [person.open(&web, &path).await?, operator.open(&web, &path).await?];
        worst = worst.max(report(name, latencies, figures));
    }
    figures.insert("access_runs".to_owned(), json!(runs));
    figures.insert(TARGET_MET.to_owned(), json!(worst <= RATIO_MAX));
    server.terminate().await
}

/// The person and the operator call in turn. Fails unless her first page has all her runs, and is the last.
async fn list([person, operator]: &[Client; 2], arguments: &Value) -> Result<[Vec<Duration>; 2], Error> {
    let mut latencies = [Vec::new(), Vec::new()];
    for _ in 0..CALLS {
        let page = call(person, "list_runs", arguments.clone(), &mut latencies[0]).await?;
        if page["items"].as_array().map(Vec::len) != Some(OWN_RUNS) || !page["nextCursor"].is_null() {
            return Err(format!("{PERSON} does not get exactly her {OWN_RUNS} runs: {page}").into());
        }
        call(operator, "list_runs", arguments.clone(), &mut latencies[1]).await?;
    }
    Ok(latencies)
}

/// Returns the ratio of the medians.
fn report(name: &str, latencies: [Vec<Duration>; 2], figures: &mut Figures) -> f64 {
    let [person_ms, operator_ms] = latencies.map(|mut latencies| percentile_ms(&mut latencies, 0.5));
    println!("{name}: median {person_ms:.2} ms for the person, {operator_ms:.2} ms for the operator");
    figures.insert(format!("access_{name}_ms"), json!(person_ms));
    figures.insert(format!("access_{name}_ratio"), json!(person_ms / operator_ms));
    person_ms / operator_ms
}
