//! Limits of the connections between nodes.

use std::time::Duration;

/// Maximum size of a request or response. It is larger than the largest command of `raft`.
pub const BODY_BYTES_MAX: usize = 18 << 20;
/// A larger call or response lets smaller ones pass.
pub const SMALL_BODY_BYTES_MAX: usize = 64 << 10;
/// Maximum size of a batch. A larger body is sent alone.
pub const BATCH_BYTES_MAX: usize = 1 << 20;
pub const BATCH_ITEMS_MAX: usize = 4096;
/// Maximum size of a gRPC message: the largest batch with its framing.
pub const MESSAGE_BYTES_MAX: usize = BODY_BYTES_MAX + (1 << 20);

/// Maximum number of requests or responses that wait to be sent on one stream.
pub const QUEUE_ITEMS_MAX: usize = 16384;
pub const QUEUE_BYTES_MAX: usize = 64 << 20;
/// Maximum number of requests on one stream without a response yet.
pub const PENDING_REQUESTS_MAX: usize = 16384;
/// Maximum number of pending requests for one group, so that a group that does not respond cannot block the others.
pub const PENDING_GROUP_REQUESTS_MAX: usize = 4096;
/// Maximum number of requests that are processed for one stream at the same time.
pub const ACTIVE_REQUESTS_MAX: usize = 16384;
pub const ACTIVE_REQUEST_BYTES_MAX: usize = 128 << 20;
/// Maximum number of incoming connections. Each peer has four.
pub const CONNECTIONS_MAX: usize = 512;

/// Time limit for each step of a new connection: the lookup of the name, the handshakes of TCP and TLS, and the hellos.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Time limit for joining, which needs a write to the catalog.
pub const JOIN_TIMEOUT: Duration = Duration::from_secs(15);
/// The control lane sends a ping after this much silence. So it detects a silent peer within this interval plus the time-out.
pub const KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(500);
pub const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(1);
/// HTTP/2 pings close connections that nothing else has closed. They can wait behind large messages, so their time-out is long.
pub const HTTP2_PING_INTERVAL: Duration = Duration::from_secs(5);
pub const HTTP2_PING_TIMEOUT: Duration = Duration::from_mins(1);
/// Pause before the next attempt to connect.
pub const BACKOFF_MIN: Duration = Duration::from_millis(50);
pub const BACKOFF_MAX: Duration = Duration::from_secs(2);
/// Pause before a node looks for a relay. Most broken connections are open again by then.
pub const RELAY_DELAY: Duration = Duration::from_millis(200);
/// A relay stays in use until the direct connection has lasted this long, so that a flapping link interrupts calls only once.
pub const STABLE_AFTER: Duration = Duration::from_secs(10);
/// Size of the padding in the first batch of a stream. Larger than a jumbo frame.
pub const PADDING_BYTES: usize = 10 << 10;

/// The HTTP/2 flow-control window of a stream.
pub const STREAM_WINDOW_BYTES: u32 = 4 << 20;
pub const CONNECTION_WINDOW_BYTES: u32 = 8 << 20;
pub const FRAME_BYTES_MAX: u32 = 256 << 10;
