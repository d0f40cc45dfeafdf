//! Makes the HTTP clients of this node. They use the proxies of the environment, and trust the CAs of the system or those in
//! `SSL_CERT_FILE` and `SSL_CERT_DIR`.

mod guard;
pub mod oauth;
mod proxies;
mod rejection;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Certificate, Client, ClientBuilder, Proxy};
use rustls::crypto::CryptoProvider;

pub(crate) use guard::FIX as PRIVATE_ADDRESS_FIX;
pub use guard::{ServiceClient, names_private_address, public_client};
pub use rejection::rejection;

use proxies::Proxies;

use crate::dns::{SYSTEM, SystemDns};

/// A client with rustls (ring) that follows no redirects. `timeout` limits each request as a whole.
pub fn client(timeout: Duration) -> Result<Client, reqwest::Error> {
    build(|| builder(timeout))
}

/// Returns an HTTP client that trusts only the CAs in these PEM certificates.
pub fn client_trusting(certificates: &[u8], timeout: Duration) -> anyhow::Result<Client> {
    Ok(builder(timeout).tls_certs_only(authorities(certificates)?).build()?)
}

/// A client that connects to `host` for every name in a URL, as `curl --connect-to` does. With `certificates`, it trusts only these.
pub fn client_connecting_to(host: &str, certificates: Option<&[u8]>, timeout: Duration) -> anyhow::Result<Client> {
    let builder = || builder(timeout).no_proxy().dns_resolver(FixedHost(host.trim_matches(['[', ']']).to_owned()));
    Ok(match certificates {
        Some(certificates) => builder().tls_certs_only(authorities(certificates)?).build()?,
        None => build(builder)?,
    })
}

/// Looks the host up for each connection, since a pod that starts again gets another address.
struct FixedHost(String);

impl Resolve for FixedHost {
    fn resolve(&self, _: Name) -> Resolving {
        let host = self.0.clone();
        Box::pin(async move { Ok(Box::new(SYSTEM.lookup(&host).await?.into_iter()) as Addrs) })
    }
}

fn authorities(certificates: &[u8]) -> anyhow::Result<Vec<Certificate>> {
    let authorities = Certificate::from_pem_bundle(certificates)?;
    anyhow::ensure!(!authorities.is_empty(), "no certificate found; use a file in PEM format");
    Ok(authorities)
}

/// Builds the client. On a system without CA certificates, such as a small container, it can use plain HTTP only.
fn build(builder: impl Fn() -> ClientBuilder) -> Result<Client, reqwest::Error> {
    builder().build().or_else(|_| builder().tls_certs_only([]).build())
}

/// A client for a server whose certificate is from this authority.
pub fn private_client(timeout: Duration, authority: Vec<Certificate>) -> Result<Client, reqwest::Error> {
    builder(timeout).tls_certs_only(authority).no_proxy().build()
}

/// Fails if a variable names no valid proxy, since calls would then go around it. The error lacks the value, which can have a password.
pub fn check_proxies() -> anyhow::Result<()> {
    let invalid = "HTTPS_PROXY, HTTP_PROXY and ALL_PROXY must be URLs such as http://proxy.example.com:3128";
    anyhow::ensure!(Proxies::from_env().are_valid(), invalid);
    Ok(())
}

pub(crate) fn uses_proxy(url: &reqwest::Url) -> bool {
    Proxies::from_env().for_url(url).is_some()
}

fn builder(timeout: Duration) -> ClientBuilder {
    install_tls();
    let agent = concat!("quorate/", env!("CARGO_PKG_VERSION"));
    let proxies = Proxies::from_env();
    Client::builder()
        .proxy(Proxy::custom(move |url| proxies.for_url(url).map(str::to_owned)))
        .dns_resolver(SystemDns)
        .user_agent(agent)
        .timeout(timeout)
        .connect_timeout(timeout.min(Duration::from_secs(5)))
        .redirect(reqwest::redirect::Policy::none())
}

/// Makes ring the TLS provider of this process. Only the first call has an effect.
pub fn install_tls() {
    // Fails if a provider is installed already.
    drop(Arc::unwrap_or_clone(tls_provider()).install_default());
}

/// The algorithms of all TLS connections.
#[expect(deprecated, reason = "ring has no post-quantum key exchange, but aws-lc takes minutes to build")]
pub fn tls_provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Whether the request failed because no trusted CA has signed the server's certificate.
pub fn is_unknown_ca(error: &reqwest::Error) -> bool {
    use rustls::CertificateError::{BadSignature, UnknownIssuer};

    let mut next: Option<&(dyn std::error::Error + 'static)> = Some(error);
    while let Some(cause) = next {
        if let Some(rustls::Error::InvalidCertificate(fault)) = cause.downcast_ref() {
            // The signature is bad if a trusted CA has the same name as the server's.
            return matches!(fault, UnknownIssuer | BadSignature);
        }
        // The `source` of an I/O error skips the error that it wraps.
        next = match cause.downcast_ref::<std::io::Error>().and_then(std::io::Error::get_ref) {
            Some(wrapped) => Some(wrapped),
            None => cause.source(),
        };
    }
    false
}

/// The innermost error, since the outer ones only say that a request failed.
pub fn root_cause(error: &reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}
