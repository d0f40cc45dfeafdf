//! Types and rules that the server, its pages and its commands share. No I/O.

pub mod admin;
pub mod bindings;
pub mod calls_csv;
pub mod figures;
pub mod inbound;
pub mod input;
pub mod line_ends;
pub mod outcome;
pub mod rehearsal;
pub mod routes;
pub mod schedule;
pub mod sentence;
pub mod settings;
pub mod shell;
pub mod spreadsheet;
pub mod story;
pub mod view;
