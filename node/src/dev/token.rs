//! `quorate token`.

use std::path::PathBuf;
use std::time::Duration;

use agentprocess::time::Span;
use clap::Args;
use quorate_adapters::data_folder::private_folder;
use quorate_cli::client::dev_file::DEFAULT_DATA;
use quorate_cli::output::warn_of_ignored;
use quorate_http::auth::dev::{DevIdentity, DevIssuer, DevToken};

use super::{ORGANIZATION, devfile};

const DEFAULT_TTL: &str = "12h";

/// Print an access token for `quorate dev`
///
///   quorate token --agent screener
///   quorate token --human ada@example.com --groups finance,board
///   quorate token --human ops@example.com --operator --org other --ttl 30m
///   quorate token --auth > auth.yaml
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(crate) struct Token {
    /// Data folder of `quorate dev`
    #[arg(long, value_name = "DIR", default_value = DEFAULT_DATA)]
    data: PathBuf,
    #[command(flatten)]
    subject: Subject,
    /// Groups of the agent or human, separated by commas
    #[arg(long, value_name = "A,B", value_delimiter = ',')]
    groups: Vec<String>,
    /// Make the human an operator
    #[arg(long, conflicts_with = "agent")]
    operator: bool,
    /// Organization of the agent or human
    #[arg(long, value_name = "NAME", default_value = ORGANIZATION)]
    org: String,
    /// How long the token is valid: a number and m, h or d
    #[arg(long, value_name = "SPAN", default_value = DEFAULT_TTL, value_parser = parse_span)]
    ttl: Duration,
}

#[derive(Args)]
#[group(required = true, multiple = false)]
struct Subject {
    /// Token for an agent with this id
    #[arg(long, value_name = "ID")]
    agent: Option<String>,
    /// Token for a human with this e-mail address
    #[arg(long, value_name = "EMAIL", value_parser = parse_email)]
    human: Option<String>,
    /// Print the `auth` settings with which `quorate serve` accepts these tokens, for tests
    #[arg(long)]
    auth: bool,
}

impl Token {
    pub(crate) fn run(self) -> anyhow::Result<()> {
        if self.subject.auth {
            let options = [
                ("--groups", !self.groups.is_empty()),
                ("--operator", self.operator),
                ("--org", self.org != ORGANIZATION),
                ("--ttl", parse_span(DEFAULT_TTL) != Ok(self.ttl)),
            ];
            warn_of_ignored(&options, "--auth prints no token");
            private_folder(&self.data, devfile::LOCK)?;
            let auth = serde_json::json!({ "auth": DevIssuer::open(&self.data)?.settings });
            println!("{}", serde_json::to_string_pretty(&auth)?);
            return Ok(());
        }
        let who = match (self.subject.agent, self.subject.human) {
            (Some(id), _) => DevIdentity::Agent(id),
            (None, Some(email)) => DevIdentity::Human(email),
            (None, None) => anyhow::bail!("set --agent, --human or --auth"),
        };
        let token =
            DevToken { who, organization: self.org, groups: self.groups, operator: self.operator, ttl: self.ttl };
        let is_dev_folder = DevIssuer::exists(&self.data)?;
        anyhow::ensure!(
            is_dev_folder,
            "{} is not a data folder of quorate dev; set it with --data",
            self.data.display()
        );
        println!("{}", DevIssuer::open(&self.data)?.token(&token)?);
        Ok(())
    }
}

fn parse_email(text: &str) -> Result<String, String> {
    let parts = text.split_once('@').filter(|(name, domain)| !name.is_empty() && !domain.is_empty());
    parts.map(|_| text.to_owned()).ok_or_else(|| "must be an e-mail address, such as ada@example.com".to_owned())
}

fn parse_span(text: &str) -> Result<Duration, String> {
    let span = Span::parse(text).filter(|span| span.0 > 0);
    span.map(|span| Duration::from_millis(span.0))
        .ok_or_else(|| "must be a number and m, h or d, such as 12h".to_owned())
}
