//! `quorate auth`.

use std::io::Read;

use anyhow::Context;
use clap::{ArgGroup, Args, Subcommand};
use quorate_cli::client::connection::Connection;
use quorate_cli::output::terminal::{line, table};
use quorate_http::auth::explain::{Explanation, Identity};
use quorate_model::admin::{AccessQuery, EndSessionsRequest, EndedSessions, Rights, RightsQuery};
use quorate_model::routes;
use quorate_model::spreadsheet::{csv_cell, csv_rows};
use quorate_service::operations::{Operations, who};

use super::config::File;

/// Explain access tokens, review rights, and end sessions.
#[derive(Args)]
pub(super) struct Auth {
    #[command(subcommand)]
    command: AuthCommand,
}

#[derive(Subcommand)]
enum AuthCommand {
    Explain(Explain),
    /// List who reads a run, or what a person may do in all processes
    #[command(after_help = who(Operations::review_access))]
    Review(Review),
    /// Sign a person out of the web UI in all browsers. Block the account at your identity provider first
    #[command(after_help = who(Operations::end_sessions))]
    EndSessions {
        /// E-mail address or identity id
        person: String,
        #[command(flatten)]
        connection: Connection,
    },
}

#[derive(Args)]
#[command(group(ArgGroup::new("subject").args(["run", "person"]).required(true)))]
struct Review {
    /// List the readers of this run
    #[arg(long, value_name = "RUN")]
    run: Option<String>,
    /// List the rights of this person: an e-mail address or an identity id
    #[arg(long, value_name = "ADDRESS")]
    person: Option<String>,
    /// Print CSV, for a spreadsheet
    #[arg(long, conflicts_with = "json")]
    csv: bool,
    #[command(flatten)]
    connection: Connection,
}

/// Explain why the server accepts or refuses an access token, or what somebody may do
///
/// Shows the identity that the token gets, and for each rule that does not match, which claims differ. Fetches the keys of the
/// issuer as the server does. Never prints the token. Exits with status 1 if the server refuses the token.
///
///   quorate auth explain --config quorate.yaml --token-file token.txt
///   pbpaste | quorate auth explain --config quorate.yaml -
///
/// With --process or --run, it asks a running server instead, and lists each right with its reason.
///
///   quorate auth explain --process leave
///   quorate auth explain --run RUN --person sam@example.com
#[derive(Args)]
#[command(verbatim_doc_comment)]
#[command(group(ArgGroup::new("target").args(["process", "run"])))]
#[command(group(ArgGroup::new("other").args(["person", "agent"]).requires("target")))]
struct Explain {
    /// The token, or `-` to read it from standard input. Other users of this machine can see arguments
    #[arg(required_unless_present_any = ["token_file", "process", "run"], conflicts_with_all = ["token_file", "process", "run"])]
    token: Option<String>,
    #[command(flatten)]
    file: File,
    /// Explain the rights for this process
    #[arg(long, value_name = "NAME")]
    process: Option<String>,
    /// Explain the rights for this run and its open steps
    #[arg(long, value_name = "RUN")]
    run: Option<String>,
    /// The rights of this person instead of yours: an e-mail address or an identity id. For operators and auditors
    #[arg(long, value_name = "ADDRESS")]
    person: Option<String>,
    /// The same for an agent
    #[arg(long, value_name = "ID")]
    agent: Option<String>,
    /// The groups of that person or agent (default: those of the person's last sign-in)
    #[arg(long, value_name = "A,B", requires = "other")]
    groups: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

impl Auth {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        match self.command {
            AuthCommand::Explain(explain) => explain.run().await,
            AuthCommand::Review(review) => review.run().await,
            AuthCommand::EndSessions { person, connection } => {
                let body = EndSessionsRequest { person };
                let print = |ended: &EndedSessions| println!("The sessions of {} have ended.", line(&ended.person));
                connection.open()?.run(routes::EndSessions { body }, print).await
            }
        }
    }
}

