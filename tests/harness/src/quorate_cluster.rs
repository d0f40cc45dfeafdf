use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};

use crate::Error;
use crate::cli::QuorateCli;
use crate::cluster::Cluster;
use crate::ports::free_ports;
use crate::readiness::Readiness;
use crate::server_process::ServerProcess;
use crate::test_process::TestProcess;
use crate::testbed::Testbed;

/// Claims must not expire during a test: the checks rely on it.
const LEASE_S: u32 = 86_400;

/// One `quorate serve` process for each node.
pub struct QuorateCluster {
    pub nodes: Vec<Node>,
    operator_token: String,
    http: reqwest::Client,
    pub cli: QuorateCli,
    /// Declared last, so that the processes end before their network and disks are removed.
    pub testbed: Testbed,
}

pub struct Node {
    pub process: ServerProcess,
    pub mcp_url: String,
    pub admin_url: String,
    /// Host and port where the other nodes reach it.
    pub address: String,
    pub data_folder: PathBuf,
    pub settings_file: PathBuf,
}

impl Node {
    /// Changes a setting for the next start.
    pub fn set(&self, section: &str, name: &str, value: Value) -> Result<(), Error> {
        self.change_settings(|settings| settings[section][name] = value)
    }

    /// The next start runs this binary, for example that of another release. The node must have no backup.
    pub fn replace_binary(&mut self, binary: &Path) -> Result<(), Error> {
        self.process.replace_binary(binary);
        let backup = no_backup(binary)?;
        self.change_settings(|settings| settings["backup"] = backup)
    }

    /// Changes any settings for the next start.
    pub fn change_settings(&self, change: impl FnOnce(&mut Value)) -> Result<(), Error> {
        let mut settings: Value = serde_json::from_str(&std::fs::read_to_string(&self.settings_file)?)?;
        change(&mut settings);
        Ok(std::fs::write(&self.settings_file, settings.to_string())?)
    }
}

/// The setting `backup` of a node that has none. Release 0.6 does not know the word.
fn no_backup(binary: &Path) -> Result<Value, Error> {
    Ok(if crate::command::run(binary, &["--version"])?.contains(" 0.6.") { Value::Null } else { json!("none") })
}

impl QuorateCluster {
    /// Starts the nodes and publishes a process. All files are kept in `data`.
    pub async fn start_with(
        binary: &Path,
        data: &Path,
        size: usize,
        testbed: Testbed,
        process: &TestProcess,
    ) -> Result<Self, Error> {
        let mut cluster = Self::new(binary, data, size, testbed)?;
        cluster.start().await?;
        cluster.cli.publish(&cluster.nodes[0].admin_url, process)?;
        Ok(cluster)
    }

    fn new(binary: &Path, data: &Path, size: usize, testbed: Testbed) -> Result<Self, Error> {
        Self::with_initial_nodes(binary, data, size, size, testbed)
    }

