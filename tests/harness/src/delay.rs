//! Delays all packets between a node and its bridge, in both directions. Uses netem, or else vde's wirefilter.
//!
//! With wirefilter, the node's port moves to a bridge of its own. Its packets go through the tap A, a hub, the filter and the tap B to the
//! main bridge.

use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use crate::{Error, command};

const START_TIMEOUT: Duration = Duration::from_secs(10);

/// Where a node is plugged in.
pub(crate) struct Plug {
    pub(crate) namespace: String,
    pub(crate) port: String,
    pub(crate) bridge: String,
}

/// The delay ends on drop.
pub(crate) struct Delay {
    plug: Plug,
    /// The hub and the filter. Empty with netem.
    processes: Vec<Child>,
}

impl Delay {
    pub(crate) fn start(plug: Plug, ms: u32, jitter_ms: u32) -> Result<Self, Error> {
        let mut delay = Self { plug, processes: Vec::new() };
        if delay.start_netem(ms, jitter_ms).is_err() {
            delay.start_wirefilter(ms, jitter_ms).map_err(|e| format!("this kernel has no netem, and {e}"))?;
        }
        Ok(delay)
    }

    /// The bridge that the node's port belongs to now.
    pub(crate) fn bridge(&self) -> String {
        if self.processes.is_empty() { self.plug.bridge.clone() } else { self.device("d") }
    }

    fn device(&self, suffix: &str) -> String {
        format!("{}{suffix}", self.plug.port)
    }

    fn sockets(&self) -> PathBuf {
        std::env::temp_dir().join(format!("quorate-vde-{}", self.plug.port))
    }

    fn start_netem(&self, ms: u32, jitter_ms: u32) -> Result<(), Error> {
        let Plug { namespace, port, .. } = &self.plug;
        let netem = format!("root netem delay {ms}ms {jitter_ms}ms");
        run("tc", &format!("qdisc add dev {port} {netem}"))?;
        run("tc", &format!("-n {namespace} qdisc add dev eth0 {netem}"))
    }

    fn start_wirefilter(&mut self, ms: u32, jitter_ms: u32) -> Result<(), Error> {
        let [own_bridge, tap_a, tap_b] = ["d", "a", "b"].map(|suffix| self.device(suffix));
        run("ip", &format!("link add {own_bridge} up type bridge"))?;
        for (tap, bridge) in [(&tap_a, &own_bridge), (&tap_b, &self.plug.bridge)] {
            run("ip", &format!("tuntap add {tap} mode tap"))?;
            run("ip", &format!("link set {tap} master {bridge} up"))?;
        }
        let sockets = self.sockets();
        let folder = sockets.display();
        self.spawn("vde_switch", &["--hub", "--tap", &tap_a, "--sock", &folder.to_string()])?;
        wait_until("the hub", || sockets.join("ctl").exists())?;
        self.spawn("wirefilter", &["-v", &format!("{folder}:tap://{tap_b}"), "-d", &format!("{ms}+{jitter_ms}")])?;
        let has_carrier = |tap| std::fs::read(format!("/sys/class/net/{tap}/carrier")).is_ok_and(|it| it == b"1\n");
        wait_until("the filter", || has_carrier(&tap_a) && has_carrier(&tap_b))?;
        run("ip", &format!("link set {} master {own_bridge}", self.plug.port))
    }

    /// Both programs end with their standard input.
    fn spawn(&mut self, program: &str, arguments: &[&str]) -> Result<(), Error> {
        let mut command = Command::new(program);
        command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        self.processes.push(command.spawn().map_err(|e| format!("{program}: {e}"))?);
        Ok(())
    }
}

impl Drop for Delay {
    fn drop(&mut self) {
        // Each method has made only some of these.
        let Plug { namespace, port, bridge } = &self.plug;
        let _ = run("tc", &format!("qdisc del dev {port} root"));
        let _ = run("tc", &format!("-n {namespace} qdisc del dev eth0 root"));
        let _ = run("ip", &format!("link set {port} master {bridge}"));
        for process in &mut self.processes {
            let _ = process.kill();
            let _ = process.wait();
        }
        for suffix in ["a", "b", "d"] {
            let _ = run("ip", &format!("link del {}", self.device(suffix)));
        }
        let _ = std::fs::remove_dir_all(self.sockets());
    }
}

fn run(program: &str, arguments: &str) -> Result<(), Error> {
    command::run(program, &arguments.split(' ').collect::<Vec<_>>()).map(drop)
}

fn wait_until(what: &str, has_started: impl Fn() -> bool) -> Result<(), Error> {
    let start = Instant::now();
    while !has_started() {
        if start.elapsed() > START_TIMEOUT {
            return Err(format!("{what} of the delay has not started").into());
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    Ok(())
}
