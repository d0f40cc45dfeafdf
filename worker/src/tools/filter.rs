//! The lists with which `mcp.json` permits or forbids the tools of a server.

use anyhow::{Context, ensure};
use serde_json::{Map, Value};

/// The settings that list the allowed tools. Each editor has its own name for it.
const ONLY_KEYS: [&str; 5] = ["tools", "includeTools", "allowedTools", "enabledTools", "enabled_tools"];
const NEVER_KEYS: [&str; 5] = ["disabledTools", "excludeTools", "disallowedTools", "blockedTools", "disabled_tools"];

#[derive(Default, PartialEq)]
pub struct ToolFilter {
    /// A tool must be in each of these lists.
    only: Vec<Vec<String>>,
    /// The patterns of tools that are never allowed, each with the setting that has it.
    never: Vec<(&'static str, String)>,
}

impl ToolFilter {
    /// Removes its keys from the entry of a server.
    pub fn take(entry: &mut Map<String, Value>) -> anyhow::Result<Self> {
        let mut take = |key: &str| {
            let list = entry.remove(key).map(serde_json::from_value::<Vec<String>>).transpose();
            list.ok().with_context(|| format!("{key} must be a list of tool names"))
        };
        let mut filter = Self::default();
        for key in ONLY_KEYS {
            filter.only.extend(take(key)?);
        }
        for key in NEVER_KEYS {
            filter.never.extend(take(key)?.into_iter().flatten().map(|pattern| (key, pattern)));
        }
        Ok(filter)
    }

    pub fn permits(&self, tool: &str) -> bool {
        self.only.iter().all(|list| list.iter().any(|pattern| matches(pattern, tool)))
            && !self.never.iter().any(|(_, pattern)| matches(pattern, tool))
    }

    /// A misspelt or renamed tool, or a pattern in another syntax, would leave a forbidden tool open.
    pub fn check(&self, offered: &[String]) -> anyhow::Result<()> {
        for (key, pattern) in &self.never {
            ensure!(
                offered.iter().any(|tool| matches(pattern, tool)),
                "{key} has {pattern}, but there is no such tool; correct or remove it. The tools are {}",
                offered.join(", ")
            );
        }
        Ok(())
    }
}

/// Whether a name matches a pattern, in which `*` stands for any text.
pub fn matches(pattern: &str, name: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == name };
    let (middle, end) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = name.strip_prefix(start).and_then(|name| name.strip_suffix(end));
    inner.is_some_and(|inner| middle.split('*').try_fold(inner, |text, part| Some(text.split_once(part)?.1)).is_some())
}

pub fn matches_any(patterns: &[String], name: &str) -> bool {
    patterns.iter().any(|pattern| matches(pattern, name))
}
