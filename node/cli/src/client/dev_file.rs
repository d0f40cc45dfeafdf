//! `dev.json`: URLs and tokens of a running `quorate dev`, for commands, tools and tests. Readable by its owner only.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Context;
use quorate_http::auth::dev::write_private;
use serde::{Deserialize, Serialize};

pub const DEFAULT_DATA: &str = "./.quorate-dev";
pub const FILE: &str = "dev.json";
/// The operator among the identities in the file.
pub const OPERATOR: &str = "ops@example.com";

#[derive(Debug, Serialize, Deserialize)]
pub struct DevFile {
    pub mcp: Vec<String>,
    pub admin: Vec<String>,
    /// The URLs of the pages for people.
    #[serde(default)]
    pub web: Vec<String>,
    /// The MCP URL of the gateway, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gateway: Option<String>,
    pub organization: String,
    pub tokens: BTreeMap<String, String>,
}

/// Writes a JSON file that only its owner can read.
pub fn replace_private(path: &Path, content: &impl Serialize) -> anyhow::Result<()> {
    let written = write_private(path, &(serde_json::to_string_pretty(content)? + "\n"));
    written.and_then(|temporary| std::fs::rename(temporary, path)).with_context(|| path.display().to_string())
}

/// Whether `quorate dev` has written the file, now or earlier.
pub fn exists(data: &Path) -> bool {
    data.join(FILE).exists()
}

pub fn read(data: &Path) -> anyhow::Result<DevFile> {
    let path = data.join(FILE);
    let error = || {
        let hint = "is quorate dev running with this data folder? For another server: quorate login URL, or --server and --token-file";
        format!("cannot read {} ({hint})", path.display())
    };
    let text = std::fs::read(&path).with_context(error)?;
    serde_json::from_slice(&text).with_context(|| path.display().to_string())
}
