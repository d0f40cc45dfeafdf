//! `quorate runs watch`.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_model::view::{RunContext, RunView};

use super::get_run;
use super::view::{context, state_text};
use crate::client::mcp::{Mcp, read};

/// The pause between two subscriptions. Without subscriptions, this is how often the run is read.
const PAUSE: Duration = Duration::from_secs(5);

/// Prints each change until the run has ended.
pub(super) async fn watch(mcp: &Mcp, run: &str) -> anyhow::Result<()> {
    let mut seen = BTreeMap::new();
    loop {
        let mut changes = mcp.listen(&format!("run://{run}")).await.ok();
        loop {
            let data = get_run(mcp, run).await?;
            let view: RunView = read(&data)?;
            // Only the end names a person.
            let context = if view.run.has_ended() { context(mcp, run).await } else { RunContext::default() };
            let lines = changed(&mut seen, &view, &context);
            if mcp.json {
                if !lines.is_empty() {
                    println!("{data}");
                }
            } else {
                for line in &lines {
                    println!("{line}");
                }
            }
            if view.run.has_ended() {
                let is_good = view.run.state == "ended" && view.run.outcome.as_deref() != Some("failed");
                return if is_good { Ok(()) } else { Err(anyhow::anyhow!("")) };
            }
            let has_changed = match &mut changes {
                Some(changes) => changes.next().await,
                None => false,
            };
            if !has_changed {
                break;
            }
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// The steps in a new state, and then the state of the run if it is new.
fn changed(seen: &mut BTreeMap<String, String>, view: &RunView, context: &RunContext) -> Vec<String> {
    let states = view.steps.iter().filter_map(|step| Some((step.id.clone(), step.state.clone()?)));
    let run = (format!("run {}", view.run.id), state_text(&view.run, context));
    let new =
        states.chain([run]).filter(|(name, state)| seen.insert(name.clone(), state.clone()).as_ref() != Some(state));
    new.map(|(name, state)| format!("{}  {name}: {state}", view.run.updated_at)).collect()
}
