#![doc = include_str!("../README.md")]
#![warn(missing_docs)]

pub mod json;
pub mod map;
pub mod model;
#[doc(hidden)]
pub mod names;
pub mod time;
pub mod workflow;
#[doc(hidden)]
pub mod yaml_file;

mod capabilities;
mod fields;
mod issue_list;
mod issues;
mod lookup;
mod person;
mod read;
mod similar;
mod split;
mod validate;
mod yaml;

pub use capabilities::ServerCapabilities;
pub use issue_list::{ISSUES_BYTES_MAX, ISSUES_MAX, IssueList, truncate_for_issue};
pub use lookup::{CHECK_PROFILE, PARALLEL_PROFILE, WORKFLOW_PROFILE};
pub use model::*;
pub use person::{is_valid_person, same_person};
pub use read::hex;
#[doc(hidden)]
pub use similar::most_similar;
pub use split::FILE_BYTES_MAX;
pub use validate::is_valid_id;

/// The words of an issue after its path. The protocol defines them, and programs recognize an issue by them.
pub mod issue_words {
    /// A declared field has no value.
    pub const MISSING: &str = "missing";
    /// A value has no declared field.
    pub const NOT_DECLARED: &str = "not declared";
    /// An argument or a kind of evidence is absent.
    pub const REQUIRED: &str = "required";
    /// A value has another type. The declared one follows.
    pub const EXPECTED: &str = "expected ";
    /// A value is not allowed. The allowed ones follow.
    pub const EXPECTED_ONE_OF: &str = "expected one of ";
    /// The type `person` after [`EXPECTED`].
    pub const PERSON: &str = "person (email)";
    /// A text is too long. The limit follows.
    pub const OVER: &str = "over ";
}
