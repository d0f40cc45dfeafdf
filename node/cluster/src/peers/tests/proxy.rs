//! A TCP proxy that can stop forwarding in one or both directions without closing the connection. It can also ignore only new connections.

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
        let silence = Arc::default();
        let mut tasks = JoinSet::new();
        tasks.spawn(accept(listener, to, Arc::clone(&requests), Arc::clone(&responses), Arc::clone(&silence)));
        Self { address, forwards_requests: requests, forwards_responses: responses, silence, _tasks: tasks }
    }

    pub(super) fn forward(&self, requests: bool, responses: bool) {
        self.forwards_requests.store(requests, Ordering::Relaxed);
        self.forwards_responses.store(responses, Ordering::Relaxed);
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
    requests: Arc<AtomicBool>,
    responses: Arc<AtomicBool>,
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
        tasks.spawn(copy(client_read, server_write, Arc::clone(&requests)));
        tasks.spawn(copy(server_read, client_write, Arc::clone(&responses)));
    }
}

async fn ignore(mut client: TcpStream, silence: Arc<Silence>) {
    silence.waiting.fetch_add(1, Ordering::Relaxed);
    let _ = tokio::io::copy(&mut client, &mut tokio::io::sink()).await;
    silence.waiting.fetch_sub(1, Ordering::Relaxed);
}

async fn copy(mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin, enabled: Arc<AtomicBool>) {
    let mut bytes = vec![0; 64 << 10];
    loop {
        wait_until(&enabled).await;
        match from.read(&mut bytes).await {
            Ok(0) | Err(_) => return,
            Ok(count) => {
                wait_until(&enabled).await;
                if to.write_all(&bytes[..count]).await.is_err() {
                    return;
                }
            }
        }
    }
}

async fn wait_until(enabled: &AtomicBool) {
    while !enabled.load(Ordering::Relaxed) {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
