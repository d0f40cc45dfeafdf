//! Says where the intent record of a call is written, and whether the call may then begin.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::try_join_all;
use quorate_env::object_storage::error_text;
use quorate_raft::blocker::{BlockReason, BlockedWork};
use quorate_raft::groups::{Groups as _, async_trait};
use tokio::time::{Instant, sleep};

use super::chain::read_mark;
use super::findings::StoreFault;
use super::{StoreRole, Stores};
use crate::intents::{CallStores, IntentStore, IntentStores};

const FIRST_TEST_POLL: Duration = Duration::from_millis(50);

#[async_trait]
impl CallStores for Stores {
    fn exist(&self) -> bool {
        self.own_url().is_some() || self.findings().history.needed().next().is_some()
    }

    async fn places(&self) -> Result<IntentStores, BlockReason> {
        let history = self.refresh();
        let mut places = IntentStores::default();
        for (url, role) in self.roles(&history).into_iter().filter(|(_, role)| *role != StoreRole::Files) {
            let is_waived = history.is_waived(&url);
            match self.known_fault(&url, role).await? {
                Some(fault) if !is_waived => return Err(fault.reason(role)),
                Some(StoreFault::Fails(_)) => continue,
                Some(StoreFault::NoCreateOnly(_) | StoreFault::Emptied) | None => {}
            }
            let store = match self.open(&url).await.map_err(|error| self.report(Some(&url), error)) {
                Err(_) if is_waived => continue,
                opened => opened?,
            };
            let place = || IntentStore { url: url.clone(), store: store.clone(), is_waived };
            // With relatives, the read also covers a store that has stopped to refuse overwrites since its last test.
            if role == StoreRole::Earlier || is_waived || !history.replaced.is_empty() {
                places.searched.push(place());
            }
            // A node without `backup.url` writes its intent records to an earlier store, since that can be restored again.
            if role == StoreRole::Own || (self.own_url().is_none() && places.own.is_none()) {
                places.own = Some(place());
            }
        }
        Ok(places)
    }

    async fn confirm(&self) -> Result<(), BlockReason> {
        self.note_effect();
        self.ensure_own_mark().await?;
        let history = self.findings().history.clone();
        let mut needed = self.roles(&history);
        needed.retain(|url, role| *role != StoreRole::Files && !history.is_waived(url));
        let each: Vec<_> = needed.iter().map(|(url, role)| self.confirm_store(url, *role)).collect();
        try_join_all(each).await?;
        self.check_may_act()?;
        if needed.keys().any(|url| self.findings().of(url).call_failure.is_some()) {
            self.note(|findings| needed.keys().for_each(|url| findings.of(url).call_failure = None));
        }
        Ok(())
    }

    fn report(&self, url: Option<&str>, error: anyhow::Error) -> BlockReason {
        let error = format!("cannot write an intent record: {}", error_text(error));
        let own = self.own_url();
        let urls = match url {
            Some(url) => vec![url.to_owned()],
            None => own.iter().cloned().chain(self.earlier_urls()).collect(),
        };
        self.note(|findings| {
            for url in &urls {
                findings.of(url).call_failure = Some((Instant::now(), error.clone()));
            }
        });
        if urls.first() == own.as_ref() { BlockReason::StoreFails } else { BlockReason::EarlierStore }
    }

    fn note_effect(&self) {
        self.has_acted.store(true, Ordering::Relaxed);
    }
}

impl Stores {
    fn check_may_act(&self) -> Result<(), BlockReason> {
        match self.groups.authority().stops(BlockedWork::Effects) {
            Some(blocker) => Err(blocker.reason),
            None if self.findings().is_in_service() => Ok(()),
            None => Err(BlockReason::Held),
        }
    }

    /// Waits for the first test of the own store, since an intent record could otherwise overwrite that of another cluster.
    async fn known_fault(&self, url: &str, role: StoreRole) -> Result<Option<StoreFault>, BlockReason> {
        loop {
            self.check_may_act()?;
            {
                let mut findings = self.findings();
                let found = findings.of(url);
                if role != StoreRole::Own || found.last_test.is_some() || found.fault.is_some() {
                    return Ok(found.known_fault().cloned());
                }
            }
            sleep(FIRST_TEST_POLL).await;
        }
    }

    /// Reads the chain only if the last check is too old, as with a slow store.
    async fn confirm_store(&self, url: &str, role: StoreRole) -> Result<(), BlockReason> {
        let history = self.findings().history.clone();
        let leased_chain = {
            let mut findings = self.findings();
            let found = findings.of(url);
            found.owned_until.is_some_and(|until| Instant::now() < until).then(|| found.chain.clone())
        };
        if leased_chain.is_some_and(|chain| self.missing_link(role, &chain, &history).is_none()) {
            // The store can have been emptied or exchanged since the last check.
            let mark = async { anyhow::Ok(read_mark(&*self.open(url).await?).await?) };
            let mark = mark.await.map_err(|error| self.report(Some(url), error))?;
            if !history.is_emptied(url, mark.as_ref()) {
                return Ok(());
            }
            self.check(url, role).await;
            return Err(BlockReason::StoreEmptied);
        }
        self.check(url, role).await.map_or(Ok(()), |fault| Err(fault.reason(role)))
    }
}
