//! The services around the cluster: evaluator, mail server, webhook and stores. Each can be silent or fail.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::TryStreamExt as _;
use futures_util::future::BoxFuture;
use object_store::memory::InMemory;
use quorate_env::delivery::{
    Credentials, DeliveryError, Letter, NoticeSender, NotificationSender, WebhookError, WebhookSender,
};
use quorate_env::evaluator::{Endpoint, Evaluated, EvaluatorError, EvaluatorRequest};
use quorate_env::object_storage::{LineStream, RecordArchive, StoredPart, UploadStore};
use quorate_env::pod_set::PodSet;
use quorate_proto::shard::Notification;
use quorate_proto::{FileId, RunId};
use quorate_service::evaluator::Scripted;

use crate::dice::dice;
use crate::invariants::restored::check_may_send;
use crate::shared::Shared;
use crate::world::{sleep_ms, world};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Service {
    Evaluator,
    Mail,
    Webhook,
    Store,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outage {
    Silent,
    Failing,
}

#[derive(Default)]
pub struct Services {
    /// The number of faults that cause each outage now.
    pub outages: Shared<BTreeMap<(Service, Outage), u64>>,
    /// The ids that the webhook has received.
    pub notifications: Shared<BTreeSet<String>>,
    /// The links in all accepted e-mails.
    pub mailed: Shared<BTreeSet<String>>,
    /// How many items the letters have only counted, because they were full.
    pub only_counted: Shared<usize>,
    pub archived: Shared<BTreeSet<RunId>>,
    pub uploads: Shared<BTreeMap<FileId, Vec<u8>>>,
    /// The files that the store of uploads has ever had. While a cluster may not use its stores, its shards take the bytes.
    pub ever_uploaded: Shared<BTreeSet<FileId>>,
    /// By URL.
    pub backups: Shared<BTreeMap<&'static str, Arc<InMemory>>>,
    /// The machines that reach no store of backups, and that no other cluster reaches.
    pub cut_off: Shared<BTreeSet<u16>>,
    /// While the store refuses the manifests of bases: their names, one for each attempt.
    pub refused_bases: Shared<Option<Vec<String>>>,
}

/// The deadline of the real adapters.
pub const SILENCE_MS: u64 = 10_000;

impl Service {
    /// The request or the response can be lost, so a failed call may have had its effect.
    pub async fn call<T>(self, effect: impl Future<Output = T>) -> Result<T, String> {
        self.travel().await?;
        let result = effect.await;
        self.travel().await.map(|()| result)
    }

    async fn travel(self) -> Result<(), String> {
        let has = |outage| {
            world().services.outages.with(|outages| outages.get(&(self, outage)).is_some_and(|faults| *faults > 0))
        };
        let is_silent = has(Outage::Silent);
        sleep_ms(if is_silent { SILENCE_MS } else { dice().between(1, 10) }).await;
        if is_silent || (has(Outage::Failing) && dice().percent(50)) {
            Err(format!("{self:?} is unavailable"))
        } else {
            Ok(())
        }
    }
}

/// A client of all services.
#[derive(Debug)]
pub struct Outside;

impl Endpoint for Outside {
    fn ask<'a>(&'a self, request: &'a EvaluatorRequest) -> BoxFuture<'a, Result<Evaluated, EvaluatorError>> {
        Box::pin(async {
            Service::Evaluator
                .call(Scripted.ask(request))
                .await
                .map_err(|why| EvaluatorError::NoResponse(why.into()))?
        })
    }
}

impl NotificationSender for Outside {
    fn send<'a>(&'a self, id: &'a str, _: &'a Notification) -> BoxFuture<'a, Result<(), WebhookError>> {
        check_may_send("a notification");
        let receive = async {
            let without_digest = id.split('_').take(3).collect::<Vec<_>>().join("_");
            world().services.notifications.with(|ids| ids.insert(without_digest));
        };
        let error = |why| {
            if dice().percent(50) {
                WebhookError::NoResponse(why)
            } else {
                WebhookError::Refused(http::StatusCode::BAD_REQUEST.into())
            }
        };
        Box::pin(async move { Service::Webhook.call(receive).await.map_err(error) })
    }
}

impl WebhookSender for Outside {
    fn post<'a>(
        &'a self,
        _: &str,
        _: &Credentials,
        id: &'a str,
        body: String,
    ) -> BoxFuture<'a, Result<(), WebhookError>> {
        check_may_send("the message of a webhook");
        let receive = async move { crate::invariants::webhooks::receive(id, &body) };
        Box::pin(async move { Service::Webhook.call(receive).await.map_err(WebhookError::NoResponse) })
    }
}

impl NoticeSender for Outside {
    fn has_mail(&self) -> bool {
        world().setup.has_mail
    }

    fn is_mail_domain(&self, _: &str) -> bool {
        true
    }

    fn send<'a>(
        &'a self,
        _: &'a str,
        _: &'a str,
        letter: &'a Letter,
        _: &'a str,
    ) -> BoxFuture<'a, Result<(), DeliveryError>> {
        check_may_send("an e-mail");
        let receive = async {
            world().services.mailed.with(|links| links.extend(letter.items.iter().map(|item| item.url.clone())));
            world().services.only_counted.with(|count| *count += letter.more);
        };
        Box::pin(async {
            Service::Mail
                .call(receive)
                .await
                .map_err(|why| dice().of(&[DeliveryError::Failed, DeliveryError::ServerUnavailable])(why))
        })
    }
}

impl RecordArchive for Outside {
    fn store<'a>(&'a self, _: &'a str, _: &'a str, run: RunId, lines: LineStream) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move {
            lines.try_concat().await.map_err(|refusal| refusal.message)?;
            Service::Store
                .call(async {
                    world().services.archived.with(|runs| runs.insert(run));
                })
                .await
        })
    }
}

impl UploadStore for Outside {
    fn put(&self, file: FileId, bytes: Vec<u8>) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(Service::Store.call(async move {
            world().services.uploads.with(|files| files.insert(file, bytes));
            world().services.ever_uploaded.with(|files| files.insert(file));
        }))
    }

    /// The files of the clients fit into one part.
    fn read(&self, file: FileId, _: u64) -> BoxFuture<'_, Result<Option<StoredPart>, String>> {
        Box::pin(
            Service::Store
                .call(async move { world().services.uploads.with(|files| Some((files.get(&file)?.clone(), false))) }),
        )
    }

    fn delete(&self, file: FileId) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(Service::Store.call(async move { drop(world().services.uploads.with(|files| files.remove(&file))) }))
    }
}

/// The machines of the world, as the set of this machine.
pub struct Orchestrator(pub u16);

impl PodSet for Orchestrator {
    fn name(&self) -> &'static str {
        "quorate"
    }

    fn dropped_this_pod(&self) -> BoxFuture<'_, anyhow::Result<bool>> {
        Box::pin(async { Ok(world().machines.get().iter().all(|machine| machine.number != self.0)) })
    }
}
