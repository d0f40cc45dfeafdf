//! What operators and other people do besides calling the tools, independent of HTTP. The administration API, the pages and
//! the simulation all call these functions.
//!
//! The type of a function's first parameter says who may call it: for example any [`Human`], the [`Owner`] of a process, or
//! an [`Operator`]. Only the checks in `access` create these values, so a caller cannot skip a check. For example, a page
//! retires a process with `operations.retire_process(&operations.allow(caller).await?, id, "expense")`.
//!
//! A change takes a [`ChangeId`], and takes effect once for each id. Some changes write to several groups, one after another.
//! So run a change in a task of its own, which continues if the client disconnects.

mod access;
mod action_limits;
mod agent_keys;
mod assignees;
mod audit;
mod backup;
mod bindings;
mod bindings_plan;
mod call_list;
mod calls;
mod cancel;
mod claims;
mod clock;
mod cluster;
mod consequences;
mod deputies;
mod directory;
mod draft_bindings;
mod drafts;
mod error;
mod escalations;
mod explain;
mod figures;
mod groups;
mod keys;
mod limits;
mod pauses;
mod people;
mod present_bindings;
mod protection;
mod publish;
mod reassign;
mod record;
mod restore;
mod restore_checklist;
mod restored_runs;
mod retention;
mod review;
mod runs;
mod schedules;
mod search;
mod stop;
mod stores;
mod take;
mod versions;
mod waiting;
mod webhooks;
mod work;

use std::collections::BTreeMap;
use std::sync::Arc;

use agentprocess::workflow::Workflows;
use agentprocess::{Document, Issue, json};
use quorate_env::live::Live;
use quorate_model::admin::NodeDiagnostics;
use quorate_model::bindings::{BindingsFile, Context};
use quorate_proto::catalog::{CatalogCommand, CatalogReply, ChangeId};
use quorate_proto::{Caller, Command, GroupId, Refusal, Reply};
use quorate_raft::groups::{GroupState, Unavailable};
use quorate_statemachine::rights;
use quorate_statemachine::store::Fatal;

pub use access::{
    Auditor, BackupStarter, Human, Inspector, OperatedBy, Operator, Owner, ProcessRole, Publisher, ServerOperator,
    StatusReader, Viewer, who,
};
pub use backup::ClusterBackup;
pub use cluster::{CheckGate, Cluster, Plan};
pub use directory::Colleague;
pub use draft_bindings::{CheckedBindings, SentBindings};
pub use drafts::{DraftPreview, PROFILES, profiles};
pub use error::OperationError;
pub use people::NewComment;
pub use present_bindings::PresentBindings;

use crate::api::{Api, Names};
use crate::backup::Stores;
use crate::jobs::retention::Rules;
use crate::organization::Organization;

/// Whether a member of a user group has signed in at this node. Arguments: organization and group.
pub type HasSeenGroup = Arc<dyn Fn(&str, &str) -> bool + Send + Sync>;

/// Describes this node for support.
pub type Diagnose = Arc<dyn Fn() -> NodeDiagnostics + Send + Sync>;

/// Validates a `PROCESS.md`. Arguments: the name of its folder, and its content. It is a parameter so that this crate and the
/// simulation do not depend on a CEL parser.
pub type ReadProcess = fn(Option<&str>, &[u8]) -> Result<(Document, Workflows), Vec<Issue>>;

/// Reads a bindings file. It is a parameter so that the simulation can store rules that only earlier releases accept.
pub type ReadBindings = fn(&[u8], &Context<'_>) -> Result<(BindingsFile, Vec<Issue>), Vec<Issue>>;

/// Says why a tool must not get corrected arguments. It takes the tool's input schema, and the old and the new arguments.
/// A server has the validator with which workers judge proposals.
pub type CheckCorrection = fn(&json::Object, &json::Value, &json::Value) -> Option<String>;

#[derive(Clone)]
pub struct Operations {
    pub api: Arc<Api>,
    /// Optional settings by organization.
    pub organizations: Live<BTreeMap<String, Organization>>,
    pub operated_by: Live<OperatedBy>,
    pub has_seen_group: HasSeenGroup,
    pub retention: Rules,
    /// The profiles that `describe` lists.
    pub profiles: Vec<&'static str>,
    /// The tools that `describe` lists.
    pub tools: Vec<&'static str>,
    pub read_process: ReadProcess,
    pub read_bindings: ReadBindings,
    pub check_correction: CheckCorrection,
    pub status: Cluster,
    pub plan: Plan,
    pub gate: CheckGate,
    pub diagnostics: Diagnose,
    /// The cluster's backup, if it has one.
    pub backup: Option<Arc<dyn ClusterBackup>>,
    pub stores: Option<Arc<Stores>>,
}

impl Operations {
    async fn catalog(&self) -> Result<GroupState, Unavailable> {
        self.api.groups().state(GroupId::Catalog).await
    }

    async fn names(&self, org: &str) -> Names {
        Names::read(&**self.api.groups(), org).await
    }

    /// For a change that writes to several runs: refuses an id that was used with another body. The shards cannot do that, since
    /// the other body may name other runs.
    async fn reserve_change(&self, caller: &Caller, id: ChangeId) -> Result<(), OperationError> {
        self.change_catalog(caller, id, CatalogCommand::ReserveChange).await?;
        Ok(())
    }

    /// Returns once the catalog has applied the command. It takes effect at most once, even if the node or the client has to
    /// repeat it.
    async fn change_catalog(
        &self,
        caller: &Caller,
        id: ChangeId,
        command: CatalogCommand,
    ) -> Result<CatalogReply, OperationError> {
        // An auditor is a `Human`, too.
        rights::change(caller).map_err(Refusal::from)?;
        let command = CatalogCommand::Once { id, command: Box::new(command), client: caller.client.clone() };
        let reply = self.api.groups().propose(GroupId::Catalog, Command::Catalog(command)).await??;
        let Reply::Catalog(reply) = reply else {
            return Err(Fatal(format!("unexpected reply to a catalog command: {reply:?}")).into());
        };
        Ok(reply)
    }
}
