//! The text of a node's settings file.

use std::net::IpAddr;
use std::path::Path;

use anyhow::{Context as _, ensure};
use reqwest::Url;
use serde_json::Value;

pub(super) const PEER_PORT: u16 = 7000;
const ADMIN_PORT: u16 = 8081;
/// The service cannot listen on a lower port.
const PORT_MIN: u16 = 1024;
pub(super) const BACKUP_KEY: &str = "BACKUP_KEY";

/// What all nodes have in common.
pub(super) struct Settings<'a> {
    pub(super) url: &'a str,
    pub(super) nodes: &'a [String],
    pub(super) has_tls: bool,
    pub(super) backup: Option<&'a str>,
    /// A finished part of the file.
    pub(super) auth: &'a str,
}

impl Settings<'_> {
    /// The port of the URL if the nodes can serve it themselves, so that no load balancer has to change it.
    pub(super) fn client_port(&self) -> anyhow::Result<u16> {
        let named = Url::parse(self.url)?.port().filter(|port| *port >= PORT_MIN);
        let port = if self.has_tls { named.unwrap_or(8443) } else { 8080 };
        ensure!(![PEER_PORT, ADMIN_PORT].contains(&port), "--url: the nodes need port {port} themselves; use another");
        Ok(port)
    }

    /// `folder` has the node's files and data. `None`: they are where the package expects them.
    pub(super) fn text(&self, node: &str, folder: Option<&Path>) -> anyhow::Result<String> {
        let folder = folder.map(|folder| folder.to_str().context("--folder: the path is not UTF-8")).transpose()?;
        let file = |name: &str| quote(&format!("{}/{name}", folder.unwrap_or("/etc/quorate")));
        let data = if folder.is_some() { file("data") } else { quote("/var/lib/quorate") };
        // Several nodes can share a machine if each uses only its own loopback address.
        let own = is_loopback(node).then_some(node);
        let listen = |default, port| quote(&address(own.unwrap_or(default), port));
        let hosts: Vec<_> = self.nodes.iter().map(|node| url_host(node)).collect();
        let mut lines = vec![
            "# Settings of one node. All settings: docs/operators/settings.md".to_owned(),
            format!("data_dir: {data}"),
            format!("public_url: {}", quote(self.url)),
            format!("allowed_hosts: {}", list(&hosts)),
            format!("listen: {}", listen("::", self.client_port()?)),
            format!("admin_listen: {}", listen("127.0.0.1", ADMIN_PORT)),
        ];
        lines.push(if self.has_tls {
            format!("tls: {{ certificate: {}, key: {} }}", file("web.pem"), file("web.key"))
        } else {
            "#trusted_proxies: [10.0.0.0/8]".to_owned()
        });
        lines.push(match self.backup {
            Some(url) => format!("backup: {{ url: {}, key_env: {BACKUP_KEY} }}", quote(url)),
            None => format!("backup: {}", crate::config::NONE),
        });
        let join: Vec<_> = self.nodes.iter().map(|node| address(node, PEER_PORT)).collect();
        lines.extend([
            "\ncluster:".to_owned(),
            format!("  listen: {}", listen("::", PEER_PORT)),
            format!("  address: {}", quote(&address(node, PEER_PORT))),
            format!("  bootstrap_expect: {}", self.nodes.len()),
            format!("  join: {}", list(&join)),
            format!("  secret_file: {}", file("secret")),
            format!(
                "  tls: {{ certificate: {}, key: {}, authority: {} }}",
                file("node.pem"),
                file("node.key"),
                file("ca.pem")
            ),
            format!("\n{}", self.auth),
        ]);
        Ok(lines.join("\n"))
    }
}

pub(super) fn is_loopback(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

fn address(host: &str, port: u16) -> String {
    format!("{}:{port}", url_host(host))
}

fn url_host(host: &str) -> String {
    if host.contains(':') { format!("[{host}]") } else { host.to_owned() }
}

/// A string of YAML, whatever the text is.
pub(super) fn quote(text: &str) -> String {
    Value::from(text).to_string()
}

pub(super) fn list(texts: &[String]) -> String {
    format!("[{}]", texts.iter().map(|text| quote(text)).collect::<Vec<_>>().join(", "))
}
