//! Calls outside tools, so that a call has at most one effect and a true outcome (TOOL-JOURNAL).
//!
//! Each call goes through [`Caller::call`]. It asks the `journal` for permission, adds the idempotency key, has the request sent once, and
//! records what is known afterwards. [`Connections`] sends it to an MCP server, and `quorate call` to a program. `outcome` reads the
//! evidence of both. A call can also become an action, which a later step makes with [`Caller::execute`].
//! This module knows nothing of models.

mod actions;
mod authorization;
mod caller;
mod config;
mod connection;
mod connections;
mod content;
pub mod definition;
mod destination;
mod filter;
pub mod hint;
mod http;
mod journal;
pub mod key_argument;
pub mod login;
mod outcome;
mod progress;
mod readable;
mod rules;
pub mod schema;
mod schema_cost;
mod secrets;
mod servers;
mod stdio;
mod toolbox;
mod usable_schema;

pub use quorate_views::call_reply::Proposed;
pub use quorate_views::claim::OpenAction;

pub use self::actions::ListedAction;
pub use self::caller::{CallOrigin, CallReply, Caller, Replay, Replayed, Request, RequestedCall};
pub use self::connection::{Connection, Liveness};
pub use self::connections::Connections;
pub use self::content::Content;
pub use self::filter::matches_any;
pub use self::journal::{Holder, Journal, RESULT_BYTES_MAX, Recorded};
pub use self::outcome::{CallResult, Outcome};
pub use self::progress::{Progress, ProgressSender};
pub use self::rules::Rules;
pub use self::schema::{REFERENCE, ValidationPurpose};
pub use self::servers::{Tool, ToolServer};
pub use self::toolbox::Toolbox;