impl Review {
    async fn run(self) -> anyhow::Result<()> {
        let query = AccessQuery { run: self.run, person: self.person };
        let client = self.connection.open()?;
        client.print(&client.send(routes::ReviewAccess { query }).await?, |review| {
            let rows = review.items.iter().map(|it| [&it.who, &it.process, &it.action, &it.reason].map(String::clone));
            if self.csv {
                print!("{}", csv_rows([["who", "process", "action", "reason"]]));
                print!("{}", csv_rows(rows.map(|row| row.map(|text| csv_cell(&text)))));
            } else {
                println!("{}", table(["WHO", "PROCESS", "MAY", "REASON"], &rows.collect::<Vec<_>>()));
            }
            for note in &review.notes {
                eprintln!("note: {}", line(note));
            }
        })
    }
}

impl Explain {
    async fn run(self) -> anyhow::Result<()> {
        if self.process.is_some() || self.run.is_some() {
            return self.explain_rights().await;
        }
        let auth = self.file.read_auth()?;
        anyhow::ensure!(
            self.file.path().is_some() || !auth.issuers.is_empty(),
            "there are no settings to check the token with; add --config FILE, or ask a server with --process NAME or --run RUN"
        );
        let authenticator = super::config::authenticator(&auth)?;
        let token = quorate_model::input::token(&self.token()?);
        let explanation = authenticator.explain(&token).await;
        if self.connection.json {
            println!("{}", serde_json::to_string(&explanation)?);
        } else {
            print(&explanation);
        }
        if explanation.accepted { Ok(()) } else { Err(anyhow::anyhow!("")) }
    }

    async fn explain_rights(self) -> anyhow::Result<()> {
        let Self { process, run, person, agent, groups, connection, .. } = self;
        let query = RightsQuery { process, run, person, agent, groups };
        connection.open()?.run(routes::ExplainRights { query }, print_rights).await
    }

    fn token(&self) -> anyhow::Result<String> {
        match (&self.token, &self.connection.token_file) {
            (_, Some(file)) => quorate_cli::client::connection::read_token(file),
            (Some(token), None) if token != "-" => Ok(token.clone()),
            (_, None) => {
                let mut token = String::new();
                std::io::stdin().read_to_string(&mut token).context("cannot read the token from standard input")?;
                Ok(token)
            }
        }
    }
}

fn print_rights(Rights { who, groups, process, rights, notes }: &Rights) {
    let groups = if groups.is_empty() { "no groups".to_owned() } else { groups.join(", ") };
    println!("{}", line(&format!("Rights of {who} ({groups}) in {process}:")));
    for right in rights {
        let action = format!("{} {}", right.action, right.step.as_deref().unwrap_or_default());
        println!("  {:<3}  {:<20} {}", if right.allowed { "yes" } else { "no" }, line(&action), line(&right.reason));
    }
    for note in notes {
        println!("note: {}", line(note));
    }
}

fn print(explanation: &Explanation) {
    let Explanation { refusal, checks, rules, identity, notes, .. } = explanation;
    for check in checks {
        let outcome = if check.passed { "ok" } else { "FAILED" };
        println!("{:<14} {outcome:<7} {}", check.name, check.detail);
    }
    for rule in rules {
        println!("rule {:?} {}", rule.rule, if rule.matches { "matches" } else { "does not match:" });
        for unmet in &rule.unmet {
            println!("  {} is {}, but must be {}", unmet.claim, unmet.found, unmet.expected);
        }
    }
    for note in notes {
        println!("note: {note}");
    }
    match (identity, refusal) {
        (Some(identity), _) => print_identity(identity),
        (None, refusal) => println!("refused: {}", refusal.as_deref().unwrap_or_default()),
    }
}

fn print_identity(identity: &Identity) {
    let Identity { kind, organization, id, email, groups, operator, processes, grants } = identity;
    let kind = if *operator { "operator" } else { kind };
    println!("accepted: {kind} {id:?} of {organization:?}");
    if let Some(email) = email {
        println!("  e-mail: {email}");
    }
    if !groups.is_empty() {
        println!("  groups: {groups:?}");
    }
    for grant in grants {
        println!("  {grant}");
    }
    if let Some(processes) = processes {
        println!("  may work only on: {processes:?}");
    }
}
