//! What the maker of an action says about its tool, in the `schema` of `quorate_begin_action`.
//!
//! Pages take a tool's title and its secret arguments from the proposer's definition. A proposer could lie, and so hide the payee.
//! The maker has the real tool, so it compares the two, and puts the result before its hash: `same:3f2a` or `differs:3f2a`. A plain
//! hash confirms nothing, since a proposer can send the right hash with a wrong definition.
//!
//! The maker also says where it would send the call. The entry has that after the hash, on a line of its own.

use agentprocess::json::Value;
use quorate_proto::question::{DefinitionDoubt, MovedDestination};
use quorate_views::actions::Definition;

use super::context::Context;
use super::plan::Action;
use crate::replay;
use crate::shard::run::facts::Facts;
use crate::store::Fatal;

const SAME: &str = "same:";
const DIFFERS: &str = "differs:";

/// A tool that is no longer as the proposer of an action has seen or described it.
pub(super) struct ToolChange {
    /// The hash of its present input schema.
    pub(super) schema: String,
    pub(super) definition: Option<DefinitionDoubt>,
    pub(super) moved: Option<MovedDestination>,
}

struct Comparison<'a> {
    /// Keeps [`DIFFERS`], so that the waiver of a plain hash does not cover a difference that a maker has found.
    hash: Option<&'a str>,
    doubt: Option<DefinitionDoubt>,
    moved: Option<MovedDestination>,
}

/// The `schema` of an entry.
pub fn with_destination(schema: &str, destination: &str) -> String {
    format!("{schema}\n{destination}")
}

impl ToolChange {
    pub(super) fn of(facts: Facts<'_>, action: &Action, stated: Option<&str>) -> Result<Option<Self>, Fatal> {
        let Comparison { hash, doubt: definition, moved } = Comparison::of(facts, &action.call.tool, stated)?;
        let has_other_schema = action.schema.is_some() && action.schema.as_deref() != hash;
        let is_changed = definition.is_some() || moved.is_some() || has_other_schema;
        Ok(is_changed.then(|| Self { schema: hash.unwrap_or_default().to_owned(), definition, moved }))
    }
}

impl<'a> Comparison<'a> {
    fn of(facts: Facts<'_>, tool: &str, stated: Option<&'a str>) -> Result<Self, Fatal> {
        let context = Context::of(facts)?;
        let has_destinations = replay::DESTINATIONS.applies(facts.store())?;
        let Some((schema, to)) = stated.and_then(|text| text.split_once('\n')).filter(|_| has_destinations) else {
            return Ok(Self::of_schema(facts, context.has_definition(tool), stated));
        };
        let definition = context.definition(facts.journal, tool)?;
        let from =
            definition.as_ref().and_then(|definition| definition.get(Definition::DESTINATION)).and_then(Value::as_str);
        let moved = from.filter(|from| *from != to).map(|from| MovedDestination { from: from.into(), to: to.into() });
        Ok(Self { moved, ..Self::of_schema(facts, definition.is_some(), Some(schema)) })
    }

    fn of_schema(facts: Facts<'_>, has_definition: bool, schema: Option<&'a str>) -> Self {
        if !has_definition {
            return Self { hash: schema, doubt: None, moved: None };
        }
        if let Some(hash) = schema.and_then(|schema| schema.strip_prefix(SAME)) {
            return Self { hash: Some(hash), doubt: None, moved: None };
        }
        if schema.is_some_and(|schema| schema.starts_with(DIFFERS)) {
            return Self { hash: schema, doubt: Some(DefinitionDoubt::Differs {}), moved: None };
        }
        // Without a work item, only rules have allowed the action, and they do not read the definition.
        let has_asked_people = facts.head.items > 0;
        Self { hash: schema, doubt: has_asked_people.then_some(DefinitionDoubt::NotCompared {}), moved: None }
    }
}
