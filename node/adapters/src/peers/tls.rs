//! Mutual TLS 1.3 between nodes. The certificate files can be replaced while the node runs.
//!
//! Both sides need a certificate from the configured authority. The connecting node also checks that the peer's certificate is for the
//! host that it connects to. The other side cannot check a host name, so the authority must sign only nodes of this cluster.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use quorate_env::live::Live;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{CertificateError, ClientConfig, Error, RootCertStore, ServerConfig};
use serde::Deserialize;
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use super::certificate_errors::explain;
use crate::blocking::poll;
use crate::http_client::tls_provider;

const ALPN: &[u8] = b"h2";
/// The last second of the year 9999, in seconds since 1970. No certificate can be valid for longer.
const END_OF_TIME: u64 = 253_402_300_799;

/// PEM files for TLS between nodes. They may be replaced while the node runs.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ClusterTls {
    /// The node's certificate for the host in its address, followed by any intermediate certificates.
    pub certificate: PathBuf,
    /// The private key of the certificate.
    pub key: PathBuf,
    /// The certificates of an authority that signs only the nodes of this cluster.
    pub authority: PathBuf,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{file}: {reason}")]
pub struct TlsError {
    file: String,
    reason: String,
}

pub(super) struct Tls {
    files: ClusterTls,
    /// What the files have contained lately.
    contents: Live<Result<[Vec<u8>; 3], TlsError>>,
    current: Mutex<TlsConfig>,
}

#[derive(Clone)]
struct TlsConfig {
    /// Contents of the files, to detect changes.
    contents: [Vec<u8>; 3],
    client: Arc<ClientConfig>,
    server: Arc<ServerConfig>,
}

/// Checks the files of a node's certificate, and whether other nodes with the same authority accept it now.
pub fn check_certificate(files: &ClusterTls) -> Result<(), TlsError> {
    check_contents(files, read(files)?)
}

fn check_contents(files: &ClusterTls, contents: [Vec<u8>; 3]) -> Result<(), TlsError> {
    let chain = certificates(&files.certificate, &contents[0])?;
    let verifier = verifier(&files.authority, roots(&files.authority, &contents[2])?)?;
    parse(files, contents)?;
    let Some((certificate, intermediates)) = chain.split_first() else { return Ok(()) };
    verifier
        .verify_client_cert(certificate, intermediates, UnixTime::now())
        .map(drop)
        .map_err(|e| error(&files.certificate, format!("other nodes would not accept it: {}", explain(&e))))
}

impl Tls {
    pub(super) fn new(files: ClusterTls) -> Result<Self, TlsError> {
        let current = Mutex::new(parse(&files, read(&files)?)?);
        let polled = files.clone();
        let contents = poll(move || read(&polled)).map_err(|e| error(&files.certificate, e))?;
        Ok(Self { files, contents, current })
    }

    /// Checks the loaded certificate like [`check_certificate`], without waiting for the disk.
    pub(super) fn check(&self) -> Result<(), TlsError> {
        check_contents(&self.files, (*self.contents.get()).clone()?)
    }

    pub(super) async fn connect(&self, host: &str, stream: TcpStream) -> Result<TlsStream<TcpStream>, String> {
        let name =
            ServerName::try_from(host.to_owned()).map_err(|e| format!("{host:?} is not a valid host name: {e}"))?;
        let connector = TlsConnector::from(self.reload().client);
        connector.connect(name, stream).await.map(TlsStream::Client).map_err(|e| e.to_string())
    }

    pub(super) async fn accept(&self, stream: TcpStream) -> Result<TlsStream<TcpStream>, String> {
        let acceptor = TlsAcceptor::from(self.reload().server);
        acceptor.accept(stream).await.map(TlsStream::Server).map_err(|e| e.to_string())
    }

