//! `quorate config init` and `quorate config certificate`: write the files that the nodes of a new cluster need.
#![expect(clippy::doc_markdown, reason = "the help shows these texts as they are")]

mod certificates;
mod identities;
mod settings;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{DirBuilder, File};
use std::io::Write as _;
use std::net::IpAddr;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use quorate_cli::client::connection::base_url;
use reqwest::Url;

use super::config::take_config;
use crate::config::{Config, NONE};
use certificates::{Authority, CertificateAndKey};
use identities::Identities;
use settings::{BACKUP_KEY, Settings, is_loopback};

const DEFAULT_FOLDER: &str = "quorate-setup";
const SETTINGS_FILE: &str = "quorate.yaml";
const NODES_MAX: usize = 9;

/// Write the settings, secrets and certificates of a new cluster, with a folder for each node
///
/// Copy the files of each folder to /etc/quorate on its node. With loopback addresses, the nodes run in their folders instead.
/// The variable PAGES_SECRET must hold the secret of the client quorate-pages at your OpenID provider.
///
///   quorate config init --url https://quorate.example.com --node 10.0.0.1,10.0.0.2,10.0.0.3 \
///     --certificate web.pem --key web.key --issuer https://login.example.com/realms/acme --organization acme \
///     --backup s3://my-bucket/quorate
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub(super) struct Init {
    /// The URL where clients reach the cluster
    #[arg(long, value_name = "URL")]
    url: String,
    /// Host name or IP address where the other nodes reach a node; repeat it for each node
    #[arg(long = "node", value_name = "HOST", required = true, value_delimiter = ',', value_parser = parse_host)]
    nodes: Vec<String>,
    /// PEM file with the certificate chain for the host in --url (default: a new private CA signs one)
    #[arg(long, value_name = "FILE", requires = "key")]
    certificate: Option<PathBuf>,
    /// PEM file with the key of --certificate
    #[arg(long, value_name = "FILE", requires = "certificate")]
    key: Option<PathBuf>,
    /// Serve plain HTTP, because your reverse proxy does TLS
    #[arg(long, conflicts_with = "certificate")]
    behind_proxy: bool,
    #[command(flatten)]
    identities: Identities,
    /// Store an encrypted backup here, such as s3://my-bucket/quorate. With `none`, the cluster has no backup
    #[arg(long, value_name = "URL")]
    backup: String,
    /// The folder to create
    #[arg(long, value_name = "DIR", default_value = DEFAULT_FOLDER)]
    folder: PathBuf,
}

/// Sign a certificate for another node, or renew one, with the CA of `quorate config init`
///
/// Writes node.pem and node.key to the folder DIR/HOST.
#[derive(Args)]
pub(super) struct Certificate {
    /// Host name or IP address where the other nodes reach the node
    #[arg(value_name = "HOST", value_parser = parse_host)]
    node: String,
    /// The folder that `quorate config init` has created
    #[arg(long, value_name = "DIR", default_value = DEFAULT_FOLDER)]
    folder: PathBuf,
}

