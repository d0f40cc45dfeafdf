//! The queue between the threads that log and the reader of standard error.

use std::io::{BufRead as _, BufReader};
use std::sync::LazyLock;
use std::time::Duration;

use quorate_worker::stderr::Queue;

#[test]
fn lines_for_a_stalled_reader_are_dropped_and_counted() {
    static QUEUE: LazyLock<Queue> = LazyLock::new(Queue::default);
    const LINES: u64 = 100_000;
    let (reader, writer) = std::io::pipe().unwrap();
    std::thread::spawn(|| QUEUE.drain(writer, |lines| QUEUE.push(format!("dropped {lines}\n").as_bytes())));
    for number in 0..LINES {
        QUEUE.push(format!("{number:099}\n").as_bytes());
    }
    assert!(!QUEUE.flush(Duration::from_millis(10)));
    let (mut written, mut reported) = (0, 0);
    for line in BufReader::new(reader).lines().map(Result::unwrap) {
        match line.strip_prefix("dropped ") {
            Some(lines) => reported += lines.parse::<u64>().unwrap(),
            None => written += 1,
        }
        if written + reported >= LINES {
            break;
        }
    }
    assert!(written > 0 && reported > 0 && written + reported == LINES, "{written} and {reported}");
}
