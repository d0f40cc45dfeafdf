//! `quorate doctor`.

mod evaluator;
mod issuers;
mod messages;
mod public_url;
mod report;
mod secrets;
mod stores;

use std::io::Write as _;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use futures_util::future::LocalBoxFuture;
use futures_util::{StreamExt as _, stream};
use quorate_cli::client::connection::{read_authorities, read_token};
use quorate_model::outcome::{Outcome, SILENT_REPAIR};

use super::config::File;
use crate::config::Config;
use report::Report;
use secrets::Secrets;

/// Maximum number of checks that run at the same time.
const CONCURRENT_MAX: usize = 64;

/// Try every service in the settings of `quorate serve`
///
/// Tries the token issuers, mail, channels, the webhook, the evaluator, the stores and the public URL. Prints for each what
/// works, or the service's error and the likely repair. Run it on a node, as the server's user and with its environment.
/// Sends no message unless you ask for it. Exits with status 1 if a check fails.
///
///   quorate doctor --config quorate.yaml
///   quorate doctor --config quorate.yaml --send-mail you@example.com --token-file token.txt
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Doctor {
    #[command(flatten)]
    file: File,
    /// Send a test e-mail to this address
    #[arg(long, value_name = "ADDRESS")]
    send_mail: Option<lettre::Address>,
    /// Post a test message to every channel and to the webhook
    #[arg(long)]
    send_test: bool,
    /// File with an access token of any agent or person, for calls through the public URL
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// PEM file with the authorities to trust for the public URL, instead of those of the system
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
    /// Time limit of each check
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=3600))]
    timeout: u64,
    /// Print the results as JSON
    #[arg(long)]
    json: bool,
}

/// A check that has not run yet.
struct Check<'a> {
    service: String,
    name: &'static str,
    outcome: LocalBoxFuture<'a, Outcome>,
}

impl<'a> Check<'a> {
    fn new(service: &str, name: &'static str, outcome: impl Future<Output = Outcome> + 'a) -> Self {
        Self { service: service.to_owned(), name, outcome: Box::pin(outcome) }
    }

    /// Returns a check whose outcome is known without a call.
    fn known(service: &str, name: &'static str, outcome: Outcome) -> Self {
        Self::new(service, name, std::future::ready(outcome))
    }

    async fn run(self, limit: Duration) -> (String, &'static str, Outcome) {
        let outcome = tokio::time::timeout(limit, self.outcome).await;
        let repair = format!("{SILENT_REPAIR} If the service is only slow, raise --timeout.");
        let silent = |_| Outcome::failed(format!("no answer within {limit:?}"), repair);
        (self.service, self.name, outcome.unwrap_or_else(silent))
    }
}

impl Doctor {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let token = self.token_file.as_deref().map(read_token).transpose()?;
        let authorities = self.ca_file.as_deref().map(read_authorities).transpose()?;
        let loaded = self.file.load();
        let mut report = Report::new(Secrets::new(&loaded.settings, token.as_deref()), self.json);
        for warning in &loaded.warnings {
            eprintln!("warning: {warning}");
        }
        for error in &loaded.errors {
            let repair = "Correct the settings. No service is tried until they are valid.";
            report.add("settings", "values", Outcome::failed(error.to_string(), repair));
        }
        if let Some(config) = &loaded.config {
            report.add("settings", "values", Outcome::works("they are valid"));
            let limit = Duration::from_secs(self.timeout);
            let checks = self.checks(config, token.as_deref(), authorities.as_deref());
            let running = checks.into_iter().map(|check| check.run(limit));
            let mut finished = stream::iter(running).buffered(CONCURRENT_MAX);
            while let Some((service, name, outcome)) = finished.next().await {
                report.add(&service, name, outcome);
            }
        }
        if !report.finish() {
            // A return would wait for the threads that hang in a mount or in a DNS lookup.
            let _ = std::io::stdout().flush();
            std::process::exit(1);
        }
        Ok(())
    }

    fn checks<'a>(&'a self, config: &'a Config, token: Option<&'a str>, authorities: Option<&[u8]>) -> Vec<Check<'a>> {
        let mut checks = issuers::checks(config);
        checks.extend(messages::mail(config, self.send_mail.as_ref()));
        checks.extend(messages::channels(config, self.send_test));
        checks.extend(messages::webhook(config, self.send_test));
        checks.push(evaluator::check(config));
        checks.extend(stores::checks(config));
        if config.tracing.otlp_endpoint.is_some() {
            let reason = "only a running server sends spans; see quorate_trace_spans_total";
            checks.push(Check::known("trace collector", "export", Outcome::not_tried(reason)));
        }
        checks.extend(public_url::checks(config, token, authorities, Duration::from_secs(self.timeout)));
        checks
    }
}

fn environment(name: &str) -> Option<String> {
    std::env::var(name).ok()
}

/// An error with its causes. Some libraries repeat the cause in their own text, and others omit it.
fn with_causes(error: impl Into<anyhow::Error>) -> String {
    let error: anyhow::Error = error.into();
    error.chain().map(ToString::to_string).fold(String::new(), |text, cause| match text.as_str() {
        "" => cause,
        known if known.contains(&cause) => text,
        known => format!("{known}: {cause}"),
    })
}
