//! `conformance.json`: lets `agentprocess-conformance` judge a running `quorate dev`.

use std::path::Path;

use anyhow::Context;
use quorate_cli::client::dev_file::{OPERATOR, replace_private};
use quorate_http::auth::dev::{DevIdentity, DevIssuer};
use serde_json::json;

use super::ORGANIZATION;
use super::devfile::token;
use crate::server::Server;

/// The group of the two people, which gets all work items of the judged processes.
const GROUP: &str = "g_reviewers";

pub(super) fn write(data: &Path, issuer: &DevIssuer, nodes: &[Server], test_clock: bool) -> anyhow::Result<()> {
    let agent = |id: &str, org| token(issuer, DevIdentity::Agent(id.to_owned()), org, &[], false);
    let person = |email: &str| token(issuer, DevIdentity::Human(email.to_owned()), ORGANIZATION, &[GROUP], false);
    let operator = token(issuer, DevIdentity::Human(OPERATOR.to_owned()), ORGANIZATION, &[], true)?;
    let mut file = json!({
        "agents": [agent("judge-1", ORGANIZATION)?, agent("judge-2", ORGANIZATION)?],
        "people": [person("ana@example.com")?, person("ben@example.com")?],
        "operator": operator,
        "foreign": agent("judge-3", "other")?,
        "publish": publish_command(data)?,
    });
    if let Some(node) = nodes.first().filter(|_| test_clock) {
        file["clock"] = json!(format!("{}/admin/v1/test/clock", node.admin_url));
    }
    replace_private(&data.join("conformance.json"), &file)
}

fn publish_command(data: &Path) -> anyhow::Result<String> {
    let program = std::env::current_exe().context("cannot find the path of this program")?;
    let data = std::path::absolute(data).with_context(|| data.display().to_string())?;
    let process = format!("{} process", quote(&program));
    let data = format!("--data {}", quote(&data));
    Ok(format!(
        "{process} import {data} \"$PROCESS_FOLDER\" && \
         {process} publish {data} \"$PROCESS_NAME\" ${{PROCESS_ROLE:+--role \"$PROCESS_ROLE={GROUP}\"}}"
    ))
}

fn quote(path: &Path) -> String {
    format!("'{}'", path.display().to_string().replace('\'', r"'\''"))
}

#[test]
fn quoted_paths_stay_one_word() {
    assert_eq!(quote(Path::new("/a b/it's")), r"'/a b/it'\''s'");
}
