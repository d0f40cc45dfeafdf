//! `quorate gateway init` and `quorate gateway accept`, which write the files that an owner reviews.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, ensure};
use futures_util::future::join_all;

use super::accepted::{self, AcceptedTools};
use super::folder::{DEFAULT_NAME, FolderArgs, rule_of_new_tool, with_rules};
use super::review::{likely_secrets, print, print_changes};
use crate::child::Children;
use crate::tools::{Connection, Content, Tool, Toolbox};

/// Maximum number of prompts, resources and templates of one server. An owner has to review them.
const CONTENT_MAX: usize = 1000;

#[derive(clap::Args)]
struct ToolServers {
    /// JSON file whose `mcpServers` have your tools
    #[arg(long, value_name = "FILE")]
    mcp_config: PathBuf,
    /// PEM file with CAs to trust for HTTPS, besides those of the system
    #[arg(long, value_name = "FILE")]
    ca_file: Option<PathBuf>,
}

/// Accept the tools of mcp.json, and write a process in which each write waits for approval
///
/// Starts or calls each tool server once. Review the files, and publish the folder with quorate process apply.
#[derive(clap::Args)]
pub struct GatewayInitArgs {
    #[command(flatten)]
    servers: ToolServers,
    #[command(flatten)]
    folder: FolderArgs,
}

/// Show which tools of mcp.json are new or changed, and accept them
///
/// Writes the file beside it that ends with .lock.json. A gateway reads that file when it starts. Each new tool that may write gets
/// a rule in the folder of quorate gateway init.
#[derive(clap::Args)]
pub struct GatewayAcceptArgs {
    #[command(flatten)]
    servers: ToolServers,
    /// The folder that quorate gateway init has written
    #[arg(long, value_name = "FOLDER", default_value = DEFAULT_NAME)]
    hold: PathBuf,
    /// Only show the changes
    #[arg(long)]
    dry_run: bool,
}

/// What one server offers now.
struct Offer {
    tools: Vec<Tool>,
    instructions: Option<String>,
    content: anyhow::Result<Content>,
    may_keep_state: bool,
}

async fn content_of(connection: &Connection) -> anyhow::Result<Content> {
    let content = connection.content().await?;
    ensure!(content.count() <= CONTENT_MAX, "it lists more than {CONTENT_MAX}");
    Ok(content)
}

async fn ask(toolbox: &Toolbox, name: &str, children: &Children) -> anyhow::Result<Offer> {
    let server = toolbox.server(name)?.context("the file no longer has it")?;
    let (connection, tools) = server.connect(children).await.map_err(|error| anyhow!(server.explain(&error)))?;
    let content = content_of(&connection).await;
    Ok(Offer { tools, content, instructions: connection.instructions(), may_keep_state: server.may_keep_state() })
}

impl ToolServers {
    /// The accepted tools, and the present ones. Fails if a server with accepted tools does not work, since those would be removed.
    async fn compare(&self) -> anyhow::Result<(AcceptedTools, AcceptedTools)> {
        let old = AcceptedTools::read(&accepted::file_of(&self.mcp_config))?.unwrap_or_default();
        let toolbox = Toolbox::of_file(&self.mcp_config, self.ca_file.as_deref(), Vec::new())?;
        eprintln!("Asking the servers of {} for their tools.", self.mcp_config.display());
        let names = toolbox.server_names()?;
        let children = Children::for_check("--mcp-config");
        let offers = join_all(names.iter().map(|name| ask(&toolbox, name, &children))).await;
        children.wait().await;

        let mut left_out = toolbox.left_out();
        let mut tools = Vec::new();
        let mut instructions = BTreeMap::new();
        let mut content = BTreeMap::new();
        for (name, offer) in names.into_iter().zip(offers) {
            match offer {
                Ok(offer) => {
                    if offer.may_keep_state && !old.has_server(&name) {
                        print(&format!(
                            "Each agent gets its own session with {name}, and a restart ends its pending calls. If it keeps nothing \
                             in a session, add \"stateless\": true to its entry."
                        ));
                    }
                    match offer.content {
                        Ok(listed) if listed.count() == 0 || offer.tools.is_empty() => (),
                        Ok(listed) => _ = content.insert(name.clone(), listed),
                        Err(error) => print(&format!("left out the prompts and resources of {name}: {error:#}")),
                    }
                    instructions
                        .extend(offer.instructions.filter(|_| !offer.tools.is_empty()).map(|text| (name, text)));
                    tools.extend(offer.tools);
                }
                Err(error) => _ = left_out.insert(name, format!("{error:#}")),
            }
        }
        for (name, reason) in left_out {
            ensure!(!old.has_server(&name), "tool server {name}: {reason}; repair it, or disable it in --mcp-config");
            print(&format!("left out {name}: {reason}"));
        }
        ensure!(!tools.is_empty(), "no server of {} works and has tools", self.mcp_config.display());
        let new = old.replaced_by(tools, instructions, content);
        Ok((old, new))
    }
}

