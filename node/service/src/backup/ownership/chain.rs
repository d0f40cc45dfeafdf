//! The objects that say who owns a store.
//!
//! ```text
//! .quorate-owner      the first cluster; release 0.3.0 knows only this object, and overwrites it
//! .quorate-owner-1    {"challenge": {"cluster": "B", "replaced": ["A"]}}    B was restored from A, and asks whether A runs
//! .quorate-owner-2    {"takeover": {"cluster": "B", "replaced": ["A"]}}     or {"answer": {"cluster": "A"}}, whichever is first
//! .quorate-owner-3    {"uses": {"cluster": "B", "url": "s3://new", …}}      B has its intent records in another store
//! .quorate-owner-4    {"acted": {"cluster": "B"}}                           or {"undo": {"cluster": "A", …}}, whichever is first
//! calls/mark          a random text, which is lost together with the intent records
//! ```
//!
//! The numbered objects are the *links*. Each is created only if it does not exist, and never changes. So all clusters see the same
//! order, and an answer and a takeover cannot both succeed.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, anyhow};
use futures_util::future::try_join3;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use object_store::path::Path;
use object_store::{Error, ObjectStore, ObjectStoreExt as _, PutMode, PutPayload};
use quorate_env::object_storage::{OpenStore, promptly, read_small};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use crate::backup::contract::may_lack_create_only;

pub(super) const MARK: &str = "calls/mark";
const MARK_BYTES: usize = 16;
const FIRST: &str = ".quorate-owner";
/// The number of links read at once. A node acts only after it has read the whole chain, and each restore adds about five.
const READ_AHEAD: usize = 16;
const OVERWRITE_TIMEOUT: Duration = Duration::from_secs(4);

/// The content of [`FIRST`].
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct OwnerFile {
    pub(super) cluster: String,
    /// The clusters that the owner descends from, and earlier owners.
    pub(super) replaced: Vec<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Link {
    Challenge {
        cluster: String,
        replaced: Vec<String>,
    },
    Answer {
        cluster: String,
    },
    Takeover {
        cluster: String,
        replaced: Vec<String>,
        /// Whether the cluster creates [`Self::Acted`] before it acts. Release 0.4.0 does not.
        #[serde(default, rename = "canBeUndone")]
        can_be_undone: bool,
    },
    Uses {
        cluster: String,
        url: String,
        /// The mark. Without one, the store can have a backup, but no intent record yet. Release 0.5.0 also names stores that never worked.
        mark: Option<String>,
    },
    Acted {
        cluster: String,
    },
    /// The takeovers of the clusters in `replaced` no longer count.
    Undo {
        cluster: String,
        replaced: Vec<String>,
    },
    /// The link is damaged, or from a later release.
    #[default]
    Unreadable,
}

/// What was read of one store.
#[derive(Clone, Default)]
pub(super) struct Chain {
    pub(super) first: Option<OwnerFile>,
    pub(super) links: Vec<Link>,
    /// Whether the store's mark is read. Only a store with intent records has one.
    pub(super) reads_mark: bool,
    pub(super) mark: Option<String>,
}

pub(super) type Store = Arc<dyn ObjectStore>;

impl Chain {
    /// Reads the links that are new. Without any, its requests are all sent at once.
    pub(super) async fn update(&mut self, store: &dyn ObjectStore) -> Result<(), Error> {
        let mark = async { if self.reads_mark { read_mark(store).await } else { Ok(None) } };
        let (first, mark, mut next) =
            try_join3(read(store, &FIRST.into()), mark, read(store, &self.next_path())).await?;
        let is_emptied = (self.first.is_some() && first.is_none()) || (self.mark.is_some() && self.mark != mark);
        self.first = first;
        self.mark = mark;
        if is_emptied {
            self.links.clear();
            next = read(store, &self.next_path()).await?;
        }
        let later = stream::iter(self.links.len() + 2..);
        let mut later = later.map(|number| async move { read(store, &link_path(number)).await }).buffered(READ_AHEAD);
        while let Some(link) = next {
            self.links.push(link);
            next = later.try_next().await?.flatten();
        }
        Ok(())
    }

    /// Gives the store a mark if it has none.
    pub(super) async fn ensure_mark(&mut self, store: &dyn ObjectStore) -> anyhow::Result<String> {
        if self.mark.is_none() {
            let mut random = [0; MARK_BYTES];
            quorate_env::random::fill(&mut random).map_err(|error| anyhow!(error))?;
            create(store, &MARK.into(), agentprocess::hex(&random).into()).await?;
            self.mark = read_mark(store).await?;
        }
        self.mark.clone().with_context(|| format!("it does not keep {MARK}"))
    }

    fn next_path(&self) -> Path {
        link_path(self.links.len() + 1)
    }

    /// Creates the next link, unless another cluster is faster. The last link says who it was.
    pub(super) async fn append(&mut self, store: &dyn ObjectStore, link: &Link) -> anyhow::Result<()> {
        create(store, &self.next_path(), serde_json::to_vec(link)?.into()).await?;
        Ok(self.update(store).await?)
    }

    /// Each cluster that has owned the store, with those that it has replaced.
    fn owners(&self) -> impl Iterator<Item = (&String, &Vec<String>)> {
        let takeovers = self.links.iter().filter_map(|link| {
            let (Link::Takeover { cluster, replaced, .. } | Link::Undo { cluster, replaced }) = link else {
                return None;
            };
            Some((cluster, replaced))
        });
        let first = self.first.iter().filter(|first| !first.cluster.is_empty());
        let all = first.map(|first| (&first.cluster, &first.replaced)).chain(takeovers);
        all.filter(|(cluster, _)| !self.is_undone(cluster))
    }

    pub(super) fn is_undone(&self, id: &str) -> bool {
        self.links
            .iter()
            .any(|link| matches!(link, Link::Undo { replaced, .. } if replaced.iter().any(|own| own == id)))
    }

    pub(super) fn has_acted(&self, id: &str) -> bool {
        self.links.iter().any(|link| matches!(link, Link::Acted { cluster } if cluster == id))
    }

    pub(super) fn can_undo(&self, id: &str) -> bool {
        let is_own = |link: &Link| matches!(link, Link::Takeover { cluster, can_be_undone: true, .. } if cluster == id);
        self.links.iter().any(is_own) && !self.has_acted(id)
    }

    /// The other stores in which these clusters have intent records, each with its mark. An undone cluster has made no call.
    pub(super) fn stores_of<'a>(&'a self, ids: &'a [String]) -> impl Iterator<Item = (&'a String, Option<&'a String>)> {
        self.links.iter().filter_map(|link| {
            let Link::Uses { cluster, url, mark } = link else { return None };
            (ids.contains(cluster) && !self.is_undone(cluster)).then_some((url, mark.as_ref()))
        })
    }

    /// The first cluster, or its last successor. Unrelated clusters can share the store.
    pub(super) fn owner(&self) -> Option<&String> {
        let last = self.owners().reduce(|owner, next| if next.1.contains(owner.0) { next } else { owner });
        last.map(|(cluster, _)| cluster)
    }

    pub(super) fn was_owned_by(&self, cluster: &str) -> bool {
        self.owners().any(|(owner, _)| owner == cluster)
    }

    pub(super) fn successors_of<'a>(&'a self, cluster: &'a str) -> impl Iterator<Item = &'a String> {
        self.owners().filter(move |(_, replaced)| replaced.iter().any(|id| id == cluster)).map(|(owner, _)| owner)
    }

    /// The cluster that waits for an answer of `cluster`.
    pub(super) fn challenger_of(&self, cluster: &str) -> Option<&String> {
        let Some(Link::Challenge { cluster: challenger, replaced }) = self.links.last() else { return None };
        replaced.iter().any(|id| id == cluster).then_some(challenger)
    }

    /// `ancestors`, and all owners that descend from one of them, such as an earlier restore of the same backup.
    pub(super) fn relatives(&self, ancestors: &[String]) -> Vec<String> {
        let mut relatives = ancestors.to_vec();
        for (owner, replaced) in self.owners() {
            if replaced.iter().chain([owner]).any(|id| relatives.contains(id)) {
                for id in replaced.iter().chain([owner]) {
                    if !relatives.contains(id) {
                        relatives.push(id.clone());
                    }
                }
            }
        }
        relatives
    }

    /// The last cluster that has answered since the first challenge of `challenger`.
    pub(super) fn answer_to(&self, challenger: &str) -> Option<&String> {
        let is_own = |link: &Link| matches!(link, Link::Challenge { cluster, .. } if cluster == challenger);
        let since = self.links.iter().position(is_own)?;
        self.links[since..].iter().rev().find_map(|link| {
            let Link::Answer { cluster } = link else { return None };
            Some(cluster)
        })
    }
}

