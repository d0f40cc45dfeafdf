use std::path::Path;

use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::ports::free_ports;
use crate::server_process::ServerProcess;
use crate::test_network::TestNetwork;
use crate::{Error, command};

/// An etcd cluster, for comparison.
pub struct EtcdCluster {
    nodes: Vec<ServerProcess>,
    urls: Vec<String>,
    http: reqwest::Client,
}

/// Fails if etcd is not installed.
pub fn version() -> Result<String, Error> {
    let output = command::run("etcd", &["--version"])?;
    Ok(output.lines().next().unwrap_or_default().to_owned())
}

impl EtcdCluster {
    /// On loopback.
    pub async fn start_in(data: &Path, size: usize) -> Result<Self, Error> {
        Self::start_on(None, data, size).await
    }

    pub async fn start_on(network: Option<&TestNetwork>, data: &Path, size: usize) -> Result<Self, Error> {
        let host = |node| network.map_or_else(|| "127.0.0.1".to_owned(), |network| network.address(node));
        let ports = free_ports(2 * size)?.into_iter().enumerate();
        let urls: Vec<_> = ports.map(|(index, port)| format!("http://{}:{port}", host(index % size))).collect();
        let (client_urls, peer_urls) = urls.split_at(size);
        let members: Vec<_> = peer_urls.iter().enumerate().map(|(node, url)| format!("n{node}={url}")).collect();
        let node = |node: usize| {
            let (name, folder) = (format!("n{node}"), data.join(format!("etcd-{node}")));
            let command = [
                ("--name", &*name),
                ("--data-dir", &folder.to_string_lossy()),
                ("--listen-client-urls", &client_urls[node]),
                ("--advertise-client-urls", &client_urls[node]),
                ("--listen-peer-urls", &peer_urls[node]),
                ("--initial-advertise-peer-urls", &peer_urls[node]),
                ("--initial-cluster", &members.join(",")),
            ]
            .map(|(option, value)| format!("{option}={value}"));
            let wrapper = network.into_iter().flat_map(|network| network.exec_wrapper(node));
            ServerProcess::new(wrapper.chain(["etcd".to_owned()]).chain(command), data.join(format!("etcd-{node}.log")))
        };
        let nodes = (0..size).map(node).collect();
        let mut etcd = Self { nodes, urls: client_urls.to_vec(), http: crate::client::http(1)? };
        etcd.start().await?;
        Ok(etcd)
    }

    pub fn urls(&self) -> &[String] {
        &self.urls
    }
}

impl Cluster for EtcdCluster {
    fn size(&self) -> usize {
        self.nodes.len()
    }

    fn process(&mut self, node: usize) -> &mut ServerProcess {
        &mut self.nodes[node]
    }

    async fn check_ready(&self, node: usize) -> Result<(), Error> {
        self.http.get(format!("{}/health", self.urls[node])).send().await?.error_for_status()?;
        Ok(())
    }

    async fn busiest_leader(&self) -> Result<usize, Error> {
        for (node, url) in self.urls.iter().enumerate() {
            let request = self.http.post(format!("{url}/v3/maintenance/status")).json(&json!({}));
            let status: Value = request.send().await?.json().await?;
            if status["leader"].is_string() && status["leader"] == status["header"]["member_id"] {
                return Ok(node);
            }
        }
        Err("etcd has no leader".into())
    }
}
