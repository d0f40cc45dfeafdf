//! `quorate work deputy`.

use clap::{ArgGroup, Args, Subcommand};
use quorate_model::admin::{AbsentPerson, AssignedTo, DeputyList, RemoveDeputyRequest, SetDeputyRequest};
use reqwest::Method;

use super::client::Client;
use super::reassign::named;
use super::terminal::{line, table};

/// Name a deputy, who gets the open and new work of a person during an absence
///
///   quorate work deputy set --to sam@example.com --since 2027-08-02 --until 2027-08-16
///   quorate work deputy set --person kim@example.com --to sam@example.com
///   quorate work deputy list
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Deputy {
    #[command(subcommand)]
    command: DeputyCommand,
}

#[derive(Subcommand)]
enum DeputyCommand {
    /// List your deputy, or all as an operator
    List,
    /// Name a deputy. This replaces an earlier one
    #[command(group(ArgGroup::new("target").required(true).args(["to", "to_group"])))]
    Set {
        /// The absent person (default: you). Only operators name others
        #[arg(long, value_name = "ADDRESS")]
        person: Option<String>,
        /// The person who gets the work
        #[arg(long, value_name = "ADDRESS")]
        to: Option<String>,
        /// The group that gets the work
        #[arg(long, value_name = "GROUP")]
        to_group: Option<String>,
        /// When the absence starts: a time, or a date for its start in UTC (default: now)
        #[arg(long, value_name = "TIME")]
        since: Option<String>,
        /// When the person is back (default: never)
        #[arg(long, value_name = "TIME")]
        until: Option<String>,
    },
    /// Remove a deputy. Work that the deputy has got stays there
    Remove {
        /// The person who is back (default: you)
        #[arg(long, value_name = "ADDRESS")]
        person: Option<String>,
    },
}

impl Deputy {
    pub(super) async fn run(self, client: &Client) -> anyhow::Result<()> {
        let (method, path, body) = match self.command {
            DeputyCommand::List => (Method::GET, "/deputies", String::new()),
            DeputyCommand::Set { person, to, to_group, since, until } => {
                let request =
                    SetDeputyRequest { person, deputy: AssignedTo { group: to_group, person: to }, since, until };
                (Method::PUT, "/deputies", serde_json::to_string(&request)?)
            }
            DeputyCommand::Remove { person } => {
                (Method::POST, "/deputies/remove", serde_json::to_string(&RemoveDeputyRequest { person })?)
            }
        };
        client.run(method, path, body, print_deputies).await
    }
}

fn print_deputies(list: &DeputyList) {
    let rows = list.items.iter().map(|AbsentPerson { person, absence }| {
        let until = absence.until.clone().unwrap_or_else(|| "no end".to_owned());
        [named(&list.people, person), absence.since.clone(), until, named(&list.people, absence.deputy.name())]
    });
    match rows.collect::<Vec<_>>().as_slice() {
        [] => println!("no deputies"),
        rows => println!("{}", table(["PERSON", "SINCE", "UNTIL", "DEPUTY"], rows)),
    }
    for warning in &list.warnings {
        println!("warning: {}", line(warning));
    }
}
