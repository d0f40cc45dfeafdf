//! `quorate schedules`.

use anyhow::Context as _;
use clap::{Args, Subcommand};
use quorate_model::admin::{RunScheduleQuery, ScheduleList, ScheduleStatus, ScheduledRun};
use quorate_model::routes;
use quorate_service::operations::{Operations, who};

use crate::client::Connection;
use crate::output::terminal::{complete_table, line, table};

/// Show, pause and run the schedules in the bindings of a process
///
///   quorate schedules list month-end
///   quorate schedules show month-end monthly
///   quorate schedules run month-end monthly
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Schedules {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    command: SchedulesCommand,
}

#[derive(Subcommand)]
enum SchedulesCommand {
    /// List the schedules of a process
    #[command(after_help = who(Operations::list_schedules))]
    List {
        /// Name of the process
        process: String,
    },
    /// Show the next times and the history of a schedule
    #[command(after_help = who(Operations::list_schedules))]
    Show(Named),
    /// Start no runs until the schedule is resumed
    #[command(after_help = who(Operations::pause_schedule))]
    Pause(Named),
    /// Start runs again. The times during the pause start nothing
    #[command(after_help = who(Operations::pause_schedule))]
    Resume(Named),
    /// Start a run now, even if the schedule is paused or its last run is open
    #[command(after_help = who(Operations::run_schedule))]
    Run {
        #[command(flatten)]
        named: Named,
        /// Start the run of a time that was missed, such as 2027-03-31 or "2027-03-31 06:00", in the zone of the schedule
        #[arg(long, value_name = "TIME")]
        at: Option<String>,
    },
}

#[derive(Args)]
struct Named {
    /// Name of the process
    process: String,
    /// Name of the schedule
    schedule: String,
}

impl Schedules {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        let client = self.connection.open()?;
        match self.command {
            SchedulesCommand::List { process } => client.run(routes::ListSchedules { process }, print_list).await,
            SchedulesCommand::Show(Named { process, schedule }) => {
                let list = client.send(routes::ListSchedules { process: process.clone() }).await?;
                let found = list.items.iter().find(|item| item.name == schedule);
                let hint = || format!("no such schedule; list them with: quorate schedules list {process}");
                client.print(found.with_context(hint)?, print_details)
            }
            SchedulesCommand::Pause(Named { process, schedule }) => {
                client.run(routes::PauseSchedule { process, name: schedule }, print_state).await
            }
            SchedulesCommand::Resume(Named { process, schedule }) => {
                client.run(routes::ResumeSchedule { process, name: schedule }, print_state).await
            }
            SchedulesCommand::Run { named: Named { process, schedule }, at } => {
                let query = RunScheduleQuery { at };
                let print_run = |started: &ScheduledRun| println!("Started run {}", line(&started.run));
                client.run(routes::RunSchedule { process, name: schedule, query }, print_run).await
            }
        }
    }
}

fn print_list(list: &ScheduleList) {
    let rows = list.items.iter().map(|item| {
        let next = item.next.first().map_or("-", |time| time.local.as_str());
        [item.name.as_str(), item.state.as_str(), item.cron.as_str(), item.zone.as_str(), next].map(str::to_owned)
    });
    match rows.collect::<Vec<_>>().as_slice() {
        [] => println!("no schedules; add them to the bindings of the process"),
        rows => println!("{}", table(["SCHEDULE", "STATE", "CRON", "ZONE", "NEXT"], rows)),
    }
}

fn print_state(ScheduleStatus { name, state, description, zone, next, .. }: &ScheduleStatus) {
    println!("{}", line(&format!("{name}: {state}. {description} Time zone: {zone}.")));
    for time in next {
        println!("next: {}", line(&time.local));
    }
}

fn print_details(schedule: &ScheduleStatus) {
    print_state(schedule);
    let items = schedule.history.iter().cloned();
    let rows: Vec<_> =
        items.map(|item| [item.time.local, item.what, item.run.unwrap_or_default(), item.reason]).collect();
    if !rows.is_empty() {
        println!("\n{}", complete_table(["TIME", "WHAT", "RUN", "REASON"], &rows));
    }
}
