//! Warns of addresses that the server has never seen: work for a mistyped one is in nobody's inbox.

use std::collections::BTreeSet;

use agentprocess::json::{Object, Value};
use agentprocess::{FieldType, truncate_for_issue};
use quorate_model::input::Declared;
use quorate_proto::Refusal;
use quorate_statemachine::catalog::names::label;
use quorate_statemachine::catalog::read as catalog;

use super::{Posted, read, warned_name};
use crate::Web;
use crate::error::PageError;
use crate::visitor::Visitor;

/// An issue for each `person` field with an address under which nobody has signed in. Notes the warning in `posted`: a new
/// colleague has not signed in either, so the address counts when the form is sent again.
pub(crate) async fn warn_of_strangers(
    web: &Web,
    visitor: &Visitor,
    (prefix, declared): (&str, &Object),
    posted: &mut Posted,
) -> Result<Vec<String>, PageError> {
    let values = read(declared, posted, &visitor.clock);
    let named = declared.iter().filter_map(|(name, source)| {
        let field = Declared::parse(source);
        let is_typed = field.kind == FieldType::Person && field.choices.is_empty();
        let address = values.get(name).filter(|value| is_typed && field.kind.matches(value)).and_then(Value::as_str)?;
        (posted.one(&warned_name(name)) != Some(address)).then_some((name, address))
    });
    let mut named: Vec<(&str, &str)> = named.collect();
    if named.is_empty() {
        return Ok(Vec::new());
    }
    let state = web.catalog().await.map_err(Refusal::from)?;
    let people =
        catalog::people(&state, &visitor.caller.org).map_err(|error| PageError::internal(&error.to_string()))?;
    let known = people.into_iter().filter_map(|(_, person)| person.address).chain(visitor.caller.person.clone());
    let known: BTreeSet<String> = known.map(|address| address.to_ascii_lowercase()).collect();
    // People who only use commands have a name, but no row for notices.
    let has_name = |address: &str| label(&state, &visitor.caller.org, address).is_ok_and(|name| name.is_some());
    named.retain(|(_, address)| !known.contains(&address.to_ascii_lowercase()) && !has_name(address));
    let warn = |(name, address): (&str, &str)| {
        posted.set(warned_name(name), address.to_owned());
        let (name, address) = (truncate_for_issue(name), truncate_for_issue(address));
        format!("{prefix}.{name}: nobody has signed in as {address}; correct it, or send the form again to use it")
    };
    Ok(named.into_iter().map(warn).collect())
}
