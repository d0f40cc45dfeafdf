//! Looks up host names, with at most one thread for each name.
//!
//! The system's resolver blocks, and cannot be cancelled. If the first name server is dead, each lookup takes five seconds. So a lookup
//! goes on when its caller gives up, and the next caller waits for the same one.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs as _};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::Shared;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// Maximum number of host names, which limits threads and cached answers. The URLs of webhooks can have any number of names.
const NAMES_MAX: usize = 512;
/// How long [`Resolver::lookup_or_last`] waits if it has an earlier answer.
const PATIENCE: Duration = Duration::from_millis(200);
/// How glibc and macOS say that a name has no address. The standard library keeps only the text of that error.
const UNKNOWN_NAME: [&str; 2] = ["not known", "No address associated"];

/// All addresses have the port 0.
type LookupResult = Result<Vec<SocketAddr>, String>;
type Lookup = Shared<oneshot::Receiver<LookupResult>>;

pub(crate) static SYSTEM: LazyLock<Resolver> =
    LazyLock::new(|| Resolver::new(|host| Ok((host, 0).to_socket_addrs()?.collect())));

#[derive(Clone)]
pub(crate) struct Resolver {
    ask: fn(&str) -> io::Result<Vec<SocketAddr>>,
    names: Arc<Mutex<BTreeMap<String, HostEntry>>>,
}

#[derive(Default)]
struct HostEntry {
    running: Option<Lookup>,
    last_answer: Option<Vec<SocketAddr>>,
}

/// Whether DNS has answered that the name has no address.
pub(crate) fn is_unknown_name(error: &str) -> bool {
    UNKNOWN_NAME.iter().any(|text| error.contains(text))
}

impl Resolver {
    fn new(ask: fn(&str) -> io::Result<Vec<SocketAddr>>) -> Self {
        Self { ask, names: Arc::default() }
    }

    /// The present addresses of a host, each with the port 0.
    pub(crate) async fn lookup(&self, host: &str) -> LookupResult {
        if let Ok(address) = host.parse::<IpAddr>() {
            return Ok(vec![(address, 0).into()]);
        }
        self.start(host)?.await.unwrap_or_else(|_| Err("the lookup has panicked".to_owned()))
    }

    /// Resolves a host, but uses the last answer while DNS is slow or down. The caller must notice if another machine has that address now.
    pub(crate) async fn lookup_or_last(&self, host: &str) -> LookupResult {
        let last_answer = || self.names().get(host).and_then(|name| name.last_answer.clone());
        if last_answer().is_some()
            && let Ok(Ok(found)) = timeout(PATIENCE, self.lookup(host)).await
        {
            return Ok(found);
        }
        match last_answer() {
            Some(last) => Ok(last),
            None => self.lookup(host).await,
        }
    }

    /// Returns the running lookup, or starts one.
    fn start(&self, host: &str) -> Result<Lookup, String> {
        let mut names = self.names();
        if let Some(running) = names.get(host).and_then(|name| name.running.clone()) {
            return Ok(running);
        }
        if names.len() >= NAMES_MAX {
            names.retain(|_, name| name.running.is_some());
        }
        if names.len() >= NAMES_MAX {
            return Err(format!("{NAMES_MAX} other names are waiting for DNS"));
        }
        let (sender, answer) = oneshot::channel();
        let (resolver, own_host) = (self.clone(), host.to_owned());
        let thread = std::thread::Builder::new().name("dns".to_owned());
        thread.spawn(move || drop(sender.send(resolver.ask_and_remember(own_host)))).map_err(|e| e.to_string())?;
        Ok(names.entry(host.to_owned()).or_default().running.insert(answer.shared()).clone())
    }

    fn ask_and_remember(&self, host: String) -> LookupResult {
        let answer = (self.ask)(&host).map_err(|error| error.to_string());
        let mut names = self.names();
        let name = names.entry(host).or_default();
        name.running = None;
        match &answer {
            Ok(found) => name.last_answer = Some(found.clone()),
            Err(error) if is_unknown_name(error) => name.last_answer = None,
            Err(_) => {}
        }
        answer
    }

    fn names(&self) -> MutexGuard<'_, BTreeMap<String, HostEntry>> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The resolver [`SYSTEM`] in the form that HTTP clients need.
#[derive(Debug)]
pub(crate) struct SystemDns;

impl reqwest::dns::Resolve for SystemDns {
    fn resolve(&self, name: reqwest::dns::Name) -> reqwest::dns::Resolving {
        Box::pin(async move { Ok(Box::new(SYSTEM.lookup(name.as_str()).await?.into_iter()) as reqwest::dns::Addrs) })
    }
}

impl object_store::client::DnsResolver for SystemDns {
    fn resolve(&self, host: &str) -> object_store::client::DnsFuture {
        let host = host.to_owned();
        Box::pin(async move { Ok(SYSTEM.lookup(&host).await?.iter().map(SocketAddr::ip).collect()) })
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use std::sync::atomic::{AtomicU8, Ordering};

    use super::*;

    fn address(last: u8) -> Vec<SocketAddr> {
        vec![([127, 0, 0, last], 0).into()]
    }

    #[tokio::test]
    async fn a_name_that_hangs_has_one_thread_and_delays_no_other() {
        static STUCK: AtomicU8 = AtomicU8::new(0);
        let resolver = Resolver::new(|host| {
            if host == "stuck" {
                STUCK.fetch_add(1, Ordering::Relaxed);
                std::thread::sleep(Duration::MAX);
            }
            Ok(address(1))
        });
        for _ in 0..20 {
            timeout(Duration::from_millis(5), resolver.lookup("stuck")).await.unwrap_err();
        }
        assert_eq!(resolver.lookup("other").await, Ok(address(1)));
        assert!(STUCK.load(Ordering::Relaxed) <= 1);
    }

    #[tokio::test]
    async fn the_last_answer_serves_until_dns_says_that_the_name_is_gone() {
        static CALLS: AtomicU8 = AtomicU8::new(0);
        let resolver = Resolver::new(|_| match CALLS.fetch_add(1, Ordering::Relaxed) {
            0 => Ok(address(1)),
            1 => Err(io::Error::other("Temporary failure in name resolution")),
            2 => Ok(address(2)),
            3 => Err(io::Error::other("Name or service not known")),
            4 => Ok(address(3)),
            _ => loop {
                std::thread::park();
            },
        });
        assert_eq!(resolver.lookup_or_last("node").await, Ok(address(1)));
        resolver.lookup("node").await.unwrap_err();
        assert_eq!(resolver.names()["node"].last_answer, Some(address(1)));
        assert_eq!(resolver.lookup("node").await, Ok(address(2)));
        resolver.lookup("node").await.unwrap_err();
        assert_eq!(resolver.lookup_or_last("node").await, Ok(address(3)), "it has forgotten the earlier answers");
        assert_eq!(resolver.lookup_or_last("node").await, Ok(address(3)), "DNS is silent");
    }
}
