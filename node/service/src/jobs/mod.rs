//! Background work of leaders. Its progress is stored in the groups, so a new leader continues it.

pub mod approvals;
pub mod deputies;
pub mod figures;
pub mod homes;
pub mod notices;
pub mod outbox;
pub mod retention;
pub mod rules;
pub mod schedules;
pub mod settings;
pub mod timers;
pub mod webhooks;
