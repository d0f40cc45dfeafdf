//! The commands of `quorate runs` that give steps back to the agents.

use anyhow::{Context, bail, ensure};
use clap::{Args, Subcommand};
use quorate_model::admin::{
    EndClaimRequest, EndedClaim, EscalationGroup, EscalationGroups, ReturnGroupRequest, ReturnedGroup,
};
use quorate_model::routes;
use quorate_model::sentence::quantity;
use quorate_proto::RunId;
use quorate_service::operations::{Operations, who};

use crate::client::Client;
use crate::output::suggestion::suggest;
use crate::output::terminal::{complete_table, confirm, line, relative};

/// The number of steps per request, few enough to stay within its time limit on a busy cluster.
const STEPS_PER_REQUEST: usize = 500;

#[derive(Subcommand)]
pub(crate) enum GiveBack {
    /// List the escalated steps in groups with the same step and note
    #[command(after_help = who(Operations::escalation_groups))]
    Escalations,
    /// Return all steps of a group of escalations to the agents
    #[command(after_help = who(Operations::return_group))]
    Return(Return),
    /// End the claim of an agent that hangs or is gone, so that another one gets the step at once
    #[command(after_help = who(Operations::end_claim))]
    EndClaim(EndClaim),
}

#[derive(Args)]
pub(crate) struct Return {
    /// Id of the group, from `quorate runs escalations`
    group: String,
    /// What has changed. The agents get it, and the records of the runs show it
    #[arg(long, value_name = "TEXT", required_unless_present = "dry_run")]
    note: Option<String>,
    /// Return only the oldest N steps, for example to try a fix
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=10_000))]
    limit: Option<u16>,
    /// Only list the runs
    #[arg(long)]
    dry_run: bool,
    /// Do not ask
    #[arg(long)]
    yes: bool,
}

#[derive(Args)]
pub(crate) struct EndClaim {
    /// Id of the run
    run: String,
    /// Id of the step
    step: String,
    /// Why. The audit log and the run's record show it
    #[arg(long, value_name = "TEXT", required_unless_present = "dry_run")]
    reason: Option<String>,
    /// Only say who holds the step
    #[arg(long)]
    dry_run: bool,
    /// Do not ask
    #[arg(long)]
    yes: bool,
}

impl GiveBack {
    pub(crate) async fn run(self, client: &Client) -> anyhow::Result<()> {
        match self {
            Self::Escalations => client.run(routes::ListEscalationGroups {}, print_groups).await,
            Self::Return(command) => command.run(client).await,
            Self::EndClaim(command) => command.run(client).await,
        }
    }
}

fn print_groups(found: &EscalationGroups) {
    let row = |group: &EscalationGroup| {
        let EscalationGroup { id, process, step, note, count, first, .. } = group.clone();
        [id, count.to_string(), process, step, relative(&first), note]
    };
    match found.groups.iter().map(row).collect::<Vec<_>>().as_slice() {
        [] => println!("no step is escalated"),
        rows => {
            println!("{}", complete_table(["GROUP", "STEPS", "PROCESS", "STEP", "SINCE", "NOTE"], rows));
            for group in found.groups.iter().filter(|group| !group.tool_calls.is_empty()) {
                println!("The steps of {} have already called {}.", group.id, line(&group.called()));
            }
            for group in found.groups.iter().filter(|group| group.needs_own_decision) {
                println!("The steps of {} can cause a call, so each needs a decision of its own.", group.id);
            }
            println!("\nTo return a group to the agents: {}", suggest("runs return GROUP --note TEXT"));
        }
    }
    if found.has_more {
        println!("There are more. They show once these are solved.");
    }
}

pub(crate) fn run_id(text: &str) -> anyhow::Result<RunId> {
    text.parse().ok().with_context(|| format!("{text} is no id of a run; to see them: {}", suggest("runs list")))
}

fn steps(count: usize) -> String {
    quantity(count as u64, "step")
}

