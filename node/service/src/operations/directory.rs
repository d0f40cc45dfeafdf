//! The people whom the server knows, for forms that ask for one.

use std::collections::BTreeSet;

use quorate_statemachine::catalog::names::by_id;
use quorate_statemachine::catalog::read;

use super::assignees::has_owner;
use super::{Human, OperationError, Operations};

/// Forms offer at most this many people, and as many groups. Others can be typed.
pub(super) const OFFERED_MAX: usize = 500;

/// Somebody who has signed in.
#[derive(Clone, Debug)]
pub struct Colleague {
    pub id: String,
    pub address: Option<String>,
    pub name: Option<String>,
}

impl Operations {
    pub async fn colleagues(&self, caller: &Human) -> Result<Vec<Colleague>, OperationError> {
        let catalog = self.catalog().await?;
        let mut all = Vec::new();
        for (id, row) in read::first_people(&catalog, &caller.org, OFFERED_MAX)? {
            let name = by_id(&catalog, &caller.org, &id)?.and_then(|row| row.name);
            all.push(Colleague { id, address: row.address, name });
        }
        Ok(all)
    }

    /// The addresses that nobody has had in a token. Work for them is in nobody's inbox.
    pub async fn strangers(
        &self,
        caller: &Human,
        addresses: BTreeSet<String>,
    ) -> Result<BTreeSet<String>, OperationError> {
        let catalog = self.catalog().await?;
        let people = read::people(&catalog, &caller.org)?;
        let mut strangers = BTreeSet::new();
        for address in addresses {
            if !has_owner(&catalog, caller, &people, &address)? {
                strangers.insert(address);
            }
        }
        Ok(strangers)
    }
}
