//! Checks `Host` and `Origin`, so that no web page can reach this server through a browser (DNS rebinding), and finds the
//! client's address behind proxies.

use std::net::IpAddr;

use axum::extract::{ConnectInfo, Request, State};
use axum::http::header::{self, HeaderMap, HeaderValue};
use axum::http::uri::Authority;
use axum::http::{Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use ipnet::IpNet;
use quorate_env::live::Live;
use quorate_proto::released_texts::HOST_NOT_ALLOWED;

const X_FORWARDED_FOR: &str = "x-forwarded-for";

/// Allowed hosts and origins, and trusted proxies.
#[derive(Clone, Debug, Default)]
pub struct Guard {
    /// `host` (any port), `host:port`, or `*`.
    pub hosts: Vec<String>,
    /// `scheme://host[:port]`, `scheme://host:*`, or `*`. Requests without `Origin` pass, since browsers always
    /// send it with a POST.
    pub origins: Vec<String>,
    /// Reverse proxies whose `X-Forwarded-For` counts.
    pub proxies: Vec<IpNet>,
}

/// The guard of the present settings.
pub type LiveGuard = Live<Guard>;

impl Guard {
    /// Returns a guard for a server that only accepts connections from this machine.
    pub fn loopback() -> Self {
        let hosts = ["localhost", "127.0.0.1", "[::1]"];
        Self {
            hosts: hosts.map(str::to_owned).to_vec(),
            origins: hosts.map(|host| format!("http://{host}:*")).to_vec(),
            proxies: Vec::new(),
        }
    }

    /// Also allows the names of this machine, and `listen` if it is one address. Use it for the administration listener.
    #[must_use]
    pub fn for_admin(mut self, listen: std::net::IpAddr) -> Self {
        self.hosts.extend(Self::loopback().hosts);
        if !listen.is_unspecified() {
            self.hosts.push(if listen.is_ipv6() { format!("[{listen}]") } else { listen.to_string() });
        }
        self
    }

    /// Returns a guard with the same origins that accepts any host.
    #[must_use]
    pub fn for_any_host(&self) -> Self {
        Self { hosts: vec!["*".to_owned()], ..self.clone() }
    }

    /// The address of the client. Each proxy adds the address that it sees to the end of `X-Forwarded-For`, so the last one that
    /// is no trusted proxy's is the client's. Anyone can have written those before it.
    pub(super) fn client_address(&self, peer: IpAddr, headers: &HeaderMap) -> IpAddr {
        let is_trusted = |address: IpAddr| self.proxies.iter().any(|proxy| proxy.contains(&address));
        let values = headers.get_all(X_FORWARDED_FOR).iter().rev();
        let mut hops = values.flat_map(|value| value.to_str().unwrap_or_default().rsplit(','));
        let mut address = peer.to_canonical();
        while is_trusted(address) {
            let Some(hop) = hops.next().and_then(|hop| hop.trim().parse::<IpAddr>().ok()) else { break };
            address = hop.to_canonical();
        }
        address
    }

    pub fn allows_host(&self, request: &Request) -> bool {
        if self.hosts.iter().any(|allowed| allowed == "*") {
            return true;
        }
        // A request can name several hosts, and a proxy may have checked only one of them.
        let in_headers = request.headers().get_all(header::HOST).iter().map(|host| host.to_str().ok()?.parse().ok());
        let mut named = in_headers.chain(request.uri().authority().cloned().map(Some)).peekable();
        let is_allowed = |host: &Authority| {
            let is = |allowed: &str| {
                host.as_str().eq_ignore_ascii_case(allowed) || host.host().eq_ignore_ascii_case(allowed)
            };
            self.hosts.iter().any(|allowed| is(allowed))
        };
        named.peek().is_some() && named.all(|host| host.as_ref().is_some_and(is_allowed))
    }

    fn allows_origin(&self, origin: &HeaderValue) -> bool {
        let Ok(origin) = origin.to_str() else { return false };
        self.origins.iter().any(|allowed| {
            if let Some(any_port) = allowed.strip_suffix(":*") {
                let Some(rest) = origin.get(any_port.len()..) else { return false };
                let port = rest.strip_prefix(':');
                let numeric = port.is_some_and(|p| !p.is_empty() && p.bytes().all(|b| b.is_ascii_digit()));
                origin[..any_port.len()].eq_ignore_ascii_case(any_port) && (rest.is_empty() || numeric)
            } else {
                allowed == "*" || origin.eq_ignore_ascii_case(allowed)
            }
        })
    }
}

/// [`check`] as a layer of a router. It also replaces the address of a proxy by that of its client.
pub async fn layer(State(guard): State<LiveGuard>, mut request: Request, next: Next) -> Response {
    let guard = guard.get();
    if let Some(ConnectInfo(peer)) = request.extensions().get::<ConnectInfo<IpAddr>>().copied() {
        let address = guard.client_address(peer, request.headers());
        request.extensions_mut().insert(ConnectInfo(address));
    }
    check(&guard, request, |request| next.run(request)).await
}

/// Refuses other hosts and origins with 403, and answers the CORS preflight requests of allowed origins.
pub async fn check<F: Future<Output = Response>>(
    guard: &Guard,
    request: Request,
    next: impl FnOnce(Request) -> F,
) -> Response {
    if !guard.allows_host(&request) {
        let text =
            format!("this {HOST_NOT_ALLOWED} here; see the setting allowed_hosts, or use /readyz for health checks\n");
        return (StatusCode::FORBIDDEN, text).into_response();
    }
    let Some(origin) = request.headers().get(header::ORIGIN).cloned() else { return next(request).await };
    if !guard.allows_origin(&origin) {
        return (StatusCode::FORBIDDEN, "this origin is not allowed here\n").into_response();
    }
    let names_method = request.headers().contains_key(header::ACCESS_CONTROL_REQUEST_METHOD);
    let mut response = if names_method && request.method() == Method::OPTIONS {
        preflight(request.headers())
    } else {
        next(request).await
    };
    let headers = response.headers_mut();
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.append(header::VARY, HeaderValue::from_static("origin"));
    let exposed = HeaderValue::from_static("www-authenticate, x-request-id");
    headers.insert(header::ACCESS_CONTROL_EXPOSE_HEADERS, exposed);
    response
}

fn preflight(request: &HeaderMap) -> Response {
    let allowed = [(header::ACCESS_CONTROL_ALLOW_METHODS, "GET, POST, PUT"), (header::ACCESS_CONTROL_MAX_AGE, "600")];
    let mut response = (StatusCode::NO_CONTENT, allowed).into_response();
    if let Some(headers) = request.get(header::ACCESS_CONTROL_REQUEST_HEADERS) {
        response.headers_mut().insert(header::ACCESS_CONTROL_ALLOW_HEADERS, headers.clone());
    }
    response
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn only_trusted_proxies_can_name_the_client() {
        let guard = Guard { proxies: vec!["10.0.0.0/8".parse().unwrap()], ..Guard::default() };
        for (peer, forwarded, client) in [
            ("192.0.2.1", &["203.0.113.9"][..], "192.0.2.1"),
            ("10.0.0.1", &[], "10.0.0.1"),
            ("10.0.0.1", &["203.0.113.9"], "203.0.113.9"),
            ("::ffff:10.0.0.1", &["203.0.113.9, 10.2.3.4"], "203.0.113.9"),
            // The client has sent the first address itself.
            ("10.0.0.1", &["198.51.100.7, 203.0.113.9"], "203.0.113.9"),
            ("10.0.0.1", &["198.51.100.7", "203.0.113.9", "10.2.3.4"], "203.0.113.9"),
            ("10.0.0.1", &["203.0.113.9, unknown"], "10.0.0.1"),
        ] {
            let mut headers = HeaderMap::new();
            for value in forwarded {
                headers.append(X_FORWARDED_FOR, HeaderValue::from_static(value));
            }
            assert_eq!(guard.client_address(peer.parse().unwrap(), &headers).to_string(), client, "{forwarded:?}");
        }
    }
}
