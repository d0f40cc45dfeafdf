use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use quorate_load::{Error, command};
use serde_json::{Value, json};

const NAMESPACE: &str = "quorate-test";
const RELEASE: &str = "test";
/// The name of the `StatefulSet` and of the Service for clients.
pub(crate) const NAME: &str = "test-quorate";
/// Claims must not expire during a test: the checks rely on it.
const LEASE_S: u32 = 86_400;
/// How often the replicas compare their states.
const DIGEST_EVERY_S: u32 = 5;
/// How long Kubernetes may take for one command.
const TIMEOUT: &str = "300s";
const JOB_TIMEOUT: Duration = Duration::from_mins(5);
/// Has the credentials of the store, and the key of the backup.
const BACKUP_SECRET: &str = "backup";
const S3_VARIABLES: [&str; 3] = ["AWS_ENDPOINT", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];

/// The log of a Job that has succeeded, or of one that has failed.
pub(crate) type JobResult = Result<String, String>;

/// An installation of the chart.
pub(crate) struct Release {
    pub(crate) cluster: PathBuf,
    pub(crate) chart: PathBuf,
    pub(crate) values_file: PathBuf,
}

impl Release {
    /// Writes the values that all commands use. `auth`: settings for the tokens of this test.
    pub(crate) fn new(
        cluster: &Path,
        chart: &Path,
        data: &Path,
        repository: &str,
        auth: &Value,
        nodes_max: usize,
    ) -> Result<Self, Error> {
        let hosts: Vec<_> = (0..nodes_max).map(host).collect();
        let from_secret =
            |name| json!({ "name": name, "valueFrom": { "secretKeyRef": { "name": BACKUP_SECRET, "key": name } } });
        let mut env: Vec<_> = S3_VARIABLES.into_iter().chain(["BACKUP_KEY"]).map(from_secret).collect();
        env.push(json!({ "name": "AWS_ALLOW_HTTP", "value": "true" }));
        // A release that was kept may have used the same server.
        let backup_url = format!("s3://backup/{}", std::process::id());
        // With several shards, most added and removed pods get or lose replicas.
        let values = json!({
            "image": { "repository": repository },
            "persistence": { "size": "1Gi" },
            "resources": { "requests": { "cpu": "50m", "memory": "128Mi" } },
            "settings": {
                "shards": 3, "auth": auth, "lease_s": LEASE_S, "watch": { "digest_every_s": DIGEST_EVERY_S }, "allowed_hosts": hosts,
                "cluster": { "operated_by": "demo" },
                "backup": { "url": backup_url, "interval_s": 2, "key_env": "BACKUP_KEY" },
            },
            "env": env,
            // The test starts the drill itself.
            "drill": { "schedule": "0 0 29 2 *" },
        });
        let values_file = data.join("values.json");
        std::fs::write(&values_file, values.to_string())?;
        Ok(Self { cluster: cluster.to_owned(), chart: chart.to_owned(), values_file })
    }

    /// Installs or upgrades it, and waits until all pods are ready. `changes`: as for `helm --set`.
    pub(crate) fn apply(&self, changes: &[&str]) -> Result<(), Error> {
        self.upgrade(changes, &["--wait"])
    }

    pub(crate) fn apply_without_waiting(&self, changes: &[&str]) -> Result<(), Error> {
        self.upgrade(changes, &[])
    }

    fn upgrade(&self, changes: &[&str], options: &[&str]) -> Result<(), Error> {
        let (chart, values) = (self.chart.to_string_lossy(), self.values_file.to_string_lossy());
        let mut arguments = vec!["helm", "upgrade", "--install", RELEASE, &chart, "--namespace", NAMESPACE];
        arguments.extend(["--values", &values, "--timeout", TIMEOUT]);
        arguments.extend(options);
        for change in changes {
            arguments.extend(["--set", change]);
        }
        println!("  helm upgrade --install {RELEASE} {chart} {}", changes.join(" "));
        command::run(&self.cluster, &arguments).map(drop)
    }

    /// The manifests as Argo CD gets them: without access to the cluster, and without the chart's test.
    pub(crate) fn render(&self, options: &[&str]) -> Result<String, Error> {
        let (chart, values) = (self.chart.to_string_lossy(), self.values_file.to_string_lossy());
        let mut arguments = vec!["helm", "template", RELEASE, &chart, "--namespace", NAMESPACE];
        arguments.extend(["--values", &values, "--skip-tests"]);
        arguments.extend(options);
        println!("  helm template {RELEASE} {chart} {}", options.join(" "));
        command::run(&self.cluster, &arguments)
    }

    /// Creates an empty namespace, which refuses pods with privileges, with the secret of the backup.
    pub(crate) fn create_namespace(&self) -> Result<(), Error> {
        self.delete()?;
        command::run(&self.cluster, &["kubectl", "create", "namespace", NAMESPACE])?;
        let restricted = "pod-security.kubernetes.io/enforce=restricted";
        command::run(&self.cluster, &["kubectl", "label", "namespace", NAMESPACE, restricted])?;
        let mut secret = ["kubectl", "--namespace", NAMESPACE, "create", "secret", "generic", BACKUP_SECRET]
            .map(String::from)
            .to_vec();
        secret.push("--from-literal=BACKUP_KEY=a key for tests with 32 characters".to_owned());
        for name in S3_VARIABLES {
            let value =
                std::env::var(name).map_err(|_| format!("{name} is not set; run tests/system/kubernetes/test"))?;
            secret.push(format!("--from-literal={name}={value}"));
        }
        command::run(&self.cluster, &secret).map(drop)
    }