    /// When the first certificate in the chain of this node expires, in seconds since 1970.
    pub(super) fn certificate_expiry(&self) -> Option<u64> {
        let contents = self.reload().contents;
        let chain = certificates(&self.files.certificate, &contents[0]).ok()?;
        let roots = roots(&self.files.authority, &contents[2]).ok()?;
        let (verifier, (certificate, intermediates)) =
            (verifier(&self.files.authority, roots).ok()?, chain.split_first()?);
        // rustls does not show the fields of a certificate. But it says when one has expired, here at the end of time.
        let mut at = END_OF_TIME;
        for _ in 0..=chain.len() {
            let time = UnixTime::since_unix_epoch(Duration::from_secs(at));
            match verifier.verify_client_cert(certificate, intermediates, time) {
                Ok(_) => return Some(at),
                Err(Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. })) => {
                    at = not_after.as_secs();
                }
                Err(_) => return None,
            }
        }
        None
    }

    /// Returns the configuration from the present files, or the last valid one. One file may be replaced before the other.
    fn reload(&self) -> TlsConfig {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        let new = (*self.contents.get()).clone().and_then(|contents| {
            if contents == current.contents { Ok(None) } else { parse(&self.files, contents).map(Some) }
        });
        match new {
            Ok(None) => {}
            Ok(Some(new)) => {
                tracing::info!(certificate = %self.files.certificate.display(), "loaded the new certificate");
                *current = new;
            }
            Err(e) => tracing::warn!(error = %e, "cannot load the new certificate; using the last valid one"),
        }
        current.clone()
    }
}

fn error(file: &Path, reason: impl std::fmt::Display) -> TlsError {
    TlsError { file: file.display().to_string(), reason: reason.to_string() }
}

fn read(files: &ClusterTls) -> Result<[Vec<u8>; 3], TlsError> {
    let read = |path: &Path| std::fs::read(path).map_err(|e| error(path, e));
    Ok([read(&files.certificate)?, read(&files.key)?, read(&files.authority)?])
}

fn certificates(path: &Path, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    let found = found.map_err(|e| error(path, e))?;
    if found.is_empty() { Err(error(path, "the file has no certificate")) } else { Ok(found) }
}

fn roots(path: &Path, pem: &[u8]) -> Result<Arc<RootCertStore>, TlsError> {
    let mut roots = RootCertStore::empty();
    for authority in certificates(path, pem)? {
        roots.add(authority).map_err(|e| error(path, e))?;
    }
    Ok(Arc::new(roots))
}

fn verifier(path: &Path, roots: Arc<RootCertStore>) -> Result<Arc<dyn ClientCertVerifier>, TlsError> {
    WebPkiClientVerifier::builder_with_provider(roots, tls_provider()).build().map_err(|e| error(path, e))
}

fn parse(files: &ClusterTls, contents: [Vec<u8>; 3]) -> Result<TlsConfig, TlsError> {
    let chain = certificates(&files.certificate, &contents[0])?;
    let key = PrivateKeyDer::from_pem_slice(&contents[1]).map_err(|e| {
        error(
            &files.key,
            format!("{e}; it must have a private key in PEM without a passphrase, as openssl pkey writes it"),
        )
    })?;
    let roots = roots(&files.authority, &contents[2])?;
    let verifier = verifier(&files.authority, Arc::clone(&roots))?;
    let mut server = ServerConfig::builder_with_provider(tls_provider())
        .with_protocol_versions(&[&TLS13])
        .map_err(|e| error(&files.certificate, e))?
        .with_client_cert_verifier(verifier)
        .with_single_cert(chain.clone(), key.clone_key())
        .map_err(|e| error(&files.certificate, explain(&e)))?;
    server.alpn_protocols = vec![ALPN.to_vec()];
    // Resumed sessions would not check the certificates again.
    server.session_storage = Arc::new(NoServerSessionStorage {});
    server.send_tls13_tickets = 0;

    let mut client = ClientConfig::builder_with_provider(tls_provider())
        .with_protocol_versions(&[&TLS13])
        .map_err(|e| error(&files.certificate, e))?
        .with_root_certificates(roots)
        .with_client_auth_cert(chain, key)
        .map_err(|e| error(&files.certificate, explain(&e)))?;
    client.alpn_protocols = vec![ALPN.to_vec()];
    client.resumption = rustls::client::Resumption::disabled();
    Ok(TlsConfig { contents, client: Arc::new(client), server: Arc::new(server) })
}
