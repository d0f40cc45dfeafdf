//! One run: its events, its head, and how it moves from step to step.

pub(crate) mod actors;
pub mod advance;
pub mod change;
pub mod data;
pub mod event;
pub(crate) mod facts;
pub mod fold;
pub(crate) mod gates;
pub mod head;
pub mod held;
pub mod input_files;
pub mod journal;
pub mod notices;
pub mod rework;
pub mod timer;
