//! Opens and accepts TCP connections between nodes, with or without TLS.

use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use quorate_env::network::{Connection, Endpoint, Network, TlsSession};
use tokio::net::TcpStream;
use tokio_rustls::TlsStream;
use tokio_util::either::Either;

use super::tls::{Tls, TlsError};
use crate::dns;
use crate::peers::ClusterTls;

pub(super) type Socket = Either<TcpStream, TlsStream<TcpStream>>;

pub struct GrpcNetwork {
    tls: Option<Tls>,
}

impl GrpcNetwork {
    /// With TLS, both sides need a certificate of the cluster's authority. Without it, anyone who can reach the port can read and
    /// change everything.
    pub fn new(tls: Option<ClusterTls>) -> Result<Arc<Self>, TlsError> {
        Ok(Arc::new(Self { tls: tls.map(Tls::new).transpose()? }))
    }

    async fn connect(&self, endpoint: &Endpoint) -> Result<Socket, String> {
        let stream = TcpStream::connect(endpoint.socket).await.map_err(|e| e.to_string())?;
        configure(&stream).map_err(|e| e.to_string())?;
        match &self.tls {
            None => Ok(Either::Left(stream)),
            Some(tls) => tls.connect(host(&endpoint.address), stream).await.map(Either::Right),
        }
    }

    pub(super) async fn accept(&self, stream: TcpStream) -> Result<Socket, String> {
        configure(&stream).map_err(|e| e.to_string())?;
        match &self.tls {
            None => Ok(Either::Left(stream)),
            Some(tls) => tls.accept(stream).await.map(Either::Right),
        }
    }
}

impl Network for GrpcNetwork {
    fn resolve<'a>(&'a self, address: &'a str) -> BoxFuture<'a, Result<Vec<SocketAddr>, String>> {
        Box::pin(async move {
            let port =
                address.rsplit_once(':').and_then(|(_, port)| port.parse().ok()).ok_or("it has no valid port")?;
            // The hello shows if another node has the address by now.
            let mut sockets = dns::SYSTEM.lookup_or_last(host(address)).await?;
            for socket in &mut sockets {
                socket.set_port(port);
            }
            Ok(sockets)
        })
    }

    fn dial<'a>(&'a self, endpoint: &'a Endpoint) -> BoxFuture<'a, Result<Connection, String>> {
        Box::pin(async move { super::client::open(self.connect(endpoint).await?).await })
    }

    fn certificate_expiry(&self) -> Option<u64> {
        self.tls.as_ref()?.certificate_expiry()
    }

    fn certificate_problem(&self) -> Option<String> {
        self.tls.as_ref()?.check().err().map(|error| error.to_string())
    }
}

/// On Linux, the connection fails if no packet is acknowledged for as long as a ping may take. This detects a link that loses only large
/// packets, or those of one connection. Unlike a ping, it does not mistake a slow link for a broken one.
fn configure(stream: &TcpStream) -> std::io::Result<()> {
    #[cfg(target_os = "linux")]
    {
        use quorate_env::network::limits::{KEEP_ALIVE_INTERVAL, KEEP_ALIVE_TIMEOUT};
        socket2::SockRef::from(stream).set_tcp_user_timeout(Some(KEEP_ALIVE_INTERVAL + KEEP_ALIVE_TIMEOUT))?;
    }
    stream.set_nodelay(true)
}

pub(super) fn session_of(connection: &Socket) -> Result<TlsSession, String> {
    let (bytes, label) = ([0; 32], b"EXPORTER-quorate-node");
    let exported = match connection {
        Either::Left(_) => return Ok(TlsSession::default()),
        Either::Right(TlsStream::Client(stream)) => stream.get_ref().1.export_keying_material(bytes, label, None),
        Either::Right(TlsStream::Server(stream)) => stream.get_ref().1.export_keying_material(bytes, label, None),
    };
    exported.map(|bytes| TlsSession(bytes.to_vec())).map_err(|e| e.to_string())
}

/// The host of an address. `[::1]:7000` has the host `::1`.
fn host(address: &str) -> &str {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host)
}

#[cfg(test)]
mod tests {
    use super::host;

    #[test]
    fn hosts_of_addresses() {
        let hosts = ["node-1.example:7000", "10.0.0.1:7000", "[::1]:7000", "localhost"].map(host);
        assert_eq!(hosts, ["node-1.example", "10.0.0.1", "::1", "localhost"]);
    }
}
