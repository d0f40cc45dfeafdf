//! `quorate work decide`.

use std::path::PathBuf;

use agentprocess::json::{Object, Value};
use anyhow::{Context, anyhow, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clap::{Args, ValueEnum};
use quorate_model::admin::{ExecutedByHandRequest, SkipActionRequest};
use quorate_model::routes;
use quorate_model::sentence::{AWAITS_SECOND_PERSON, after_without_process};
use quorate_model::view::offer_of;
use quorate_model::view::{Record, RunView, WorkItem};
use quorate_proto::question::{Answer, Offer};
use quorate_proto::released_texts::ServerRefusal;
use serde_json::value::RawValue;

use super::amend::AmendOptions;
use super::find;
use super::proposal::{confirm_shown, proposal};
use crate::client::Connection;
use crate::client::fields::{FieldArgument, ask_for_missing, parse_value, values};
use crate::client::mcp::Mcp;
use crate::client::upload::upload;
use crate::output::terminal::{ask, confirm, is_interactive, line};
use crate::runs::get_run;
use crate::runs::reconcile::warn_of_repeats;
use crate::runs::story::journal;
use crate::runs::view::{context, item_text, state_text};

/// Decide a work item
///
/// At a terminal, it shows the item, asks for what is missing, and asks once more before it sends the decision. In a
/// script, pass everything as options, and add --yes. Before an approval or a return, it always prints each call that this allows.
#[derive(Args)]
pub(super) struct Decide {
    /// Id of the work item
    item: String,
    /// Your decision. The item says which are possible
    decision: Option<Decision>,
    /// Why. Required with rejected, returned, skipped and failed
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,
    #[command(flatten)]
    amend: AmendOptions,
    /// With made-by-hand: what identifies the action in the other system, such as the id of the payment
    #[arg(long, value_name = "TEXT")]
    reference: Option<String>,
    /// With completed: a result. Can be repeated
    #[arg(long = "output", value_name = "NAME=VALUE", value_parser = parse_value)]
    outputs: Vec<FieldArgument>,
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
    /// Change an argument of an action. This approves nothing: you get a new work item
    #[value(alias = "correct")]
    Corrected,
    /// Return the step, to be done again
    #[value(alias = "return")]
    Returned,
    /// Go on without the action that has stopped the step
    #[value(alias = "skip")]
    Skipped,
    /// You have executed the action that has stopped the step yourself. It counts in its limits
    #[value(alias = "made_by_hand")]
    #[value(name = "made-by-hand")]
    ExecutedByHand,
    /// End the run as failed
    Failed,
}

impl Decision {
    fn name(self) -> String {
        self.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned())
    }

    fn answer(self) -> Answer {
        match self {
            Self::Completed => Answer::Complete,
            Self::Approved => Answer::Approve,
            Self::Rejected => Answer::Reject,
            Self::Corrected => Answer::Correct,
            Self::Returned => Answer::Return,
            Self::Skipped => Answer::Skip,
            Self::ExecutedByHand => Answer::ExecutedByHand,
            Self::Failed => Answer::Fail,
        }
    }

    fn offered(offer: &Offer) -> Vec<String> {
        Self::value_variants().iter().filter(|it| offer.has(it.answer())).map(|it| it.name()).collect()
    }
}

/// The decisions that the reader has, and why she lacks the others.
pub(super) fn choices_text(offer: &Offer) -> String {
    let offered = Decision::offered(offer);
    if offered.is_empty() {
        return format!("You cannot decide this. {}", line(offer.refusal(Answer::Fail).unwrap_or_default()));
    }
    let mut lines = vec![format!("Your decisions: {}", offered.join(", "))];
    if offer.checks_again {
        lines.push("  returned: allows nothing, and has the limits check the call again.".to_owned());
    }
    for decision in Decision::value_variants() {
        if offer.needs_second_person(decision.answer()) {
            lines.push(format!("  {}: a second person must give it, too.", decision.name()));
        }
        lines.extend(offer.refusal(decision.answer()).map(|why| format!("  Not {}: {}", decision.name(), line(why))));
    }
    lines.join("\n")
}

