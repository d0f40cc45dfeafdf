//! Signs records and audit logs, and checks them as an auditor does: without a server.
//!
//! The crate is pure. It takes readers and returns reports, so the commands and the simulation run the same checks.
//!
//! | Module | Job | A new rule belongs here if it judges |
//! |---|---|---|
//! | [`record`] | Writes and checks one signed file | the events of one run |
//! | [`log`] | `quorate audit verify`: reads the calls of an audit log, and compares two files | who has approved a call |
//! | [`statement`] | Reads the files of a bank or a shop | |
//! | [`reconcile`] | `quorate audit reconcile`: pairs the calls of a log with the lines of statements | a payment against its line |
//!
//! A check that skips or assumes something counts that in [`unchecked`].

pub mod log;
pub mod reconcile;
pub mod record;
pub mod statement;
pub mod unchecked;
