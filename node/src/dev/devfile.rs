//! The files of `quorate dev` in its data folder: `dev.json`, the lock and the secrets.

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use quorate_cli::client::dev_file::{DevFile, FILE, OPERATOR, replace_private};
use quorate_http::auth::dev::{DevIdentity, DevIssuer, DevToken, secret, write_private};
use quorate_web::{DevPerson, SAMPLE_OWNER};

use super::{ORGANIZATION, SAMPLE_MARK};
use crate::server::Server;

const TOKEN_TTL: Duration = Duration::from_hours(30 * 24);
pub(crate) const LOCK: &str = "dev.lock";
/// The groups of the people besides the operator.
pub(crate) const REQUESTERS: &str = "g_requesters";
pub(crate) const FINANCE: &str = "g_finance";

/// Locks the data folder, since a second `quorate dev` would overwrite `dev.json`. Drop the result to unlock it.
pub(crate) fn lock(data: &Path) -> anyhow::Result<File> {
    let path = data.join(LOCK);
    let path = || path.display().to_string();
    let lock = File::options().create(true).append(true).mode(0o600).open(path()).with_context(path)?;
    match lock.try_lock() {
        Ok(()) => Ok(lock),
        Err(TryLockError::WouldBlock) => bail!(
            "another quorate dev is using the data folder {}; stop it, or choose another folder with --data",
            data.display()
        ),
        Err(TryLockError::Error(error)) => Err(error).with_context(path),
    }
}

/// Removes the file of an earlier start, since its existence means that the server is ready.
pub(crate) fn remove(data: &Path) -> anyhow::Result<()> {
    match std::fs::remove_file(data.join(FILE)) {
        Err(e) if e.kind() != std::io::ErrorKind::NotFound => Err(e).context(data.join(FILE).display().to_string()),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Writes the file with the URLs and tokens of `quorate dev`, and returns its path.
pub(crate) fn write(
    data: &Path,
    issuer: &DevIssuer,
    nodes: &[Server],
    gateway_url: Option<&str>,
) -> anyhow::Result<PathBuf> {
    let agent = |id: &str| token(issuer, DevIdentity::Agent(id.to_owned()), ORGANIZATION, &[], false);
    let mut tokens = BTreeMap::new();
    for id in ["agent-1", "agent-2"] {
        tokens.insert(id.to_owned(), agent(id)?);
    }
    tokens
        .extend(people(issuer, data.join(SAMPLE_MARK).exists())?.into_iter().map(|person| (person.name, person.token)));
    let file = DevFile {
        mcp: nodes.iter().map(|node| node.mcp_url.clone()).collect(),
        admin: nodes.iter().map(|node| node.admin_url.clone()).collect(),
        web: nodes.iter().map(Server::web_url).collect(),
        gateway: gateway_url.map(str::to_owned),
        organization: ORGANIZATION.to_owned(),
        tokens,
    };
    let path = data.join(FILE);
    replace_private(&path, &file)?;
    Ok(path)
}

/// The people of the examples, and those of the sample month.
pub(crate) fn people(issuer: &DevIssuer, has_sample: bool) -> anyhow::Result<Vec<DevPerson>> {
    let people = [
        ("mira@example.com", "starts requests", &[REQUESTERS][..], false),
        ("fin@example.com", "approves for finance", &[FINANCE], false),
        (OPERATOR, "operates the server", &[], true),
    ];
    let of_sample = [
        ("amara@example.com", "has requested travel expenses", &[REQUESTERS][..], false),
        (SAMPLE_OWNER, "owns travel expenses, and approves them as a manager", &[REQUESTERS], false),
        ("audit@example.com", "audits all runs", &["g_auditors"], false),
    ];
    let person = |(name, role, groups, operator): (&str, _, &[&str], _)| {
        let who = DevIdentity::Human(name.to_owned());
        Ok(DevPerson { name: name.to_owned(), role, token: token(issuer, who, ORGANIZATION, groups, operator)? })
    };
    people.into_iter().chain(of_sample.into_iter().filter(|_| has_sample)).map(person).collect()
}

pub(crate) fn token(
    issuer: &DevIssuer,
    who: DevIdentity,
    organization: &str,
    groups: &[&str],
    operator: bool,
) -> anyhow::Result<String> {
    let groups = groups.iter().map(|g| (*g).to_owned()).collect();
    issuer.token(&DevToken { who, organization: organization.to_owned(), groups, operator, ttl: TOKEN_TTL })
}

/// The secret that signs notifications. Created on first use.
pub(crate) fn notify_key(data: &Path) -> anyhow::Result<String> {
    let path = data.join("notify-key");
    secret(&path).with_context(|| path.display().to_string())
}

/// Reads a secret for webhooks from its file. Creates a missing one in the form of Standard Webhooks.
pub(crate) fn named_secret(data: &Path, name: &str) -> anyhow::Result<String> {
    anyhow::ensure!(
        agentprocess::is_valid_id(name),
        "a name starts with a letter, and has at most 64 of a-z, 0-9, _ and -"
    );
    let folder = data.join("secrets");
    let path = folder.join(name);
    if !path.try_exists()? {
        std::fs::create_dir_all(folder)?;
        // Hex digits are valid base64.
        let text = format!("whsec_{}", uuid::Uuid::new_v4().simple());
        std::fs::rename(write_private(&path, &text)?, &path)?;
    }
    let value = secret(&path)?;
    anyhow::ensure!(!value.is_empty(), "{} is empty; delete it to get a new secret", path.display());
    Ok(value)
}
