//! Parses `#[view(...)]`.

use syn::{Attribute, LitStr, Result};

/// How a field appears in its object.
#[derive(Clone, Copy)]
pub enum Mode {
    Required,
    Default,
    Optional,
    Flatten,
    Rest,
    Skip,
}

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub struct Attributes {
    pub mode: Option<Mode>,
    pub rename: Option<String>,
    pub tag: Option<String>,
    pub is_other: bool,
    pub is_lenient: bool,
    pub is_snake_case: bool,
    pub has_keys: bool,
}

impl Attributes {
    pub fn parse(all: &[Attribute]) -> Result<Self> {
        let mut found = Self::default();
        for attribute in all.iter().filter(|attribute| attribute.path().is_ident("view")) {
            attribute.parse_nested_meta(|meta| {
                match meta.path.require_ident()?.to_string().as_str() {
                    "required" => found.mode = Some(Mode::Required),
                    "default" => found.mode = Some(Mode::Default),
                    "optional" => found.mode = Some(Mode::Optional),
                    "flatten" => found.mode = Some(Mode::Flatten),
                    "rest" => found.mode = Some(Mode::Rest),
                    "skip" => found.mode = Some(Mode::Skip),
                    "other" => found.is_other = true,
                    "lenient" => found.is_lenient = true,
                    "snake_case" => found.is_snake_case = true,
                    "keys" => found.has_keys = true,
                    "rename" => found.rename = Some(meta.value()?.parse::<LitStr>()?.value()),
                    "tag" => found.tag = Some(meta.value()?.parse::<LitStr>()?.value()),
                    _ => return Err(meta.error("views have no such attribute")),
                }
                Ok(())
            })?;
        }
        Ok(found)
    }
}
