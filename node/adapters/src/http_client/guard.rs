//! Keeps webhooks, channels and the evaluator out of the private network.
//!
//! A direct connection uses only the public addresses of a name. A proxy resolves the name itself, so the node looks it up before
//! each request. A name that DNS does not know is left to the proxy: many companies have no public DNS inside. If the lookup is
//! slow or fails in another way, the request is refused.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use reqwest::dns::{Addrs, Name, Resolve, Resolving};
use reqwest::{Client, Proxy, RequestBuilder, Response, Url};

use super::proxies::Proxies;
use super::{build, builder, root_cause};
use crate::dns::{SYSTEM, is_unknown_name};

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);
pub(crate) const FIX: &str = "private ones need the setting private_addresses";

pub(super) type Lookup = fn(&str) -> BoxFuture<'_, io::Result<Vec<IpAddr>>>;

/// A client for the one URL of a service.
#[derive(Clone)]
pub struct ServiceClient {
    client: Client,
    guard: AddressGuard,
}

#[derive(Clone, Copy)]
enum AddressGuard {
    Off,
    Direct,
    Proxied(Lookup),
}

/// Wraps a client without the address guard.
impl From<Client> for ServiceClient {
    fn from(client: Client) -> Self {
        Self { client, guard: AddressGuard::Off }
    }
}

impl ServiceClient {
    /// `private_addresses`: whether `url` may lead into the private network. The proxy may always be there.
    pub fn new(url: &str, timeout: Duration, private_addresses: bool) -> Result<Self, reqwest::Error> {
        let proxies = Proxies::from_env();
        let proxy = Url::parse(url).ok().and_then(|url| proxies.for_url(&url));
        Self::with_proxy(proxy, system_lookup, timeout, private_addresses)
    }

    pub(super) fn with_proxy(
        proxy: Option<&str>,
        lookup: Lookup,
        timeout: Duration,
        private_addresses: bool,
    ) -> Result<Self, reqwest::Error> {
        let plain = || builder(timeout).no_proxy();
        Ok(match proxy.map(Proxy::all).transpose()? {
            Some(proxy) => {
                let guard = if private_addresses { AddressGuard::Off } else { AddressGuard::Proxied(lookup) };
                Self { client: build(|| plain().proxy(proxy.clone()))?, guard }
            }
            None if private_addresses => build(plain)?.into(),
            None => Self { client: public_client(timeout)?, guard: AddressGuard::Direct },
        })
    }

    pub(crate) fn post_json(&self, url: &str, body: String) -> RequestBuilder {
        self.client.post(url).header("content-type", "application/json").body(body)
    }

    /// The error does not contain the URL, which can be a secret.
    pub(crate) async fn send(&self, request: RequestBuilder) -> Result<Response, String> {
        let explain = |error: reqwest::Error| root_cause(&error.without_url());
        let request = request.build().map_err(explain)?;
        let host = request.url().host_str().unwrap_or_default().to_owned();
        let is_private = match self.guard {
            AddressGuard::Off => false,
            AddressGuard::Proxied(lookup) if request.url().domain().is_some() => {
                has_private_address(lookup, &host).await?
            }
            AddressGuard::Direct | AddressGuard::Proxied(_) => names_private_address(request.url()),
        };
        if is_private {
            return Err(format!("{host} has a private address; {FIX}"));
        }
        self.client.execute(request).await.map_err(explain)
    }
}

/// A client that uses no proxy, and resolves host names to public addresses only. Check URLs with [`names_private_address`]
/// first: an address in a URL is not resolved.
pub fn public_client(timeout: Duration) -> Result<Client, reqwest::Error> {
    build(|| builder(timeout).no_proxy().dns_resolver(Arc::new(PublicAddresses)))
}

/// One is enough, since the proxy may choose any.
async fn has_private_address(lookup: Lookup, host: &str) -> Result<bool, String> {
    match tokio::time::timeout(LOOKUP_TIMEOUT, lookup(host)).await.unwrap_or_else(|elapsed| Err(elapsed.into())) {
        Ok(found) => Ok(!found.into_iter().all(is_public)),
        Err(error) if is_unknown_name(&error.to_string()) => Ok(false),
        Err(error) => Err(format!("cannot look up {host} ({error}), so its addresses may be private; {FIX}")),
    }
}

pub(super) fn system_lookup(host: &str) -> BoxFuture<'_, io::Result<Vec<IpAddr>>> {
    Box::pin(
        async move { Ok(SYSTEM.lookup(host).await.map_err(io::Error::other)?.iter().map(SocketAddr::ip).collect()) },
    )
}

struct PublicAddresses;

impl Resolve for PublicAddresses {
    fn resolve(&self, name: Name) -> Resolving {
        Box::pin(async move {
            let found = SYSTEM.lookup(name.as_str()).await?.into_iter();
            let public: Vec<_> = found.filter(|address| is_public(address.ip())).collect();
            if public.is_empty() {
                return Err(format!("{} has no public address; {FIX}", name.as_str()).into());
            }
            Ok(Box::new(public.into_iter()) as Addrs)
        })
    }
}

/// Whether the host of a URL is a private or local IP address.
pub fn names_private_address(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_start_matches('[').trim_end_matches(']');
    host.parse().is_ok_and(|address| !is_public(address))
}

fn is_public(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => is_public_v4(address),
        IpAddr::V6(address) => match address.segments() {
            // IPv4 addresses in IPv6: mapped, compatible, and behind a gateway (RFC 6052, RFC 3056).
            [0, 0, 0, 0, 0, 0 | 0xffff, high, low] | [0x64, 0xff9b, .., high, low] | [0x2002, high, low, ..] => {
                is_public_v4(Ipv4Addr::from((u32::from(high) << 16) | u32::from(low)))
            }
            _ => is_public_v6(address),
        },
    }
}

fn is_public_v4(address: Ipv4Addr) -> bool {
    let [first, second, ..] = address.octets();
    let is_shared = first == 100 && (64..128).contains(&second);
    !(first == 0
        || first >= 240
        || is_shared
        || address.is_private()
        || address.is_loopback()
        || address.is_link_local()
        || address.is_multicast())
}

fn is_public_v6(address: Ipv6Addr) -> bool {
    !(address.is_unspecified()
        || address.is_loopback()
        || address.is_unique_local()
        || address.is_unicast_link_local()
        || address.is_multicast())
}
