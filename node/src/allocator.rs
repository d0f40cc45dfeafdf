//! The memory allocator.
#![expect(unsafe_code, reason = "an allocator is unsafe")]

use std::alloc::{GlobalAlloc, Layout};
use std::cell::Cell;
use std::sync::atomic::Ordering;

use mimalloc::MiMalloc;
use quorate::server::ALLOCATIONS;

/// A write allocates many small blocks, which other threads free. mimalloc is fast at this.
#[global_allocator]
static ALLOCATOR: CountingMiMalloc = CountingMiMalloc;

/// A thread reports its allocations in steps of this size, so that threads rarely write to shared memory.
const REPORTED_AT_ONCE: u64 = 1024;

struct CountingMiMalloc;

// SAFETY: mimalloc does all the work, and counting allocates nothing.
unsafe impl GlobalAlloc for CountingMiMalloc {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count();
        unsafe { MiMalloc.alloc(layout) }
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
