//! `quorate cluster drill` while a pod is deleted, as in `docs/operators/drill.md`.

use std::io::{BufRead as _, BufReader, read_to_string};
use std::process::{Child, Stdio};
use std::time::Duration;

use quorate_load::{Error, command};
use serde_json::Value;

use super::release::{mcp_url, name, service_admin_url};
use super::test::{NODES, Test};

/// The drill writes this long before the pod is deleted, and after it is back.
const STEADY: Duration = Duration::from_secs(3);

pub(crate) fn with_deleted_pod(test: &mut Test) -> Result<(), Error> {
    let pod = test.busiest_pod()?;
    let nodes: Vec<_> = (0..NODES).map(mcp_url).collect();
    let mut command = test.operator_command();
    command.args(["cluster", "drill", "--watch", "--seconds", "600", "--json"]);
    command.args(["--server", &service_admin_url(), "--node", &nodes.join(",")]);
    let mut drill = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let deleted = delete_pod(test, &mut drill, pod);
    command::run("kill", &["-INT", &drill.id().to_string()])?;
    let output = read_to_string(drill.stdout.take().ok_or("the drill has no output")?)?;
    let status = drill.wait()?;
    deleted?;

    let report: Value = serde_json::from_str(&output)?;
    let figures = ["summary", "acknowledged", "errors", "longestGapMs"].map(|key| format!("{key}: {}", report[key]));
    println!("    {}", figures.join(", "));
    let has_seen_it = report["urls"][pod]["errors"] != 0 && report["notes"] == Value::Array(Vec::new());
    if status.success() && has_seen_it { Ok(()) } else { Err(format!("the drill reports {report}").into()) }
}

fn delete_pod(test: &Test, drill: &mut Child, pod: usize) -> Result<(), Error> {
    let mut lines = BufReader::new(drill.stderr.take().ok_or("the drill has no output")?).lines();
    let first = lines.next().ok_or("the drill has ended")??;
    if !first.starts_with("Writing") {
        return Err(first.into());
    }
    std::thread::spawn(move || lines.map_while(Result::ok).for_each(|line| println!("    {line}")));
    std::thread::sleep(STEADY);
    test.release.kubectl(&["delete", "pod", &name(pod), "--now"])?;
    test.release.wait_for_rollout()?;
    std::thread::sleep(STEADY);
    Ok(())
}