impl Return {
    async fn run(self, client: &Client) -> anyhow::Result<()> {
        let Self { group, note, limit, dry_run, yes } = self;
        let listed = client.send(routes::ListEscalationGroups {}).await?;
        let group = listed.groups.into_iter().find(|listed| listed.id == group).with_context(|| {
            format!("no open escalation is in the group {group}; to see the groups: {}", suggest("runs escalations"))
        })?;
        ensure!(
            !group.needs_own_decision,
            "a return of these steps can cause a call, so each needs a decision of its own; to see one: {}",
            suggest(format!("runs show {}", group.examples.first().map_or("RUN", String::as_str)))
        );
        let count = limit.map_or(group.count, |limit| group.count.min(limit.into()));
        let send = async |limit| -> anyhow::Result<ReturnedGroup> {
            // Steps that fail again meanwhile stay escalated.
            let (note, until) = (note.clone().unwrap_or_default(), Some(group.last.clone()));
            let body = ReturnGroupRequest { note, until, limit: Some(limit), dry_run };
            client.send(routes::ReturnGroup { group: group.id.clone(), body }).await
        };
        let mut cause = format!("{} of {}: “{}”", line(&group.step), line(&group.process), line(&group.note));
        if !group.tool_calls.is_empty() {
            cause = format!(
                "{cause}\nThey have called {}. Calls of tools without a rule are executed again. A return reconciles no unknown call: {}",
                line(&group.called()),
                suggest("runs calls")
            );
        }
        if dry_run {
            return client.print(&send(count).await?, |found| {
                println!("{cause}\n{}", found.returned.join("\n"));
                println!("Steps that would be returned: {}. Nothing was changed.", found.returned.len());
            });
        }
        confirm(&format!("{cause}\nReturn {} to the agents? They do the work again.", steps(count)), yes)?;
        let mut all = ReturnedGroup::default();
        loop {
            let part = send((count - all.returned.len()).min(STEPS_PER_REQUEST)).await?;
            let is_stalled = part.returned.is_empty();
            all.returned.extend(part.returned);
            all.failed.retain(|earlier| !all.returned.contains(&earlier.run));
            all.failed.retain(|earlier| part.failed.iter().all(|again| again.run != earlier.run));
            all.failed.extend(part.failed);
            all.has_more = part.has_more;
            if count > STEPS_PER_REQUEST {
                eprintln!("{} of {count} steps", all.returned.len());
            }
            if !all.has_more || is_stalled || all.returned.len() >= count {
                break;
            }
        }
        client.print(&all, |all| {
            for failed in &all.failed {
                println!("{}: {}", failed.run, line(&failed.error.message));
            }
            println!("Steps returned: {}", all.returned.len());
        })?;
        // A step that a person has decided meanwhile is not escalated either.
        let is_closed = |issues: &[String]| issues == ["run_ended"] || issues == ["not_open"];
        let is_complete = all.failed.iter().all(|failed| is_closed(&failed.error.issues))
            && (!all.has_more || (limit.is_some() && all.returned.len() >= count));
        if let Some(failed) = all.failed.iter().find(|failed| failed.error.issues == ["needs_decision"]) {
            let show = suggest(format!("runs show {}", failed.run));
            bail!("some steps must be decided one by one; to see the first question and who decides it: {show}");
        }
        ensure!(is_complete, "some steps may still be escalated; retry the command");
        if listed.has_more && limit.is_none() {
            eprintln!(
                "The list of escalations was cut, so the group may have more steps. To see them: {}",
                suggest("runs escalations")
            );
        }
        Ok(())
    }
}

impl EndClaim {
    async fn run(self, client: &Client) -> anyhow::Result<()> {
        let Self { run, step, reason, dry_run, yes } = self;
        let id = run_id(&run)?;
        let reason = reason.unwrap_or_default();
        let request = |holder, dry_run| routes::EndClaim {
            run: id.to_string(),
            body: EndClaimRequest { step: step.clone(), holder, reason: reason.clone(), dry_run },
        };
        let held = client.send(request(None, true)).await?;
        let holder = line(held.holder.as_deref().unwrap_or_default());
        if dry_run {
            return client.print(&held, |_| println!("{holder} holds step {step}. Nothing was changed."));
        }
        confirm(&format!("End the claim of {holder}? If it still works, the step's effects can happen twice."), yes)?;
        let print_result = |_: &EndedClaim| println!("The claim of {holder} has ended. Step {step} is ready again.");
        client.run(request(held.holder, false), print_result).await
    }
}
