//! The store loses, damages or refuses files of the backup.

use futures_util::TryStreamExt as _;
use futures_util::future::join;
use object_store::{ObjectMeta, ObjectStore as _, ObjectStoreExt as _};
use quorate_env::task::AbortOnDropHandle;
use tokio::sync::Mutex;
use tokio::time::sleep;

use super::Fault;
use crate::clients::repeat;
use crate::dice::dice;
use crate::invariants::backup;
use crate::machine::Machine;
use crate::ports::store::{self, URL, objects};
use crate::shared::Shared;
use crate::succession::operator::waive;
use crate::world::world;

/// Held while files are changed, or a report of the backup is checked.
pub(super) static STORE: Mutex<()> = Mutex::const_new(());

/// The objects are gone for good, so the operator goes on without them whenever the status asks for that.
pub(super) fn empty_store() {
    static OPERATOR: Shared<Option<AbortOnDropHandle<()>>> = Shared::new(None);
    store::empty(URL);
    OPERATOR.set(Some(repeat(4000, async || {
        let status = dice().any(&world().nodes())?.ask(|node| (node.operations.status)()).await.ok()?;
        waive(status.blockers.into_iter().find(|blocker| blocker.reason == "store_emptied")?.store?).await
    })));
}

impl Fault {
    /// Flips a bit in the latest log file of a group. A new leader reads this one first.
    pub(super) async fn damage_backup(&mut self, target: &'static Machine) -> Option<()> {
        let _store = STORE.try_lock().ok().filter(|_| world().setup.has_backup)?;
        let (store, log) = (objects(URL), self.dice.of(&["/catalog/log/", "/shard-0/log/"]));
        let files: Vec<ObjectMeta> = store.list(None).try_collect().await.ok()?;
        let file = &files.iter().rfind(|file| file.location.as_ref().contains(log))?.location;
        let mut content = store.get(file).await.ok()?.bytes().await.ok()?.to_vec();
        *content.last_mut()? ^= 1;
        store.put(file, content.into()).await.ok()?;
        if self.dice.percent(50) {
            target.crash();
        }
        backup::check_heals().await;
        Some(())
    }

    /// The store takes the parts of a base, but not the file that completes it.
    pub(super) async fn refuse_bases(&mut self) -> Option<()> {
        let _store = STORE.try_lock().ok().filter(|_| world().setup.has_backup)?;
        let refused = &world().services.refused_bases;
        refused.set(Some(Vec::new()));
        // Each group needs a base now.
        empty_store();
        let requests = backup::back_up_and_check(self.lasts);
        join(requests, sleep(self.lasts)).await.0.ok();
        backup::check_failed_bases(&refused.with(Option::take)?).await;
        Some(())
    }
}
