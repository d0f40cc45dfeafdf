//! Leaving out and correcting actions with `quorate work decide`.

use std::collections::BTreeSet;

use anyhow::{Context, anyhow, bail, ensure};
use clap::Args;
use quorate_model::admin::{ApproveSomeRequest, CorrectRequest};
use quorate_model::routes;
use quorate_model::sentence::list;
use quorate_model::view::allowed::corrected_value;
use quorate_model::view::instruction::in_utc;
use quorate_model::view::{Actions, RunView, WorkItem};
use quorate_proto::question::{Answer, Offer};

use super::proposal::Proposal;
use crate::client::Connection;
use crate::client::mcp::Mcp;
use crate::output::suggestion::suggest;
use crate::output::terminal::{ask, confirm, line};
use crate::runs::get_run;

/// Maximum number of correctable arguments that `work show` names.
const HINTS_MAX: usize = 5;

#[derive(Args)]
pub(super) struct AmendOptions {
    /// With approved: actions that are not executed, such as 2,4. Those that need their results are left out, too
    #[arg(long, value_name = "NUMBERS", value_delimiter = ',')]
    leave_out: Vec<u32>,
    /// With corrected: the number of the action, if several can be corrected
    #[arg(long, value_name = "NUMBER")]
    action: Option<u32>,
    /// With corrected: the argument and its new value, such as /amount=40.00. Money is in major units, such as euros
    #[arg(long, value_name = "POINTER=VALUE")]
    set: Option<String>,
}

enum Change {
    LeaveOut(ApproveSomeRequest),
    Correct(CorrectRequest),
}

/// A request to the administration API.
pub(super) struct Amendment {
    change: Change,
    /// The effect that the person is asked to confirm.
    effect: String,
}

impl Amendment {
    pub(super) async fn send(
        self,
        mcp: &Mcp,
        connection: &Connection,
        run: &str,
        item: &WorkItem,
        is_sure: bool,
    ) -> anyhow::Result<()> {
        let effect = line(&self.effect);
        confirm(&format!("{effect}. Send it?"), is_sure)?;
        let client = connection.open()?;
        match self.change {
            Change::LeaveOut(body) => client.send(routes::ApproveSome { item: item.id.clone(), body }).await?,
            Change::Correct(body) => client.send(routes::CorrectAction { item: item.id.clone(), body }).await?,
        };
        let view = get_run(mcp, run).await.context("your decision is recorded, but the run cannot be read")?;
        mcp.print(&view, |view: &RunView| {
            println!("Sent. {effect}.");
            if let Some(next) = view.work_items.iter().find(|next| next.step_id == item.step_id) {
                println!("To decide the new work item: {}", suggest(format!("work decide {}", next.id)));
            }
        })
    }
}

impl AmendOptions {
    pub(super) fn refuse_unused(&self, answer: Answer) -> anyhow::Result<()> {
        ensure!(
            self.leave_out.is_empty() || answer == Answer::Approve,
            "--leave-out is possible only with approved; remove it"
        );
        ensure!(
            (self.action.is_none() && self.set.is_none()) || answer == Answer::Correct,
            "--set and --action are possible only with corrected; correct first, and then decide the new work item"
        );
        Ok(())
    }

    pub(super) fn ask_for_correction(&mut self, actions: &Actions) -> anyhow::Result<()> {
        if self.action.or_else(|| only_correctable(actions)).is_none() {
            self.action =
                Some(ask("Number of the action:")?.parse().context("that is no number; nothing was changed")?);
        }
        if self.set.is_none() {
            self.set = Some(ask("Argument and new value, such as /amount=40.00:")?);
        }
        Ok(())
    }

    /// Builds the amendment, or returns `None` for a decision that changes no action.
    pub(super) fn request(
        &self,
        answer: Answer,
        proposal: Option<&Proposal>,
        snapshot: String,
        note: Option<String>,
    ) -> anyhow::Result<Option<Amendment>> {
        if answer != Answer::Correct && self.leave_out.is_empty() {
            return Ok(None);
        }
        let actions = &proposal.context("this work item has no actions to leave out or to correct")?.actions;
        let mut amendment = if answer == Answer::Correct {
            self.correction(actions, snapshot, note)?
        } else {
            let numbers: Vec<_> = self.with_dependants(actions)?.iter().map(u32::to_string).collect();
            let rest =
                if actions.returns_to.is_empty() { "You approve the others" } else { "You decide the others later" };
            Amendment {
                change: Change::LeaveOut(ApproveSomeRequest { snapshot, leave_out: self.leave_out.clone(), note }),
                effect: format!("Left out: {}. {rest}", list(&numbers)),
            }
        };
        if !actions.voids.is_empty() {
            amendment.effect = format!("{}. Approvals to be given again: {}", amendment.effect, list(&actions.voids));
        }
        Ok(Some(amendment))
    }

    fn correction(&self, actions: &Actions, snapshot: String, note: Option<String>) -> anyhow::Result<Amendment> {
        let given = self.set.as_deref().and_then(|given| given.split_once('='));
        let (name, typed) = given.context("corrected needs --set POINTER=VALUE, such as --set /amount=40.00")?;
        let action = self.action.or_else(|| only_correctable(actions));
        let action = action.context("several actions can be corrected; choose one with --action NUMBER")?;
        let pointer = format!("/{}", name.strip_prefix('/').unwrap_or(name));
        let value =
            corrected_value(actions, action, &pointer, typed, &in_utc).map_err(|why| anyhow!("--set: {why}"))?;
        Ok(Amendment {
            effect: format!("Action {action} gets {typed} as {pointer}. This approves nothing"),
            change: Change::Correct(CorrectRequest { snapshot, action, pointer, value, note }),
        })
    }

    /// Returns the actions to leave out, with all that depend on them. An action depends only on earlier ones.
    fn with_dependants(&self, actions: &Actions) -> anyhow::Result<BTreeSet<u32>> {
        let mut numbers: BTreeSet<_> = self.leave_out.iter().copied().collect();
        if let Some(unknown) = numbers.iter().find(|number| actions.actions.iter().all(|it| it.action != **number)) {
            bail!("--leave-out: this approval has no action {unknown}; choose from the numbers above");
        }
        for action in &actions.actions {
            if action.needs.iter().any(|needed| numbers.contains(needed)) {
                numbers.insert(action.action);
            }
        }
        Ok(numbers)
    }
}

fn only_correctable(actions: &Actions) -> Option<u32> {
    let mut correctable = actions.actions.iter().filter(|action| !action.correctable.is_empty());
    correctable.next().filter(|_| correctable.next().is_none()).map(|action| action.action)
}

/// A line for each way in which the reader can change the actions.
pub(super) fn hints(proposal: &Proposal, offer: &Offer) -> Vec<String> {
    let inputs = proposal.allowed.calls.iter().flat_map(|call| &call.arguments).filter_map(|row| row.input.as_ref());
    let inputs: BTreeSet<_> = inputs.map(|input| format!("{}=VALUE ({})", line(&input.pointer), input.help)).collect();
    let which = if only_correctable(&proposal.actions).is_some() { "" } else { " --action NUMBER" };
    let inputs = inputs.iter().filter(|_| offer.has(Answer::Correct)).take(HINTS_MAX);
    let mut lines: Vec<_> = inputs.map(|input| format!("To correct, decide: corrected{which} --set {input}")).collect();
    if offer.has(Answer::LeaveOut) {
        lines.push("To leave out actions, decide: approved --leave-out NUMBERS".to_owned());
    }
    lines
}
