//! Who may call an operation.
//!
//! Most operations concern the caller's organization. The others concern the server, which all organizations share: its nodes,
//! signing keys, backup, diagnostics, and the pause of deletion. They reveal or affect the data of all
//! organizations, so only the operators of one organization may call them.
//!
//! Each kind of caller dereferences to a weaker one:
//!
//! ```text
//! ServerOperator ─► Operator ─► Owner ─► Human ──► Caller
//!                Auditor ─► Inspector ─► Viewer ─► Caller
//!                           Publisher ─► Viewer
//! ```
//!
//! An [`Owner`] or a [`Viewer`] may have its rights for only some processes. So an operation on a process begins with `check`.

use std::collections::BTreeSet;
use std::ops::Deref;
use std::sync::Arc;

use quorate_proto::{Caller, CallerKind, Code, Grant, Refusal};
use quorate_statemachine::catalog::read;
use quorate_statemachine::rights;
use quorate_statemachine::shard::change::SERVER;
use quorate_statemachine::store::Read;

use super::Operations;

/// The organization whose operators manage the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperatedBy {
    /// The setting `operated_by` names it.
    Setting(String),
    /// `operated_by` is not set, and the settings know only this organization.
    OnlyOrganization(String),
    /// `operated_by` is not set, and there may be several organizations.
    Nobody,
}

impl OperatedBy {
    /// The settings of one node do not know all organizations. Another node may have other identity rules, and an organization
    /// keeps its data after its rule was removed. So an organization with a published process counts, too.
    pub(crate) fn checked_against(self, catalog: &dyn Read) -> Self {
        match &self {
            Self::OnlyOrganization(org) if read::has_other_organization(catalog, org).unwrap_or(true) => Self::Nobody,
            Self::Setting(_) | Self::OnlyOrganization(_) | Self::Nobody => self,
        }
    }

    fn check(&self, caller: &Caller) -> Result<(), Refusal> {
        let message = match self {
            Self::Setting(org) | Self::OnlyOrganization(org) if *org == caller.org => return Ok(()),
            Self::Setting(_) => {
                "Only operators of the organization in the setting operated_by (or cluster.operated_by) may manage this server."
            }
            Self::OnlyOrganization(_) | Self::Nobody => {
                "Nobody may manage this server, because it can have several organizations. In the settings of each node, set \
                 operated_by to the organization whose operators manage it."
            }
        };
        Err(Refusal::new(Code::Forbidden, message))
    }
}

/// Any person, for what people do about their own work.
#[derive(Clone, Debug)]
pub struct Human(Arc<Caller>);

/// Manages processes and their runs: an operator, or a person whom their bindings name as an owner (ACCESS).
#[derive(Clone, Debug)]
pub struct Owner(Human, Viewer);

/// A human operator (PUB-WHO), who manages their own organization.
#[derive(Clone, Debug)]
pub struct Operator(Owner);

/// An operator of the organization that manages the server.
#[derive(Clone, Debug)]
pub struct ServerOperator(Operator);

/// Reads drafts, versions and bindings: an [`Inspector`] or a [`Publisher`].
#[derive(Clone, Debug)]
pub struct Viewer {
    caller: Arc<Caller>,
    /// The processes that the caller may view. `None` means all of the organization.
    processes: Option<BTreeSet<String>>,
}

/// Imports and publishes: an [`Owner`], or a machine with that grant.
#[derive(Clone, Debug)]
pub struct Publisher(Viewer);

/// Reads figures and stuck runs: an [`Owner`] or an [`Auditor`].
#[derive(Clone, Debug)]
pub struct Inspector(Viewer);

/// Reads all records of the organization: an operator or an auditor.
#[derive(Clone, Debug)]
pub struct Auditor(Inspector);

/// Reads the status of the cluster: a [`ServerOperator`], or a machine of the same organization with that grant.
#[derive(Clone, Debug)]
pub struct StatusReader(());

/// Starts backups: a [`ServerOperator`], or a machine of the same organization with that grant.
#[derive(Clone, Debug)]
pub struct BackupStarter(());