impl Init {
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let url = base_url(&self.url).context("--url")?;
        self.check(&Url::parse(&url)?)?;
        let auth = self.identities.settings(&url).await?;
        let folder = std::path::absolute(&self.folder)?;
        DirBuilder::new().mode(0o700).create(&folder).with_context(|| {
            format!("cannot create {}; choose a folder that does not exist yet with --folder", folder.display())
        })?;
        let settings = Settings {
            url: &url,
            nodes: &self.nodes,
            has_tls: !self.behind_proxy,
            backup: Some(self.backup.as_str()).filter(|url| *url != NONE),
            auth: &auth.text,
        };
        if let Err(error) = self.write(&folder, &settings, auth.secrets) {
            // This command has created it.
            drop(std::fs::remove_dir_all(&folder));
            return Err(error.context("nothing was written"));
        }
        self.print_next_steps(&settings)
    }

    fn check(&self, url: &Url) -> anyhow::Result<()> {
        ensure!(
            url.scheme() == "https" || self.behind_proxy,
            "--url must start with https://, unless you add --behind-proxy"
        );
        ensure!(url.path() == "/" || self.behind_proxy, "--url can have a path only with --behind-proxy");
        let mut seen = BTreeSet::new();
        if let Some(twice) = self.nodes.iter().find(|node| !seen.insert(*node)) {
            bail!("--node {twice} is given twice; for a trial on one machine, use 127.0.0.1,127.0.0.2,127.0.0.3");
        }
        ensure!(
            self.nodes.len() <= NODES_MAX,
            "--node: a cluster starts with at most {NODES_MAX}; add the others later"
        );
        let loopback = self.nodes.iter().filter(|node| is_loopback(node)).count();
        ensure!(
            loopback == 0 || loopback == self.nodes.len(),
            "--node: other machines cannot reach a loopback address; use it for all nodes or for none"
        );
        Ok(())
    }

    fn write(&self, folder: &Path, settings: &Settings, mut secrets: BTreeMap<String, String>) -> anyhow::Result<()> {
        let authority = Authority::for_nodes()?;
        write_pair(folder, "ca", &authority.pair)?;
        let web = self.web_certificate(folder, settings)?;
        let cluster_secret = random_secret();
        secrets.extend(settings.backup.is_some().then(|| (BACKUP_KEY.to_owned(), random_secret())));
        let variables: Vec<_> = secrets.iter().map(|(name, value)| format!("{name}='{value}'\n")).collect();
        for (index, node) in self.nodes.iter().enumerate() {
            let own = folder.join(node);
            DirBuilder::new().mode(0o700).create(&own)?;
            write_pair(&own, "node", &authority.sign_node(node)?)?;
            if let Some(web) = &web {
                write_pair(&own, "web", web)?;
            }
            write_private(&own.join("ca.pem"), &authority.pair.certificate)?;
            write_private(&own.join("secret"), &format!("{cluster_secret}\n"))?;
            write_private(&own.join("environment"), &variables.concat())?;
            // The files are checked where they are now.
            let file = own.join(SETTINGS_FILE);
            write_private(&file, &settings.text(node, Some(&own))?)?;
            let mut loaded = Config::load(Some(&file), &secrets);
            for warning in loaded.warnings.iter().filter(|_| index == 0) {
                eprintln!("warning: {warning}");
            }
            take_config(&mut loaded)?;
            if !is_loopback(node) {
                write_private(&file, &settings.text(node, None)?)?;
            }
        }
        Ok(())
    }

    fn web_certificate(&self, folder: &Path, settings: &Settings) -> anyhow::Result<Option<CertificateAndKey>> {
        if self.behind_proxy {
            return Ok(None);
        }
        let read =
            |file: &Path| std::fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()));
        if let (Some(certificate), Some(key)) = (&self.certificate, &self.key) {
            return Ok(Some(CertificateAndKey { certificate: read(certificate)?, key: read(key)? }));
        }
        // Its key is not kept, so that nobody can sign for other hosts with a CA that people trust.
        let authority = Authority::for_clients()?;
        write_private(&folder.join("web-ca.pem"), &authority.pair.certificate)?;
        let url = Url::parse(settings.url)?;
        let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
        let hosts: BTreeSet<_> = self.nodes.iter().cloned().chain([host.to_owned()]).collect();
        Ok(Some(authority.sign_server(hosts.into_iter().collect())?))
    }

    fn print_next_steps(&self, settings: &Settings) -> anyhow::Result<()> {
        let folder = self.folder.display();
        println!(
            "Wrote a folder for each node to {folder}. Keep a copy in a safe place: it has the secrets and the CA's key."
        );
        if self.nodes.iter().any(|node| is_loopback(node)) {
            println!("\nStart the nodes on this machine:");
            for node in &self.nodes {
                let own = format!("{folder}/{node}");
                println!("  (set -a; . '{own}/environment'; exec quorate serve --config '{own}/{SETTINGS_FILE}') &");
            }
        } else {
            println!("\nCopy each folder to its node as ./node, and run there as root:");
            println!(
                "  install -o root -g quorate -m 640 node/* /etc/quorate/ && rm -r node\n  systemctl enable --now quorate"
            );
        }
        let (port, peers) = (settings.client_port()?, settings::PEER_PORT);
        println!("\nThe nodes reach each other on port {peers}. Send {} to port {port} of all nodes.", settings.url);
        if !self.behind_proxy && self.certificate.is_none() {
            println!("Browsers, agents and commands must trust {folder}/web-ca.pem. Commands take it as --ca-file.");
        }
        Ok(())
    }
}

impl Certificate {
    pub(super) fn run(self) -> anyhow::Result<()> {
        let read = |name: &str| {
            let file = self.folder.join(name);
            let hint = "set --folder to the folder of quorate config init";
            std::fs::read_to_string(&file).with_context(|| format!("cannot read {}; {hint}", file.display()))
        };
        let authority = Authority::of_nodes(CertificateAndKey { certificate: read("ca.pem")?, key: read("ca.key")? })?;
        let pair = authority.sign_node(&self.node)?;
        certificates::verify(&self.folder, &pair)?;
        let own = self.folder.join(&self.node);
        DirBuilder::new().recursive(true).mode(0o700).create(&own)?;
        write_pair(&own, "node", &pair)?;
        println!("Wrote node.pem and node.key to {}. Copy both to /etc/quorate on that node.", own.display());
        Ok(())
    }
}

/// A DNS name or an IP address without brackets. It is also the name of a folder.
fn parse_host(text: &str) -> Result<String, &'static str> {
    if let Ok(address) = text.trim_matches(['[', ']']).parse::<IpAddr>() {
        return if address.is_unspecified() {
            Err("nobody can connect to this address")
        } else {
            Ok(address.to_string())
        };
    }
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && !label.starts_with('-')
            && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-')
    };
    let is_name = text.len() <= 253 && text.split('.').all(is_label);
    let looks_like_address = text.rsplit('.').next().is_some_and(|last| last.chars().all(|c| c.is_ascii_digit()));
    if is_name && !looks_like_address {
        Ok(text.to_ascii_lowercase())
    } else {
        Err("must be a host name or an IP address, without a scheme or a port")
    }
}

/// 244 random bits from the operating system.
fn random_secret() -> String {
    format!("{}{}", uuid::Uuid::new_v4().simple(), uuid::Uuid::new_v4().simple())
}

fn write_pair(folder: &Path, name: &str, pair: &CertificateAndKey) -> anyhow::Result<()> {
    write_private(&folder.join(format!("{name}.key")), &pair.key)?;
    write_private(&folder.join(format!("{name}.pem")), &pair.certificate)
}

fn write_private(path: &Path, text: &str) -> anyhow::Result<()> {
    let file = File::options().write(true).create(true).truncate(true).mode(0o600).open(path);
    let written = file.and_then(|mut file| file.write_all(text.as_bytes()).and_then(|()| file.sync_all()));
    written.with_context(|| format!("cannot write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_a_host_name_or_an_ip_address() {
        for (text, host) in [("Q1.example.com", "q1.example.com"), ("10.0.0.1", "10.0.0.1"), ("[FD00:0::1]", "fd00::1")]
        {
            assert_eq!(parse_host(text).as_deref(), Ok(host));
        }
        for text in ["", "..", "../x", "a:7000", "https://a", "0.0.0.0", "::", "10.0.0.256", "a b", "-a", "a."] {
            assert!(parse_host(text).is_err(), "{text}");
        }
    }
}
