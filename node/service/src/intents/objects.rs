//! The intent records in one store. `calls/3f/3f….0` is the first object of the call `3f…`.

use agentprocess::time::Timestamp;
use anyhow::bail;
use object_store::path::Path;
use object_store::{Error, ObjectStore, ObjectStoreExt as _, PutMode};
use quorate_env::object_storage::{promptly, read_small};
use quorate_proto::limits::IntentRecord;
use serde::{Deserialize, Serialize};

pub const FOLDER: &str = "calls";
/// Maximum number of intent records of one call. Each after the first stands for a restore and a person's answer.
const OBJECTS_MAX: u32 = 100;

#[derive(Serialize, Deserialize)]
struct Content {
    cluster: String,
    at: String,
}

/// An object in a store. One that is damaged has no time and no cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IntentObject {
    pub number: u32,
    pub at: Option<Timestamp>,
    pub cluster: Option<String>,
}

fn path(name: &str, number: u32) -> Path {
    format!("{}.{number}", folder(name)).into()
}

/// Returns the folder of the objects whose names start with `name` and a slash.
pub(super) fn folder(name: &str) -> Path {
    format!("{FOLDER}/{}/{name}", name.get(..2).unwrap_or_default()).into()
}

pub async fn find(store: &dyn ObjectStore, wanted: &IntentRecord) -> anyhow::Result<Vec<IntentObject>> {
    let mut found = Vec::new();
    for number in wanted.number..wanted.number.saturating_add(OBJECTS_MAX) {
        let Some(bytes) = read_small(store, &path(&wanted.name, number)).await? else { return Ok(found) };
        let content = serde_json::from_slice::<Content>(&bytes).ok();
        let at = content.as_ref().and_then(|content| Timestamp::parse(&content.at));
        found.push(IntentObject { number, at, cluster: content.map(|content| content.cluster) });
    }
    bail!("{} has more than {OBJECTS_MAX} objects", wanted.name)
}

/// Returns the objects that were there instead. A new call takes one request.
pub(super) async fn create(
    store: &dyn ObjectStore,
    wanted: &IntentRecord,
    cluster: &str,
    at: Timestamp,
    mode: PutMode,
) -> anyhow::Result<Vec<IntentObject>> {
    let content = serde_json::to_vec(&Content { cluster: cluster.to_owned(), at: at.to_string() })?;
    let path = path(&wanted.name, wanted.number);
    match promptly(store.put_opts(&path, content.into(), mode.into())).await {
        Ok(_) => return Ok(Vec::new()),
        Err(Error::AlreadyExists { .. }) => {}
        Err(error) => return Err(error.into()),
    }
    let found = find(store, wanted).await?;
    anyhow::ensure!(!found.is_empty(), "{path} exists, but cannot be read");
    Ok(found)
}

/// Copies an object to another store. If a different one has its number there, the copy gets the next free number. Ignores the
/// objects of other programs.
pub async fn copy(from: &dyn ObjectStore, to: &dyn ObjectStore, object: &Path) -> anyhow::Result<()> {
    let below_prefix = object.as_ref().splitn(3, '/').nth(2);
    let Some((name, first)) = below_prefix.and_then(|file| file.rsplit_once('.')) else { return Ok(()) };
    let Ok(first) = first.parse::<u32>() else { return Ok(()) };
    let content = promptly(async { from.get(object).await?.bytes().await }).await?;
    for number in first..first.saturating_add(OBJECTS_MAX) {
        let path = path(name, number);
        match promptly(to.put_opts(&path, content.clone().into(), PutMode::Create.into())).await {
            Ok(_) => return Ok(()),
            Err(Error::AlreadyExists { .. }) => {}
            Err(error) => return Err(error.into()),
        }
        if read_small(to, &path).await?.is_some_and(|there| there == content) {
            return Ok(());
        }
    }
    bail!("{name} has more than {OBJECTS_MAX} objects")
}
