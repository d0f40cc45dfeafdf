//! `quorate auth`.

use std::io::Read;
use std::path::PathBuf;

use anyhow::Context;
use clap::{Args, Subcommand};
use quorate_http::auth::Authenticator;
use quorate_http::auth::explain::{Explanation, Identity};

use super::config::File;

/// Check access tokens against the settings of `quorate serve`.
#[derive(Args)]
pub(super) struct Auth {
    #[command(subcommand)]
    command: AuthCommand,
}

#[derive(Subcommand)]
enum AuthCommand {
    Explain(Explain),
}

/// Explain why the server accepts or refuses an access token
///
/// Shows the identity that the token gets, and for each rule that does not match, which claims differ. Fetches the keys of the
/// issuer as the server does. Never prints the token. Exits with status 1 if the server refuses the token.
///
///   quorate auth explain --config quorate.yaml --token-file token.txt
///   pbpaste | quorate auth explain --config quorate.yaml -
#[derive(Args)]
#[command(verbatim_doc_comment)]
struct Explain {
    /// The token, or `-` to read it from standard input. Other users of this machine can see arguments
    #[arg(required_unless_present = "token_file")]
    token: Option<String>,
    /// File with the token
    #[arg(long, value_name = "FILE", conflicts_with = "token")]
    token_file: Option<PathBuf>,
    #[command(flatten)]
    file: File,
    /// Print the explanation as JSON
    #[arg(long)]
    json: bool,
}

impl Auth {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        match self.command {
            AuthCommand::Explain(explain) => explain.run().await,
        }
    }
}

impl Explain {
    async fn run(self) -> anyhow::Result<()> {
        let authenticator = Authenticator::new(&self.file.read_auth()?).map_err(|errors| {
            for error in &errors {
                eprintln!("{error}");
            }
            anyhow::anyhow!("the auth settings cannot be used")
        })?;
        let token = quorate_model::input::token(&self.token()?);
        let explanation = authenticator.explain(&token).await;
        if self.json {
            println!("{}", serde_json::to_string(&explanation)?);
        } else {
            print(&explanation);
        }
        if explanation.accepted { Ok(()) } else { Err(anyhow::anyhow!("")) }
    }

    fn token(&self) -> anyhow::Result<String> {
        match (&self.token, &self.token_file) {
            (_, Some(file)) => super::connection::read_token(file),
            (Some(token), None) if token != "-" => Ok(token.clone()),
            (_, None) => {
                let mut token = String::new();
                std::io::stdin().read_to_string(&mut token).context("cannot read the token from standard input")?;
                Ok(token)
            }
        }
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
    let Identity { kind, organization, id, email, groups, operator, processes } = identity;
    let kind = if *operator { "operator" } else { kind };
    println!("accepted: {kind} {id:?} of {organization:?}");
    if let Some(email) = email {
        println!("  e-mail: {email}");
    }
    if !groups.is_empty() {
        println!("  groups: {groups:?}");
    }
    if let Some(processes) = processes {
        println!("  may work only on: {processes:?}");
    }
}
