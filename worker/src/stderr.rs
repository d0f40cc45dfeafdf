//! Writes log lines to standard error from a thread of its own, for the worker, the gateway and the server.
//!
//! The reader of standard error can stall, as journald sometimes does. A direct write would then stop each thread that logs. Here the lines
//! wait in a queue. Once that is full, further ones are dropped and counted.

use std::io::Write;
use std::sync::{Condvar, Mutex, MutexGuard, Once, PoisonError};
use std::time::Duration;

const QUEUE_BYTES_MAX: usize = 1 << 20;
/// How long a process that ends waits for the reader.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

static QUEUE: Queue = Queue::new();

/// Queues a `line` with its line break, and never waits. The first call's `report_dropped` logs the dropped lines, once the reader
/// has caught up.
pub fn write(line: &[u8], report_dropped: fn(u64)) {
    static START: Once = Once::new();
    START.call_once(|| {
        let drain = move || QUEUE.drain(std::io::stderr(), report_dropped);
        // Without a thread, all lines count as dropped.
        drop(std::thread::Builder::new().name("log".to_owned()).spawn(drain));
    });
    QUEUE.push(line);
}

/// Returns the number of log lines dropped since the process started.
pub fn dropped_lines() -> u64 {
    QUEUE.state().dropped
}

/// Call it before the process ends. Returns `false` if the reader stalls: a direct write would then block.
pub fn flush() -> bool {
    QUEUE.flush(FLUSH_TIMEOUT)
}

#[derive(Default)]
pub struct Queue {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// The complete lines that wait to be written.
    waiting: Vec<u8>,
    is_writing: bool,
    dropped: u64,
}

impl Queue {
    const fn new() -> Self {
        Self {
            state: Mutex::new(State { waiting: Vec::new(), is_writing: false, dropped: 0 }),
            changed: Condvar::new(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn push(&self, line: &[u8]) {
        let mut state = self.state();
        if state.waiting.len() + line.len() > QUEUE_BYTES_MAX {
            state.dropped += 1;
        } else {
            state.waiting.extend_from_slice(line);
            self.changed.notify_all();
        }
    }

    pub fn drain(&self, mut output: impl Write, report_dropped: impl Fn(u64)) -> ! {
        let mut reported = 0;
        loop {
            let state = self.changed.wait_while(self.state(), |state| state.waiting.is_empty());
            let mut state = state.unwrap_or_else(PoisonError::into_inner);
            let lines = std::mem::take(&mut state.waiting);
            let dropped = state.dropped;
            state.is_writing = true;
            drop(state);
            // Now, since the queue has room for the report.
            if dropped > reported {
                report_dropped(dropped - reported);
                reported = dropped;
            }
            // One write for each line, since other processes can share the pipe. A closed log must not stop the work.
            for line in lines.split_inclusive(|byte| *byte == b'\n') {
                drop(output.write_all(line));
            }
            self.state().is_writing = false;
            self.changed.notify_all();
        }
    }

    pub fn flush(&self, limit: Duration) -> bool {
        let is_busy = |state: &mut State| state.is_writing || !state.waiting.is_empty();
        let waited = self.changed.wait_timeout_while(self.state(), limit, is_busy);
        !waited.unwrap_or_else(PoisonError::into_inner).1.timed_out()
    }
}