impl Human {
    /// Refuses agents.
    pub fn new(caller: &Arc<Caller>) -> Result<Self, Refusal> {
        require(caller.kind == CallerKind::Human, "Only people may do this.")?;
        Ok(Self(Arc::clone(caller)))
    }

    pub fn shared(&self) -> &Arc<Caller> {
        &self.0
    }
}

impl Operator {
    /// Refuses all callers but human operators.
    pub fn new(caller: &Arc<Caller>) -> Result<Self, Refusal> {
        require(caller.kind == CallerKind::Human && caller.operator, "Only human operators may do this.")?;
        Ok(Self(Owner(Human(Arc::clone(caller)), Viewer { caller: Arc::clone(caller), processes: None })))
    }
}

impl Auditor {
    /// Refuses all callers but human operators and auditors.
    pub fn new(caller: &Arc<Caller>) -> Result<Self, Refusal> {
        require(rights::reads_everything(caller), "Only human operators and auditors may do this.")?;
        Ok(Self(Inspector(Viewer { caller: Arc::clone(caller), processes: None })))
    }
}

impl Inspector {
    /// The server itself, to find out whether work waits in an organization. Show nobody the runs that it reads.
    pub(super) fn server(org: &str) -> Self {
        let caller = Caller { operator: true, ..Caller::new(org, CallerKind::Human, SERVER) };
        Self(Viewer { caller: Arc::new(caller), processes: None })
    }
}

impl Viewer {
    pub fn covers(&self, process: &str) -> bool {
        self.processes.as_ref().is_none_or(|processes| processes.contains(process))
    }

    /// Refuses a process for which the caller does not have these rights.
    pub fn check(&self, process: &str) -> Result<(), Refusal> {
        let advice = if self.is_machine() {
            "Its key or identity rule does not name it."
        } else {
            "Ask an operator to add you to its owners."
        };
        require(
            self.covers(process),
            &format!("{} may not manage the process {process}. {advice}", self.person.as_ref().unwrap_or(&self.id)),
        )
    }

    /// The caller's processes after a name, sorted. `None`: all processes.
    pub(super) fn processes_after<'a>(&'a self, after: Option<&'a str>) -> Option<impl Iterator<Item = &'a String>> {
        Some(self.processes.as_ref()?.iter().filter(move |process| Some(process.as_str()) > after))
    }

    pub fn shared(&self) -> &Arc<Caller> {
        &self.caller
    }
}

impl Owner {
    pub fn covers(&self, process: &str) -> bool {
        self.1.covers(process)
    }

    /// Refuses a process of other owners.
    pub fn check(&self, process: &str) -> Result<(), Refusal> {
        self.1.check(process)
    }

    pub fn publisher(&self) -> Publisher {
        Publisher(self.1.clone())
    }

    pub fn inspector(&self) -> Inspector {
        Inspector(self.1.clone())
    }
}

/// A kind of caller whose rights may be for only some processes. [`Operations::allow`] creates it.
pub trait ProcessRole: Sized {
    /// The refusal for a caller who has rights for no process.
    const REFUSAL: &'static str = "Only human operators and the owners of a process may do this.";

    /// Refuses a viewer who does not have this role.
    fn of(viewer: Viewer) -> Result<Self, Refusal>;
}

impl ProcessRole for Viewer {
    const REFUSAL: &'static str = "Only human operators, auditors and the owners of a process may do this.";

    fn of(viewer: Viewer) -> Result<Self, Refusal> {
        Ok(viewer)
    }
}

impl ProcessRole for Publisher {
    fn of(viewer: Viewer) -> Result<Self, Refusal> {
        rights::change(&viewer)?;
        Ok(Self(viewer))
    }
}

impl ProcessRole for Inspector {
    const REFUSAL: &'static str = Viewer::REFUSAL;

    fn of(viewer: Viewer) -> Result<Self, Refusal> {
        require(!viewer.is_machine(), "Only human operators, owners and auditors may do this.")?;
        Ok(Self(viewer))
    }
}

impl ProcessRole for Owner {
    fn of(viewer: Viewer) -> Result<Self, Refusal> {
        rights::change(&viewer)?;
        Ok(Self(Human::new(&viewer.caller)?, viewer))
    }
}

