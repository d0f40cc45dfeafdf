//! The questions of earlier releases. **This module is frozen**: replicas of those releases store and decide the same.
//!
//! Below feature level 6, a question is an escalation with an English [note](notes), and its data are text keys in the run's plan
//! ([`subjects`]). No other code reads either. [`rules`] has the checks that those releases make before an answer, and [`level_6`] those of 0.5.0.

pub(crate) mod level_6;
pub mod notes;
pub(crate) mod rules;
pub(crate) mod subjects;
