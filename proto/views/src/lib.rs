//! The JSON that the server sends, as types. A *view* has one definition, which its writer and all its readers share.
//!
//! ```
//! use quorate_views::View;
//!
//! #[derive(View)]
//! struct Step {
//!     step_id: String,
//!     #[view(optional)]
//!     due: Option<String>,
//! }
//!
//! let json = Step { step_id: "pay".to_owned(), due: None }.into_json();
//! assert_eq!(json.to_string(), r#"{"stepId":"pay"}"#);
//! assert_eq!(Step::from_json(&json).unwrap().step_id, "pay");
//! ```
//!
//! Some views are hashed or signed, so their bytes must not change. Fields are written in the order of their declaration, and the
//! JSON of users keeps all digits of its numbers. That is why views do not use serde, whose `flatten` and `tag` convert numbers to
//! doubles. A reader ignores fields that it does not know, since a newer node may have sent them.
//!
//! | On a field | Written | If it is missing |
//! |---|---|---|
//! | Nothing | Always, with its name in camel case. `None` is `null`. | An error |
//! | `#[view(default)]` | Always. An earlier release or another server may lack it. | The default |
//! | `#[view(optional)]` | Unless it is `None`, empty, `false` or 0 | The default |
//! | `#[view(flatten)]` | As its own fields. So is the field of a tuple struct or tuple variant. | `None`, if it is an `Option` |
//! | `#[view(rest)]` | As its own fields: an `Object` with those that the reader does not know | |
//! | `#[view(skip)]` | Never | The default |
//!
//! On a struct or a variant, `default` and `optional` apply to all its fields, except those with `#[view(required)]`. Since a field that
//! an object has already keeps its place, a writer can get another order by writing several partial values of such a struct.
//!
//! | On a struct | Effect |
//! |---|---|
//! | `#[view(lenient)]` | Implements [`Lenient`], for a reader that must judge any JSON. An enum with a tag can have it, too. |
//! | `#[view(keys)]` | Declares a constant with the key of each field, such as `Step::STEP_ID`, for code that edits JSON in place. A variant can have it, too. |
//! | `#[view(snake_case)]` | Keeps the names of the fields as they are. |
//!
//! An enum is a string: the name of its variant in snake case. With `#[view(tag = "kind")]`, it is an object whose field `kind` has
//! that name. A variant with `#[view(other)]` takes all unknown names. It can hold the `String`, or the whole `Object` if there is a
//! tag. `#[view(rename = "name")]` names a field or a variant.
//!
//! Two modules have no views, but code that both the server and the worker need: [`chat`] and [`encoding`].

// The derive macro names this crate.
extern crate self as quorate_views;

pub mod actions;
pub mod amendment;
pub mod call_reply;
pub mod chat;
pub mod claim;
mod codec;
pub mod encoding;
pub mod envelope;
pub mod input_file;
pub mod objection;
pub mod pending_call;
mod raw;
pub mod record;
pub mod report;
pub mod run;
pub mod server;
pub mod texts;
pub mod tool_rule;
pub mod work_item;

pub use codec::{Fields, IsUnset, Lenient, Mismatch, OrderedMap, View, derived};
pub use quorate_views_derive::View;
pub use raw::Raw;
