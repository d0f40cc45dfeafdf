//! Files for auditors: the record of a run, and the audit log.
//!
//! They are JSON Lines. Each line has the hash of the line before it, and the last one is signed by the cluster. So any change can
//! be found without the server (`docs/contributors/adr/audit-and-retention.md`).

mod actions;
mod amended_runs;
mod answers;
mod calls;
mod chain;
mod corrections;
mod coverage;
mod key;
mod lines;
mod rules;
mod verify;

pub(crate) use answers::changes_calls;
pub use chain::Chain;
pub(crate) use chain::PREVIOUS;
pub use coverage::{Coverage, Gap, Rule};
pub use key::{AuditKey, pem, read_public_keys};
pub(crate) use lines::Line;
pub use lines::{DataLine, FileLine, LineKind, RunLine, SignatureLine, VersionLine};
pub(crate) use verify::verify_each;
pub use verify::{Content, Fault, Report, verify};