fn link_path(number: usize) -> Path {
    format!("{FIRST}-{number}").into()
}

pub(super) async fn open(open_store: &OpenStore, url: &str) -> anyhow::Result<Store> {
    promptly(async { Ok(open_store(url.to_owned()).await) }).await?
}

pub(super) async fn read_mark(store: &dyn ObjectStore) -> Result<Option<String>, Error> {
    let content = read_small(store, &MARK.into()).await?;
    Ok(content.map(|bytes| bytes.into_iter().take(2 * MARK_BYTES).map(char::from).collect()))
}

/// An object that cannot be parsed has the default value.
async fn read<T: DeserializeOwned + Default>(store: &dyn ObjectStore, path: &Path) -> Result<Option<T>, Error> {
    Ok(read_small(store, path).await?.map(|bytes| serde_json::from_slice(&bytes).unwrap_or_default()))
}

/// Does nothing if the object exists.
async fn create(store: &dyn ObjectStore, path: &Path, content: PutPayload) -> Result<(), Error> {
    match promptly(store.put_opts(path, content.clone(), PutMode::Create.into())).await {
        Ok(_) | Err(Error::AlreadyExists { .. }) => Ok(()),
        // The test of the store reports that.
        Err(error) if may_lack_create_only(&error) => match read_small(store, path).await? {
            None => promptly(store.put(path, content)).await.map(drop),
            Some(_) => Ok(()),
        },
        Err(error) => Err(error),
    }
}

pub(super) async fn create_first(store: &dyn ObjectStore, file: &OwnerFile) -> anyhow::Result<()> {
    Ok(create(store, &FIRST.into(), serde_json::to_vec(file)?.into()).await?)
}

/// Overwrites the first owner file, so that a cluster of release 0.3.0 stops if it is started again. A write-once store refuses it.
pub(super) async fn overwrite_first(store: &dyn ObjectStore, file: &OwnerFile) {
    let written = async {
        timeout(OVERWRITE_TIMEOUT, store.put(&FIRST.into(), serde_json::to_vec(file)?.into())).await??;
        anyhow::Ok(())
    };
    if let Err(error) = written.await {
        tracing::warn!(%error, "cannot overwrite {FIRST}; only clusters of release 0.3.0 need that");
    }
}
