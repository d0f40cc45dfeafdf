//! Who may call an operation.
//!
//! Most operations concern the caller's organization. The others concern the server, which all organizations share: its nodes,
//! signing keys, backup, diagnostics, and the pause of deletion. They reveal or affect the data of all
//! organizations, so only the operators of one organization may call them.
//!
//! Each kind of caller dereferences to the next weaker one: [`ServerOperator`], [`Operator`], [`Human`], [`Caller`].

use std::ops::Deref;
use std::sync::Arc;

use quorate_proto::{Caller, CallerKind, Code, Refusal};
use quorate_statemachine::catalog::read;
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

    fn check(&self, caller: &Operator) -> Result<(), Refusal> {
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

impl Human {
    /// Refuses agents.
    pub fn new(caller: &Arc<Caller>) -> Result<Self, Refusal> {
        if caller.kind == CallerKind::Human {
            return Ok(Self(Arc::clone(caller)));
        }
        Err(Refusal::new(Code::Forbidden, "Only people may do this."))
    }
}

/// A human operator (PUB-WHO), who manages their own organization.
#[derive(Clone, Debug)]
pub struct Operator(Human);

impl Operator {
    /// Refuses all other callers.
    pub fn new(caller: &Arc<Caller>) -> Result<Self, Refusal> {
        let human = Human::new(caller).ok().filter(|human| human.operator);
        human.map(Self).ok_or_else(|| Refusal::new(Code::Forbidden, "Only human operators may do this."))
    }
}

/// An operator of the organization that manages the server.
#[derive(Clone, Debug)]
pub struct ServerOperator(Operator);

impl Operations {
    /// Refuses all callers but the operators of the organization that manages the server.
    pub fn server_operator(&self, caller: &Arc<Caller>) -> Result<ServerOperator, Refusal> {
        let operator = Operator::new(caller)?;
        self.operated_by.get().check(&operator)?;
        Ok(ServerOperator(operator))
    }

    /// For answers that have a part about the whole server.
    pub(super) fn manages_server(&self, caller: &Operator) -> bool {
        self.operated_by.get().check(caller).is_ok()
    }
}

impl Deref for Human {
    type Target = Caller;

    fn deref(&self) -> &Caller {
        &self.0
    }
}

impl Deref for Operator {
    type Target = Human;

    fn deref(&self) -> &Human {
        &self.0
    }
}

impl Deref for ServerOperator {
    type Target = Operator;

    fn deref(&self) -> &Operator {
        &self.0
    }
}
