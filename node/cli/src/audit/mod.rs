//! `quorate audit`.
#![expect(clippy::doc_markdown, reason = "the help shows these texts as they are")]

mod approvals;
mod reconcile;
mod signed_file;
mod verify;

use std::io::Write;
use std::time::Duration;

use agentprocess::hex;
use anyhow::{Context, bail};
use clap::{Args, Subcommand};
use quorate_audit::record::{SignatureLine, pem};
use quorate_model::admin::AuditQuery;
use quorate_model::routes;
use quorate_service::operations::{Operations, who};
use quorate_views::View;
use sha2::{Digest, Sha256};

pub(crate) use self::reconcile::open_calls::{compare_with_server, reconcile_calls};
use crate::client::{Client, Connection, Invalid};

const FOLLOW_INTERVAL: Duration = Duration::from_secs(2);

/// Export and check run records and the audit log, and reconcile bank statements
///
///   quorate audit export r_0a1b… > run.jsonl
///   quorate audit key > cluster.pem
///   quorate audit verify run.jsonl --key cluster.pem
///   quorate audit log --since 2026-01-01 > log.jsonl
///   quorate audit reconcile log.jsonl february.csv march.csv --key cluster.pem
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct Audit {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    command: AuditCommand,
}

#[derive(Subcommand)]
enum AuditCommand {
    /// Print the record of a run: its process, all changes, the submitted files, and a signature
    #[command(after_help = who(Operations::run_record))]
    Export {
        /// Id of the run
        run: String,
    },
    /// Check a record or an audit log without a server, and say what was checked. Exits with status 1 if anything was changed
    Verify(verify::Verify),
    /// Compare the calls in an audit log with statements of a bank or shop, without a server. Exits with status 1 if they differ
    Reconcile(Box<reconcile::Reconcile>),
    /// Print the public keys that sign records and audit logs
    #[command(after_help = who(Operations::audit_keys))]
    Key,
    /// Print what people and operators did, oldest first
    #[command(after_help = who(Operations::audit_log))]
    Log {
        /// Start at this time, such as 2026-01-31 or 2026-01-31T12:00:00Z
        #[arg(long, value_name = "TIME")]
        since: Option<String>,
        /// End at this time
        #[arg(long, value_name = "TIME", conflicts_with = "follow")]
        until: Option<String>,
        /// Wait for new entries, and print them, too. Exits with 1 if the clock was set back before the last entry
        #[arg(long)]
        follow: bool,
    },
}

impl Audit {
    pub(crate) async fn run(self) -> anyhow::Result<()> {
        // Not opened for `verify` and `reconcile`, which need no running server.
        let client = || self.connection.open();
        match self.command {
            AuditCommand::Export { run } => {
                client()?.download(routes::ExportRunRecord { run }, &mut std::io::stdout()).await
            }
            AuditCommand::Verify(verify) => {
                self.connection.ignore_server();
                verify.run(self.connection.json)
            }
            AuditCommand::Reconcile(reconcile) => reconcile.run(&self.connection).await,
            AuditCommand::Key => {
                client()?
                    .run(routes::ListAuditKeys {}, |keys| keys.keys.iter().for_each(|key| print!("{}", pem(key))))
                    .await
            }
            AuditCommand::Log { since, until, follow } => {
                let (client, mut out) = (client()?, LastLine { out: std::io::stdout(), line: Vec::new() });
                let query = AuditQuery { since, until, ..AuditQuery::default() };
                client.download(routes::ExportAuditLog { query }, &mut out).await?;
                // With `--json`, errors go to standard output, where they would corrupt the log.
                if follow { print_new_entries(&Client { json: false, ..client }, out).await } else { Ok(()) }
            }
        }
    }
}

/// Continues the log. Entries are printed once they have arrived completely, so that the chain stays intact.
async fn print_new_entries(client: &Client, mut out: LastLine<impl Write>) -> anyhow::Result<()> {
    loop {
        tokio::time::sleep(FOLLOW_INTERVAL).await;
        let last = SignatureLine::from_json_text(&out.line).context("the log has no signature")?;
        let next = last.next.context("the log has no signature")?;
        let (hash, mut entries) = (hex(&Sha256::digest(&out.line)), Vec::new());
        let query = AuditQuery { after: Some(next), prev: Some(hash), ..AuditQuery::default() };
        match client.download(routes::ExportAuditLog { query }, &mut entries).await {
            Ok(()) => out.write_all(&entries).and_then(|()| out.flush())?,
            // The server refuses a cursor in the future. A later retry would succeed, but skip all entries before the cursor.
            Err(error) if error.is::<Invalid>() => {
                bail!("cannot continue the log; run the command again with --since, and write to a new file")
            }
            Err(error) => eprintln!("quorate: {error:#}; trying again"),
        }
    }
}

/// Remembers the last line that was written.
struct LastLine<W> {
    out: W,
    line: Vec<u8>,
}

impl<W: Write> Write for LastLine<W> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let written = self.out.write(bytes)?;
        for part in bytes[..written].split_inclusive(|byte| *byte == b'\n') {
            if self.line.ends_with(b"\n") {
                self.line.clear();
            }
            self.line.extend_from_slice(part);
        }
        Ok(written)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.out.flush()
    }
}
