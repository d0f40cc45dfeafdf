//! The forward proxies of the environment: `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY`, also in lower case.

use hyper_util::client::proxy::matcher::Matcher;
use reqwest::Url;

/// The hosts that never go through a proxy, since it would take them for its own machine.
const LOOPBACK: &str = "localhost,127.0.0.0/8,::1";

pub(super) struct Proxies {
    matcher: Matcher,
    // As they were set. The matcher's URLs lack the user and the password.
    http: String,
    https: String,
}

impl Proxies {
    pub(super) fn from_env() -> Self {
        Self::new(|name| std::env::var(name).ok())
    }

    pub(super) fn new(environment: impl Fn(&str) -> Option<String>) -> Self {
        let get = |name: &str| {
            [environment(name), environment(&name.to_lowercase())].into_iter().flatten().find(|value| !value.is_empty())
        };
        let proxy = |name: &str| get(name).or_else(|| get("ALL_PROXY")).unwrap_or_default();
        let (http, https) = (proxy("HTTP_PROXY"), proxy("HTTPS_PROXY"));
        let exceptions = format!("{LOOPBACK},{}", get("NO_PROXY").unwrap_or_default());
        Self { matcher: Matcher::builder().http(&http).https(&https).no(exceptions).build_lossy(), http, https }
    }

    pub(super) fn are_valid(&self) -> bool {
        Matcher::builder().http(&self.http).https(&self.https).build_strict().is_ok()
    }

    /// The URL of the proxy. `None`: connect directly.
    pub(super) fn for_url(&self, url: &Url) -> Option<&str> {
        let origin: hyper::Uri = url.origin().ascii_serialization().parse().ok()?;
        let proxy = if url.scheme() == "https" { &self.https } else { &self.http };
        self.matcher.intercept(&origin).map(|_| proxy.as_str())
    }
}
