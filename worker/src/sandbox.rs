//! Keeps agentd away from the files of the worker, with Landlock.
//!
//! A check of the workflow's text is not enough: agentd also resolves a `{{secret-file:…}}` that is built at run time.

use std::path::PathBuf;

use anyhow::ensure;
use landlock::{ABI, Access, AccessFs, Ruleset, RulesetAttr, RulesetCreatedAttr, RulesetStatus, path_beneath_rules};

/// The readable system paths: libraries, name resolution, CAs and time zones. Not /proc, which shows the worker's environment.
const SYSTEM: [&str; 18] = [
    "/lib",
    "/lib64",
    "/usr/lib",
    "/usr/lib64",
    "/etc/ld.so.cache",
    "/etc/gai.conf",
    "/etc/host.conf",
    "/etc/hosts",
    "/etc/nsswitch.conf",
    "/etc/resolv.conf",
    "/etc/pki/ca-trust",
    "/etc/pki/tls/certs",
    "/etc/ssl/certs",
    "/usr/local/share/ca-certificates",
    "/usr/share/ca-certificates",
    "/etc/localtime",
    "/usr/share/zoneinfo",
    "/dev/urandom",
];

/// Afterwards, this thread and its children can change only the current folder. Paths that do not exist are skipped.
pub fn enter(readable: &[PathBuf]) -> anyhow::Result<()> {
    let (all, read) = (AccessFs::from_all(ABI::V3), AccessFs::from_read(ABI::V3));
    let status = Ruleset::default()
        .handle_access(all)?
        .create()?
        .add_rules(path_beneath_rules(SYSTEM, read))?
        .add_rules(path_beneath_rules(readable, read))?
        .add_rules(path_beneath_rules([".", "/dev/null"], all))?
        .restrict_self()?;
    ensure!(
        status.ruleset != RulesetStatus::NotEnforced,
        "this system has no Landlock (Linux 5.13) to keep workflows away from the worker's files; \
         if you trust all authors of processes, set --agentd-unconfined"
    );
    Ok(())
}
