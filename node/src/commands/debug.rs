//! `quorate debug`.

use std::fs::File;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::Context;
use clap::{Args, Subcommand};
use flate2::Compression;
use flate2::write::GzEncoder;
use quorate_cli::client::request;
use quorate_cli::client::{Client, Connection};
use quorate_model::routes;
use quorate_model::routes::Request;
use quorate_service::operations::{Operations, who};
use serde_json::Value;

use crate::version::VERSION_AND_COMMIT;

/// Collect information for support
///
///   quorate debug bundle
///   quorate debug bundle --server URL --token-file FILE --output quorate-0.tar.gz
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Debug {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    command: DebugCommand,
}

#[derive(Subcommand)]
enum DebugCommand {
    /// Write the state of the cluster and of one node to a file
    ///
    /// The file has the status of all nodes and groups, and the settings, metrics and latest log lines of the node that is
    /// asked. It has no secrets and no data of runs, but the log can name people. Read it before you send it.
    #[command(after_help = who(Operations::diagnostics))]
    Bundle {
        /// The file to write
        #[arg(long, value_name = "FILE", default_value = "quorate-debug.tar.gz")]
        output: PathBuf,
    },
}

impl Debug {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let DebugCommand::Bundle { output } = self.command;
        self.connection.ignore_json("this command writes a file");
        let client = self.connection.open()?;
        let files = collect(&client).await;
        write(&output, &files).with_context(|| format!("cannot write {}", output.display()))?;
        println!("Wrote {}:", output.display());
        for (name, text) in files {
            println!("  {name:<20} {} bytes", text.len());
        }
        Ok(())
    }
}

/// The name and text of each file. A part that the server cannot deliver has the reason as its text.
async fn collect(client: &Client) -> Vec<(&'static str, String)> {
    let pretty = |value: &Value| format!("{value:#}\n");
    // The files keep the fields that only a newer server has.
    let fetch =
        async |request: anyhow::Result<Request>| Ok(pretty(&serde_json::from_str(&client.call(request?).await?)?));
    let or_reason =
        |result: anyhow::Result<String>| result.unwrap_or_else(|error| format!("not available: {error:#}\n"));
    let mut files = vec![("version.txt", format!("quorate {VERSION_AND_COMMIT} wrote this file\n"))];
    files.push(("cluster.json", or_reason(fetch(request(routes::ShowCluster {})).await)));
    files.push(("plan.json", or_reason(fetch(request(routes::ShowClusterPlan {})).await)));
    for (name, path) in [("ready.txt", "/readyz"), ("metrics.txt", "/metrics")] {
        files.push((name, or_reason(client.text(path).await)));
    }
    match client.send(routes::ShowDiagnostics {}).await {
        Ok(node) => {
            files.push((
                "node.json",
                pretty(
                    &serde_json::json!({ "version": node.version, "commit": node.commit, "settings": node.settings }),
                ),
            ));
            files.push(("log.txt", node.log.join("\n") + "\n"));
        }
        Err(error) => files.push(("node.json", or_reason(Err(error)))),
    }
    files
}

fn write(output: &Path, files: &[(&str, String)]) -> std::io::Result<()> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let file = File::options().write(true).create(true).truncate(true).mode(0o600).open(output)?;
    let mut archive = tar::Builder::new(GzEncoder::new(file, Compression::default()));
    for (name, text) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o600);
        header.set_mtime(now);
        archive.append_data(&mut header, format!("quorate-debug/{name}"), text.as_bytes())?;
    }
    archive.into_inner()?.finish()?.sync_all()
}