impl Decide {
    pub(super) async fn run(mut self, mcp: &mut Mcp, connection: &Connection) -> anyhow::Result<()> {
        let (view, position) = find(mcp, &self.item).await?;
        let item = &view.work_items[position];
        let is_asked = !self.yes && is_interactive();
        let shows_item = is_asked || (item.candidate().is_some() && self.decision == Some(Decision::Completed));
        let before = context(mcp, &view.run.id).await;
        let offer = offer_of(item, &before.offers);
        let releasing = if offer.shows_calls { Decision::Returned } else { Decision::Approved };
        let needs_calls = self.decision.map_or(is_asked, |it| it == releasing || it == Decision::Corrected);
        let proposal =
            if needs_calls && offer.has(releasing.answer()) { proposal(mcp, item, &before).await? } else { None };
        let allowed = proposal.as_ref().map(|proposal| &proposal.allowed);
        if shows_item {
            let journal = journal(mcp, &view.run.id).await;
            eprintln!("{}\n", item_text(&view, item, &before, &journal, allowed));
        }
        if let Some(proposal) = &proposal {
            eprintln!("{}\n", proposal.text(&item.id, &offer));
        }
        let decision = match self.choose(&offer, is_asked) {
            Ok(decision) => decision,
            Err(error) => return Err(with_caller_and_assignee(error, mcp, item).await),
        };
        if let Some(allowed) = allowed.filter(|_| decision == releasing) {
            confirm_shown(mcp, allowed, is_asked)?;
            if self.note.is_some() {
                eprintln!("Your note changes no call.\n");
            }
        }
        if let Some(asked) = item.escalation.as_ref().filter(|_| offer.has_stopped_call() && decision == releasing) {
            let lines: Vec<_> = asked.note.lines().map(line).collect();
            eprintln!("Returning the step executes this call anyway:\n  {}\n", lines.join("\n  "));
        } else if offer.return_executes_calls() && decision == releasing {
            eprintln!("Returning the step lets the agents execute its open calls.\n");
        }
        if offer.checks_again && decision == releasing {
            eprintln!("Returning the step allows nothing. The call is executed only if its limits have room now.\n");
        }
        if matches!(decision, Decision::Returned | Decision::Rejected) {
            warn_of_repeats(connection, &view.run.id, &item.step_id).await;
        }
        self.refuse_unused_options(decision)?;
        let mut output = values(&item.output(), &self.outputs)?;
        let candidate = item.candidate().filter(|_| decision == Decision::Completed && self.outputs.is_empty());
        if let Some(candidate) = candidate {
            output = self.accept(candidate);
        }
        if is_asked {
            self.ask_for_rest(decision, item, &mut output)?;
        }
        if let Some(proposal) = proposal.as_ref().filter(|_| is_asked && decision == Decision::Corrected) {
            self.amend.ask_for_correction(&proposal.actions)?;
        }
        let snapshot = self.snapshot.as_ref().unwrap_or(&item.snapshot).clone();
        if let Some(amendment) =
            self.amend.request(decision.answer(), proposal.as_ref(), snapshot, self.note.clone())?
        {
            return amendment.send(mcp, connection, &view.run.id, item, self.yes).await;
        }
        let is_first_of_two = offer.needs_second_person(decision.answer());
        let act = if is_first_of_two { AWAITS_SECOND_PERSON } else { decision.answer().as_str() };
        let effect = after_without_process(&item.step_id, &item.kind, act, self.next.as_deref());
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
        let sent = if matches!(decision, Decision::Skipped | Decision::ExecutedByHand) {
            self.send_to_admin_api(mcp, connection, &view.run.id, item, decision).await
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
            if is_first_of_two {
                println!("The call is not executed until a second person allows it, too. She has a new work item.");
            }
        })
    }

    /// Sends a decision that the protocol lacks to the administration API. Returns the run, as the tool does.
    async fn send_to_admin_api(
        &self,
        mcp: &Mcp,
        connection: &Connection,
        run: &str,
        item: &WorkItem,
        decision: Decision,
    ) -> anyhow::Result<Box<RawValue>> {
        let snapshot = self.snapshot.as_ref().unwrap_or(&item.snapshot).clone();
        let item = item.id.clone();
        if decision == Decision::Skipped {
            let note = self.note.clone().unwrap_or_default();
            connection.open()?.send(routes::SkipAction { item, body: SkipActionRequest { snapshot, note } }).await?;
        } else {
            let reference =
                self.reference.clone().context("made-by-hand needs --reference, such as the id of the payment")?;
            let body = ExecutedByHandRequest { snapshot, reference };
            connection.open()?.send(routes::RecordExecutedByHand { item, body }).await?;
        }
        get_run(mcp, run).await.context("your decision is recorded, but the run cannot be read")
    }

    /// Takes all that the options do not correct from the work that a check was unsure about. Returns the output.
    fn accept(&mut self, candidate: &Record) -> Object {
        self.summary = self.summary.take().or_else(|| candidate.summary.clone());
        self.next = self.next.take().or_else(|| candidate.next.clone());
        // The agent's reason is none for another route.
        if self.next == candidate.next {
            self.reason = self.reason.take().or_else(|| candidate.reason.clone());
        }
        candidate.output()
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
        let is_by_hand = decision == Decision::ExecutedByHand;
        ensure!(self.reference.is_none() || is_by_hand, "--reference is possible only with made-by-hand; remove it");
        ensure!(self.note.is_none() || !is_by_hand, "made-by-hand takes no --note; use --reference");
        self.amend.refuse_unused(decision.answer())
    }

    /// Returns the chosen decision. There is no default: a person or a script has to name it.
    fn choose(&self, offer: &Offer, is_asked: bool) -> anyhow::Result<Decision> {
        let wanted = self.decision.and_then(|decision| offer.refusal(decision.answer()));
        if let Some(reason) = wanted.or(offer.refusal(Answer::Fail)) {
            bail!("{}", line(reason));
        }
        let decisions = Decision::offered(offer);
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
                ask_for_missing(&item.output(), output)?;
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
            Decision::ExecutedByHand if self.reference.is_none() => {
                self.reference = answer(ask("Reference, such as the id of the payment:")?);
            }
            Decision::Approved
            | Decision::Corrected
            | Decision::Rejected
            | Decision::Returned
            | Decision::Skipped
            | Decision::ExecutedByHand
            | Decision::Failed => {}
        }
        Ok(())
    }

    async fn evidence(&self, mcp: &Mcp, run: &str, candidate: Option<&Record>) -> anyhow::Result<Vec<Value>> {
        let item = |kind: &str, reference: &str| {
            let mut item = Object::new();
            item.set("kind", kind).set("ref", reference);
            Value::from(item)
        };
        let kept = candidate.into_iter().flat_map(Record::evidence);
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
    let Some(assignee) = item.assignee().filter(|_| ServerRefusal::NotAssignee.is_in(&error.to_string())) else {
        return error;
    };
    let caller = mcp.token.text(&mcp.http).await.ok().and_then(|token| name_in_token(&token));
    let caller = caller.map_or_default(|name| format!(" You are {}.", line(&name)));
    anyhow!("{error}{caller} This item is for {}.", line(assignee))
}

/// Returns the user's name from a JWT, or `None` for other tokens. Use it only in messages, since nothing is verified.
fn name_in_token(token: &str) -> Option<String> {
    let payload = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    let claims: serde_json::Value = serde_json::from_slice(&payload).ok()?;
    claims["email"].as_str().or(claims["sub"].as_str()).map(str::to_owned)
}
