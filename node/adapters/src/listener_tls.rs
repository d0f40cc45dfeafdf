//! TLS for clients. Unlike other nodes, they need no certificate and may use TLS 1.2.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, Error, RootCertStore, ServerConfig};
use serde::Deserialize;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use crate::http_client::tls_provider;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The first byte that a TLS client sends.
const HANDSHAKE_RECORD: u8 = 0x16;
const USE_HTTPS: &[u8] =
    b"HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-length: 33\r\n\r\nThis port uses TLS. Use https://\n";
/// The last second of the year 9999, in seconds since 1970.
const END_OF_TIME: u64 = 253_402_300_799;

/// PEM files for the listener of clients.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ListenerTlsFiles {
    /// The server's certificate, followed by any intermediate certificates.
    pub certificate: PathBuf,
    pub key: PathBuf,
}

/// The content of the files at one moment.
#[derive(Clone)]
pub struct ListenerTls {
    acceptor: TlsAcceptor,
    certificate: CertificateDer<'static>,
}

impl ListenerTls {
    /// The error names the file and the repair.
    pub fn read(files: &ListenerTlsFiles) -> Result<Self, String> {
        let error = |file: &Path, reason: &str| format!("{}: {reason}", file.display());
        let read = |file: &Path| std::fs::read(file).map_err(|e| error(file, &e.to_string()));
        let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&read(&files.certificate)?).collect();
        let chain = chain.unwrap_or_default();
        let Some(certificate) = chain.first().cloned() else {
            return Err(error(&files.certificate, "no certificate found; use a file in PEM format"));
        };
        let key = PrivateKeyDer::from_pem_slice(&read(&files.key)?)
            .map_err(|_| error(&files.key, "no private key found; use a file in PEM format, without a password"))?;
        let builder = ServerConfig::builder_with_provider(tls_provider()).with_safe_default_protocol_versions();
        let builder = builder.map_err(|e| e.to_string())?;
        let mut config = builder.with_no_client_auth().with_single_cert(chain, key).map_err(|e| {
            if let Error::InconsistentKeys(_) = e {
                error(&files.key, &format!("not the key of the first certificate in {}", files.certificate.display()))
            } else if let Error::InvalidCertificate(_) = e {
                error(&files.certificate, &format!("{e}; use an X.509 version 3 certificate with a subjectAltName"))
            } else {
                error(&files.key, &format!("{e}; use a key of type RSA, ECDSA P-256, ECDSA P-384 or Ed25519"))
            }
        })?;
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(Self { acceptor: Arc::new(config).into(), certificate })
    }

    /// Does the handshake within a time limit. A client that sends plain HTTP gets a hint.
    pub async fn accept(&self, mut stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let handshake = async {
            let mut first = [HANDSHAKE_RECORD];
            stream.peek(&mut first).await?;
            if first != [HANDSHAKE_RECORD] {
                stream.write_all(USE_HTTPS).await?;
                stream.shutdown().await?;
                // Closing with unread data would reset the connection before the client has read the hint.
                tokio::io::copy(&mut stream.take(1 << 20), &mut tokio::io::sink()).await?;
                return Err(io::Error::other("the client does not use TLS"));
            }
            self.acceptor.accept(stream).await
        };
        tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await?
    }

    /// When the server's certificate expires, in seconds since 1970.
    pub fn expiry(&self) -> Option<u64> {
        // rustls does not show the fields of a certificate. But it checks the time before it looks for a CA.
        let (parsed, no_roots) = (ParsedCertificate::try_from(&self.certificate).ok()?, RootCertStore::empty());
        let end = UnixTime::since_unix_epoch(Duration::from_secs(END_OF_TIME));
        match verify_server_cert_signed_by_trust_anchor(&parsed, &no_roots, &[], end, &[]) {
            Err(Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. })) => {
                Some(not_after.as_secs())
            }
            Ok(()) | Err(_) => None,
        }
    }

    /// Whether the certificate names this host. An IPv6 address may be in brackets.
    pub fn is_for(&self, host: &str) -> bool {
        let name = ServerName::try_from(host.trim_matches(['[', ']']));
        let parsed = ParsedCertificate::try_from(&self.certificate);
        name.is_ok_and(|name| parsed.is_ok_and(|parsed| rustls::client::verify_server_name(&parsed, &name).is_ok()))
    }
}
