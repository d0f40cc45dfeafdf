//! The parts of tokio's tasks that madsim lacks.

#[cfg(madsim)]
pub use quorate_madsim_runtime::task::{AbortOnDropHandle, spawn_blocking, unconstrained};
#[cfg(not(madsim))]
pub use {tokio::task::spawn_blocking, tokio::task::unconstrained, tokio_util::task::AbortOnDropHandle};
