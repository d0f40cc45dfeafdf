//! The memory allocator.
#![expect(unsafe_code, reason = "an allocator is unsafe, and mimalloc's options can only be set through C functions")]

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::sync::atomic::Ordering;

use libmimalloc_sys::{mi_malloc, mi_option_set_default, mi_option_t};
use mimalloc::MiMalloc;
use quorate::server::ALLOCATIONS;

/// A write allocates many small blocks, which other threads free. mimalloc is fast at this.
#[global_allocator]
static ALLOCATOR: CountingMiMalloc = CountingMiMalloc;

/// Each block of mimalloc has this alignment. Its functions with an explicit one are slower.
const ALIGNMENT_MIN: usize = 8;

/// A thread reports its allocations in steps of this size, so that threads rarely write to shared memory.
const REPORTED_AT_ONCE: u64 = 1024;

/// Number of the option `purge_delay` in version 2 of mimalloc.
const PURGE_DELAY: mi_option_t = 15;

/// How long free memory stays with the process. The default of 10 ms makes a busy server return memory that it needs again at
/// once, which takes a tenth of its processor time.
const PURGE_DELAY_MS: std::ffi::c_long = 1_000;

struct CountingMiMalloc;

// SAFETY: mimalloc does all the work, and counting allocates nothing.
unsafe impl GlobalAlloc for CountingMiMalloc {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count();
        if layout.align() <= ALIGNMENT_MIN {
            unsafe { mi_malloc(layout.size()).cast() }
        } else {
            unsafe { MiMalloc.alloc(layout) }
        }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        count();
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        count();
        unsafe { MiMalloc.realloc(block, layout, new_size) }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        unsafe { MiMalloc.dealloc(block, layout) }
    }
}

fn count() {
    thread_local!(static OF_THREAD: Cell<u64> = const { Cell::new(0) });
    OF_THREAD.set(OF_THREAD.get() + 1);
    if OF_THREAD.get().is_multiple_of(REPORTED_AT_ONCE) {
        ALLOCATIONS.fetch_add(REPORTED_AT_ONCE, Ordering::Relaxed);
    }
}

/// Sets the allocator's options. `MIMALLOC_PURGE_DELAY` in the environment wins.
pub fn configure() {
    // SAFETY: the function only stores a number, and no other thread runs yet.
    unsafe { mi_option_set_default(PURGE_DELAY, PURGE_DELAY_MS) }
}

#[cfg(test)]
mod tests {
    use libmimalloc_sys::mi_option_get;

    use super::*;

    /// Another version of mimalloc may number its options differently. Those beside this one have other defaults.
    #[test]
    fn the_option_has_this_number() {
        let delay = || {
            // SAFETY: the function only reads a number.
            unsafe { mi_option_get(PURGE_DELAY) }
        };
        assert_eq!(delay(), 10, "mimalloc's default");
        configure();
        assert_eq!(delay(), PURGE_DELAY_MS);
    }
}
