//! Leases, due dates and waits.

pub mod due_timers;
pub mod tick;
