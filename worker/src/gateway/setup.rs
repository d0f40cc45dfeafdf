//! `quorate gateway init` and `quorate gateway accept`, which write the files that an owner reviews.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, ensure};
use serde_json::json;

use super::accepted::{self, Accepted};
use crate::log::shorten;
use crate::tools::{Tool, Toolbox};

const PROCESS: &str = include_str!("PROCESS.template.md");
const CHANGE_CHARS: usize = 2000;

#[derive(clap::Args)]
struct ToolServers {
    /// JSON file whose `mcpServers` have your tools
    #[arg(long, value_name = "FILE")]
    mcp_config: PathBuf,
    /// PEM file with CAs to trust for HTTPS, besides those of the system
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
}

/// Accept the tools of mcp.json, and write a process that holds each write for a person
///
/// Starts or calls each tool server once. Review the files, and publish the folder with quorate process apply.
#[derive(clap::Args)]
pub struct GatewayInitArgs {
    #[command(flatten)]
    servers: ToolServers,
    /// Name of the process, and of its new folder
    #[arg(long, value_name = "NAME", default_value = "agent-calls")]
    name: String,
    /// The group that approves
    #[arg(long, value_name = "GROUP", default_value = "g_finance")]
    approvers: String,
    /// The identity id of the gateway. The default is that of an agent key with the name gateway
    #[arg(long, value_name = "ID", default_value = "key:gateway")]
    identity: String,
}

/// Show which tools of mcp.json are new or changed, and accept them
///
/// Writes the file beside it that ends with .lock.json. A gateway reads that file when it starts.
#[derive(clap::Args)]
pub struct GatewayAcceptArgs {
    #[command(flatten)]
    servers: ToolServers,
    /// Only show the changes
    #[arg(long)]
    dry_run: bool,
}

impl ToolServers {
    /// The accepted tools, and the present ones. Fails if a server is down, since its tools would be removed.
    async fn compare(&self) -> anyhow::Result<(Accepted, Accepted)> {
        let old = Accepted::read(&accepted::file_of(&self.mcp_config))?.unwrap_or_default();
        let toolbox = Toolbox::of_file(&self.mcp_config, self.ca_file.as_deref(), Vec::new())?;
        eprintln!("Asking the servers of {} for their tools.", self.mcp_config.display());
        let tools = Box::pin(toolbox.list(&toolbox.live)).await.map_err(|reason| anyhow!(reason))?;
        ensure!(!tools.is_empty(), "the servers of {} have no tools", self.mcp_config.display());
        let new = old.replaced_by(tools);
        Ok((old, new))
    }
}

/// A tool server chooses these texts, so they must not drive the terminal.
fn print(line: &str) {
    println!("{}", shorten(line, CHANGE_CHARS).replace(char::is_control, " "));
}

/// Returns the number of tools that differ.
fn print_changes(old: &Accepted, new: &Accepted) -> usize {
    let mut count = 0;
    for (name, tool) in &new.0 {
        let kind = if tool.says_it_reads() { "reads" } else { "may write" };
        let Some(before) = old.0.get(name) else {
            print(&format!("new      {} ({kind})", tool.path()));
            count += 1;
            continue;
        };
        let changes = accepted::changes(before, tool);
        if !changes.is_empty() {
            print(&format!("changed  {} ({kind})", tool.path()));
            count += 1;
        }
        for (part, was, is) in changes {
            print(&format!("  {part} was {was}"));
            print(&format!("  {part} is  {is}"));
        }
    }
    for (_, tool) in old.0.iter().filter(|(name, _)| !new.0.contains_key(*name)) {
        print(&format!("removed  {}", tool.path()));
        count += 1;
    }
    count
}

impl GatewayAcceptArgs {
    pub async fn run(self) -> anyhow::Result<()> {
        let (old, new) = self.servers.compare().await?;
        let file = accepted::file_of(&self.servers.mcp_config);
        if print_changes(&old, &new) == 0 {
            println!("{} has all tools as they are.", file.display());
        } else if self.dry_run {
            println!("Nothing was accepted. To accept these tools, leave out --dry-run.");
        } else {
            new.write(&file)?;
            println!("Wrote {}. Review it, and restart the gateways.", file.display());
            println!(
                "With --hold, a new tool that may write is refused until it has a rule in actions of the bindings."
            );
        }
        Ok(())
    }
}

impl GatewayInitArgs {
    pub async fn run(self) -> anyhow::Result<()> {
        let (name, config) = (&self.name, self.servers.mcp_config.display());
        let process = PROCESS.replace("{name}", name);
        let is_valid = agentprocess::Document::read(process.as_bytes()).is_ok_and(|read| read.process.name == *name);
        ensure!(is_valid, "--name must have 1 to 64 lower-case letters, digits and single hyphens");
        let folder = Path::new(name);
        ensure!(
            !folder.exists(),
            "{name} exists already; choose another --name, or accept changed tools with: quorate gateway accept --mcp-config {config}"
        );
        let (old, new) = self.servers.compare().await?;
        let writing: Vec<_> = new.0.values().filter(|tool| !tool.says_it_reads()).collect();
        print_changes(&old, &new);

        let lock_file = accepted::file_of(&self.servers.mcp_config);
        new.write(&lock_file)?;
        let write = || {
            std::fs::create_dir(folder)?;
            std::fs::write(folder.join("PROCESS.md"), &process)?;
            std::fs::write(folder.join("bindings.yaml"), self.bindings(&writing))
        };
        write().with_context(|| format!("cannot write the folder {name}"))?;
        println!("Wrote {}, {name}/PROCESS.md and {name}/bindings.yaml. Review them.", lock_file.display());
        let (writes, reads) = (writing.len(), new.0.len() - writing.len());
        println!(
            "Tools that pass as reads: {reads}. Tools whose calls wait for the group {}: {writes}.",
            self.approvers
        );
        println!("Next, to try it:\n  quorate dev --gateway {config} --hold {name}");
        Ok(())
    }

    /// JSON quotes each text for YAML, too.
    fn bindings(&self, writing: &[&Tool]) -> String {
        let (through, agent) = (json!(format!("through:{}", self.identity)), json!(format!("agent:{}", self.identity)));
        let mut text = format!(
            "roles:\n  approver: {}\n\n\
             access:\n  \
               # Only the gateway starts runs for agents, and does their steps.\n  \
               starters: [{through}]\n  \
               agents: {{ \"*\": [{agent}] }}\n  \
               # Everybody in the organization reads the calls and their results. To restrict that, add: readers: []\n\n\
             # The person for whom an agent acts cannot approve its calls.\n\
             four_eyes:\n  approve: {{ requester: true }}\n",
            json!(self.approvers)
        );
        if !writing.is_empty() {
            text.push_str(
                "\n# Each call of these tools needs the approval. A tool that may write and has no rule here is refused.\n\
                 # A call that has not begun within valid_for goes to the approvers again.\n\
                 # For a threshold, add: approval_if: { /amount: { above: 100 } }\n\
                 actions:\n",
            );
        }
        for tool in writing {
            // Writing to a string cannot fail.
            let _ = writeln!(text, "  {}: {{ valid_for: 1d }}", json!(tool.path()));
        }
        text
    }
}
