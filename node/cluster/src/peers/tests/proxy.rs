//! A TCP proxy that can stop forwarding in one or both directions without closing the connection. It can also ignore only new connections,
//! or hold back only large messages.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

pub(super) struct Proxy {
    pub(super) address: SocketAddr,
    forwards_requests: Arc<AtomicBool>,
    forwards_responses: Arc<AtomicBool>,
    bytes_max: Arc<AtomicUsize>,
    silence: Arc<Silence>,
    _tasks: JoinSet<()>,
}

#[derive(Default)]
struct Silence {
    has_begun: AtomicBool,
    /// The ignored connections that their clients have not closed yet.
    waiting: AtomicUsize,
}

impl Proxy {
    pub(super) async fn start(to: SocketAddr) -> Self {
        let (listener, address) = super::bind().await;
        let (requests, responses) = (Arc::new(AtomicBool::new(true)), Arc::new(AtomicBool::new(true)));
        let bytes_max = Arc::new(AtomicUsize::new(usize::MAX));
        let silence = Arc::default();
        let mut tasks = JoinSet::new();
        let switches = [&requests, &responses].map(Arc::clone);
        tasks.spawn(accept(listener, to, switches, Arc::clone(&bytes_max), Arc::clone(&silence)));
        Self { address, forwards_requests: requests, forwards_responses: responses, bytes_max, silence, _tasks: tasks }
    }

    pub(super) fn forward(&self, requests: bool, responses: bool) {
        self.forwards_requests.store(requests, Ordering::Relaxed);
        self.forwards_responses.store(responses, Ordering::Relaxed);
    }

    /// Forwards only this many bytes in each direction of each connection. Like a link that is slow for as long as a test needs.
    pub(super) fn hold_back_after(&self, bytes: usize) {
        self.bytes_max.store(bytes, Ordering::Relaxed);
    }

    pub(super) fn ignore_new_connections(&self) {
        self.silence.has_begun.store(true, Ordering::Relaxed);
    }

    pub(super) fn waiting_connections(&self) -> usize {
        self.silence.waiting.load(Ordering::Relaxed)
    }
}

async fn accept(
    listener: TcpListener,
    to: SocketAddr,
    [requests, responses]: [Arc<AtomicBool>; 2],
    bytes_max: Arc<AtomicUsize>,
    silence: Arc<Silence>,
) {
    let mut tasks = JoinSet::new();
    while let Ok((client, _)) = listener.accept().await {
        if silence.has_begun.load(Ordering::Relaxed) {
            tasks.spawn(ignore(client, Arc::clone(&silence)));
            continue;
        }
        let Ok(server) = TcpStream::connect(to).await else { continue };
        let (client_read, client_write) = client.into_split();
        let (server_read, server_write) = server.into_split();
        tasks.spawn(copy(client_read, server_write, Arc::clone(&requests), Arc::clone(&bytes_max)));
        tasks.spawn(copy(server_read, client_write, Arc::clone(&responses), Arc::clone(&bytes_max)));
    }
}

async fn ignore(mut client: TcpStream, silence: Arc<Silence>) {
    silence.waiting.fetch_add(1, Ordering::Relaxed);
    let _ = tokio::io::copy(&mut client, &mut tokio::io::sink()).await;
    silence.waiting.fetch_sub(1, Ordering::Relaxed);
}

/// Reads also while it holds bytes back, so that the sender's packets are acknowledged as on a slow link.
async fn copy(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    enabled: Arc<AtomicBool>,
    bytes_max: Arc<AtomicUsize>,
) {
    let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
    let read = async move {
        let mut bytes = vec![0; 64 << 10];
        while let Ok(count @ 1..) = from.read(&mut bytes).await
            && sender.send(bytes[..count].to_vec()).is_ok()
        {}
    };
    let write = async move {
        let mut total = 0;
        while let Some(bytes) = receiver.recv().await {
            total += bytes.len();
            wait_until(|| enabled.load(Ordering::Relaxed) && total <= bytes_max.load(Ordering::Relaxed)).await;
            if to.write_all(&bytes).await.is_err() {
                return;
            }
        }
        wait_until(|| enabled.load(Ordering::Relaxed)).await;
    };
    tokio::join!(read, write);
}

async fn wait_until(holds: impl Fn() -> bool) {
    while !holds() {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
