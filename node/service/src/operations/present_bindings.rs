//! Reads the bindings that a process has now.

use agentprocess::hex;
use quorate_model::bindings::BindingsFile;
use quorate_raft::groups::GroupState;
use quorate_statemachine::catalog::bindings::{self, Proposal};
use quorate_statemachine::catalog::read::VersionRow;
use quorate_statemachine::store::Fatal;
use sha2::{Digest as _, Sha256};

use super::drafts::latest_version;

/// The bindings of a process, with the groups of its latest version.
pub struct PresentBindings {
    pub file: BindingsFile,
    /// The latest version, or `None` if there is only a draft.
    pub latest: Option<VersionRow>,
    /// 0 if the process never had bindings.
    pub number: u64,
    /// When the bindings were last saved, or `None` if the process never had any.
    pub changed_at: Option<agentprocess::time::Timestamp>,
    /// The change that waits for a second person.
    pub proposal: Option<Proposal>,
}

impl PresentBindings {
    pub(super) fn read(catalog: &GroupState, org: &str, process: &str) -> Result<Self, Fatal> {
        let row = bindings::get(catalog, org, process)?.unwrap_or_default();
        let latest = latest_version(catalog, org, process)?;
        let mut file =
            BindingsFile { roles: row.draft_roles, escalations: row.draft_escalations, bindings: row.bindings };
        if let Some(latest) = &latest {
            file.roles.clone_from(&latest.roles);
            file.escalations.clone_from(&latest.escalations);
        }
        let changed_at = (row.number > 0).then_some(row.changed_at);
        Ok(Self {
            file,
            latest,
            number: row.number,
            changed_at,
            proposal: bindings::proposal(catalog, org, process, catalog.at)?,
        })
    }

    /// Changes whenever the file does.
    pub fn revision(&self) -> String {
        hex(&Sha256::digest(self.file.to_yaml())[..12])
    }
}
