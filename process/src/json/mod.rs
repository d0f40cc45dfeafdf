//! JSON values that keep the decimal text of numbers and the order of object keys.
//!
//! Common JSON libraries convert numbers to doubles, and keep only the last of two equal keys. The protocol allows
//! neither (NUM-EXACT, JSON-DUP), so this module has its own parser.

mod number;
mod object;
mod parse;
mod plain;
mod serde_text;
mod text_size;
mod value;
mod write;

pub use number::Number;
pub use object::Object;
pub use parse::{DEPTH_MAX, ParseError, parse};
pub use text_size::{TextSize, measure};
pub use value::Value;
pub use write::{canonical, write_canonical};

#[cfg(test)]
mod tests;
