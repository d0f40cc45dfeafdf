//! `quorate audit reconcile`: compares the calls of a signed audit log with a statement of the other system.

pub(super) mod open_calls;
mod options;
mod report;
mod statements;

use std::path::PathBuf;

use anyhow::ensure;
use clap::Args;
use quorate_audit::reconcile::{ReconcileOptions, reconcile};
use quorate_model::sentence::quantity;

use super::signed_file::{TrustArgs, open};
use crate::client::Connection;
use options::{CallArgs, MatchArgs, StatementArgs};

#[derive(Args)]
pub(super) struct Reconcile {
    /// The output of `quorate audit log`
    log: PathBuf,
    /// Files from the bank or the shop: CSV, CAMT.053 or MT940. Add the previous statement, so that the calls between both are checked
    #[arg(required = true, value_name = "STATEMENT")]
    statements: Vec<PathBuf>,
    /// Also answer `happened` for each call of unknown outcome that the statements have booked. This needs the server. --json then prints only the answers
    #[arg(long)]
    settle: bool,
    /// Do not ask
    #[arg(long, requires = "settle")]
    yes: bool,
    #[command(flatten)]
    trust: TrustArgs,
    #[command(flatten)]
    calls: CallArgs,
    #[command(flatten)]
    reading: StatementArgs,
    #[command(flatten)]
    matching: MatchArgs,
}

impl Reconcile {
    pub(super) async fn run(self, connection: &Connection) -> anyhow::Result<()> {
        if !self.settle {
            connection.ignore_server();
        }
        // The statements come first, since their errors are the likely ones, and a long log takes time.
        let ledger = statements::read(&self.statements, &self.reading)?;
        let options = ReconcileOptions {
            trust: self.trust.read()?,
            calls: self.calls.into_options(),
            matching: self.matching.into_options(),
        };
        let report = reconcile(open(&self.log)?, ledger, &options)?;
        if !connection.json {
            report::print(&report);
        } else if !self.settle {
            println!("{}", serde_json::to_string(&report)?);
        }
        if self.settle {
            open_calls::reconcile_calls(&connection.open()?, &report, self.yes).await?;
        }
        ensure!(report.differences == 0, "found {}", quantity(report.differences as u64, "difference"));
        Ok(())
    }
}
