//! A rolling restart of two gateways, installed as in `docs/operators/kubernetes.md`, while agents call tools.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_load::Error;
use quorate_load::client::{Client, http};
use quorate_load::tool_server::ToolServer;
use tokio::runtime::Handle;

use super::gateway_agent::{Agent, BINDINGS, Kind, PROCESS, PROCESS_NAME};
use super::release::{NAME, gateway_url, mcp_url};
use super::test::{GRACE, NODES, Test};

const REPLICAS: usize = 2;
const AGENTS_OF_EACH_KIND: usize = 2;
/// The agents work this long before the restart, and after it.
const STEADY: Duration = Duration::from_secs(3);
const PODS: &str = "--selector=app.kubernetes.io/name=quorate-gateway";
const TIMEOUT: &str = "--timeout=300s";

pub(crate) fn restart(test: &mut Test) -> Result<(), Error> {
    test.stop_clients(GRACE)?;
    let runtime = Handle::current();
    let shop = runtime.block_on(ToolServer::start(test.address))?;
    install(test, &shop)?;

    let is_over = Arc::new(AtomicBool::new(false));
    let mut agents = Vec::new();
    let nodes: Vec<_> = (0..NODES).map(mcp_url).collect();
    let approver = Client::new(http(1)?, nodes, 0, test.cli.person_token("fin@example.com", "g_finance")?);
    for kind in Kind::ALL {
        for number in 0..AGENTS_OF_EACH_KIND {
            let token = test.cli.agent_token(&format!("{kind:?}-{number}"))?;
            // Half of them keep their connection, and the others open one for each request.
            let agent = Agent { kind, http: http(number % 2)?, url: gateway_url(), token, approver: approver.clone() };
            agents.push((kind, runtime.spawn(agent.work(Arc::clone(&is_over)))));
        }
    }
    let restarted = replace_pods(test);
    is_over.store(true, Ordering::Relaxed);
    let mut results = Vec::new();
    for (kind, agent) in agents {
        results.push((kind, runtime.block_on(agent)?));
    }
    restarted?;
    check(results, &shop.received())?;
    // The later steps need no gateway.
    test.apply()?;
    test.start_clients();
    Ok(())
}

fn install(test: &Test, shop: &ToolServer) -> Result<(), Error> {
    let path = |name: &str| test.cli.data.join(name).to_string_lossy().into_owned();
    shop.write_config(path("mcp.json").as_ref())?;
    let mut init = test.operator_command();
    let names = Kind::ALL.into_iter().flat_map(|kind| (0..AGENTS_OF_EACH_KIND).map(move |it| format!("{kind:?}-{it}")));
    let agents = names.collect::<Vec<_>>().join(",");
    let init = init
        .args(["gateway", "init", "--mcp-config", "mcp.json", "--agents", &agents])
        .current_dir(&test.cli.data)
        .output()?;
    if !init.status.success() {
        return Err(format!("quorate gateway init: {}", String::from_utf8_lossy(&init.stderr)).into());
    }
    std::fs::create_dir_all(path(PROCESS_NAME))?;
    std::fs::write(path(&format!("{PROCESS_NAME}/PROCESS.md")), PROCESS)?;
    std::fs::write(path(&format!("{PROCESS_NAME}/bindings.yaml")), BINDINGS)?;
    test.operate(&["process", "apply", &path("agent-calls"), &path(PROCESS_NAME)])?;
    std::fs::write(path("token"), test.operate(&["agent-keys", "create", "gateway"])?)?;

    let file = |name| format!("--from-file={}", path(name));
    test.release.kubectl(&["create", "secret", "generic", "gateway-key", &file("token")])?;
    test.release.kubectl(&["create", "configmap", "tools", &file("mcp.json"), &file("mcp.lock.json")])?;
    let process = format!("args={{--process={PROCESS_NAME}}}");
    let values = ["enabled=true", "configMap=tools", "tokenSecret=gateway-key", "hold=agent-calls", &process];
    let values = values.map(|value| format!("mcpGateway.{value}")).join(",");
    test.release.apply(&[&test.image(), &format!("replicaCount={}", test.nodes), &values])?;
    // Each machine learns a little later that the Service has pods.
    std::thread::sleep(STEADY);
    Ok(())
}

/// Ends when the old pods are gone.
fn replace_pods(test: &Test) -> Result<(), Error> {
    let pods = || -> Result<Vec<String>, Error> {
        Ok(test.release.kubectl(&["get", "pods", PODS, "--output=name"])?.lines().map(str::to_owned).collect())
    };
    std::thread::sleep(STEADY);
    let old = pods()?;
    let deployment = format!("deployment/{NAME}-gateway");
    test.release.kubectl(&["rollout", "restart", &deployment])?;
    test.release.kubectl(&["rollout", "status", &deployment, TIMEOUT])?;
    for pod in &old {
        test.release.kubectl(&["wait", "--for=delete", pod, TIMEOUT])?;
    }
    std::thread::sleep(STEADY);
    let new = pods()?;
    if old.len() != REPLICAS || new.len() != REPLICAS || new.iter().any(|pod| old.contains(pod)) {
        return Err(format!("the pods {old:?} were replaced by {new:?}").into());
    }
    Ok(())
}

/// The tool server must have received exactly the calls for which agents got a result, each once.
fn check(results: Vec<(Kind, Result<Vec<String>, Error>)>, received: &[String]) -> Result<(), Error> {
    let mut counts = BTreeMap::<&str, usize>::new();
    for id in received {
        *counts.entry(id).or_default() += 1;
    }
    let mut problems = Vec::new();
    for (kind, result) in results {
        match result {
            Ok(answered) => {
                println!("    {kind:?}: {} calls", answered.len());
                for id in answered {
                    match counts.remove(id.as_str()).unwrap_or_default() {
                        1 => {}
                        count => problems.push(format!("{kind:?}: the call {id} was made {count} times")),
                    }
                }
            }
            Err(error) => problems.push(format!("{kind:?}: {error}")),
        }
    }
    // An agent that has failed does not report its calls.
    if problems.is_empty() && !counts.is_empty() {
        problems.push(format!("no agent has asked for the calls {counts:?}"));
    }
    if problems.is_empty() { Ok(()) } else { Err(problems.join("; ").into()) }
}