    /// First the release: Kubernetes deletes a namespace with running pods only after a part of their long grace period.
    pub(crate) fn delete(&self) -> Result<(), Error> {
        self.uninstall()?;
        println!("  kubectl delete namespace {NAMESPACE}");
        command::run(&self.cluster, &["kubectl", "delete", "namespace", NAMESPACE, "--ignore-not-found", "--wait"])
            .map(drop)
    }

    pub(crate) fn uninstall(&self) -> Result<(), Error> {
        let uninstall =
            ["helm", "uninstall", RELEASE, "--namespace", NAMESPACE, "--ignore-not-found", "--cascade=foreground"];
        command::run(&self.cluster, &uninstall)?;
        // With `--wait`, Helm 4 can return or fail while the nodes still stop. A new manifest would be deleted with them.
        let (set, timeout) = (format!("statefulset/{NAME}"), format!("--timeout={TIMEOUT}"));
        self.kubectl(&["wait", "--for=delete", &set, &timeout]).map(drop)
    }

    pub(crate) fn delete_claims(&self) -> Result<(), Error> {
        let selector = format!("--selector=app.kubernetes.io/instance={RELEASE}");
        self.kubectl(&["delete", "persistentvolumeclaim", &selector]).map(drop)
    }

    /// Keeps their volumes.
    pub(crate) fn stop_nodes(&self) -> Result<(), Error> {
        self.kubectl(&["delete", &format!("statefulset/{NAME}"), "--cascade=foreground"]).map(drop)
    }

    /// The name of the Job `restore` or `recover` of the latest upgrade.
    pub(crate) fn job(&self, component: &str) -> Result<String, Error> {
        let history = command::run(
            &self.cluster,
            &["helm", "history", RELEASE, "--namespace", NAMESPACE, "--max=1", "--output=json"],
        )?;
        Ok(format!("{NAME}-{component}-{}", serde_json::from_str::<Value>(&history)?[0]["revision"]))
    }

    pub(crate) fn wait_for_job(&self, name: &str) -> Result<JobResult, Error> {
        let (job, start) = (format!("job/{name}"), Instant::now());
        loop {
            let state =
                command::run(&self.cluster, &["kubectl", "--namespace", NAMESPACE, "get", &job, "--output=json"])?;
            let status = &serde_json::from_str::<Value>(&state)?["status"];
            if status["succeeded"] == 1 || status["failed"] == 1 {
                let log = self.kubectl(&["logs", &job])?;
                println!("    {}", log.replace('\n', "\n    "));
                return Ok(if status["succeeded"] == 1 { Ok(log) } else { Err(log) });
            }
            if start.elapsed() > JOB_TIMEOUT {
                return Err(format!("{job} has not ended after {JOB_TIMEOUT:?}: {status}").into());
            }
            std::thread::sleep(Duration::from_secs(1));
        }
    }

    pub(crate) fn kubectl(&self, arguments: &[&str]) -> Result<String, Error> {
        println!("  kubectl {}", arguments.join(" "));
        command::run(&self.cluster, &[&["kubectl", "--namespace", NAMESPACE][..], arguments].concat())
    }

    /// Waits until the `StatefulSet` has restarted all pods that it has to.
    pub(crate) fn wait_for_rollout(&self) -> Result<(), Error> {
        let (set, timeout) = (format!("statefulset/{NAME}"), format!("--timeout={TIMEOUT}"));
        self.kubectl(&["rollout", "status", &set, &timeout]).map(drop)
    }

    /// The machine on which a pod runs.
    pub(crate) fn machine(&self, pod: usize) -> Result<String, Error> {
        self.kubectl(&["get", "pod", &name(pod), "--output=jsonpath={.spec.nodeName}"])
    }

    /// Cuts the power of a machine.
    pub(crate) fn stop_machine(&self, machine: &str) -> Result<(), Error> {
        self.switch("stop", machine)
    }

    pub(crate) fn start_machine(&self, machine: &str) -> Result<(), Error> {
        self.switch("start", machine)
    }

    fn switch(&self, action: &str, machine: &str) -> Result<(), Error> {
        println!("  {action} {machine}");
        command::run(&self.cluster, &[action, machine.trim_start_matches("node")]).map(drop)
    }
}

/// The name of a pod.
pub(crate) fn name(pod: usize) -> String {
    format!("{NAME}-{pod}")
}

/// The host name of a pod.
fn host(pod: usize) -> String {
    format!("{}.{NAME}-nodes.{NAMESPACE}.svc", name(pod))
}

pub(crate) fn mcp_url(pod: usize) -> String {
    format!("http://{}:8080/mcp", host(pod))
}

pub(crate) fn admin_url(pod: usize) -> String {
    format!("http://{}:8081", host(pod))
}

/// Reaches any node that is ready.
pub(crate) fn service_admin_url() -> String {
    format!("http://{NAME}.{NAMESPACE}.svc:8081")
}

/// Reaches any gateway that is ready.
pub(crate) fn gateway_url() -> String {
    format!("http://{NAME}-gateway.{NAMESPACE}.svc:8090/mcp")
}
