//! Binds listeners, so that `[::]` means all addresses on every machine.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use socket2::SockRef;
use tokio::net::{TcpListener, TcpSocket};

/// Connections that wait to be accepted. The kernel may allow fewer.
const BACKLOG: u32 = 1024;

/// `[::]` also accepts IPv4, whatever the system's default is. On a kernel without IPv6, it accepts only IPv4.
pub fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let (socket, address) = open(address, TcpSocket::new_v6)?;
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// Returns the socket, and the address to bind it to.
fn open(address: SocketAddr, new_v6: fn() -> io::Result<TcpSocket>) -> io::Result<(TcpSocket, SocketAddr)> {
    if address.is_ipv4() {
        return Ok((TcpSocket::new_v4()?, address));
    }
    match new_v6() {
        Ok(socket) => {
            SockRef::from(&socket).set_only_v6(false)?;
            Ok((socket, address))
        }
        Err(_) if address.ip().is_unspecified() => {
            Ok((TcpSocket::new_v4()?, SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port()))))
        }
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use tokio::net::TcpStream;

    use super::*;

    #[tokio::test]
    async fn an_ipv6_listener_accepts_both_families() {
        if std::net::TcpListener::bind("[::1]:0").is_err() {
            return eprintln!("skipped: this machine has no IPv6");
        }
        // The mapped address needs a dual-stack socket as `[::]` does, but stays on loopback.
        for (address, client) in [("[::1]:0", "::1"), ("[::ffff:127.0.0.1]:0", "127.0.0.1")] {
            let listener = listen(address.parse().unwrap()).unwrap();
            let _stream = TcpStream::connect((client, listener.local_addr().unwrap().port())).await.unwrap();
            assert_eq!(listener.accept().await.unwrap().1.ip().to_canonical().to_string(), client);
        }
    }

    #[test]
    fn without_ipv6_only_the_wildcard_falls_back_to_ipv4() {
        let without_ipv6 = |address: &str| open(address.parse().unwrap(), || Err(io::ErrorKind::Unsupported.into()));
        assert_eq!(without_ipv6("[::]:8080").unwrap().1.to_string(), "0.0.0.0:8080");
        assert_eq!(without_ipv6("[::1]:8080").unwrap_err().kind(), io::ErrorKind::Unsupported);
    }
}
