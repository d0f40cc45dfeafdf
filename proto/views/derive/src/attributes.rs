//! Parses `#[view(...)]`.

use syn::{Attribute, LitStr, Result};

/// How a field appears in its object.
#[derive(Clone, Copy, Default)]
pub enum Mode {
    #[default]
    Required,
    Default,
    Optional,
    Flatten,
    Rest,
    Skip,
}

#[derive(Default)]
pub struct Attributes {
    pub mode: Mode,
    pub rename: Option<String>,
    pub tag: Option<String>,
    pub is_other: bool,
}

impl Attributes {
    pub fn parse(all: &[Attribute]) -> Result<Self> {
        let mut found = Self::default();
        for attribute in all.iter().filter(|attribute| attribute.path().is_ident("view")) {
            attribute.parse_nested_meta(|meta| {
                match meta.path.require_ident()?.to_string().as_str() {
                    "default" => found.mode = Mode::Default,
                    "optional" => found.mode = Mode::Optional,
                    "flatten" => found.mode = Mode::Flatten,
                    "rest" => found.mode = Mode::Rest,
                    "skip" => found.mode = Mode::Skip,
                    "other" => found.is_other = true,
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
