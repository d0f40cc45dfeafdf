//! The questions of earlier releases.
//!
//! Below feature level 6, a question is an escalation with an English [note](notes), and its data are text keys in the run's plan
//! ([`subjects`]). No other code reads either. [`checks`] has the checks that those releases make before an answer.

pub(crate) mod checks;
pub mod notes;
pub(crate) mod subjects;
