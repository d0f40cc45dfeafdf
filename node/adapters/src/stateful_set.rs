//! Asks the Kubernetes API whether a node stops because its `StatefulSet` became smaller (`cluster.stateful_set`).

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, ensure};
use futures_util::future::BoxFuture;
use quorate_env::pod_set::PodSet;
use reqwest::{Certificate, StatusCode};
use serde::Deserialize;

use crate::blocking::on_own_thread;
use crate::http_client;

const TIMEOUT: Duration = Duration::from_secs(3);
const ATTEMPTS: usize = 3;

/// The `StatefulSet` of this node's pod.
pub struct StatefulSet {
    pub name: String,
    /// Folder with `token`, `ca.crt` and `namespace`.
    pub service_account_dir: PathBuf,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Object {
    metadata: Metadata,
    spec: Spec,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    deletion_timestamp: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Spec {
    replicas: Option<u32>,
    #[serde(default)]
    ordinals: Ordinals,
}

#[derive(Debug, Default, Deserialize)]
struct Ordinals {
    #[serde(default)]
    start: u32,
}

impl StatefulSet {
    /// Whether the set no longer has this node's pod, so that the node does not come back.
    pub async fn dropped_this_pod(&self) -> anyhow::Result<bool> {
        let pod = std::env::var("HOSTNAME").or_else(|_| std::fs::read_to_string("/etc/hostname"));
        let ordinal = self.ordinal(pod.context("the pod has no host name")?.trim())?;
        let mut attempt = 1;
        loop {
            match self.read().await {
                Ok(object) => return Ok(object.is_some_and(|object| object.dropped(ordinal))),
                Err(error) if attempt == ATTEMPTS => return Err(error),
                Err(error) => tracing::debug!(?error, "asking the Kubernetes API again"),
            }
            attempt += 1;
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    /// The number at the end of a pod's name.
    fn ordinal(&self, pod: &str) -> anyhow::Result<u32> {
        let ordinal = pod.strip_prefix(&self.name).and_then(|rest| rest.strip_prefix('-')?.parse().ok());
        ordinal.with_context(|| {
            format!("{pod:?} is not a pod of the StatefulSet {:?}; correct cluster.stateful_set", self.name)
        })
    }

    /// Reads the `StatefulSet` from Kubernetes. Returns `None` if it was deleted.
    async fn read(&self) -> anyhow::Result<Option<Object>> {
        let read = async |name: &str| {
            let file = self.service_account_dir.join(name);
            let context = format!("cannot read {}", file.display());
            let text = tokio::time::timeout(TIMEOUT, on_own_thread(move || std::fs::read_to_string(file))).await;
            text.unwrap_or_else(|elapsed| Err(elapsed.into())).flatten().context(context)
        };
        let variable = |name: &str| std::env::var(name).with_context(|| format!("{name} is not set"));
        let (host, port) = (variable("KUBERNETES_SERVICE_HOST")?, variable("KUBERNETES_SERVICE_PORT")?);
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let (namespace, set) = (read("namespace").await?, &self.name);
        let url = format!("https://{host}:{port}/apis/apps/v1/namespaces/{}/statefulsets/{set}", namespace.trim());
        let authority = Certificate::from_pem_bundle(read("ca.crt").await?.as_bytes()).context("ca.crt")?;
        let client = http_client::private_client(TIMEOUT, authority)?;
        let response = client.get(&url).bearer_auth(read("token").await?.trim()).send().await?;
        let status = response.status();
        if status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        ensure!(
            status.is_success(),
            "{url} answers {status}; the service account needs the verb get for this StatefulSet"
        );
        Ok(Some(response.json().await?))
    }
}

impl PodSet for StatefulSet {
    fn name(&self) -> &str {
        &self.name
    }

    fn dropped_this_pod(&self) -> BoxFuture<'_, anyhow::Result<bool>> {
        Box::pin(Self::dropped_this_pod(self))
    }
}

impl Object {
    /// Whether a pod is gone for good. A set that is deleted or scaled to 0 keeps its data.
    fn dropped(&self, ordinal: u32) -> bool {
        let (first, replicas) = (self.spec.ordinals.start, self.spec.replicas.unwrap_or(1));
        let is_wanted = (first..first.saturating_add(replicas)).contains(&ordinal);
        self.metadata.deletion_timestamp.is_none() && replicas > 0 && !is_wanted
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use serde_json::json;

    use super::*;

    #[test]
    fn only_pods_that_the_set_no_longer_has_are_gone() {
        for (metadata, spec, ordinal, dropped) in [
            (json!({}), json!({ "replicas": 3 }), 2, false),
            (json!({}), json!({ "replicas": 3 }), 3, true),
            (json!({}), json!({ "replicas": 0 }), 3, false),
            (json!({}), json!({}), 1, true),
            (json!({ "deletionTimestamp": "2026-01-01T00:00:00Z" }), json!({ "replicas": 3 }), 3, false),
            (json!({}), json!({ "replicas": 3, "ordinals": { "start": 2 } }), 4, false),
            (json!({}), json!({ "replicas": 3, "ordinals": { "start": 2 } }), 5, true),
            (json!({}), json!({ "replicas": 3, "ordinals": { "start": 2 } }), 1, true),
        ] {
            let text = format!("{metadata} {spec}");
            let object: Object = serde_json::from_value(json!({ "metadata": metadata, "spec": spec })).unwrap();
            assert_eq!(object.dropped(ordinal), dropped, "{text} {ordinal}");
        }
    }

    #[test]
    fn the_ordinal_is_the_end_of_the_pod_name() {
        let set = StatefulSet { name: "my-quorate".to_owned(), service_account_dir: PathBuf::new() };
        assert_eq!(set.ordinal("my-quorate-12").unwrap(), 12);
        for other in ["my-quorate", "my-quorate-", "quorate-1", "my-quorate-1-x", "my-quorate-canary-0"] {
            assert!(set.ordinal(other).unwrap_err().to_string().contains("cluster.stateful_set"), "{other}");
        }
    }
}
