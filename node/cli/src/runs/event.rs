//! `quorate runs event`.

use agentprocess::json::{self, Object, Value};
use clap::Args;
use quorate_views::run::EventAnswer;
use reqwest::Method;

use super::choice::RunChoice;
use super::view::read_context;
use crate::client::mcp::{Mcp, read};
use crate::output::terminal::line;

#[derive(Args)]
pub(super) struct Event {
    #[command(flatten)]
    choice: RunChoice,
    /// Name of the event
    name: String,
    /// Its data, such as '{"amount": 120}'
    #[arg(value_name = "JSON", value_parser = parse_object)]
    content: Option<Object>,
}

fn parse_object(text: &str) -> Result<Object, &'static str> {
    let Ok(Value::Object(object)) = json::parse(text.as_bytes(), json::DEPTH_MAX) else {
        return Err(r#"must be a JSON object, such as '{"amount": 120}'"#);
    };
    Ok(object)
}

impl Event {
    pub(super) async fn run(self, mcp: &Mcp) -> anyhow::Result<()> {
        let Self { choice, name, content } = self;
        let data = content.unwrap_or_default();
        let answer = if choice.key.is_some() {
            choice.call_by_key(mcp, Method::POST, &["events", &name], data.to_string()).await?
        } else {
            let mut arguments = Object::new();
            arguments.set("runId", choice.run.as_str()).set("name", name.as_str()).set("data", data);
            mcp.change(Some(&choice.run), "send_event", arguments).await?
        };
        let EventAnswer { run_id, consumed_by } = read(&answer)?;
        let run = run_id.unwrap_or(choice.run);
        mcp.print(&answer, |_: &EventAnswer| match &consumed_by {
            Some(step) => println!("Step {} of run {run} has taken the event.", line(step)),
            None => println!("No step waits for {name} now, so run {run} holds it."),
        })?;
        if consumed_by.is_none() {
            let held = read_context(mcp, &run).await.unwrap_or_default().held_events;
            if let Some(event) = held.iter().rfind(|event| event.name == name && !event.awaited) {
                eprintln!("warning: {}", line(&event.outlook()));
            }
        }
        Ok(())
    }
}
