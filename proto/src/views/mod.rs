//! The views that tell the history of a run. The state machine writes them, and pages, commands and `quorate audit` read them.
//!
//! Signed files have these bytes. Pages read them strictly. An auditor reads them [leniently](quorate_views::Lenient), since she must
//! judge a file of any release, and a forged one.

mod amendment;
mod audit_entry;
mod call;
mod objection;
mod restored;
mod rules;
mod timeline;

pub use amendment::*;
pub use audit_entry::*;
pub use call::*;
pub use objection::*;
pub use restored::*;
pub use rules::*;
pub use timeline::*;
