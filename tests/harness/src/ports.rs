//! Free ports for servers that a test starts later.
//!
//! The port of a stopped server looks free, although its test may start it again. So each process holds its blocks of ports until it
//! exits. It does so with a UDP socket on the first port of each block, which leaves the TCP port usable.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use crate::Error;

/// Below the ports that Linux gives to outgoing connections. One of those could take a port before its server starts.
const PORTS: Range<u16> = 10_000..32_000;
const BLOCK_SIZE: u16 = 50;

static RESERVED: Mutex<ReservedPorts> = Mutex::new(ReservedPorts::new());

/// Free ports of the loopback interface. No port is returned twice, not even to another process while this one runs.
pub fn free_ports(count: usize) -> Result<Vec<u16>, Error> {
    let mut reserved = RESERVED.lock().unwrap_or_else(PoisonError::into_inner);
    (0..count).map(|_| reserved.take()).collect()
}

struct ReservedPorts {
    blocks: Vec<UdpSocket>,
    unused: Range<u16>,
}

impl ReservedPorts {
    const fn new() -> Self {
        Self { blocks: Vec::new(), unused: 0..0 }
    }

    fn take(&mut self) -> Result<u16, Error> {
        loop {
            if let Some(port) = self.unused.find(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok()) {
                return Ok(port);
            }
            self.reserve_block()?;
        }
    }

    /// The process id chooses the first block, so the ports of a test that has just ended are rarely used again.
    fn reserve_block(&mut self) -> Result<(), Error> {
        let starts = PORTS.step_by(BLOCK_SIZE.into());
        let count = starts.len();
        for start in starts.cycle().skip(std::process::id() as usize % count).take(count) {
            if let Ok(socket) = UdpSocket::bind((Ipv4Addr::LOCALHOST, start)) {
                self.blocks.push(socket);
                self.unused = start..start + BLOCK_SIZE;
                return Ok(());
            }
        }
        Err(format!("cannot reserve a block of UDP and TCP ports between {} and {}", PORTS.start, PORTS.end).into())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn processes_that_start_at_the_same_block_share_no_port() {
        let mut processes = [ReservedPorts::new(), ReservedPorts::new()];
        let ports: BTreeSet<u16> = (0..300).map(|turn| processes[turn % 2].take().expect("a free port")).collect();
        assert_eq!(ports.len(), 300);
    }
}
