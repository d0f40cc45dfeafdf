//! `quorate work decide`.

use std::path::PathBuf;

use agentprocess::json::{Object, Value};
use anyhow::{Context, anyhow, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clap::{Args, ValueEnum};
use quorate_model::admin::SkipActionRequest;
use quorate_model::sentence::after_without_process;
use quorate_model::view::{Record, RunContext, RunView, WorkItem};
use quorate_service::api::ACTIONS_PROFILE;
use reqwest::Method;
use serde::de::IgnoredAny;
use serde_json::value::RawValue;

use super::actions::allowed;
use super::client::Connection;
use super::fields::{Given, ask_for_missing, parse_value, values};
use super::mcp::Mcp;
use super::run_view::{context, item_text, state_text};
use super::runs::get_run;
use super::settle::warn_of_repeats;
use super::story::journal;
use super::terminal::{ask, confirm, is_interactive, line};
use super::upload::upload;
use super::work::find;

/// Decide a work item
///
/// At a terminal, it shows the item, asks for what is missing, and asks once more before it sends the decision. In a
/// script, pass everything as options, and add --yes. Before an approval, it always prints each call that approving allows.
#[derive(Args)]
pub(super) struct Decide {
    /// Id of the work item
    item: String,
    /// Your decision. The item says which are possible
    decision: Option<Decision>,
    /// Why. Required with rejected, returned, skipped and failed
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,
    /// With completed: a result. Can be repeated
    #[arg(long = "output", value_name = "NAME=VALUE", value_parser = parse_value)]
    outputs: Vec<Given>,
    /// With completed: a file as evidence. Can be repeated
    #[arg(long = "file", value_name = "FILE")]
    files: Vec<PathBuf>,
    /// With completed: a URL or document number as evidence. Can be repeated
    #[arg(long = "link", value_name = "URL")]
    links: Vec<String>,
    /// With completed: what was done
    #[arg(long, value_name = "TEXT")]
    summary: Option<String>,
    /// With completed: the next step, if the item has several
    #[arg(long, value_name = "STEP")]
    next: Option<String>,
    /// With completed: why this next step
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// `snapshot` of the data on which you decide, from an earlier `runs show --json`. Fails if the data has changed since
    #[arg(long, value_name = "HASH")]
    snapshot: Option<String>,
    /// Do not ask
    #[arg(long)]
    yes: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Decision {
    /// The work is done
    Completed,
    #[value(alias = "approve")]
    Approved,
    #[value(alias = "reject")]
    Rejected,
    /// Give the step back, to be done again
    #[value(alias = "return")]
    Returned,
    /// Go on without the action that has stopped the step
    #[value(alias = "skip")]
    Skipped,
    /// End the run as failed
    Failed,
}

impl Decision {
    fn name(self) -> String {
        self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
    }
}

impl Decide {
    pub(super) async fn run(mut self, mcp: &mut Mcp, connection: &Connection) -> anyhow::Result<()> {
        let (view, position) = find(mcp, &self.item).await?;
        let item = &view.work_items[position];
        let is_asked = !self.yes && is_interactive();
        let shows_item = is_asked || (item.candidate().is_some() && self.decision == Some(Decision::Completed));
        let may_approve = item.kind == "approve" && self.decision.map_or(is_asked, |it| it == Decision::Approved);
        let before = if shows_item || may_approve { context(mcp, &view.run.id).await } else { RunContext::default() };
        if shows_item {
            let journal = journal(mcp, &view.run.id).await;
            eprintln!("{}\n", item_text(&view, item, &before, &journal));
        }
        let allowed = if may_approve { allowed(mcp, item, &before).await? } else { None };
        if let Some(allowed) = &allowed {
            eprintln!("{}\n", allowed.to_text());
        }
        let decision = self.choose(item, is_asked)?;
        if let Some(allowed) = allowed.filter(|_| decision == Decision::Approved) {
            ensure!(allowed.too_large.is_none(), "the calls are too large to show, so you can only reject this");
            // It tells the server that the person has been shown all actions.
            mcp.profile = format!("{}, {ACTIONS_PROFILE}", mcp.profile);
        }
        if let Some(stopped) = item.stopped_call().filter(|_| decision == Decision::Returned) {
            let lines: Vec<_> = stopped.lines().map(line).collect();
            eprintln!("Returning the step makes this call anyway:\n  {}\n", lines.join("\n  "));
        }
        if matches!(decision, Decision::Returned | Decision::Rejected) {
            warn_of_repeats(connection, &view.run.id, &item.step_id).await;
        }
        self.refuse_unused_options(decision)?;
        let mut output = values(&item.output, &self.outputs)?;
        let candidate = item.candidate().filter(|_| decision == Decision::Completed && self.outputs.is_empty());
        if let Some(candidate) = candidate {
            output = self.accept(candidate);
        }
        if is_asked {
            self.ask_for_rest(decision, item, &mut output)?;
        }
        let effect = after_without_process(&item.step_id, &item.kind, &decision.name(), self.next.as_deref());
        confirm(&line(&format!("{effect}. Send it?")), self.yes)?;

        let mut arguments = Object::new();
        arguments.set("runId", view.run.id.as_str()).set("workItemId", item.id.as_str());
        arguments.set("snapshot", self.snapshot.as_ref().unwrap_or(&item.snapshot).as_str());
        arguments.set("decision", decision.name());
        if decision == Decision::Completed {
            arguments.set("output", output);
            arguments.set("evidence", self.evidence(mcp, &view.run.id, candidate).await?);
        }
        for (name, text) in
            [("note", &self.note), ("summary", &self.summary), ("next", &self.next), ("reason", &self.reason)]
        {
            if let Some(text) = text {
                arguments.set(name, text.as_str());
            }
        }
        let sent = if decision == Decision::Skipped {
            self.skip(mcp, connection, &view.run.id, item).await
        } else {
            mcp.change(Some(view.run.id.as_str()), "decide", arguments).await
        };
        let decided = match sent {
            Ok(decided) => decided,
            Err(error) => return Err(with_caller_and_assignee(error, mcp, item).await),
        };
        let context = context(mcp, &view.run.id).await;
        mcp.print(&decided, |view: &RunView| {
            let verb = if view.run.state == "ended" { "has" } else { "is" };
            println!("Sent. Run {} {verb} {}.", view.run.id, state_text(&view.run, &context));
        })
    }

    /// The protocol lacks this decision, so it goes to the administration API. Returns the run, as the tool does.
    async fn skip(
        &self,
        mcp: &Mcp,
        connection: &Connection,
        run: &str,
        item: &WorkItem,
    ) -> anyhow::Result<Box<RawValue>> {
        let request = SkipActionRequest {
            snapshot: self.snapshot.as_ref().unwrap_or(&item.snapshot).clone(),
            note: self.note.clone().unwrap_or_default(),
        };
        let path = format!("/work/{}/skip-action", item.id);
        let _: IgnoredAny = connection.open()?.send(Method::POST, &path, serde_json::to_string(&request)?).await?;
        get_run(mcp, run).await.context("the action is skipped, but the run cannot be read")
    }

    /// Takes all that the options do not correct from the work that a check was unsure about. Returns the output.
    fn accept(&mut self, candidate: &Record) -> Object {
        self.summary = self.summary.take().or_else(|| candidate.summary.clone());
        self.next = self.next.take().or_else(|| candidate.next.clone());
        // The agent's reason is none for another route.
        if self.next == candidate.next {
            self.reason = self.reason.take().or_else(|| candidate.reason.clone());
        }
        candidate.output.clone()
    }

    /// The tool never sees these without `completed`, so it could not refuse them.
    fn refuse_unused_options(&self, decision: Decision) -> anyhow::Result<()> {
        for (option, count) in [("output", self.outputs.len()), ("file", self.files.len()), ("link", self.links.len())]
        {
            ensure!(
                count == 0 || decision == Decision::Completed,
                "--{option} is possible only with completed; remove it"
            );
        }
        Ok(())
    }

    /// There is no default: a person or a script has to name the decision.
    fn choose(&self, item: &WorkItem, is_asked: bool) -> anyhow::Result<Decision> {
        let decisions = item.decisions();
        let possible = decisions.join(", ");
        if let Some(decision) = self.decision {
            let is_possible = decisions.contains(&decision.name());
            ensure!(is_possible, "{} is not possible here; choose one of {possible}", decision.name());
            return Ok(decision);
        }
        ensure!(is_asked, "set your decision: one of {possible}");
        let answer = ask(&format!("Your decision ({possible}):"))?;
        let decision = Decision::from_str(&answer, true).ok();
        let decision = decision.filter(|decision| decisions.contains(&decision.name()));
        decision.with_context(|| format!("{answer:?} is none of {possible}; nothing was changed"))
    }

    fn ask_for_rest(&mut self, decision: Decision, item: &WorkItem, output: &mut Object) -> anyhow::Result<()> {
        let answer = |text: String| Some(text).filter(|text| !text.is_empty());
        match decision {
            Decision::Completed => {
                ask_for_missing(&item.output, output)?;
                let asked = item.evidence.iter().flatten().filter(|_| item.candidate().is_none());
                for kind in asked {
                    if kind == "file" && self.files.is_empty() {
                        self.files.extend(answer(ask("File as evidence:")?).map(PathBuf::from));
                    } else if kind == "link" && self.links.is_empty() {
                        self.links.extend(answer(ask("URL or document number as evidence:")?));
                    }
                }
                if let Some(routes) = item.next.as_ref().filter(|_| self.next.is_none()) {
                    for route in routes {
                        eprintln!("  {}: {}", line(&route.to), line(route.when.as_deref().unwrap_or_default()));
                    }
                    self.next = answer(ask("Next step:")?);
                }
                if item.next.is_some() && self.reason.is_none() {
                    self.reason = answer(ask("Why:")?);
                }
            }
            Decision::Rejected | Decision::Returned | Decision::Skipped | Decision::Failed if self.note.is_none() => {
                self.note = answer(ask("Why:")?);
            }
            Decision::Approved | Decision::Rejected | Decision::Returned | Decision::Skipped | Decision::Failed => {}
        }
        Ok(())
    }

    async fn evidence(&self, mcp: &Mcp, run: &str, candidate: Option<&Record>) -> anyhow::Result<Vec<Value>> {
        let item = |kind: &str, reference: &str| {
            let mut item = Object::new();
            item.set("kind", kind).set("ref", reference);
            Value::from(item)
        };
        let kept = candidate.into_iter().flat_map(|candidate| &candidate.evidence);
        let mut evidence: Vec<_> = kept.map(|kept| item(&kept.kind, &kept.reference)).collect();
        evidence.extend(self.links.iter().map(|link| item("link", link)));
        for file in &self.files {
            evidence.push(item("file", &upload(mcp, run, file).await?));
        }
        Ok(evidence)
    }
}

/// The server's refusal of somebody who is not the assignee names neither.
async fn with_caller_and_assignee(error: anyhow::Error, mcp: &Mcp, item: &WorkItem) -> anyhow::Error {
    let Some(assignee) = item.assignee().filter(|_| error.to_string().contains("is assigned to decide it")) else {
        return error;
    };
    let caller = mcp.token.text(&mcp.http).await.ok().and_then(|token| name_in_token(&token));
    let caller = caller.map(|name| format!(" You are {}.", line(&name))).unwrap_or_default();
    anyhow!("{error}{caller} This item is for {}.", line(assignee))
}

/// Only for messages, since nothing is verified. `None` if the token is no JWT.
fn name_in_token(token: &str) -> Option<String> {
    let payload = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    let claims: serde_json::Value = serde_json::from_slice(&payload).ok()?;
    claims["email"].as_str().or(claims["sub"].as_str()).map(str::to_owned)
}