/// The user is about to replace the servers in her assistant's file with the gateway. Returns the file for the gateway.
fn copy_config(config: &Path) -> anyhow::Result<PathBuf> {
    let copy = accepted::copy_of(config);
    // An earlier copy can be the only list of the servers by now.
    if copy.exists() {
        let is_same = std::fs::read(&copy)? == std::fs::read(config)?;
        return Ok(if is_same { copy } else { config.to_owned() });
    }
    std::fs::copy(config, &copy).with_context(|| format!("cannot write {}", copy.display()))?;
    println!(
        "Copied {} to {}, with any credentials in it. Give the gateway this copy, so that your agent's file can change.",
        config.display(),
        copy.display()
    );
    Ok(copy)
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
            self.add_rules(&old, &new)?;
        }
        Ok(())
    }

    /// Gives a rule to each tool that has begun to need one, so that its calls wait like those of `init`.
    fn add_rules(&self, old: &AcceptedTools, new: &AcceptedTools) -> anyhow::Result<()> {
        let file = self.hold.join("bindings.yaml");
        let bindings = crate::read_text(&file).ok();
        let has_rule = |tool: &Tool| {
            let keys = [format!("{}:", tool.path()), format!("{}\":", tool.path())];
            bindings.as_ref().is_some_and(|text| keys.iter().any(|key| text.contains(key)))
        };
        let needs_rule = |tool: &&Tool| {
            !tool.only_reads() && old.by_path(&tool.path()).is_none_or(Tool::only_reads) && !has_rule(tool)
        };
        let lines: String = new.tools.values().filter(needs_rule).map(rule_of_new_tool).collect();
        if lines.is_empty() {
            return Ok(());
        }
        if let Some(text) = bindings.and_then(|text| with_rules(&text, &lines)) {
            std::fs::write(&file, text).with_context(|| format!("cannot write {}", file.display()))?;
            println!(
                "Added these rules to {}. Review them, and apply the folder. Until then, their calls are refused:",
                file.display()
            );
        } else {
            println!(
                "The calls of these tools are refused until they have a rule in actions of the bindings, such as:"
            );
        }
        lines.lines().for_each(print);
        Ok(())
    }
}

impl GatewayInitArgs {
    pub async fn run(mut self) -> anyhow::Result<()> {
        self.folder.ask_for_agents()?;
        let (name, config) = (&self.folder.name, self.servers.mcp_config.display());
        let process = self.folder.process();
        let is_valid = agentprocess::Document::read(process.as_bytes()).is_ok_and(|read| read.process.name == *name);
        ensure!(is_valid, "--name must have 1 to 64 lower-case letters, digits and single hyphens");
        let folder = Path::new(name);
        ensure!(
            !folder.exists(),
            "{name} exists already; choose another --name, or accept changed tools with: quorate gateway accept --mcp-config {config}"
        );
        let (old, new) = self.servers.compare().await?;
        let writing: Vec<_> = new.tools.values().filter(|tool| !tool.only_reads()).collect();
        print_changes(&old, &new);
        self.folder.check(&writing)?;

        let lock_file = accepted::file_of(&self.servers.mcp_config);
        new.write(&lock_file)?;
        let write = || {
            std::fs::create_dir(folder)?;
            std::fs::write(folder.join("PROCESS.md"), &process)?;
            std::fs::write(folder.join("bindings.yaml"), self.folder.bindings(&writing))
        };
        write().with_context(|| format!("cannot write the folder {name}"))?;
        println!("Wrote {}, {name}/PROCESS.md and {name}/bindings.yaml. Review them.", lock_file.display());
        let (writes, reads) = (writing.len(), new.tools.len() - writing.len());
        println!(
            "Read-only tools, according to their servers: {reads}. Tools whose calls wait for the group {}: {writes}.",
            self.folder.groups().join(" or ")
        );
        for tool in &writing {
            for pointer in likely_secrets(&tool.definition.input_schema) {
                print(&format!("Approvers do not see {pointer} of {}, since its name suggests a secret.", tool.path()));
            }
        }
        let config = copy_config(&self.servers.mcp_config)?;
        if self.folder.fits_dev_server() {
            let config = config.display();
            println!("Next, to try it:\n  quorate dev --gateway {config} --hold {name} --data ~/.quorate-dev");
        } else {
            println!("Next, once your server runs:\n  quorate process apply {name}");
        }
        Ok(())
    }
}
