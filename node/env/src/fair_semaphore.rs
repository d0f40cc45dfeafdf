//! A semaphore that no organization or caller can use up.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::limit_metrics::LimitGauge;

/// An organization can hold half of the permits, and each of its members half of that.
pub struct FairSemaphore {
    permits: u32,
    all: Arc<Semaphore>,
    shares: Mutex<Shares>,
}

#[derive(Default)]
struct Shares {
    /// The semaphore of each owner that uses permits now, and of some that did.
    by_owner: BTreeMap<Owner, Arc<Semaphore>>,
    /// The key of the latest look-up. It is kept, so that the next one allocates nothing.
    wanted: Owner,
    size_after_cleaning: usize,
}

/// Unused shares are forgotten when there are this many, and then each time their number has doubled.
const SHARES_MIN: usize = 64;

/// The name of an organization. For one of its members, [`SEPARATOR`] and the member's name follow.
type Owner = Vec<u8>;

/// No UTF-8 text has this byte.
const SEPARATOR: u8 = 0xFF;

/// A semaphore, and the number of its permits that a request needs.
type Share = (Arc<Semaphore>, u32);

/// Permits that are returned when this is dropped.
pub struct FairPermits {
    _permits: [OwnedSemaphorePermit; 3],
}

impl FairSemaphore {
    pub fn new(permits: u32) -> Self {
        Self { permits, all: Arc::new(Semaphore::new(permits as usize)), shares: Mutex::default() }
    }

    /// Waits for permits. A request for more than a share takes the whole share, so that one request of any size succeeds.
    pub async fn acquire(&self, organization: &str, member: &str, permits: u32) -> Option<FairPermits> {
        // Fails only on a closed semaphore, and these are never closed.
        let acquire = async |(semaphore, permits): Share| semaphore.acquire_many_owned(permits).await.ok();
        let [member, organization, all] = self.shares(organization, member, permits);
        Some(FairPermits { _permits: [acquire(member).await?, acquire(organization).await?, acquire(all).await?] })
    }

    /// Like [`Self::acquire`], but returns `None` if there are too few permits now.
    pub fn try_acquire(&self, organization: &str, member: &str, permits: u32) -> Option<FairPermits> {
        let acquire = |(semaphore, permits): Share| semaphore.try_acquire_many_owned(permits).ok();
        let [member, organization, all] = self.shares(organization, member, permits);
        Some(FairPermits { _permits: [acquire(member)?, acquire(organization)?, acquire(all)?] })
    }

    /// Returns a reader of the metric for permits in use.
    pub fn usage(&self, limit: &'static str) -> impl Fn() -> LimitGauge + Send + Sync + use<> {
        let (all, max) = (Arc::clone(&self.all), u64::from(self.permits));
        move || LimitGauge { limit, used: max.saturating_sub(all.available_permits() as u64), max }
    }

    /// The smallest share first: a caller that waits for its own share holds nothing that others need.
    fn shares(&self, organization: &str, member: &str, permits: u32) -> [Share; 3] {
        let (half, quarter) = (self.permits / 2, self.permits / 4);
        [
            (self.share(organization, Some(member), quarter), permits.min(quarter)),
            (self.share(organization, None, half), permits.min(half)),
            (Arc::clone(&self.all), permits.min(self.permits)),
        ]
    }

    fn share(&self, organization: &str, member: Option<&str>, permits: u32) -> Arc<Semaphore> {
        let mut shares = self.shares.lock().unwrap_or_else(PoisonError::into_inner);
        if shares.by_owner.len() >= SHARES_MIN.max(2 * shares.size_after_cleaning) {
            // Permits and waiting callers hold references to their share.
            shares.by_owner.retain(|_, share| Arc::strong_count(share) > 1);
            shares.size_after_cleaning = shares.by_owner.len();
        }
        let Shares { by_owner, wanted, .. } = &mut *shares;
        organization.as_bytes().clone_into(wanted);
        if let Some(member) = member {
            wanted.push(SEPARATOR);
            wanted.extend_from_slice(member.as_bytes());
        }
        by_owner.get(wanted).cloned().unwrap_or_else(|| {
            let share = Arc::new(Semaphore::new(permits as usize));
            by_owner.insert(wanted.clone(), Arc::clone(&share));
            share
        })
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use futures_util::FutureExt as _;

    use super::*;

    /// Takes permits if none of the shares is used up.
    fn take(semaphore: &FairSemaphore, organization: &str, member: &str, permits: u32) -> Option<FairPermits> {
        semaphore.acquire(organization, member, permits).now_or_never().flatten()
    }

    #[test]
    fn nobody_can_use_up_the_permits() {
        let semaphore = FairSemaphore::new(8);
        let first = take(&semaphore, "a", "1", 2);
        assert!(first.is_some() && take(&semaphore, "a", "1", 1).is_none(), "a quarter for each member");
        let second = take(&semaphore, "a", "2", 2);
        assert!(second.is_some() && take(&semaphore, "a", "3", 1).is_none(), "half for each organization");
        let other = take(&semaphore, "b", "1", 2);
        assert!(other.is_some());
        drop(first);
        assert!(take(&semaphore, "a", "3", 1).is_some());
        drop((second, other));
        assert!(take(&semaphore, "c", "", 1).is_some());
    }

    #[test]
    fn unused_shares_are_forgotten() {
        let semaphore = FairSemaphore::new(8);
        let used = take(&semaphore, "used", "1", 2);
        for n in 0..3 * SHARES_MIN {
            assert!(take(&semaphore, "a", &n.to_string(), 1).is_some());
        }
        assert!(semaphore.shares.lock().unwrap().by_owner.len() <= SHARES_MIN);
        assert!(used.is_some() && take(&semaphore, "used", "1", 1).is_none(), "a used share is kept");
    }

    #[test]
    fn one_request_of_any_size_succeeds() {
        assert!(take(&FairSemaphore::new(8), "a", "1", u32::MAX).is_some());
    }
}
