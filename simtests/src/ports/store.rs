//! The object stores for backups.

use std::fmt;
use std::sync::Arc;

use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore, PutMode,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};
use quorate_env::object_storage::OpenStore;
use quorate_service::backup::BackupCipher;

use super::services::{SILENCE_MS, Service};
use super::troubles::{Symptom, Trouble};
use crate::dice::dice;
use crate::world::{sleep_ms, world};

pub const URL: &str = "s3://backup";
pub const URLS: [&str; 3] = [URL, "s3://second", "s3://third"];

pub fn seal() -> Arc<BackupCipher> {
    Arc::new(BackupCipher::new(Some("the secret of the simulated backup")))
}

pub fn objects(url: &'static str) -> Arc<InMemory> {
    world().services.backups.with(|stores| Arc::clone(stores.entry(url).or_default()))
}

pub fn empty(url: &str) {
    world().services.backups.with(|stores| stores.remove(url));
}

pub fn opener(machine: u16) -> OpenStore {
    Arc::new(move |url| {
        let url = URLS.into_iter().find(|known| *known == url).expect("the URL of a simulated store");
        Box::pin(async move { Ok(Arc::new(Bucket { machine, url }) as _) })
    })
}

fn error(why: &str) -> Error {
    Error::Generic { store: "simulated", source: why.into() }
}

/// A store, as one machine reaches it. Like S3, it has writes that only create an object.
#[derive(Clone, Copy, Debug)]
pub struct Bucket {
    pub machine: u16,
    pub url: &'static str,
}

impl Bucket {
    fn symptom(self) -> Option<Symptom> {
        Trouble::of(self.machine, self.url).map(|trouble| trouble.symptom)
    }

    fn has(self, symptom: Symptom) -> bool {
        self.symptom() == Some(symptom)
    }

    fn objects(self) -> Arc<InMemory> {
        let exchange = Trouble::of(self.machine, self.url).filter(|trouble| trouble.symptom == Symptom::OtherBucket);
        exchange.map_or_else(|| objects(self.url), |trouble| trouble.other_bucket)
    }

    fn writable(self) -> Result<Arc<InMemory>> {
        if self.has(Symptom::ReadOnly) { Err(error("the store is read-only")) } else { Ok(self.objects()) }
    }

    async fn call<T>(self, effect: impl Future<Output = Result<T>>) -> Result<T> {
        if self.has(Symptom::Unreachable) || world().services.cut_off.with(|machines| machines.contains(&self.machine))
        {
            sleep_ms(dice().of(&[10, 10, SILENCE_MS])).await;
            return Err(error("no route to the store"));
        }
        let delayed = async {
            self.travel().await?;
            let result = effect.await;
            self.travel().await.and(result)
        };
        Service::Store.call(delayed).await.map_err(|why| error(&why))?
    }

    /// The way of a request, or of its answer.
    async fn travel(self) -> Result<()> {
        if let Some(Symptom::Slow(ms)) = self.symptom() {
            sleep_ms(ms / 2).await;
        }
        if self.has(Symptom::Throttled) && dice().percent(25) { Err(error("slow down")) } else { Ok(()) }
    }
}

impl fmt::Display for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("simulated store")
    }
}

#[tonic::async_trait]
impl ObjectStore for Bucket {
    async fn put_opts(&self, path: &Path, payload: PutPayload, mut options: PutOptions) -> Result<PutResult> {
        let is_manifest = path.filename().is_some_and(|name| name.starts_with("base-"));
        let refuse = |refused: &mut Option<Vec<String>>| refused.as_mut().map(|names| names.push(path.to_string()));
        let is_denied = self.has(Symptom::DeniesCalls) && path.as_ref().starts_with("calls/");
        if is_denied || (is_manifest && world().services.refused_bases.with(refuse).is_some()) {
            return self.call(async { Err(error("refused")) }).await;
        }
        if self.has(Symptom::Overwrites) {
            options.mode = PutMode::Overwrite;
        }
        self.call(async { self.writable()?.put_opts(path, payload, options).await }).await
    }

    async fn put_multipart_opts(&self, path: &Path, options: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        self.call(async { self.writable()?.put_multipart_opts(path, options).await }).await
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        self.call(async { self.objects().get_opts(path, options).await }).await
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let bucket = *self;
        stream::once(self.call(async move { Ok(bucket.writable()?.delete_stream(paths)) })).try_flatten().boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let prefix = prefix.cloned();
        let bucket = *self;
        stream::once(self.call(async move { Ok(bucket.objects().list(prefix.as_ref())) })).try_flatten().boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.call(async { self.objects().list_with_delimiter(prefix).await }).await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.call(async { self.writable()?.copy_opts(from, to, options).await }).await
    }
}
