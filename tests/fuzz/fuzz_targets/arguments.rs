//! Calls any tool with any JSON: the answer must be a valid envelope, and no input may stop a replica.
//!
//! Input: a byte that selects the tool and the caller, then JSON. `RUN` and `TOKEN` in it are replaced by valid ones.
#![no_main]

use std::cell::RefCell;

use agentprocess::json;
use libfuzzer_sys::fuzz_target;
use quorate::api::{DEPTH_MAX, tools};
use quorate_fuzz::{Fixture, error_code};

/// The fixture keeps all input in memory, so it is replaced after this much.
const INPUT_BYTES_MAX: usize = 16 << 20;
/// A rough estimate of the memory that a call takes besides its arguments.
const CALL_BYTES: usize = 4 << 10;

thread_local! {
    /// The fixture and how many bytes it holds.
    static FIXTURE: RefCell<(Fixture, usize)> = RefCell::new((Fixture::new(), 0));
}

fuzz_target!(|input: &[u8]| {
    let Some((selector, text)) = input.split_first() else { return };
    let Ok(text) = std::str::from_utf8(text) else {
        assert!(json::parse(text, DEPTH_MAX).is_err(), "JSON must be UTF-8");
        return;
    };
    FIXTURE.with_borrow_mut(|(fixture, held)| {
        *held += text.len() + CALL_BYTES;
        if *held > INPUT_BYTES_MAX {
            (*fixture, *held) = (Fixture::new(), 0);
        }
        let text = text.replace("RUN", &fixture.run).replace("TOKEN", &fixture.token);
        let parsed = json::parse(text.as_bytes(), DEPTH_MAX);
        if let Ok(arguments) = &parsed {
            let compact = arguments.to_string();
            assert_eq!(json::measure(text.as_bytes()).compact, compact.len());
            assert_eq!(json::parse(compact.as_bytes(), DEPTH_MAX).as_ref(), Ok(arguments));
        }
        let tool = &tools()[usize::from(selector & 0x3f) % tools().len()];
        let caller = if selector & 0x40 == 0 { &fixture.agent } else { &fixture.person };
        let envelope = fixture.call(caller, tool.name, &text);
        assert!(parsed.is_ok() || error_code(&envelope).as_deref() == Some("invalid"), "{envelope}");
    });
});
