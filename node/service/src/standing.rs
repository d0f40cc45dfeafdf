//! Whether this cluster may act on other systems. It joins what the catalog says with the blockers that this node has found.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorate_proto::GroupId;
use quorate_raft::blocker::{Authority, BlockedWork, Blocker};
use quorate_raft::groups::Groups;
use quorate_statemachine::catalog::{held, read};
use quorate_statemachine::store::Fatal;

/// The destinations of a copy besides the URLs of webhooks.
pub const MAIL: &str = "mail";
pub const CHAT: &str = "chat";
pub const NOTIFICATIONS: &str = "notifications";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServiceState {
    /// Whether the cluster is held: after a restore or a recovery, until the release.
    is_held: bool,
    /// Where the cluster may send, if it is a copy.
    pub copy: Option<BTreeSet<String>>,
    authority: Option<Arc<Authority>>,
}

impl ServiceState {
    pub fn read(groups: &dyn Groups) -> Result<Self, String> {
        Ok(Self::of_catalog(groups)?.with(groups.authority()))
    }

    /// A copy owns no store, so no cluster can replace it.
    #[must_use]
    pub fn with(self, authority: Arc<Authority>) -> Self {
        Self { authority: self.copy.is_none().then_some(authority), ..self }
    }

    pub fn is_held(&self) -> bool {
        self.is_held
    }

    pub fn blockers(&self) -> impl Iterator<Item = &Blocker> {
        let of_node = self.authority.iter().flat_map(|authority| &authority.blockers);
        self.is_held.then_some(const { &Blocker::HELD }).into_iter().chain(of_node)
    }

    /// Why schedules, messages, receipts and steps with writing tools wait.
    pub fn stops_effects(&self) -> Option<&Blocker> {
        self.blockers().find(|blocker| blocker.reason.waiting() >= BlockedWork::Effects)
    }

    /// Reads the replica on this node. That is safe, because the first snapshot of a restored catalog has the hold. Fails on a new
    /// node until it has got that snapshot.
    pub fn of_catalog(groups: &dyn Groups) -> Result<Self, String> {
        let read = || {
            let catalog = groups.local_state(GroupId::Catalog).map_err(|unavailable| Fatal(unavailable.0))?;
            Ok(match held::restore_row(&catalog)? {
                Some(row) => Self { is_held: held::is_held(&catalog)?, copy: row.copy, authority: None },
                None if groups.leads(GroupId::Catalog) || read::feature_level(&catalog)? > 0 => Self::default(),
                None => return Err(Fatal("this node has not got the catalog yet".to_owned())),
            })
        };
        read().map_err(|fatal| fatal.0)
    }

    /// Whether the cluster may write and delete in the stores of its settings.
    pub fn uses_stores(&self) -> bool {
        self.copy.is_none() && self.stops_effects().is_none()
    }

    /// `destination` is a URL, or one of the constants above. A URL of a copy also allows all paths below it.
    pub fn may_send(&self, destination: &str) -> bool {
        let covers = |allowed: &String| {
            let rest = destination.strip_prefix(allowed.trim_end_matches('/'));
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '?']))
        };
        self.copy.as_ref().is_none_or(|allowed| allowed.iter().any(covers))
    }
}

pub fn is_copy(groups: &dyn Groups) -> bool {
    ServiceState::read(groups).is_ok_and(|standing| standing.copy.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_sends_only_where_it_is_told() {
        let copy = ServiceState {
            copy: Some([MAIL, "https://test.example/"].map(String::from).into()),
            ..ServiceState::default()
        };
        for allowed in [MAIL, "https://test.example", "https://test.example/a", "https://test.example?a"] {
            assert!(copy.may_send(allowed), "{allowed}");
        }
        for other in [CHAT, "https://test.example.com/", "https://test.example:1/", "https://test.example@a.example/"] {
            assert!(!copy.may_send(other) && ServiceState::default().may_send(other), "{other}");
        }
    }
}
