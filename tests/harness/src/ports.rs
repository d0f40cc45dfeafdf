//! Free ports for servers that a test starts later.

use std::net::TcpListener;
use std::sync::{Mutex, PoisonError};

use crate::Error;

/// Below the ports that Linux gives to outgoing connections. One of those could take a port before its server starts.
const PORTS: std::ops::Range<u16> = 10_000..32_000;
/// More than a test needs. Tests in other processes start elsewhere in the range.
const PORTS_PER_PROCESS: u32 = 64;

/// Where the next search in this process begins.
static NEXT: Mutex<Option<u16>> = Mutex::new(None);

/// Free ports of the loopback interface. No port is returned twice, even if its server has not started yet.
pub fn free_ports(count: usize) -> Result<Vec<u16>, Error> {
    let size = u32::from(PORTS.end - PORTS.start);
    let mut next = NEXT.lock().unwrap_or_else(PoisonError::into_inner);
    let first =
        next.map_or(std::process::id().wrapping_mul(PORTS_PER_PROCESS) % size, |port| u32::from(port - PORTS.start));
    let ports = PORTS.clone().cycle().skip(first as usize).take(size as usize);
    let free: Vec<u16> = ports.filter(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok()).take(count).collect();
    if free.len() < count {
        return Err(format!("fewer than {count} free ports between {} and {}", PORTS.start, PORTS.end).into());
    }
    if let Some(last) = free.last() {
        *next = Some(if PORTS.contains(&(last + 1)) { last + 1 } else { PORTS.start });
    }
    Ok(free)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_port_is_returned_twice() {
        let ports: Vec<u16> = (0..3).flat_map(|_| free_ports(4).expect("free ports")).collect();
        assert_eq!(ports.iter().collect::<std::collections::BTreeSet<_>>().len(), 12, "{ports:?}");
    }
}