    /// Starts no node. Only the first `initial` nodes create the cluster. The others can join it later.
    pub fn with_initial_nodes(
        binary: &Path,
        data: &Path,
        size: usize,
        initial: usize,
        testbed: Testbed,
    ) -> Result<Self, Error> {
        std::fs::create_dir_all(data)?;
        let cli = QuorateCli { binary: binary.to_owned(), data: data.to_owned() };
        let auth = cli.auth_settings()?;
        let backup = no_backup(binary)?;
        let ports = free_ports(3 * size)?;
        let address = |node: usize, listener: usize| {
            let host = testbed.network.as_ref().map_or_else(|_| "127.0.0.1".to_owned(), |n| n.address(node));
            format!("{host}:{}", ports[3 * node + listener])
        };
        let mut nodes = Vec::new();
        for node in 0..size {
            let (listen, admin_listen, address) = (address(node, 0), address(node, 1), address(node, 2));
            let public_url = format!("http://{listen}");
            let data_folder =
                testbed.disks.as_ref().map_or(data, |disks| disks.folder(node)).join(format!("node-{node}"));
            let settings = json!({
                "data_dir": data_folder, "listen": listen, "admin_listen": admin_listen, "public_url": public_url,
                "lease_s": LEASE_S, "auth": auth["auth"], "log": { "format": "text" }, "backup": backup,
            });
            let settings_file = data.join(format!("node-{node}.yaml"));
            std::fs::write(&settings_file, settings.to_string())?;
            let mut command: Vec<OsString> = Vec::new();
            if let Ok(network) = &testbed.network {
                command.extend(network.exec_wrapper(node).map(Into::into));
            }
            command.extend([binary.into(), "serve".into(), "--config".into(), settings_file.clone().into()]);
            let mut process = ServerProcess::new(command, data.join(format!("node-{node}.log")));
            if size == 1 {
                // Earlier releases ignore an unknown variable, but refuse an unknown setting in the file.
                process.add_variable("QUORATE_OPERATED_BY", "demo");
            }
            let (mcp_url, admin_url) = (format!("{public_url}/mcp"), format!("http://{admin_listen}"));
            nodes.push(Node { process, mcp_url, admin_url, address, data_folder, settings_file });
        }
        let operator_token = cli.operator_token()?;
        let cluster = Self { nodes, operator_token, http: crate::client::http(size)?, cli, testbed };
        if size > 1 {
            cluster.configure_peers(initial)?;
        }
        Ok(cluster)
    }

    /// Writes the section `cluster` of all nodes' settings. A single node has none without this call.
    pub fn configure_peers(&self, initial: usize) -> Result<(), Error> {
        let join: Vec<_> = self.nodes.iter().take(initial).map(|node| &node.address).collect();
        for node in &self.nodes {
            let section = json!({
                "listen": node.address, "bootstrap_expect": initial, "join": join, "insecure": true,
                "operated_by": "demo",
            });
            node.change_settings(|settings| settings["cluster"] = section)?;
        }
        Ok(())
    }

    pub fn mcp_urls(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.mcp_url.clone()).collect()
    }

    /// The nodes that were started and not stopped since.
    pub fn started_nodes(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|node| self.nodes[*node].process.is_started()).collect()
    }

    /// The answer of `GET /admin/v1/cluster`.
    pub async fn status(&self, node: usize) -> Result<Value, Error> {
        self.administration(node, "/cluster").await
    }

    /// The answer of `GET /admin/v1/cluster/plan`.
    pub async fn plan(&self, node: usize) -> Result<Value, Error> {
        self.administration(node, "/cluster/plan").await
    }

    async fn administration(&self, node: usize, path: &str) -> Result<Value, Error> {
        let url = format!("{}/admin/v1{path}", self.nodes[node].admin_url);
        let request = self.http.get(url).bearer_auth(&self.operator_token).timeout(Duration::from_secs(10));
        Ok(request.send().await?.error_for_status()?.json().await?)
    }
}

impl Cluster for QuorateCluster {
    fn size(&self) -> usize {
        self.nodes.len()
    }

    fn process(&mut self, node: usize) -> &mut ServerProcess {
        &mut self.nodes[node].process
    }

    async fn check_ready(&self, node: usize) -> Result<(), Error> {
        let Readiness { is_ready, text } = Readiness::get(&self.http, &self.nodes[node].admin_url).await?;
        if is_ready { Ok(()) } else { Err(text.into()) }
    }

    /// The node that leads the most shards. The catalog has few writes.
    async fn busiest_leader(&self) -> Result<usize, Error> {
        let (mut busiest, mut most) = (0, 0);
        for node in self.started_nodes() {
            let status = self.status(node).await?;
            let groups = status["groups"].as_array().ok_or("the cluster status lacks `groups`")?;
            let is_led = |group: &&Value| group["leader"] == status["answeredBy"] && group["group"] != "catalog";
            let leads = groups.iter().filter(is_led).count();
            if leads > most {
                (busiest, most) = (node, leads);
            }
        }
        Ok(busiest)
    }
}