impl Operations {
    /// Refuses a caller who has this role for no process.
    pub async fn allow<R: ProcessRole>(&self, caller: &Arc<Caller>) -> Result<R, Refusal> {
        let processes = match caller.kind {
            _ if rights::reads_everything(caller) => None,
            CallerKind::Human => Some(self.api.owned_processes(caller).await?),
            CallerKind::Agent => Some(caller.publishes().map(str::to_owned).collect()),
        };
        let has_any = processes.as_ref().is_none_or(|processes| !processes.is_empty());
        require(has_any, R::REFUSAL)?;
        R::of(Viewer { caller: Arc::clone(caller), processes })
    }

    /// Refuses all callers but the operators of the organization that manages the server.
    pub fn server_operator(&self, caller: &Arc<Caller>) -> Result<ServerOperator, Refusal> {
        let operator = Operator::new(caller)?;
        self.operated_by.get().check(&operator)?;
        Ok(ServerOperator(operator))
    }

    pub fn status_reader(&self, caller: &Arc<Caller>) -> Result<StatusReader, Refusal> {
        self.check_server_right(caller, Grant::ClusterStatus).map(StatusReader)
    }

    pub fn backup_starter(&self, caller: &Arc<Caller>) -> Result<BackupStarter, Refusal> {
        self.check_server_right(caller, Grant::Backup).map(BackupStarter)
    }

    fn check_server_right(&self, caller: &Arc<Caller>, grant: Grant<'_>) -> Result<(), Refusal> {
        if !caller.has(grant) {
            Operator::new(caller)?;
        }
        self.operated_by.get().check(caller)
    }

    /// Whether the caller is an operator of the whole server, and so may see the part of an answer that is about it.
    pub(super) fn manages_server(&self, caller: &Auditor) -> bool {
        self.server_operator(caller.shared()).is_ok()
    }
}

/// Says who may call an operation, for help texts: `who(Operations::retire_process)`. The type of its first parameter decides.
pub fn who<C: Described, Arguments>(_: impl Operation<C, Arguments>) -> String {
    format!("For {}.", C::WHO)
}

pub trait Described {
    const WHO: &'static str;
}

/// A function of [`Operations`] for callers of the type `C`.
pub trait Operation<C, Arguments> {}

macro_rules! described {
    ($($caller:ident: $who:literal,)*; $(($($argument:ident)*))*) => {
        $(impl Described for $caller {
            const WHO: &'static str = $who;
        })*
        $(impl<F, C: 'static, Output, $($argument),*> Operation<C, ($($argument,)*)> for F
        where
            F: FnOnce(&'static Operations, &'static C, $($argument),*) -> Output,
        {
        })*
    };
}

described! {
    Owner: "operators and the owners of the process",
    Operator: "operators",
    ServerOperator: "the operators who manage the server",
    Viewer: "operators, auditors, the owners of the process, and keys that publish it",
    Publisher: "operators, the owners of the process, and keys that publish it",
    Inspector: "operators, auditors and the owners of the process",
    Auditor: "operators and auditors",
    StatusReader: "the operators who manage the server, and keys for its status",
    BackupStarter: "the operators who manage the server, and keys for backups",;
    () (A) (A B) (A B D) (A B D E) (A B D E G)
}

fn require(is_allowed: bool, otherwise: &str) -> Result<(), Refusal> {
    if is_allowed { Ok(()) } else { Err(Refusal::new(Code::Forbidden, otherwise)) }
}

macro_rules! includes {
    ($($stronger:ident.$field:tt => $weaker:ident,)*) => {$(
        impl Deref for $stronger {
            type Target = $weaker;

            fn deref(&self) -> &$weaker {
                &self.$field
            }
        }
    )*};
}

includes! {
    ServerOperator.0 => Operator,
    Operator.0 => Owner,
    Owner.0 => Human,
    Human.0 => Caller,
    Auditor.0 => Inspector,
    Inspector.0 => Viewer,
    Publisher.0 => Viewer,
    Viewer.caller => Caller,
}
