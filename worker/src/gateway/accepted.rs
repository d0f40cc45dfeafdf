//! The tools that an owner has accepted: the file `mcp.lock.json` beside `mcp.json`.
//!
//! Agents get only these definitions. So all replicas list the same tools, also while a tool server is down, and no server can put new
//! words into a prompt.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::exact;
use crate::tools::{Content, Tool};

/// Maximum length of a tool's name. Cursor allows 60 characters and others 64, with their own prefix.
const NAME_CHARS: usize = 48;
const HASH_CHARS: usize = 6;
const COPY_EXTENSION: &str = "quorate.json";
/// The parts of a definition that agents get.
const PARTS: [&str; 5] = ["name", "title", "description", "inputSchema", "annotations"];

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct File {
    tools: BTreeMap<String, Entry>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    instructions: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    content: BTreeMap<String, Content>,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    server: String,
    definition: Value,
}

#[derive(Default)]
pub struct AcceptedTools {
    /// The tools, by the name that agents use.
    pub tools: BTreeMap<String, Tool>,
    /// The instructions of each tool server, by its name.
    pub instructions: BTreeMap<String, String>,
    /// The prompts and resources of each tool server, by its name.
    pub content: BTreeMap<String, Content>,
    /// The name of each tool, by its `SERVER/TOOL`.
    names: BTreeMap<String, String>,
}

/// A file shares its accepted tools with its [copy](copy_of).
pub fn file_of(config: &Path) -> PathBuf {
    if is_copy(config) {
        config.with_extension("").with_extension("lock.json")
    } else {
        config.with_extension("lock.json")
    }
}

/// The gateway's own copy of a file that an assistant may use, too. It is in the same folder, which `${workspaceFolder}` names.
pub fn copy_of(config: &Path) -> PathBuf {
    if is_copy(config) { config.to_owned() } else { config.with_extension(COPY_EXTENSION) }
}

fn is_copy(config: &Path) -> bool {
    config.to_string_lossy().ends_with(&format!(".{COPY_EXTENSION}"))
}

fn parts(tool: &Tool) -> Value {
    let whole = json!(tool.definition);
    PARTS.into_iter().filter_map(|part| Some((part, whole.get(part)?.clone()))).collect()
}

/// The parts of a definition that differ, each with its old and its new value.
pub fn changes(old: &Tool, new: &Tool) -> Vec<(&'static str, Value, Value)> {
    let [old, new] = [old, new].map(|tool| exact::rounded(&parts(tool)));
    let changed = PARTS.into_iter().filter(|part| old[part] != new[part]);
    changed.map(|part| (part, old[part].clone(), new[part].clone())).collect()
}

impl AcceptedTools {
    fn new(
        tools: BTreeMap<String, Tool>,
        instructions: BTreeMap<String, String>,
        content: BTreeMap<String, Content>,
    ) -> Self {
        // If two tools have the same path, the first one gets it.
        let names = tools.iter().rev().map(|(name, tool)| (tool.path(), name.clone())).collect();
        Self { tools, instructions, content, names }
    }

    /// Leaves out all that other servers offer.
    pub fn of_servers(mut self, is_kept: impl Fn(&String) -> bool) -> Self {
        self.tools.retain(|_, tool| is_kept(&tool.server));
        self.instructions.retain(|server, _| is_kept(server));
        self.content.retain(|server, _| is_kept(server));
        Self::new(self.tools, self.instructions, self.content)
    }

    /// Reads the file of accepted tools, or returns `None` if it does not exist.
    pub fn read(file: &Path) -> anyhow::Result<Option<Self>> {
        let text = match crate::read_text(file) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            text => text.with_context(|| format!("cannot read {}", file.display()))?,
        };
        let invalid =
            || format!("{} is invalid; repair it, or delete it and run quorate gateway accept", file.display());
        Self::parse(&text).with_context(invalid).map(Some)
    }

    fn parse(text: &str) -> anyhow::Result<Self> {
        let file: File = exact::parse(text)?;
        let mut tools = BTreeMap::new();
        for (name, Entry { server, definition }) in file.tools {
            // No tool of the protocol or of the gateway has two underscores in a row.
            let is_valid = name.contains("__") && name.bytes().all(|c| c.is_ascii_alphanumeric() || b"_-".contains(&c));
            ensure!(is_valid, "{name}: a name has only letters, digits, _ and -, and two underscores in a row");
            let definition = serde_json::from_value(definition).with_context(|| name.clone())?;
            tools.insert(name, Tool { server, definition, destination: None });
        }
        Ok(Self::new(tools, file.instructions, file.content))
    }

    pub fn to_json(&self) -> anyhow::Result<String> {
        let entry = |tool: &Tool| Entry { server: tool.server.clone(), definition: parts(tool) };
        let tools = self.tools.iter().map(|(name, tool)| (name.clone(), entry(tool))).collect();
        let whole = File { tools, instructions: self.instructions.clone(), content: self.content.clone() };
        Ok(exact::unmark(&serde_json::to_string_pretty(&whole)?) + "\n")
    }

    /// Replaces the file in one step.
    pub fn write(&self, file: &Path) -> anyhow::Result<()> {
        let text = self.to_json()?;
        let new = file.with_extension("new");
        let written = std::fs::write(&new, text).and_then(|()| std::fs::rename(&new, file));
        written.with_context(|| format!("cannot write {}", file.display()))
    }

    /// The list with exactly these tools. Those that it has already keep their names.
    pub fn replaced_by(
        &self,
        tools: Vec<Tool>,
        instructions: BTreeMap<String, String>,
        content: BTreeMap<String, Content>,
    ) -> Self {
        let mut all = BTreeMap::new();
        for tool in tools {
            let known = self.names.get(&tool.path()).cloned();
            let is_taken = |name: &str| self.tools.contains_key(name) || all.contains_key(name);
            let name = known.unwrap_or_else(|| new_name(&tool, is_taken));
            all.insert(name, tool);
        }
        Self::new(all, instructions, content)
    }

    pub fn has_server(&self, server: &str) -> bool {
        self.tools.values().any(|tool| tool.server == server)
    }

    /// The server of `SERVER/TOOL`. Both names can contain a slash, so it is a guess for a tool that is no longer accepted.
    pub fn server_of<'a>(&'a self, path: &'a str) -> &'a str {
        self.by_path(path).map_or_else(|| path.split('/').next().unwrap_or(path), |tool| &tool.server)
    }

    pub fn by_path(&self, path: &str) -> Option<&Tool> {
        self.tools.get(self.names.get(path)?)
    }
}

fn new_name(tool: &Tool, is_taken: impl Fn(&str) -> bool) -> String {
    let mut name = tool.function_name();
    if name.len() <= NAME_CHARS && !is_taken(&name) {
        return name;
    }
    name.truncate(NAME_CHARS - HASH_CHARS - 2);
    format!("{name}__{}", &agentprocess::hex(&Sha256::digest(tool.path()))[..HASH_CHARS])
}
