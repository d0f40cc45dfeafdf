//! A bank statement gives the same bookings, whichever editor has saved it. Each has a line of the file, and an amount without a sign.
//!
//! Input: a file in CSV, CAMT.053 or MT940.
#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_audit::statement::bookings::read;

const BYTE_ORDER_MARK: char = '\u{feff}';

fn saved_on_windows(text: &str) -> Vec<u8> {
    let text = format!("{BYTE_ORDER_MARK}{}", text.replace('\n', "\r\n"));
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

fuzz_target!(|file: &[u8]| {
    let Ok(bookings) = read(file) else { return };
    let lines = file.split(|byte| matches!(byte, b'\n' | b'\r')).count() as u64;
    for booking in &bookings {
        assert!(!booking.amount.is_negative(), "{booking:?}");
        assert!((1..=lines).contains(&booking.line), "{booking:?} in {lines} lines");
    }
    if let Ok(text) = std::str::from_utf8(file)
        && !text.contains(['\0', '\r', BYTE_ORDER_MARK])
    {
        assert_eq!(read(&saved_on_windows(text)).expect("the same statement is valid"), bookings);
    }
});
