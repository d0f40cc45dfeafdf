//! Runs calls that can hang for ever, such as a read from a network file system, on threads of their own.
//!
//! Such a call cannot be cancelled. On a thread of the runtime it would stop all tasks, and in the pool of blocking threads it would
//! take the place of other work.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use quorate_env::live::Live;
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The thread goes on if the future is dropped. So a caller that repeats the work must wait for each result.
pub async fn on_own_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    let (sender, result) = oneshot::channel();
    let runtime = Handle::current();
    std::thread::Builder::new().name("blocking-call".to_owned()).spawn(move || {
        let _runtime = runtime.enter();
        drop(sender.send(work()));
    })?;
    result.await.map_err(|_| io::Error::other("its thread has panicked"))
}

/// Calls `read` now, and then once a second in the background, until the result is dropped. While a call hangs, the last value stays.
pub fn poll<T: Send + Sync + 'static>(read: impl Fn() -> T + Send + 'static) -> io::Result<Live<T>> {
    let (sender, receiver) = watch::channel(Arc::new(read()));
    std::thread::Builder::new().name("poll-file".to_owned()).spawn(move || {
        loop {
            std::thread::sleep(POLL_INTERVAL);
            if sender.send(Arc::new(read())).is_err() {
                return;
            }
        }
    })?;
    Ok(Live::watch(receiver))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use std::sync::mpsc::{channel, sync_channel};

    use super::*;

    #[test]
    fn the_last_value_stays_while_a_read_hangs() {
        let (values, next) = channel();
        let (report_start, started) = sync_channel(4);
        values.send(1).unwrap();
        let polled = poll(move || {
            report_start.send(()).unwrap();
            next.recv().unwrap_or(0)
        });
        let polled = polled.unwrap();
        assert_eq!(started.iter().take(2).count(), 2);
        assert_eq!(*polled.get(), 1);
        values.send(2).unwrap();
        started.recv().unwrap();
        assert_eq!(*polled.get(), 2);
        drop((polled, values));
        assert!(started.recv().is_err(), "the thread has ended");
    }
}
