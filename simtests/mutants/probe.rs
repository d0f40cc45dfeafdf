//! `plant.py` adds this module to a copy of the state machine's crate. A mutant acts only if the variable `MUTANT` has its number.
//!
//! Each mutant also appends to the file in `MUTANT_LOG` when it is first reached, and when it would first change something.

use std::io::Write as _;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU8, Ordering};

const MUTANTS_MAX: usize = 1000;

static ACTIVE: LazyLock<Option<usize>> = LazyLock::new(|| std::env::var("MUTANT").ok()?.parse().ok());
/// 0: not reached, 1: reached, 2: changed.
static EFFECTS: [AtomicU8; MUTANTS_MAX] = [const { AtomicU8::new(0) }; MUTANTS_MAX];

pub fn condition<T: PartialEq>(mutant: usize, forced: T, value: T) -> T {
    let effect = 1 + u8::from(value != forced);
    if EFFECTS[mutant].fetch_max(effect, Ordering::Relaxed) < effect
        && let Ok(path) = std::env::var("MUTANT_LOG")
    {
        let mut log = std::fs::OpenOptions::new().append(true).open(path).expect("the log of the mutants");
        writeln!(log, "{mutant} {}", if value == forced { "reached" } else { "changed" }).expect("a writable log");
    }
    if *ACTIVE == Some(mutant) { forced } else { value }
}

pub fn replace<T: Clone + PartialEq>(mutant: usize, value: T, change: impl FnOnce(T) -> T) -> T {
    condition(mutant, change(value.clone()), value)
}

pub fn executes(mutant: usize) -> bool {
    condition(mutant, false, true)
}
