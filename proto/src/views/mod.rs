//! The views that tell the history of a run. The state machine writes them, and pages, commands and `quorate audit` read them.
//!
//! Signed files have these bytes. Pages read them strictly. An auditor reads them [leniently](quorate_views::Lenient), since she must
//! judge a file of any release, and a forged one.

mod audit_entry;
mod backtest;
mod call;
mod notice;
mod restored;
mod rules;
mod timeline;

pub use audit_entry::*;
pub use backtest::*;
pub use call::*;
pub use notice::*;
pub use quorate_views::amendment::*;
pub use quorate_views::objection::*;
pub use quorate_views::work_item::Assignee;
pub use restored::*;
pub use rules::*;
pub use timeline::*;
